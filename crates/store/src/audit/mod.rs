//! The audit trail: append-only segments, written after apply, with an index that can be rebuilt.
//!
//! One thread writes the segments, and another one indexes them. Only a follower waits for the first thread, if its
//! queue is full. Invariant: no verdict depends on anything in this module. The trail has no duplicates: replaying the
//! log after a restart adds only missing records.

mod index;
mod indexer;
mod manifest;
mod pages;
mod reader;
mod record;
mod segments;
mod shared;
#[cfg(test)]
mod tests;
mod verify;
mod writer;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use interlock_core::{AuditChain, LogPosition};
use interlock_disk::{Disk, DiskError, Operation};
use interlock_host::{Worker, yield_to_others};
use thiserror::Error;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};

use crate::fatal::{Fatal, FatalError};
use crate::state_machine::AppliedEntry;
use indexer::Indexer;
use manifest::IndexPlace;
pub use pages::{AuditPage, StoredRecord};
pub use reader::{AuditReader, AuditSummary, QUERY_RECORDS_MAX};
pub use record::AuditRecord;
use record::EntryRecords;
use segments::SegmentReader;
use shared::Shared;
pub use verify::{Break, ChainCheck, ChainReport, Gap};
use writer::SegmentWriter;

/// Most applied entries that may wait for the audit thread.
const QUEUE_ENTRIES_MAX: usize = QUEUE_KIB_MAX as usize;
/// Most KiB of encoded commands that may wait for it.
const QUEUE_KIB_MAX: u32 = 64 * 1024;
/// The writer waits this long for more entries after it has written all. Waking a thread costs more than writing an
/// entry.
const GATHER: Duration = Duration::from_millis(50);
pub const SEGMENT_BYTES_DEFAULT: u64 = 16 * 1024 * 1024;
pub const SEGMENT_BYTES_MIN: u64 = 4 * 1024;
/// Default total size of all segments.
pub const RETAIN_BYTES_DEFAULT: u64 = 1024 * 1024 * 1024;

/// The durable end of the trail. The newest snapshot covers everything up to here.
#[derive(Debug, Clone, Copy)]
pub(crate) struct SyncedEnd {
    pub(crate) log_index: u64,
    pub(crate) chain: AuditChain,
}

#[derive(Debug, Clone)]
pub struct AuditOptions {
    /// A new segment starts when the current one has this many bytes.
    pub segment_bytes: u64,
    /// The oldest segments are removed before the total size exceeds this. Must allow at least two segments.
    pub retain_bytes: u64,
    /// Segments are removed if all their records are this many log entries behind the newest segment; `None` keeps
    /// them.
    pub retain_entries: Option<u64>,
    /// Whether to use the sled index. It needs a real directory. Without it, queries read the segments.
    pub index: bool,
}

impl Default for AuditOptions {
    fn default() -> AuditOptions {
        AuditOptions {
            segment_bytes: SEGMENT_BYTES_DEFAULT,
            retain_bytes: RETAIN_BYTES_DEFAULT,
            retain_entries: None,
            index: true,
        }
    }
}

#[derive(Debug, Error, PartialEq, Eq)]
#[error(
    "an audit trail of {retain_bytes} bytes in segments of {segment_bytes}: a segment has at least \
     {SEGMENT_BYTES_MIN} bytes, and the trail room for two"
)]
pub struct AuditOptionsError {
    pub segment_bytes: u64,
    pub retain_bytes: u64,
}

impl AuditOptions {
    /// # Errors
    /// If a segment is too small for a record, or the trail too small for two segments.
    pub fn check(&self) -> Result<(), AuditOptionsError> {
        let (segment_bytes, retain_bytes) = (self.segment_bytes, self.retain_bytes);
        if segment_bytes < SEGMENT_BYTES_MIN || retain_bytes / 2 < segment_bytes {
            return Err(AuditOptionsError { segment_bytes, retain_bytes });
        }
        Ok(())
    }
}

/// The state of the index. Queries work in every state; if necessary, they read the segments.
#[derive(Debug, Clone, PartialEq, Eq, derive_more::Display)]
pub enum IndexStatus {
    /// Disabled in the settings.
    #[display("off")]
    Off,
    #[display("starting")]
    Starting,
    /// In use, after a clean close.
    #[display("in use")]
    Reopened,
    /// Being built from the segments, for this reason.
    #[display("being built again: {reason}")]
    Building { reason: String },
    /// In use, after a build from the segments for this reason.
    #[display("built again: {reason}")]
    Rebuilt { reason: String },
    /// Cannot be built. The next start tries again.
    #[display("failed: {reason}")]
    Failed { reason: String },
}

enum Job {
    /// An applied entry. The thread creates the records, because apply must be fast.
    Append(Arc<AppliedEntry>, Option<u64>, Option<OwnedSemaphorePermit>),
    Sync(oneshot::Sender<()>),
}

/// The writing side. Dropping it writes the queue and closes the index cleanly.
#[derive(Debug)]
pub(crate) struct AuditTrail {
    sender: Option<mpsc::Sender<Job>>,
    room: Arc<Semaphore>,
    writer: Option<Worker>,
    indexer: Option<Worker>,
    shared: Arc<Shared>,
    fatal: Fatal,
    pub(crate) last_at_open: Option<LogPosition>,
}

