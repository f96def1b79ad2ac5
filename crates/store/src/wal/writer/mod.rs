//! The only writer of the log: it places records, syncs and acknowledges. Its submodules change segments and do the
//! work of an idle writer.
//!
//! Invariants: a record is acknowledged only after its sync. The writer leaves a segment only when all of it is synced.
//! A failed write or sync poisons the store before any waiting task gets the error, and nothing is written afterwards.

mod quiet;
mod rolling;

use std::collections::VecDeque;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Instant;

use interlock_disk::{Disk, DiskError, DiskFile};
use interlock_host::Mailbox;
use tokio::sync::OwnedSemaphorePermit;

#[cfg(test)]
use super::PlantedBug;
use super::format::{Kind, Owner, RECORD_HEADER_BYTES, RecordHeader, SegmentHeader, record_bytes};
use super::recover::RecoveredLog;
use super::segment::{Location, SegmentFiles, SegmentInfo, create_zeroed, publish};
use super::{Done, PlacedEntry, Publish, Record, StickyRecord, Submission, WalOptions, keep_if_sticky};
use crate::fatal::{Fatal, FatalError};

/// Most bytes per sync. This limits how long a record waits.
const GROUP_BYTES_MAX: usize = 4 * 1024 * 1024;
/// Space at the start of a segment for the header and the repeated records.
const SEGMENT_START_BYTES_MAX: usize = 1024;

type PreparedSegment = JoinHandle<Result<Arc<dyn DiskFile>, DiskError>>;

/// Largest payload that fits into a segment of this size, with its start and its closing record.
pub(super) fn record_bytes_max(segment_bytes: u64) -> usize {
    let segment_bytes = usize::try_from(segment_bytes).unwrap_or(usize::MAX);
    segment_bytes.saturating_sub(SEGMENT_START_BYTES_MAX + 2 * record_bytes(0))
}

/// Creates the first segment of a log in an empty directory. Durable when it returns.
pub(crate) fn create_first_segment(
    disk: &dyn Disk,
    directory: &Path,
    owner: Owner,
    options: &WalOptions,
) -> Result<(), DiskError> {
    let file = create_zeroed(disk, directory, 1, options.segment_bytes)?;
    let header = SegmentHeader { owner, number: 1, first_sequence: 1, size: options.segment_bytes };
    publish(disk, directory, 1, file.as_ref(), &header.encode())
}

pub(super) struct Writer {
    disk: Arc<dyn Disk>,
    directory: PathBuf,
    owner: Owner,
    options: WalOptions,
    fatal: Fatal,
    publish: Publish,
    files: SegmentFiles,
    /// Oldest first. The last one is being written.
    segments: VecDeque<SegmentInfo>,
    file: Arc<dyn DiskFile>,
    number: u64,
    size: u64,
    /// Where the buffer goes.
    offset: u64,
    buffer: Vec<u8>,
    next_sequence: u64,
    /// Records up to here are durable.
    synced: u64,
    /// The newest sequence number that the stream itself states to be durable.
    announced: u64,
    /// A durable marker covers all records, and nothing was written since.
    settled: bool,
    sticky: Vec<StickyRecord>,
    /// Entries that are in the buffer or written, but not synced.
    placed: Vec<PlacedEntry>,
    prepared: Option<PreparedSegment>,
}

impl Writer {
    pub(super) fn new(
        disk: Arc<dyn Disk>,
        directory: PathBuf,
        owner: Owner,
        options: WalOptions,
        fatal: Fatal,
        recovered: RecoveredLog,
        publish: Publish,
    ) -> Writer {
        let segments = VecDeque::from(recovered.segments);
        let number = segments.back().map_or(0, |segment| segment.number);
        let file = recovered.files.get(number).expect("recovery returns the newest segment's open file");
        Writer {
            disk,
            directory,
            owner,
            options,
            fatal,
            publish,
            files: recovered.files,
            segments,
            file,
            number,
            size: recovered.size,
            offset: recovered.offset,
            buffer: Vec::new(),
            next_sequence: recovered.next_sequence,
            synced: recovered.next_sequence - 1,
            announced: 0,
            settled: false,
            sticky: recovered.sticky,
            placed: Vec::new(),
            prepared: None,
        }
    }

    /// Works until every sender is gone.
    pub(super) async fn run(mut self, mut mailbox: Mailbox<Submission>) {
        let served = self.serve(&mut mailbox).await.and_then(|()| self.settle());
        if let Some(prepared) = self.prepared.take() {
            // The file has a temporary name, so the next start removes it.
            drop(prepared.join());
        }
        if served.is_err() {
            fail_all(&mut mailbox, &self.fatal).await;
        }
    }

    async fn serve(&mut self, mailbox: &mut Mailbox<Submission>) -> Result<(), FatalError> {
        while let Some(first) = self.next(mailbox).await? {
            let mut bytes = group_bytes(&first);
            let mut group = vec![first];
            while bytes < GROUP_BYTES_MAX
                && let Some(more) = mailbox.at_hand()
            {
                bytes += group_bytes(&more);
                group.push(more);
            }
            self.commit(group)?;
            self.prepare_next();
        }
        Ok(())
    }

