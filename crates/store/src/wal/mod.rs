//! The write-ahead log: one ordered stream of records, durable before it is acknowledged.
//!
//! Votes, entries, truncations, purges and the committed ID share one stream, so their order on disk is the order of
//! the calls. One thread writes. Records that arrive during a sync go into the next write together (group commit). This
//! module treats payloads as plain bytes; `log_store` interprets them.

mod format;
mod recover;
mod segment;
mod writer;

use std::path::PathBuf;
use std::sync::Arc;

use interlock_disk::{Disk, DiskError, DiskFile};
use interlock_host::{Mutex, Sender, Worker, mailbox};
use thiserror::Error;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::fatal::{Fatal, FatalError};
use crate::timing::TimingHook;

pub(crate) use format::{Kind, Owner};
pub(crate) use recover::ReplayedRecord;
pub use recover::WalOpenError;
pub(crate) use segment::Location;
use segment::SegmentFiles;
use writer::Writer;
pub(crate) use writer::create_first_segment;

pub const SEGMENT_BYTES_DEFAULT: u64 = 16 * 1024 * 1024;
/// Smallest segment: one page for the header and the repeated records, and one page for new records.
const SEGMENT_BYTES_MIN: u64 = 8 * 1024;
/// Largest segment; recovery reads one into memory.
const SEGMENT_BYTES_MAX: u64 = 256 * 1024 * 1024;
/// Most KiB that may wait for the writer. If there are more, further appends wait.
const QUEUE_KIB_MAX: u32 = 64 * 1024;

#[derive(Debug, Clone)]
pub struct WalOptions {
    /// Size of a new segment, in bytes. The largest entry must fit.
    pub segment_bytes: u64,
    /// Prepares the next segment on another thread, so that no append waits for its zeros to be written.
    pub prepare_ahead: bool,
    /// Memory for cached entries, in bytes. Older entries are read from disk.
    pub cache_bytes_max: usize,
    /// Receives the duration of each sync.
    pub timing: TimingHook,
    #[cfg(test)]
    pub(crate) planted: PlantedBug,
}

impl Default for WalOptions {
    fn default() -> WalOptions {
        WalOptions {
            segment_bytes: SEGMENT_BYTES_DEFAULT,
            prepare_ahead: true,
            cache_bytes_max: 16 * 1024 * 1024,
            timing: TimingHook::default(),
            #[cfg(test)]
            planted: PlantedBug::None,
        }
    }
}

/// Bugs that the power-cut tests must find.
#[cfg(test)]
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PlantedBug {
    None,
    AcknowledgeBeforeSync,
    /// A failed sync is retried, and the second result is trusted.
    RetrySync,
}

/// A record to write: the payload is `head` followed by `body`.
#[derive(Debug)]
pub(crate) struct Record {
    pub(crate) kind: Kind,
    pub(crate) index: u64,
    pub(crate) head: Vec<u8>,
    pub(crate) body: Option<crate::batch::Batch>,
    /// Returned with the location. It distinguishes two records with the same index.
    pub(crate) ticket: u64,
}

impl Record {
    fn body(&self) -> &[u8] {
        self.body.as_ref().map_or(&[], |batch| batch.encoded())
    }

    pub(crate) fn payload_length(&self) -> usize {
        self.head.len() + self.body().len()
    }
}

/// The newest record of a kind that is repeated at the start of each segment.
#[derive(Debug, Clone)]
struct StickyRecord {
    kind: Kind,
    index: u64,
    payload: Vec<u8>,
}

/// If the kind of a record is repeated, the record replaces the previous one of its kind.
fn keep_if_sticky(sticky: &mut Vec<StickyRecord>, kind: Kind, index: u64, payload: &[&[u8]]) {
    if Kind::STICKY.contains(&kind) {
        sticky.retain(|known| known.kind != kind);
        sticky.push(StickyRecord { kind, index, payload: payload.concat() });
    }
}

/// The location of an entry. It is published before the append is acknowledged.
#[derive(Debug, Clone, Copy)]
pub(crate) struct PlacedEntry {
    pub(crate) index: u64,
    pub(crate) ticket: u64,
    pub(crate) location: Location,
}

/// Called once by the writer with the result, after the sync.
pub(crate) type Done = Box<dyn FnOnce(Result<(), FatalError>) + Send>;
/// Receives the locations of entries that became durable. It is a queue, so the writer never waits.
pub(crate) type Publish = std::sync::mpsc::Sender<Vec<PlacedEntry>>;

/// Records that are written together. Without `done` they are lazy: they become durable with the next sync.
pub(crate) struct Submission {
    pub(crate) records: Vec<Record>,
    pub(crate) done: Option<Done>,
    /// The space of these records in the queue, from [`Wal::room`]. The writer releases it after the write.
    pub(crate) room: Option<OwnedSemaphorePermit>,
}

/// An open log. Dropping it writes the queue and ends the thread.
#[derive(derive_more::Debug)]
#[debug("Wal({:?})", self.files)]
pub(crate) struct Wal {
    sender: Mutex<Option<Sender<Submission>>>,
    worker: Option<Worker>,
    files: SegmentFiles,
    queue: Arc<Semaphore>,
    fatal: Fatal,
    record_bytes_max: usize,
    first_segment_at_open: u64,
}

#[derive(Debug, Error, PartialEq, Eq)]
#[error("a log segment of {given} bytes is outside {min} to {max}")]
pub struct WalOptionsError {
    pub given: u64,
    pub min: u64,
    pub max: u64,
}