impl AuditTrail {
    /// Opens the trail in `directory` and starts its threads. Records up to `synced` were synced before.
    pub(crate) fn open(
        disk: Arc<dyn Disk>,
        directory: PathBuf,
        options: &AuditOptions,
        synced: Option<SyncedEnd>,
        fatal: Fatal,
    ) -> Result<AuditTrail, DiskError> {
        let writer = SegmentWriter::open(Arc::clone(&disk), directory.clone(), options.clone(), synced)?;
        let end = writer.end();
        let status = if options.index { IndexStatus::Starting } else { IndexStatus::Off };
        let segments = SegmentReader { disk: Arc::clone(&disk), directory: directory.clone() };
        let shared = Arc::new(Shared::new(segments, end, status));
        let failed = |source| DiskError { operation: Operation::Open, path: directory.clone(), source };
        let indexer = if options.index {
            let indexer =
                Indexer::new(IndexPlace { disk, directory: directory.clone() }, Arc::clone(&shared));
            let work = async move {
                // Nothing waits for the index: queries read missing records from the segments.
                yield_to_others();
                indexer.run();
            };
            Some(Worker::start("interlock-index", work).map_err(failed)?)
        } else {
            None
        };
        let (sender, receiver) = mpsc::channel(QUEUE_ENTRIES_MAX);
        let writing = write(writer, Arc::clone(&shared), fatal.clone(), receiver);
        let writer = Worker::start("interlock-audit", writing).map_err(failed)?;
        Ok(AuditTrail {
            sender: Some(sender),
            room: Arc::new(Semaphore::new(QUEUE_KIB_MAX as usize)),
            writer: Some(writer),
            indexer,
            shared,
            fatal,
            last_at_open: end.last,
        })
    }

    pub(crate) fn reader(&self) -> AuditReader {
        AuditReader { shared: Arc::clone(&self.shared) }
    }

    /// Whether [`Self::append`] would take any entry without waiting.
    pub(crate) fn has_room(&self) -> bool {
        self.room.available_permits() > crate::batch::BATCH_BYTES_MAX / 1024
    }

    /// Queues the records of one applied entry. Waits if the queue is full.
    pub(crate) async fn append(
        &self,
        entry: Arc<AppliedEntry>,
        applied_at_ms: Option<u64>,
    ) -> Result<(), FatalError> {
        self.fatal.check()?;
        // A request for more than the whole queue would never end.
        let bytes = entry.batch.encoded().len();
        let kib = u32::try_from(bytes / 1024 + 1).unwrap_or(QUEUE_KIB_MAX).min(QUEUE_KIB_MAX);
        // The semaphore is never closed, so this always returns a permit.
        let room = Arc::clone(&self.room).acquire_many_owned(kib).await.ok();
        self.send(Job::Append(entry, applied_at_ms, room)).await
    }

    /// Waits until everything queued so far is durable.
    pub(crate) async fn sync(&self) -> Result<(), FatalError> {
        let (sender, receiver) = oneshot::channel();
        self.send(Job::Sync(sender)).await?;
        receiver.await.map_err(|_| self.gone())
    }

    async fn send(&self, job: Job) -> Result<(), FatalError> {
        let sender = self.sender.as_ref().ok_or_else(|| self.gone())?;
        let can_wait = matches!(&job, Job::Append(entry, ..) if entry.batch.only_approves());
        sender.send(job).await.map_err(|_| self.gone())?;
        if !can_wait {
            self.writer.iter().for_each(Worker::wake);
        }
        Ok(())
    }

    fn gone(&self) -> FatalError {
        self.fatal.raise("write the audit trail", &std::io::Error::other("its thread is gone"))
    }
}

impl Drop for AuditTrail {
    fn drop(&mut self) {
        drop(self.sender.take());
        let clean = self.writer.take().is_none_or(|writer| writer.join().is_ok());
        self.shared.close(clean && self.fatal.check().is_ok());
        if self.indexer.take().is_some_and(|indexer| indexer.join().is_err()) {
            tracing::error!("the audit index's thread panicked");
        }
    }
}

/// The work of the thread that writes the segments.
async fn write(mut writer: SegmentWriter, shared: Arc<Shared>, fatal: Fatal, mut jobs: mpsc::Receiver<Job>) {
    while let Some(job) = jobs.recv().await {
        if fatal.check().is_err() {
            // Nothing is written after a failure. A waiting sync ends when its sender is dropped.
            continue;
        }
        let done = match &job {
            Job::Append(entry, applied_at_ms, _room) => {
                let appended = writer.append(&EntryRecords::of(entry, *applied_at_ms));
                shared.set_end(writer.end());
                appended
            }
            Job::Sync(_) => writer.sync(),
        };
        if let Err(error) = done {
            // `job` still holds its sender. So the waiting task sees this error first, and not that the thread has
            // ended.
            fatal.raise("write the audit trail", &error);
        } else if let Job::Sync(sender) = job {
            // The snapshot that waits for this may have been cancelled.
            let _ = sender.send(());
        }
        if jobs.is_empty() {
            interlock_host::rest(GATHER).await;
        }
    }
    if fatal.check().is_ok()
        && let Err(error) = writer.sync()
    {
        fatal.raise("close the audit trail", &error);
    }
}