    /// Writes a group, syncs it if a record needs an acknowledgement, and acknowledges it.
    fn commit(&mut self, group: Vec<Submission>) -> Result<(), FatalError> {
        let mut waiting: Vec<Done> = Vec::new();
        // Returned only when the bytes are on disk, all at once.
        let mut room: Option<OwnedSemaphorePermit> = None;
        let mut purge = None;
        for submission in group {
            // After a failure, refuse the rest of the group, and write nothing more.
            if self.fatal.check().is_ok() {
                for record in &submission.records {
                    purge = purge.max((record.kind == Kind::Purge).then_some(record.index));
                    if self.place(record).is_err() {
                        break;
                    }
                }
            }
            waiting.extend(submission.done);
            match (&mut room, submission.room) {
                (Some(all), Some(more)) => all.merge(more),
                (all, more) => *all = all.take().or(more),
            }
        }
        #[cfg(test)]
        if self.options.planted == PlantedBug::AcknowledgeBeforeSync {
            self.publish_placed();
            waiting.drain(..).for_each(|done| done(Ok(())));
            waiting.push(Box::new(|_| ()));
        }
        let result = self.write_and_sync(!waiting.is_empty());
        for done in waiting {
            done(result.clone());
        }
        result?;
        match purge {
            Some(index) => self.remove_purged(index),
            None => Ok(()),
        }
    }

    fn write_and_sync(&mut self, someone_waits: bool) -> Result<(), FatalError> {
        self.fatal.check()?;
        self.write_buffer()?;
        if someone_waits { self.sync() } else { Ok(()) }
    }

    /// Adds a record to the buffer. If it does not fit into this segment, it goes into the next one.
    fn place(&mut self, record: &Record) -> Result<(), FatalError> {
        if !self.fits(record.payload_length()) {
            self.roll()?;
        }
        let offset = self.offset + self.buffer.len() as u64;
        self.encode(record.kind, record.index, &record.head, record.body());
        if record.kind == Kind::Entry {
            // The segment's size limits this. It was checked when the record was submitted.
            let length = (RECORD_HEADER_BYTES + record.payload_length()) as u32;
            let location = Location { segment: self.number, offset, length };
            self.placed.push(PlacedEntry { index: record.index, ticket: record.ticket, location });
            if let Some(segment) = self.segments.back_mut() {
                segment.max_index = segment.max_index.max(Some(record.index));
            }
        }
        keep_if_sticky(&mut self.sticky, record.kind, record.index, &[&record.head, record.body()]);
        Ok(())
    }

    /// Whether a record fits, with enough space left for the closing record.
    fn fits(&self, payload_length: usize) -> bool {
        let needed = self.buffer.len() + record_bytes(payload_length) + record_bytes(0);
        self.offset + needed as u64 <= self.size
    }

    fn encode(&mut self, kind: Kind, index: u64, head: &[u8], body: &[u8]) {
        let sequence = self.next_sequence;
        // The segment's size limits this, so it fits.
        let length = (head.len() + body.len()) as u32;
        let header = RecordHeader { kind, sequence, synced: self.synced, index, length };
        header.encode(self.owner, head, body, &mut self.buffer);
        self.announced = self.synced;
        self.settled = false;
        self.next_sequence += 1;
    }

    fn write_buffer(&mut self) -> Result<(), FatalError> {
        if self.buffer.is_empty() {
            return Ok(());
        }
        let written = self.file.write_at(self.offset, &self.buffer);
        written.map_err(|error| self.fatal.raise("write to the log", &error))?;
        self.offset += self.buffer.len() as u64;
        self.buffer.clear();
        Ok(())
    }

    fn sync(&mut self) -> Result<(), FatalError> {
        let started = Instant::now();
        let mut synced = self.file.sync_data();
        #[cfg(test)]
        if self.options.planted == PlantedBug::RetrySync && synced.is_err() {
            synced = self.file.sync_data();
        }
        synced.as_mut().map_err(|error| self.fatal.raise("sync the log", error))?;
        self.options.timing.synced(started.elapsed());
        self.synced = self.next_sequence - 1;
        self.publish_placed();
        Ok(())
    }

    fn publish_placed(&mut self) {
        if !self.placed.is_empty() {
            // If this fails, the view is gone and the log has no readers.
            let _ = self.publish.send(std::mem::take(&mut self.placed));
        }
    }
}

fn group_bytes(submission: &Submission) -> usize {
    submission.records.iter().map(|record| record_bytes(record.payload_length())).sum()
}

/// After a failure, returns the error for all submissions until the log is closed.
async fn fail_all(mailbox: &mut Mailbox<Submission>, fatal: &Fatal) {
    while let Some(submission) = mailbox.next().await {
        if let (Some(done), Err(error)) = (submission.done, fatal.check()) {
            done(Err(error));
        }
    }
}
