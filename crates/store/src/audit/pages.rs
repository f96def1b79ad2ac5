//! Reads the audit trail in pages, from start to end: to export it, to follow it, and to check the chain.

use std::ops::ControlFlow;

use interlock_core::{AuditChain, KeyId, LogPosition};
use interlock_disk::DiskError;

use super::reader::{AuditReader, if_there};
use super::record::AuditRecord;
use super::segments::{Header, Location};

/// Most encoded bytes of records in one page. A single record may exceed it.
const PAGE_BYTES_MAX: usize = 1024 * 1024;
/// Most records that are read for one page.
const PAGE_SEARCH_MAX: usize = 200_000;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredRecord {
    pub record: AuditRecord,
    /// The audit chain before the record, if the record starts a segment. Otherwise, use the chain of the previous
    /// record.
    pub before: Option<AuditChain>,
}

/// Records in the order of the log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AuditPage {
    pub records: Vec<StoredRecord>,
    /// Where to go on.
    pub next: LogPosition,
    /// There were no more records when this page was read.
    pub end: bool,
    /// Descriptions of the parts that cannot be read.
    pub damage: Vec<String>,
}

struct PartialPage {
    from: LogPosition,
    count: usize,
    key: Option<KeyId>,
    page: AuditPage,
    bytes: usize,
    looked_at: usize,
}

impl PartialPage {
    fn full(&self) -> bool {
        self.page.records.len() >= self.count
            || self.bytes >= PAGE_BYTES_MAX
            || self.looked_at >= PAGE_SEARCH_MAX
    }

    fn take(&mut self, header: Header, location: Location, record: AuditRecord) -> ControlFlow<()> {
        let at = record.at;
        self.looked_at += 1;
        if at >= self.from {
            if self.key.is_none_or(|key| record.key() == key) {
                self.bytes += record.to_bytes().len();
                let before = match header {
                    Header::Known { bytes, before } if location.offset == bytes as u64 => before,
                    _ => None,
                };
                self.page.records.push(StoredRecord { record, before });
            }
            self.page.next = LogPosition { log_index: at.log_index, item: at.item.saturating_add(1) };
        }
        if self.full() && self.page.next > self.from {
            return ControlFlow::Break(());
        }
        ControlFlow::Continue(())
    }
}

impl AuditReader {
    /// Up to `count` records from a position on, in order, of one key or of all keys. There may be fewer if records are
    /// large or far apart: continue at [`AuditPage::next`] until [`AuditPage::end`].
    pub fn page(&self, from: LogPosition, count: usize, key: Option<KeyId>) -> Result<AuditPage, DiskError> {
        let page = AuditPage { records: Vec::new(), next: from, end: true, damage: Vec::new() };
        let mut filling = PartialPage { from, count, key, page, bytes: 0, looked_at: 0 };
        let segments = self.shared.segments.segments()?;
        let first = segments.iter().rposition(|segment| *segment <= from.log_index).unwrap_or(0);
        for segment in segments.iter().skip(first) {
            self.fill_from(*segment, segments.last() == Some(segment), &mut filling)?;
            if filling.full() {
                filling.page.end = false;
                break;
            }
        }
        Ok(filling.page)
    }

    fn fill_from(&self, segment: u64, newest: bool, filling: &mut PartialPage) -> Result<(), DiskError> {
        let files = &self.shared.segments;
        let Some(header) = if_there(files.header(segment))? else { return Ok(()) };
        let start = self.seek(segment, filling.from);
        let mut scan = |start| {
            if_there(files.scan(start, None, &mut |location, record| filling.take(header, location, record)))
        };
        let mut scanned = scan(start)?;
        if start.offset > 0 && scanned.is_some_and(|scanned| scanned.end == start.offset) {
            // The index, or its end, pointed to a position without a record. So read the whole segment.
            scanned = scan(Location::start_of(segment))?;
        }
        if let Some(scanned) = scanned.filter(|scanned| scanned.end < scanned.size)
            && (scanned.damaged || !newest)
            && !filling.full()
        {
            let path = files.path(segment);
            let (end, size) = (scanned.end, scanned.size);
            filling.page.damage.push(format!("{}: bytes {end} to {size} do not read", path.display()));
        }
        Ok(())
    }

    /// Where to start reading a segment for records from a position on.
    fn seek(&self, segment: u64, from: LogPosition) -> Location {
        let start = Location::start_of(segment);
        let Some((index, _)) = self.shared.index() else { return start };
        match index.at_or_before(segment, from) {
            Ok(found) => found.unwrap_or(start),
            Err(error) => {
                self.shared.distrust_index(&error.to_string());
                start
            }
        }
    }
}
