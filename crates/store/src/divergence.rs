//! Durable marks of a node that diverged, or whose state is unconfirmed.
//!
//! Equal logs give equal states. If states differ, memory, disk or code has failed, and this node's answers are
//! unreliable. Invariant: a data directory with the mark of divergence never opens again, and a new node replaces this
//! one. If no majority could decide which node is right, the state is unconfirmed. That mark is removed only when a
//! majority confirms this node's state. Until then, the node serves no requests.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use interlock_disk::{Disk, DiskError, read_all, replace_file};

use crate::fatal::{Fatal, FatalError};

const DIVERGED_FILE: &str = "diverged";
const DOUBT_FILE: &str = "doubt";
const FILE_BYTES_MAX: u64 = 64 * 1024;

/// Stops this node permanently. Clones share it.
#[derive(Debug, Clone)]
pub struct DivergenceMark {
    disk: Arc<dyn Disk>,
    directory: PathBuf,
    fatal: Fatal,
    doubt: Option<String>,
}

impl DivergenceMark {
    pub(crate) fn open(
        disk: Arc<dyn Disk>,
        directory: &Path,
        fatal: Fatal,
    ) -> Result<DivergenceMark, DiskError> {
        let doubt = DivergenceMark::doubted(disk.as_ref(), directory)?;
        Ok(DivergenceMark { disk, directory: directory.to_owned(), fatal, doubt })
    }

    /// Why an earlier run marked this node as diverged, if it did.
    pub(crate) fn diverged(disk: &dyn Disk, directory: &Path) -> Result<Option<String>, DiskError> {
        read(disk, &directory.join(DIVERGED_FILE))
    }

    /// Why an earlier run marked this node's state as unconfirmed, if it did.
    pub(crate) fn doubted(disk: &dyn Disk, directory: &Path) -> Result<Option<String>, DiskError> {
        read(disk, &directory.join(DOUBT_FILE))
    }

    /// Why this node's state is unconfirmed; `None` if it is not, or if a majority has confirmed it since.
    pub fn doubt(&self) -> Option<&str> {
        self.doubt.as_deref()
    }

    /// Removes the mark, because a majority has confirmed this node's state.
    ///
    /// # Errors
    /// If the mark could not be removed: then the state is unconfirmed again at the next start. If it is unknown
    /// whether the mark is gone, the node stops, as after every failed sync.
    pub fn confirmed(&mut self) -> Result<(), DiskError> {
        self.disk.remove(&self.directory.join(DOUBT_FILE))?;
        let synced = self.disk.sync_dir(&self.directory);
        synced.inspect_err(|error| drop(self.fatal.raise("sync the removal of a doubt", error)))?;
        self.doubt = None;
        Ok(())
    }

    /// Like [`DivergenceMark::stop`], but for a case where no majority could decide which node is wrong. The directory
    /// opens again, with an unconfirmed state.
    ///
    /// # Errors
    /// As [`DivergenceMark::stop`].
    pub fn stop_in_doubt(&self, finding: &str) -> Result<(), DiskError> {
        self.stop_and_write(DOUBT_FILE, finding)
    }

    /// Stops this node: it no longer applies, appends or acknowledges anything, and its directory never opens again.
    /// The finding is durable when this returns.
    /// After an error, the node has stopped anyway, but only until its next start.
    pub fn stop(&self, finding: &str) -> Result<(), DiskError> {
        self.stop_and_write(DIVERGED_FILE, finding)
    }

    fn stop_and_write(&self, file: &str, finding: &str) -> Result<(), DiskError> {
        // Stop first, so that the node serves nothing while the disk works.
        self.fatal.poison(FatalError::Diverged { finding: finding.to_owned() });
        let text = format!("{finding}\n");
        replace_file(self.disk.as_ref(), &self.directory.join(file), text.as_bytes())
    }
}

fn read(disk: &dyn Disk, path: &Path) -> Result<Option<String>, DiskError> {
    match read_all(disk, path, FILE_BYTES_MAX) {
        Ok(bytes) => Ok(Some(String::from_utf8_lossy(&bytes).trim_end().to_owned())),
        Err(error) if error.is_not_found() => Ok(None),
        Err(error) => Err(error),
    }
}