/// Why a record was refused. Nothing changed.
#[derive(Debug, Error)]
pub(crate) enum SubmitError {
    #[error("a log record of {bytes} bytes does not fit a segment, which has room for {limit}")]
    TooLarge { bytes: usize, limit: usize },
    #[error(transparent)]
    Fatal(#[from] FatalError),
}

#[derive(Debug, Error)]
pub(crate) enum ReadError {
    #[error("log segment {segment} is missing, but an entry is in it")]
    SegmentGone { segment: u64 },
    #[error("damaged entry at byte {offset} of log segment {segment}: check the disk")]
    Damaged { segment: u64, offset: u64 },
    #[error(transparent)]
    Disk(#[from] DiskError),
}

impl WalOptions {
    /// # Errors
    /// If a segment is too small for a record, or too large to be read at the start.
    pub fn check(&self) -> Result<(), WalOptionsError> {
        if (SEGMENT_BYTES_MIN..=SEGMENT_BYTES_MAX).contains(&self.segment_bytes) {
            return Ok(());
        }
        Err(WalOptionsError { given: self.segment_bytes, min: SEGMENT_BYTES_MIN, max: SEGMENT_BYTES_MAX })
    }
}

impl Wal {
    /// Passes all records to `visit`, then starts the writer.
    pub(crate) fn open(
        disk: Arc<dyn Disk>,
        directory: PathBuf,
        owner: Owner,
        options: &WalOptions,
        fatal: Fatal,
        visit: &mut dyn FnMut(ReplayedRecord<'_>) -> Result<(), String>,
        publish: Publish,
    ) -> Result<Wal, WalOpenError> {
        let recovered = recover::recover(disk.as_ref(), &directory, owner, visit)?;
        if recovered.cut_bytes > 0 {
            tracing::warn!(bytes = recovered.cut_bytes, "removed an incomplete end of the log after a crash");
        }
        let files = recovered.files.clone();
        let first_segment_at_open = recovered.segments.first().map_or(0, |segment| segment.number);
        let record_bytes_max = writer::record_bytes_max(options.segment_bytes.min(recovered.size));
        let writer = Writer::new(disk, directory, owner, options.clone(), fatal.clone(), recovered, publish);
        let (sender, mailbox) = mailbox();
        let worker = Worker::start("interlock-log", writer.run(mailbox)).map_err(|error| {
            WalOpenError::Inconsistent { reason: format!("the writer thread did not start: {error}") }
        })?;
        Ok(Wal {
            sender: Mutex::new(Some(sender)),
            worker: Some(worker),
            files,
            queue: Arc::new(Semaphore::new(QUEUE_KIB_MAX as usize)),
            fatal,
            record_bytes_max,
            first_segment_at_open,
        })
    }

    /// Whether no segment was ever removed, so the log was opened from its first record.
    pub(crate) fn opened_from_start(&self) -> bool {
        self.first_segment_at_open == 1
    }

    /// Waits until the queue has room for these records.
    pub(crate) async fn room(&self, records: &[Record]) -> Option<OwnedSemaphorePermit> {
        let bytes: usize = records.iter().map(Record::payload_length).sum();
        // A request for more than the whole queue would never end.
        let kib = u32::try_from(bytes / 1024 + 1).unwrap_or(QUEUE_KIB_MAX).min(QUEUE_KIB_MAX);
        // The semaphore is never closed, so this always returns a permit.
        Arc::clone(&self.queue).acquire_many_owned(kib).await.ok()
    }

    /// Queues records in the order of the calls. `done` is called after the sync.
    pub(crate) fn submit(&self, submission: Submission) -> Result<(), SubmitError> {
        self.fatal.check()?;
        let limit = self.record_bytes_max;
        if let Some(bytes) =
            submission.records.iter().map(Record::payload_length).find(|bytes| *bytes > limit)
        {
            return Err(SubmitError::TooLarge { bytes, limit });
        }
        let sender = self.sender.lock();
        let sent = sender.as_ref().is_some_and(|sender| match submission.done {
            Some(_) => sender.send(submission).is_ok(),
            None => sender.send_lazily(submission).is_ok(),
        });
        if sent {
            return Ok(());
        }
        self.fatal.check()?;
        let gone = std::io::Error::other("the writer thread is gone");
        Err(self.fatal.raise("queue a log record", &gone).into())
    }

    /// Keeps the segment of this location open.
    pub(crate) fn pin(&self, location: Location) -> Result<PinnedRecord, ReadError> {
        let segment = location.segment;
        let file = self.files.get(segment).ok_or(ReadError::SegmentGone { segment })?;
        Ok(PinnedRecord { file, location })
    }
}

impl Drop for Wal {
    fn drop(&mut self) {
        drop(self.sender.get_mut().take());
        if let Some(worker) = self.worker.take()
            && worker.join().is_err()
        {
            tracing::error!("the log's writer thread panicked");
        }
    }
}

/// A location that stays readable even if its segment is removed.
#[derive(Debug)]
pub(crate) struct PinnedRecord {
    file: Arc<dyn DiskFile>,
    location: Location,
}

impl PinnedRecord {
    /// The payload at this location. Its checksum was verified when the log was opened, and is verified again.
    pub(crate) fn read(&self, owner: Owner) -> Result<Vec<u8>, ReadError> {
        let Location { segment, offset, length } = self.location;
        let mut bytes = vec![0; length as usize];
        let read = self.file.read_at(offset, &mut bytes)?;
        match format::decode_record(owner, &bytes[..read]) {
            Some((header, payload)) if header.kind == Kind::Entry => Ok(payload.to_vec()),
            _ => Err(ReadError::Damaged { segment, offset }),
        }
    }
}
