//! Opens the log, no matter how its last process ended.
//!
//! The log ends at its first unreadable record. The question is whether that record was ever acknowledged. Each record
//! states how far the log was durable when it was written (`synced`), and an idle writer states this in a marker. If a
//! later record or segment states that the unreadable record was durable, it was acknowledged: refuse to open.
//! Otherwise, it belongs to the unsynced tail of a crash: cut there automatically.
//!
//! Records after the last such statement may exist only in the kernel's memory, because the process died or its last
//! sync failed. So they are written again and synced before they are used.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use interlock_disk::{Disk, DiskError, DiskFile, read_all, write_zeros};
use thiserror::Error;

use super::format::{
    ALIGNMENT, HeaderError, Kind, Owner, RECORD_HEADER_BYTES, RecordHeader, SEGMENT_HEADER_BYTES,
    SegmentHeader, decode_record, record_bytes, rolled_record,
};
use super::segment::{Location, SegmentFiles, SegmentInfo, TEMPORARY_SUFFIX, segment_number, segment_path};
use super::{SEGMENT_BYTES_MAX, StickyRecord, keep_if_sticky};

#[derive(Debug, Error)]
pub enum WalOpenError {
    #[error(
        "{} has no log: the data of this node is lost. Do not start it under its old ID; replace it with a new node",
        directory.display()
    )]
    Missing { directory: PathBuf },
    #[error("{} is missing, and the log needs it. Replace this node with a new one", path.display())]
    SegmentMissing { path: PathBuf },
    #[error(
        "{} is damaged at byte {offset}: the disk lost record {sequence}, although it confirmed records up to {synced}. Replace this node with a \
            new one",
        path.display()
    )]
    AcknowledgedDamaged {
        path: PathBuf,
        offset: u64,
        /// The unreadable record.
        sequence: u64,
        /// How far the log is known to have been durable.
        synced: u64,
    },
    /// The header or size of a segment is wrong. Both were durable before the segment was used.
    #[error("{} is damaged: {reason}. Replace this node with a new one", path.display())]
    SegmentDamaged { path: PathBuf, reason: String },
    #[error("{} belongs to another data directory", path.display())]
    Foreign { path: PathBuf },
    #[error("{} has log format {found}, but this release reads {known}; upgrade it", path.display())]
    NewerVersion { path: PathBuf, found: u32, known: u32 },
    /// The records can be read, but contradict each other.
    #[error("the log is inconsistent: {reason}. Replace this node with a new one")]
    Inconsistent { reason: String },
    #[error(transparent)]
    Disk(#[from] DiskError),
}

/// The start values for the writer.
#[derive(Debug)]
pub(super) struct RecoveredLog {
    pub(super) files: SegmentFiles,
    /// Oldest first.
    pub(super) segments: Vec<SegmentInfo>,
    /// Offset of the next record in the newest segment.
    pub(super) offset: u64,
    /// Size of the newest segment.
    pub(super) size: u64,
    pub(super) next_sequence: u64,
    pub(super) sticky: Vec<StickyRecord>,
    /// Number of bytes in the unsynced tail that was cut.
    pub(super) cut_bytes: u64,
}

#[derive(Debug)]
pub(crate) struct ReplayedRecord<'a> {
    pub(crate) kind: Kind,
    pub(crate) index: u64,
    pub(crate) payload: &'a [u8],
    pub(crate) location: Location,
}

