//! The only writer of the audit trail: it appends records, starts segments, and removes the oldest ones.
//!
//! Records are written after apply, and synced before a snapshot removes their log entries. If a crash removes the end
//! of the trail, the replay of the log writes it again. The replay skips records that are already there. So there are
//! no duplicates, and the only gaps are records from inside a snapshot. Data that the disk has lost is reported, and
//! its file is kept for the operator. It does not prevent a node from starting.

use std::collections::VecDeque;
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use interlock_core::{AuditChain, LogPosition};
use interlock_disk::{Disk, DiskError, DiskFile};

use super::record::EntryRecords;
use super::segments::{HEADER_BYTES, Location, SegmentReader, encode_header};
use super::shared::TrailEnd;
use super::{AuditOptions, SyncedEnd};

/// Appended to the name of a segment with an unreadable header. The file is kept for the operator, but not read.
const UNREADABLE: &str = "unreadable";

#[derive(Debug)]
pub(super) struct SegmentWriter {
    reader: SegmentReader,
    options: AuditOptions,
    active: Option<Active>,
    closed: VecDeque<Closed>,
    /// Newest position, and the chain after it.
    last: Option<(LogPosition, AuditChain)>,
}

#[derive(Debug)]
struct Active {
    segment: u64,
    file: Box<dyn DiskFile>,
    offset: u64,
}

#[derive(Debug, Clone, Copy)]
struct Closed {
    segment: u64,
    bytes: u64,
}

impl SegmentWriter {
    /// Finds the end of the trail, removes an incomplete record there, and applies the retention. Records after
    /// `synced` are written again: they may exist only in the memory of a kernel that failed to sync them.
    pub(super) fn open(
        disk: Arc<dyn Disk>,
        directory: PathBuf,
        options: AuditOptions,
        synced: Option<SyncedEnd>,
    ) -> Result<SegmentWriter, DiskError> {
        let reader = SegmentReader { disk, directory };
        let mut segments = list_or_create(&reader)?;
        let mut writer = SegmentWriter { reader, options, active: None, closed: VecDeque::new(), last: None };
        while let Some(segment) = segments.pop() {
            if writer.open_newest(segment, synced)? {
                break;
            }
        }
        // A damaged newest segment is already closed, and stays the last one.
        for (place, segment) in segments.into_iter().enumerate() {
            let bytes = writer.reader.disk.open(&writer.reader.path(segment))?.size()?;
            writer.closed.insert(place, Closed { segment, bytes });
        }
        writer.apply_retention()?;
        Ok(writer)
    }

    /// Makes this segment the active one, if all of it can be read. Returns false if it was renamed or removed: then
    /// the previous segment is the newest.
    fn open_newest(&mut self, segment: u64, synced: Option<SyncedEnd>) -> Result<bool, DiskError> {
        let (mut last, mut unproven) = (None, None);
        let path = self.reader.path(segment);
        let scanned = self.reader.scan(Location::start_of(segment), None, &mut |location, record| {
            last = Some((record.at, record.chain));
            if Some(record.at.log_index) > synced.map(|synced| synced.log_index) {
                unproven.get_or_insert(location.offset);
            }
            ControlFlow::Continue(())
        });
        let scanned = match scanned {
            Err(error) if error.is_unreadable() => {
                tracing::error!("a part of the audit trail is lost: {error}");
                self.set_aside(&path, u64::MAX)?;
                return Ok(false);
            }
            scanned => scanned?,
        };
        let Some((newest, chain)) = last else {
            self.set_aside(&path, scanned.size)?;
            return Ok(false);
        };
        self.last = last;
        let is_missing = |synced: SyncedEnd| newest.log_index < synced.log_index && chain != synced.chain;
        if scanned.end < scanned.size && synced.is_some_and(is_missing) {
            // The log no longer has the records after this point. They could not be written again, so they are not
            // removed.
            let (end, size) = (scanned.end, scanned.size);
            tracing::error!(file = %path.display(), end, size, "the audit trail is damaged from `end`");
            self.closed.push_back(Closed { segment, bytes: size });
            return Ok(true);
        }
        let file = self.reader.disk.open(&path)?;
        if scanned.size > scanned.end {
            let bytes = scanned.size - scanned.end;
            tracing::warn!(bytes, file = %path.display(), "removed an incomplete last record of the audit trail");
            file.set_size(scanned.end)?;
        }
        // An older segment was synced before this one started.
        write_again(file.as_ref(), unproven.unwrap_or(scanned.end), scanned.end)?;
        file.sync_data()?;
        self.active = Some(Active { segment, file, offset: scanned.end });
        Ok(true)
    }

    /// Removes an empty segment, which a process left when it died. A longer one is kept under another name.
    fn set_aside(&self, path: &Path, size: u64) -> Result<(), DiskError> {
        let disk = &self.reader.disk;
        if size <= HEADER_BYTES as u64 {
            disk.remove(path)?;
        } else {
            tracing::warn!(file = %path.display(), size, "unreadable audit segment moved aside");
            disk.rename(path, &path.with_extension(UNREADABLE))?;
        }
        disk.sync_dir(&self.reader.directory)
    }

