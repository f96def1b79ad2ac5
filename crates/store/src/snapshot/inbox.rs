//! Receives snapshots from the leader. They are written to a file as they arrive, so an interrupted transfer can
//! continue.
//!
//! There is one transfer at a time, because a node has one leader. An incomplete transfer is kept until another one
//! starts or the node stops. A complete snapshot is verified before it is installed.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use interlock_disk::{Disk, DiskError, DiskFile};
use interlock_host::Mutex;
use thiserror::Error;

use super::data::SnapshotData;
use super::{SNAPSHOT_BYTES_MAX, TEMPORARY_SUFFIX};

/// Identifies a transfer. Two transfers with the same ID have the same bytes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TransferId {
    /// The encoded log position and membership of the snapshot.
    pub meta: Vec<u8>,
    pub total_bytes: u64,
    /// [`SnapshotData::stated_checksum`] of it.
    pub checksum: u32,
}

/// Why bytes were refused. The sender then asks where to continue.
#[derive(Debug, Error)]
pub enum TransferError {
    #[error("a snapshot of {bytes} bytes is over the limit of {limit}")]
    TooLarge { bytes: u64, limit: u64 },
    /// Another transfer has started since.
    #[error("another snapshot is being received")]
    Replaced,
    /// The bytes do not continue the received ones.
    #[error("{received} bytes were received, these begin at {offset}")]
    NotNext { received: u64, offset: u64 },
    /// There are more or fewer bytes than announced.
    #[error("{bytes} bytes of a snapshot of {total}")]
    WrongSize { bytes: u64, total: u64 },
    #[error(transparent)]
    Disk(#[from] DiskError),
}

#[derive(Debug)]
struct Partial {
    id: TransferId,
    file: Box<dyn DiskFile>,
    path: PathBuf,
    received: u64,
}

/// Receives snapshots. Clones share it. All methods write files, so do not call them on a runtime thread.
#[derive(Debug, Clone)]
pub struct SnapshotInbox {
    disk: Arc<dyn Disk>,
    directory: PathBuf,
    partial: Arc<Mutex<Option<Partial>>>,
    count: Arc<AtomicU64>,
}

impl SnapshotInbox {
    pub(crate) fn new(disk: Arc<dyn Disk>, directory: PathBuf) -> SnapshotInbox {
        SnapshotInbox { disk, directory, partial: Arc::default(), count: Arc::default() }
    }

    /// Number of received bytes of this transfer. Changes nothing.
    pub fn received(&self, id: &TransferId) -> u64 {
        let partial = self.partial.lock();
        partial.as_ref().filter(|partial| partial.id == *id).map_or(0, |partial| partial.received)
    }

    /// Starts or continues a transfer. The next bytes must start at the returned offset. An incomplete other transfer
    /// is deleted.
    ///
    /// # Errors
    /// If the snapshot is too large, or the file cannot be created.
    pub fn begin(&self, id: &TransferId) -> Result<u64, TransferError> {
        if id.total_bytes > SNAPSHOT_BYTES_MAX {
            let (bytes, limit) = (id.total_bytes, SNAPSHOT_BYTES_MAX);
            return Err(TransferError::TooLarge { bytes, limit });
        }
        let mut partial = self.partial.lock();
        if let Some(partial) = partial.as_ref().filter(|partial| partial.id == *id) {
            return Ok(partial.received);
        }
        if let Some(old) = partial.take() {
            self.disk.remove(&old.path)?;
        }
        let number = self.count.fetch_add(1, Ordering::Relaxed);
        let path = self.directory.join(format!("incoming-{number}{TEMPORARY_SUFFIX}"));
        let file = self.disk.create(&path)?;
        *partial = Some(Partial { id: id.clone(), file, path, received: 0 });
        Ok(0)
    }

    /// Appends the next bytes. They are synced when this returns, so the sender is never far ahead of the disk.
    ///
    /// # Errors
    /// If the bytes are not the next ones, too many, or cannot be written.
    pub fn append(&self, id: &TransferId, offset: u64, bytes: &[u8]) -> Result<(), TransferError> {
        let mut partial = self.partial.lock();
        let partial = partial.as_mut().filter(|partial| partial.id == *id).ok_or(TransferError::Replaced)?;
        if partial.received != offset {
            return Err(TransferError::NotNext { received: partial.received, offset });
        }
        let (end, total) = (offset.saturating_add(bytes.len() as u64), id.total_bytes);
        if end > total {
            return Err(TransferError::WrongSize { bytes: end, total });
        }
        partial.file.write_at(offset, bytes)?;
        partial.file.sync_data()?;
        partial.received = end;
        Ok(())
    }

    /// Returns the complete snapshot. It is not verified.
    ///
    /// # Errors
    /// If bytes are missing.
    pub fn finish(&self, id: &TransferId) -> Result<SnapshotData, TransferError> {
        let mut partial = self.partial.lock();
        let total = id.total_bytes;
        let bytes =
            partial.as_ref().filter(|partial| partial.id == *id).ok_or(TransferError::Replaced)?.received;
        let whole = partial.take_if(|_| bytes == total).ok_or(TransferError::WrongSize { bytes, total })?;
        Ok(SnapshotData::received(Arc::clone(&self.disk), whole.file, whole.path, total))
    }
}