/// Passes all records in order to `visit`, then makes them durable.
pub(super) fn recover(
    disk: &dyn Disk,
    directory: &Path,
    owner: Owner,
    visit: &mut dyn FnMut(ReplayedRecord<'_>) -> Result<(), String>,
) -> Result<RecoveredLog, WalOpenError> {
    let numbers = segment_numbers(disk, directory)?;
    let mut recovery =
        Recovery { disk, directory, owner, visit, expected: None, synced: 0, sticky: Vec::new() };
    let files = SegmentFiles::default();
    let mut segments = Vec::new();
    let mut tail = None;
    for (position, &number) in numbers.iter().enumerate() {
        let next = numbers.get(position + 1).copied();
        let scanned = recovery.segment(number, next)?;
        segments.push(SegmentInfo { number, max_index: scanned.max_index });
        files.insert(number, Arc::clone(&scanned.file));
        tail = Some(scanned);
    }
    let tail = tail.ok_or_else(|| WalOpenError::Missing { directory: directory.to_owned() })?;
    let cut_bytes = recovery.make_durable(&tail)?;
    Ok(RecoveredLog {
        files,
        segments,
        offset: tail.end as u64,
        size: tail.bytes.len() as u64,
        next_sequence: recovery.expected.unwrap_or(1),
        sticky: recovery.sticky,
        cut_bytes,
    })
}

/// Removes incomplete segments, and checks that no segment is missing in between.
fn segment_numbers(disk: &dyn Disk, directory: &Path) -> Result<Vec<u64>, WalOpenError> {
    let mut numbers = Vec::new();
    for name in disk.list(directory)? {
        if name.ends_with(TEMPORARY_SUFFIX) {
            disk.remove(&directory.join(name))?;
        } else if let Some(number) = segment_number(&name) {
            numbers.push(number);
        } else {
            let path = directory.join(name);
            let reason = "it is no part of a log, and the directory holds nothing else".to_owned();
            return Err(WalOpenError::SegmentDamaged { path, reason });
        }
    }
    // The previous process may have left names that a power cut would still undo. The code below depends on them.
    disk.sync_dir(directory)?;
    numbers.sort_unstable();
    for pair in numbers.windows(2) {
        if pair[1] != pair[0] + 1 {
            return Err(WalOpenError::SegmentMissing { path: segment_path(directory, pair[0] + 1) });
        }
    }
    Ok(numbers)
}

struct Recovery<'a> {
    disk: &'a dyn Disk,
    directory: &'a Path,
    owner: Owner,
    visit: &'a mut dyn FnMut(ReplayedRecord<'_>) -> Result<(), String>,
    /// Sequence number of the next record; `None` before the first segment.
    expected: Option<u64>,
    /// Highest sequence number that any record stated to be durable.
    synced: u64,
    sticky: Vec<StickyRecord>,
}

struct ScannedSegment {
    number: u64,
    file: Arc<dyn DiskFile>,
    bytes: Vec<u8>,
    /// Where the records end.
    end: usize,
    /// Sequence number and offset of each record. Those above `Recovery::synced` are not proven durable.
    unproven: Vec<(u64, usize)>,
    max_index: Option<u64>,
}

