//! Starts the next segment, and removes the oldest ones.
//!
//! Invariants: the writer leaves a segment only when all of it is synced. The next segment appears complete, with the
//! repeated records. An old segment is removed only when a purge covers it, oldest first, so a crash leaves no gap.

use std::sync::Arc;
use std::thread::JoinHandle;

use interlock_disk::{DiskError, DiskFile};

use super::{SEGMENT_START_BYTES_MAX, SegmentInfo, Writer};
use crate::fatal::FatalError;
use crate::wal::format::{RecordHeader, SegmentHeader, rolled_record};
use crate::wal::segment::{create_zeroed, publish, segment_path};

impl Writer {
    /// Continues in a new segment, which starts with the repeated records.
    pub(super) fn roll(&mut self) -> Result<(), FatalError> {
        self.write_buffer()?;
        self.sync()?;
        let number = self.number + 1;
        let rolled = self.create_next(number);
        let (file, start) = rolled.map_err(|error| self.fatal.raise("begin a log segment", &error))?;
        self.close_segment().map_err(|error| self.fatal.raise("close a log segment", &error))?;
        self.files.insert(number, Arc::clone(&file));
        self.segments.push_back(SegmentInfo { number, max_index: None });
        self.file = file;
        self.number = number;
        self.size = self.options.segment_bytes;
        self.offset = start;
        self.next_sequence += self.sticky.len() as u64;
        self.synced = self.next_sequence - 1;
        Ok(())
    }

    fn create_next(&mut self, number: u64) -> Result<(Arc<dyn DiskFile>, u64), DiskError> {
        let size = self.options.segment_bytes;
        let file = match self.prepared.take().map(JoinHandle::join) {
            // The first attempt failed some time ago, and there may be free space again. The new file does not depend
            // on the first attempt. A failed sync is never retried.
            Some(Ok(Err(error))) if error.is_only_full() => self.create_zeroed(number)?,
            Some(Ok(prepared)) => prepared?,
            // The segment was not prepared, or the thread panicked. So create it here.
            Some(Err(_)) | None => self.create_zeroed(number)?,
        };
        let first_sequence = self.next_sequence;
        let mut bytes = SegmentHeader { owner: self.owner, number, first_sequence, size }.encode().to_vec();
        for (sequence, record) in (first_sequence..).zip(&self.sticky) {
            let length = record.payload.len() as u32;
            let header = RecordHeader {
                kind: record.kind,
                sequence,
                synced: self.synced,
                index: record.index,
                length,
            };
            header.encode(self.owner, &record.payload, &[], &mut bytes);
        }
        assert!(bytes.len() <= SEGMENT_START_BYTES_MAX, "vote, purge and committed id are small");
        publish(self.disk.as_ref(), &self.directory, number, file.as_ref(), &bytes)?;
        Ok((file, bytes.len() as u64))
    }

    fn create_zeroed(&self, number: u64) -> Result<Arc<dyn DiskFile>, DiskError> {
        create_zeroed(self.disk.as_ref(), &self.directory, number, self.options.segment_bytes)
    }

    /// Notes in the old segment that there is a next one, so that its loss is detected.
    fn close_segment(&mut self) -> Result<(), DiskError> {
        let bytes = rolled_record(self.owner, self.next_sequence, self.synced);
        self.file.write_at(self.offset, &bytes)?;
        self.file.sync_data()
    }

    /// Prepares the next segment when half of this one is used.
    pub(super) fn prepare_next(&mut self) {
        let half_used = self.offset >= self.size / 2;
        if !self.options.prepare_ahead || !half_used || self.prepared.is_some() {
            return;
        }
        let (disk, directory) = (Arc::clone(&self.disk), self.directory.clone());
        let (number, size) = (self.number + 1, self.options.segment_bytes);
        let thread = std::thread::Builder::new().name("interlock-log-next".to_owned());
        // If no thread can start, the segment is created when it is needed.
        self.prepared = thread.spawn(move || create_zeroed(disk.as_ref(), &directory, number, size)).ok();
    }

    /// Removes the oldest segments if all their entries are purged. It removes one at a time, so a crash leaves no gap.
    pub(super) fn remove_purged(&mut self, purged: u64) -> Result<(), FatalError> {
        while self.segments.len() > 1 && self.segments[0].max_index.is_none_or(|index| index <= purged) {
            let number = self.segments[0].number;
            let path = segment_path(&self.directory, number);
            let removed = self.disk.remove(&path).and_then(|()| self.disk.sync_dir(&self.directory));
            removed.map_err(|error| self.fatal.raise("remove a purged log segment", &error))?;
            self.files.remove(number);
            self.segments.pop_front();
        }
        Ok(())
    }
}
