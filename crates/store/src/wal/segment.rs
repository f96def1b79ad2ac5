//! Segment files of the write-ahead log: names, creation, and the table of open ones.
//!
//! Invariant: a segment gets its final name only when it is complete. Its zeros, header and first records are synced
//! before the rename, and the directory after it.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, MutexGuard};

use interlock_disk::{Disk, DiskError, DiskFile, write_zeros};
use interlock_host::Mutex;

use crate::pause;

const SEGMENT_SUFFIX: &str = ".wal";
/// Suffix of an incomplete segment. Such files are removed when the log is opened.
pub(super) const TEMPORARY_SUFFIX: &str = ".tmp";

/// Where a record lies.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Location {
    pub(super) segment: u64,
    /// Bytes from its start.
    pub(super) offset: u64,
    /// Size of the record with its header, but without padding.
    pub(super) length: u32,
}

impl Location {
    /// Bytes it takes there.
    pub(crate) fn bytes(&self) -> usize {
        self.length as usize
    }
}

#[derive(Debug)]
pub(super) struct SegmentInfo {
    pub(super) number: u64,
    /// The highest index of its entries.
    pub(super) max_index: Option<u64>,
}

/// Open segment files. The writer and the readers share them.
#[derive(Debug, Clone, Default)]
pub(super) struct SegmentFiles {
    files: Arc<Mutex<BTreeMap<u64, Arc<dyn DiskFile>>>>,
}

impl SegmentFiles {
    fn files(&self) -> MutexGuard<'_, BTreeMap<u64, Arc<dyn DiskFile>>> {
        pause::point();
        // Each method leaves the map complete, so it can be used after a panic.
        self.files.lock()
    }

    pub(super) fn get(&self, number: u64) -> Option<Arc<dyn DiskFile>> {
        self.files().get(&number).cloned()
    }

    pub(super) fn insert(&self, number: u64, file: Arc<dyn DiskFile>) {
        self.files().insert(number, file);
    }

    pub(super) fn remove(&self, number: u64) {
        self.files().remove(&number);
    }
}

pub(super) fn segment_path(directory: &Path, number: u64) -> PathBuf {
    directory.join(format!("{number:020}{SEGMENT_SUFFIX}"))
}

fn temporary_path(directory: &Path, number: u64) -> PathBuf {
    directory.join(format!("{number:020}{TEMPORARY_SUFFIX}"))
}

pub(super) fn segment_number(name: &str) -> Option<u64> {
    let digits = name.strip_suffix(SEGMENT_SUFFIX)?;
    if digits.len() == 20 { digits.parse().ok() } else { None }
}

/// Creates a file of zeros under the segment's temporary name, and syncs it.
pub(super) fn create_zeroed(
    disk: &dyn Disk,
    directory: &Path,
    number: u64,
    size: u64,
) -> Result<Arc<dyn DiskFile>, DiskError> {
    let file = disk.create_temporary(&temporary_path(directory, number))?;
    write_zeros(file.as_ref(), 0, size)?;
    file.sync_data()?;
    Ok(file.into())
}

/// Writes the first bytes of a segment, syncs them, and renames the file. The segment is durable when this returns.
pub(super) fn publish(
    disk: &dyn Disk,
    directory: &Path,
    number: u64,
    file: &dyn DiskFile,
    first_bytes: &[u8],
) -> Result<(), DiskError> {
    file.write_at(0, first_bytes)?;
    file.sync_data()?;
    disk.rename(&temporary_path(directory, number), &segment_path(directory, number))?;
    disk.sync_dir(directory)
}

#[cfg(test)]
mod tests {
    use super::*;

    impl Location {
        pub(crate) fn for_test(offset: u64) -> Self {
            Self { segment: 1, offset, length: 64 }
        }
    }
}