impl Recovery<'_> {
    fn segment(&mut self, number: u64, next: Option<u64>) -> Result<ScannedSegment, WalOpenError> {
        let path = segment_path(self.directory, number);
        let bytes = read_all(self.disk, &path, SEGMENT_BYTES_MAX)?;
        let header = self.check_header(&path, number, &bytes)?;
        self.synced = self.synced.max(header.first_sequence.saturating_sub(1));
        self.expected = Some(header.first_sequence);
        let file: Arc<dyn DiskFile> = self.disk.open(&path)?.into();
        let end = SEGMENT_HEADER_BYTES;
        let mut scanned = ScannedSegment { number, file, bytes, end, unproven: Vec::new(), max_index: None };
        let rolled = self.records(&mut scanned)?;
        if rolled {
            if next.is_none() {
                return Err(WalOpenError::SegmentMissing { path: segment_path(self.directory, number + 1) });
            }
            return Ok(scanned);
        }
        let claimed = self.stated_durable(&scanned, next)?;
        let sequence = self.expected.unwrap_or(1);
        if claimed >= sequence {
            let offset = scanned.end as u64;
            return Err(WalOpenError::AcknowledgedDamaged { path, offset, sequence, synced: claimed });
        }
        if next.is_some() {
            self.write_rolled_record(&scanned, sequence)?;
        }
        Ok(scanned)
    }

    fn check_header(&self, path: &Path, number: u64, bytes: &[u8]) -> Result<SegmentHeader, WalOpenError> {
        let path = path.to_owned();
        let header = match SegmentHeader::decode(bytes) {
            Ok(header) => header,
            Err(HeaderError::NewerVersion(found)) => {
                return Err(WalOpenError::NewerVersion { path, found, known: super::format::FORMAT_VERSION });
            }
            Err(HeaderError::Damaged(reason)) => return Err(WalOpenError::SegmentDamaged { path, reason }),
        };
        if header.owner != self.owner {
            return Err(WalOpenError::Foreign { path });
        }
        let damaged = |reason| Err(WalOpenError::SegmentDamaged { path, reason });
        if header.number != number {
            return damaged(format!("it says that it is segment {}", header.number));
        }
        if header.size != bytes.len() as u64 {
            return damaged(format!("it has {} bytes and was made with {}", bytes.len(), header.size));
        }
        if let Some(expected) = self.expected
            && expected != header.first_sequence
        {
            return damaged(format!(
                "it begins at record {}, the segment before ends before record {expected}",
                header.first_sequence
            ));
        }
        Ok(header)
    }

    /// Passes complete records to `visit` in order. Returns true if the segment states that the log continues in the
    /// next one.
    fn records(&mut self, scanned: &mut ScannedSegment) -> Result<bool, WalOpenError> {
        let ScannedSegment { number, ref bytes, .. } = *scanned;
        let mut rolled = false;
        while let Some((header, payload)) = decode_record(self.owner, &bytes[scanned.end.min(bytes.len())..])
        {
            let expected = self.expected.unwrap_or(header.sequence);
            if header.sequence != expected {
                break;
            }
            self.synced = self.synced.max(header.synced);
            if header.kind == Kind::Rolled {
                rolled = true;
                break;
            }
            if header.kind == Kind::Entry {
                scanned.max_index = scanned.max_index.max(Some(header.index));
            }
            self.replay(&header, payload, number, scanned.end)?;
            scanned.unproven.push((header.sequence, scanned.end));
            self.expected = Some(expected + 1);
            scanned.end += record_bytes(header.length as usize);
        }
        Ok(rolled)
    }

    fn replay(
        &mut self,
        header: &RecordHeader,
        payload: &[u8],
        segment: u64,
        offset: usize,
    ) -> Result<(), WalOpenError> {
        keep_if_sticky(&mut self.sticky, header.kind, header.index, &[payload]);
        // A record is at most as long as a segment, so this fits.
        let length = (RECORD_HEADER_BYTES + payload.len()) as u32;
        let location = Location { segment, offset: offset as u64, length };
        (self.visit)(ReplayedRecord { kind: header.kind, index: header.index, payload, location })
            .map_err(|reason| WalOpenError::Inconsistent { reason })
    }

    /// The highest sequence number that is stated to be durable after the end of the readable records: by a later
    /// record of this segment, or by the header of the next one. Zero if there is no such statement.
    fn stated_durable(&self, scanned: &ScannedSegment, next: Option<u64>) -> Result<u64, WalOpenError> {
        let sequence = self.expected.unwrap_or(1);
        let mut claimed = 0;
        let mut offset = scanned.end + ALIGNMENT;
        let garbage_end = scanned.end + garbage_bytes(&scanned.bytes[scanned.end..]);
        while offset < garbage_end {
            let found = decode_record(self.owner, &scanned.bytes[offset..]);
            if let Some((header, _)) = found.filter(|(header, _)| header.sequence > sequence) {
                claimed = claimed.max(header.synced);
            }
            offset += ALIGNMENT;
        }
        if let Some(next) = next {
            let path = segment_path(self.directory, next);
            let mut bytes = [0; SEGMENT_HEADER_BYTES];
            let read = self.disk.open(&path)?.read_at(0, &mut bytes)?;
            if let Ok(header) = SegmentHeader::decode(&bytes[..read]) {
                claimed = claimed.max(header.first_sequence.saturating_sub(1));
            }
        }
        Ok(claimed)
    }

    /// Notes in this segment that the log continues in the next one. The next segment exists, but this one does not
    /// mention it yet. Everything in this segment is durable.
    fn write_rolled_record(&self, scanned: &ScannedSegment, sequence: u64) -> Result<(), WalOpenError> {
        let bytes = rolled_record(self.owner, sequence, sequence.saturating_sub(1));
        scanned.file.write_at(scanned.end as u64, &bytes)?;
        scanned.file.sync_data()?;
        Ok(())
    }

    /// Writes the unproven records again, followed by zeros, and syncs. Returns the number of cut bytes.
    fn make_durable(&self, tail: &ScannedSegment) -> Result<u64, WalOpenError> {
        let first_unproven = tail.unproven.iter().find(|(sequence, _)| *sequence > self.synced);
        if let Some(&(_, start)) = first_unproven {
            tail.file.write_at(start as u64, &tail.bytes[start..tail.end])?;
        }
        let garbage = garbage_bytes(&tail.bytes[tail.end..]);
        if garbage > 0 {
            write_zeros(tail.file.as_ref(), tail.end as u64, (tail.end + garbage) as u64)?;
        }
        tail.file.sync_data()?;
        Ok(garbage as u64)
    }
}

/// How many bytes after the readable records are not zero, counted up to the last one.
fn garbage_bytes(mut rest: &[u8]) -> usize {
    const ZEROS: [u8; 4096] = [0; 4096];
    // Most of it is zeros. Without optimization, a check of each byte took a third of the time of every test with
    // nodes.
    while let Some((before, block)) = rest.split_last_chunk()
        && *block == ZEROS
    {
        rest = before;
    }
    rest.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1)
}

#[cfg(test)]
mod tests {
    use super::garbage_bytes;

    #[test]
    fn garbage_reaches_to_the_last_byte_that_is_not_zero() {
        for length in [0, 1, 4_095, 4_096, 4_097, 3 * 4_096 + 5] {
            let mut bytes = vec![0; length];
            assert_eq!(garbage_bytes(&bytes), 0, "of {length}");
            for at in 0..length {
                bytes[at] = 1;
                assert_eq!(garbage_bytes(&bytes), at + 1, "of {length}");
                bytes[at] = 0;
            }
        }
    }
}
