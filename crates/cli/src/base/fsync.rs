//! The one fsync of this crate, so that tests can see each.

use std::fs::File;
use std::io;

pub(crate) fn sync(file: &File) -> io::Result<()> {
    file.sync_all()?;
    #[cfg(test)]
    crate::base::test_disk::synced(file);
    Ok(())
}