    pub(super) fn end(&self) -> TrailEnd {
        let active = self.active.as_ref();
        let first = self.closed.front().map(|closed| closed.segment);
        let closed: u64 = self.closed.iter().map(|closed| closed.bytes).sum();
        TrailEnd {
            first_segment: first.or(active.map(|active| active.segment)),
            end: active.map(|active| Location { segment: active.segment, offset: active.offset }),
            last: self.last.map(|(at, _)| at),
            bytes: closed + active.map_or(0, |active| active.offset),
        }
    }

    /// Appends the missing records of one entry in a single write.
    pub(super) fn append(&mut self, entry: &EntryRecords) -> Result<(), DiskError> {
        let last = self.last.map(|(at, _)| at);
        let present = entry.records.iter().take_while(|record| Some(record.at) <= last).count();
        let new = &entry.records[present..];
        let (Some(first), Some(newest)) = (new.first(), new.last()) else { return Ok(()) };
        let before = present.checked_sub(1).map_or(entry.before, |newest| entry.records[newest].chain);
        let active = self.active_for(first.at.log_index, before)?;
        let mut buffer = Vec::new();
        new.iter().for_each(|record| record.encode(&mut buffer));
        active.file.write_at(active.offset, &buffer)?;
        active.offset += buffer.len() as u64;
        self.last = Some((newest.at, newest.chain));
        Ok(())
    }

    /// Makes all appended records durable.
    pub(super) fn sync(&self) -> Result<(), DiskError> {
        self.active.as_ref().map_or(Ok(()), |active| active.file.sync_data())
    }

    /// The segment for the records of this entry. Starts a new one if there is none, it is full, or the audit chain
    /// has a gap. `before` is the chain before these records.
    fn active_for(&mut self, log_index: u64, before: AuditChain) -> Result<&mut Active, DiskError> {
        let follows = self.last.is_none_or(|(_, chain)| chain == before);
        let fits = self.active.as_ref().is_some_and(|active| {
            // A segment is named after its first log index, so one entry is never in two segments.
            active.segment == log_index || (follows && active.offset < self.options.segment_bytes)
        });
        if !fits {
            self.begin(log_index, before)?;
        }
        Ok(self.active.as_mut().expect("there is one, or it was made above"))
    }

    fn begin(&mut self, log_index: u64, before: AuditChain) -> Result<(), DiskError> {
        self.sync()?;
        let path = self.reader.path(log_index);
        let file = self.reader.disk.create(&path)?;
        file.write_at(0, &encode_header(before))?;
        file.sync_data()?;
        self.reader.disk.sync_dir(&self.reader.directory)?;
        if let Some(old) = self.active.take() {
            self.closed.push_back(Closed { segment: old.segment, bytes: old.offset });
        }
        self.active = Some(Active { segment: log_index, file, offset: HEADER_BYTES as u64 });
        self.apply_retention()
    }

    /// Removes the oldest segments that the settings do not retain, but never the active one.
    fn apply_retention(&mut self) -> Result<(), DiskError> {
        let Some(active) = &self.active else { return Ok(()) };
        let newest = active.segment;
        let mut bytes: u64 = self.closed.iter().map(|closed| closed.bytes).sum();
        let mut removed = 0_u32;
        while let Some(oldest) = self.closed.front().copied() {
            let next = self.closed.get(1).map_or(newest, |closed| closed.segment);
            // The active segment may still grow to its full size.
            let too_much = bytes + self.options.segment_bytes > self.options.retain_bytes;
            let too_old = self.options.retain_entries.is_some_and(|kept| next.saturating_add(kept) <= newest);
            if !too_much && !too_old {
                break;
            }
            self.reader.disk.remove(&self.reader.path(oldest.segment))?;
            self.closed.pop_front();
            bytes -= oldest.bytes;
            removed += 1;
        }
        if removed > 0 {
            tracing::info!(segments = removed, "removed the oldest audit segments (retention limit)");
            self.reader.disk.sync_dir(&self.reader.directory)?;
        }
        Ok(())
    }
}

/// If an operator removed the whole trail to free disk space, creates a new one.
fn list_or_create(reader: &SegmentReader) -> Result<Vec<u64>, DiskError> {
    match reader.segments() {
        Err(error) if error.is_not_found() => {
            tracing::warn!(directory = %reader.directory.display(), "the audit trail is missing: starting a new one");
            reader.disk.create_dir(&reader.directory)?;
            reader.disk.sync_dir(interlock_disk::directory_of(&reader.directory))?;
            Ok(Vec::new())
        }
        listed => listed,
    }
}

fn write_again(file: &dyn DiskFile, start: u64, end: u64) -> Result<(), DiskError> {
    // At most a segment, which fits in memory.
    let mut bytes = vec![0; end.saturating_sub(start) as usize];
    let read = file.read_at(start, &mut bytes)?;
    file.write_at(start, &bytes[..read])
}
