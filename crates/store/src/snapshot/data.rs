//! The bytes of a snapshot, in a file or in memory.
//!
//! If a file is replaced, open handles can still read the old one. So a running transfer ends with the data it started
//! with.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use interlock_core::ClusterId;
use interlock_disk::{Disk, DiskError, DiskFile, Operation};
use interlock_host::Mutex;

use super::{SnapshotError, decode};
use crate::types::SnapshotMeta;

const CHECKSUM_BYTES: u64 = 4;

/// An encoded snapshot: opaque, checksummed bytes. Cheap to clone.
#[derive(Clone, derive_more::Debug)]
#[debug("snapshot of {} bytes", self.size)]
pub struct SnapshotData {
    source: Source,
    size: u64,
}

#[derive(Clone)]
enum Source {
    Memory(Arc<Vec<u8>>),
    File(Arc<SnapshotFile>),
}

pub(super) struct SnapshotFile {
    disk: Arc<dyn Disk>,
    pub(super) file: Box<dyn DiskFile>,
    path: PathBuf,
    /// Path of a file that was not installed. It is removed with the last handle.
    temporary: Mutex<Option<PathBuf>>,
}

impl Drop for SnapshotFile {
    fn drop(&mut self) {
        let temporary = self.temporary.get_mut().take();
        if let Some(path) = temporary
            && let Err(error) = self.disk.remove(&path)
        {
            // The next start removes the file.
            tracing::warn!(%error, "cannot remove an unused snapshot");
        }
    }
}

impl SnapshotData {
    /// Accepts bytes of another node's [`SnapshotData`]. They are verified when the snapshot is installed.
    pub fn from_bytes(bytes: Vec<u8>) -> SnapshotData {
        SnapshotData { size: bytes.len() as u64, source: Source::Memory(Arc::new(bytes)) }
    }

    /// A snapshot in a permanent file.
    pub(super) fn of_file(disk: &Arc<dyn Disk>, path: &Path) -> Result<SnapshotData, DiskError> {
        let file = disk.open(path)?;
        let size = file.size()?;
        let (disk, path, temporary) = (Arc::clone(disk), path.to_owned(), Mutex::new(None));
        let source = Source::File(Arc::new(SnapshotFile { disk, file, path, temporary }));
        Ok(SnapshotData { source, size })
    }

    /// A received file that is not installed yet.
    pub(super) fn received(
        disk: Arc<dyn Disk>,
        file: Box<dyn DiskFile>,
        path: PathBuf,
        size: u64,
    ) -> SnapshotData {
        let temporary = Mutex::new(Some(path.clone()));
        let source = Source::File(Arc::new(SnapshotFile { disk, file, path, temporary }));
        SnapshotData { source, size }
    }

    pub fn size(&self) -> u64 {
        self.size
    }

    /// Up to `length_max` bytes from `offset`; empty at or after the end. This reads a file, so do not call it on a
    /// runtime thread.
    pub fn read_at(&self, offset: u64, length_max: usize) -> Result<Vec<u8>, DiskError> {
        let rest = self.size.saturating_sub(offset);
        let length = usize::try_from(rest).unwrap_or(usize::MAX).min(length_max);
        match &self.source {
            Source::Memory(bytes) => {
                let start = bytes.len() - usize::try_from(rest).unwrap_or(bytes.len()).min(bytes.len());
                Ok(bytes[start..start + length].to_vec())
            }
            Source::File(source) => {
                let mut bytes = vec![0; length];
                let read = source.file.read_at(offset, &mut bytes)?;
                if read == length {
                    return Ok(bytes);
                }
                let text = format!("it ended after {} of {} bytes", offset + read as u64, self.size);
                let (operation, path) = (Operation::Read, source.path.clone());
                Err(DiskError { operation, path, source: std::io::Error::other(text) })
            }
        }
    }

    /// All bytes. If they are already in memory, they are shared.
    pub fn read_all(&self) -> Result<Arc<Vec<u8>>, DiskError> {
        match &self.source {
            Source::Memory(bytes) => Ok(Arc::clone(bytes)),
            Source::File(_) => self.read_at(0, usize::MAX).map(Arc::new),
        }
    }

    /// The checksum at the end of the snapshot. With the size and the log position, it identifies a transfer.
    pub fn stated_checksum(&self) -> Result<u32, DiskError> {
        let bytes = self.read_at(self.size.saturating_sub(CHECKSUM_BYTES), CHECKSUM_BYTES as usize)?;
        Ok(bytes.try_into().map_or(0, u32::from_le_bytes))
    }

    /// Verifies the whole snapshot for a node of this cluster. Returns its log position and membership.
    ///
    /// # Errors
    /// If the snapshot is damaged, newer than this program, or of another cluster.
    pub fn verify(&self, ours: ClusterId) -> Result<SnapshotMeta, SnapshotError> {
        decode(self, ours).map(|(meta, _)| meta)
    }

    /// The received file of this snapshot, if it is not installed yet.
    pub(super) fn temporary(&self) -> Option<(&SnapshotFile, PathBuf)> {
        let Source::File(file) = &self.source else { return None };
        let path = file.temporary.lock().clone()?;
        Some((file, path))
    }
}

impl SnapshotFile {
    /// Marks the file as installed under its final name.
    pub(super) fn kept(&self) {
        *self.temporary.lock() = None;
    }
}
