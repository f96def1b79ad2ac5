//! The content of the log, in memory: the vote, the committed ID, and for each entry its ID and location. Recent
//! entries are there completely.
//!
//! It changes in the order of the calls, before the disk does. When the log is opened, it is built from the records.

use std::collections::VecDeque;
use std::ops::{Bound, RangeBounds};
use std::sync::mpsc::Receiver;

use crate::codec;
use crate::types::{Entry, LogId, Vote};
use crate::wal::{Kind, Location, PlacedEntry, ReplayedRecord};

/// Fixed cost counted for each entry in memory, in bytes.
const ENTRY_OVERHEAD_BYTES: usize = 128;

#[derive(Debug, Default)]
pub(crate) struct LogView {
    pub(crate) vote: Option<Vote>,
    committed: Option<LogId>,
    pub(crate) purged: Option<LogId>,
    first_index: u64,
    entries: VecDeque<StoredEntry>,
    cached_bytes: usize,
    /// Entries before this index are not in memory.
    cached_from: u64,
    next_ticket: u64,
    published: Option<LocationFeed>,
}

/// Receives the locations of entries that became durable. The writer never waits for the view.
#[derive(Debug)]
pub(crate) struct LocationFeed {
    pub(crate) placed: Receiver<Vec<PlacedEntry>>,
    pub(crate) cache_bytes_max: usize,
}

#[derive(Debug)]
struct StoredEntry {
    log_id: LogId,
    ticket: u64,
    /// `None` until the entry is durable.
    location: Option<Location>,
    entry: Option<Entry>,
    bytes: usize,
}

/// An entry to return, from memory or from its location on disk.
#[derive(Debug)]
pub(crate) enum EntrySource {
    Here(Entry),
    At(LogId, Location),
}

impl LogView {
    /// Adds one record while the log is opened.
    pub(crate) fn replay(&mut self, record: &ReplayedRecord<'_>) -> Result<(), String> {
        let payload = record.payload;
        match record.kind {
            Kind::Marker | Kind::Rolled => Ok(()),
            Kind::Vote => codec::decode_vote(payload).map(|vote| self.vote = Some(vote)),
            Kind::Committed => codec::decode_log_id(payload).map(|id| self.committed = id),
            Kind::Truncate => {
                self.truncate_from(record.index);
                Ok(())
            }
            Kind::Purge => match codec::decode_log_id(payload)? {
                Some(id) => {
                    self.purge(id);
                    Ok(())
                }
                None => Err("a purge names no entry".to_owned()),
            },
            Kind::Entry => self.replay_entry(record),
        }
    }

    fn replay_entry(&mut self, record: &ReplayedRecord<'_>) -> Result<(), String> {
        let log_id = codec::decode_entry_log_id(record.payload)?;
        if log_id.index() != record.index {
            return Err(format!("record {} holds entry {}", record.index, log_id.index()));
        }
        self.check_follows(log_id.index())?;
        let ticket = self.take_ticket();
        let location = Some(record.location);
        self.push_entry(StoredEntry { log_id, ticket, location, entry: None, bytes: 0 });
        self.cached_from = self.end_index();
        Ok(())
    }

    /// Checks, after the whole log was read, that it starts where the purged part ends. `from_start`: no segment was
    /// ever removed.
    pub(crate) fn check_whole(&self, from_start: bool) -> Result<(), String> {
        if self.purged.is_none() && !from_start {
            return Err("its first segments are missing, and nothing was purged".to_owned());
        }
        let first_allowed = self.purged.map_or(0, |id| id.index() + 1);
        match self.entries.front() {
            Some(first) if first.log_id.index() > first_allowed && !(from_start && self.purged.is_none()) => {
                Err(format!(
                    "it begins at entry {}, but entries from {first_allowed} are needed",
                    first.log_id.index()
                ))
            }
            _ => Ok(()),
        }
    }

    fn end_index(&self) -> u64 {
        self.first_index + self.entries.len() as u64
    }

    fn check_follows(&self, index: u64) -> Result<(), String> {
        if !self.entries.is_empty() && index != self.end_index() {
            return Err(format!("entry {index} does not follow entry {}", self.end_index() - 1));
        }
        Ok(())
    }

    fn push_entry(&mut self, stored: StoredEntry) {
        if self.entries.is_empty() {
            self.first_index = stored.log_id.index();
            self.cached_from = self.first_index;
        }
        self.cached_bytes += stored.bytes;
        self.entries.push_back(stored);
    }

    fn take_ticket(&mut self) -> u64 {
        self.next_ticket += 1;
        self.next_ticket
    }

    /// Appends an entry that needs `bytes` of memory. Returns the ticket for its location.
    pub(crate) fn append(&mut self, entry: Entry, bytes: usize) -> Result<u64, String> {
        let index = entry.log_id.index();
        self.check_follows(index)?;
        if self.entries.is_empty()
            && let Some(purged) = self.purged
            && index != purged.index() + 1
        {
            return Err(format!("entry {index} does not follow the purged entry {}", purged.index()));
        }
        let ticket = self.take_ticket();
        let bytes = bytes + ENTRY_OVERHEAD_BYTES;
        let log_id = entry.log_id;
        self.push_entry(StoredEntry { log_id, ticket, location: None, entry: Some(entry), bytes });
        Ok(ticket)
    }

    /// Sets the source of locations for entries that become durable.
    pub(crate) fn listen(&mut self, published: LocationFeed) {
        self.published = Some(published);
    }

    /// Processes the locations published since the last call. Entries without a known location are in memory.
    pub(crate) fn take_published(&mut self) {
        let Some(published) = self.published.take() else { return };
        while let Ok(placed) = published.placed.try_recv() {
            self.place(&placed, published.cache_bytes_max);
        }
        self.published = Some(published);
    }

    /// Stores the locations of entries. Then removes the oldest entries from memory beyond `cache_bytes_max`.
    fn place(&mut self, placed: &[PlacedEntry], cache_bytes_max: usize) {
        for place in placed {
            if let Some(stored) = self.entry_mut(place.index)
                && stored.ticket == place.ticket
            {
                stored.location = Some(place.location);
            }
        }
        while self.cached_bytes > cache_bytes_max && self.cached_from < self.end_index() {
            let index = self.cached_from;
            match self.entry_mut(index) {
                // Not durable yet: this entry exists only in memory.
                Some(stored) if stored.location.is_none() => break,
                Some(stored) => {
                    stored.entry = None;
                    let bytes = std::mem::take(&mut stored.bytes);
                    self.cached_bytes -= bytes;
                    self.cached_from += 1;
                }
                None => break,
            }
        }
    }

    fn entry_mut(&mut self, index: u64) -> Option<&mut StoredEntry> {
        let position = index.checked_sub(self.first_index)?;
        self.entries.get_mut(usize::try_from(position).ok()?)
    }

    pub(crate) fn truncate_from(&mut self, index: u64) {
        while self.end_index() > index {
            match self.entries.pop_back() {
                Some(stored) => self.cached_bytes -= stored.bytes,
                None => break,
            }
        }
        self.cached_from = self.cached_from.min(self.end_index());
    }

    /// Removes entries up to and including `id`.
    pub(crate) fn purge(&mut self, id: LogId) {
        if self.purged.is_none_or(|purged| purged < id) {
            self.purged = Some(id);
        }
        while self.entries.front().is_some_and(|stored| stored.log_id.index() <= id.index()) {
            if let Some(stored) = self.entries.pop_front() {
                self.cached_bytes -= stored.bytes;
                self.first_index += 1;
            }
        }
        self.cached_from = self.cached_from.max(self.first_index);
    }

    pub(crate) fn set_committed(&mut self, committed: Option<LogId>) {
        self.committed = committed;
    }

    /// The committed ID, unless it is after the end of the log. That can happen after a crash between a snapshot and
    /// its purge. openraft must not try to apply the missing entries.
    pub(crate) fn committed(&self) -> Option<LogId> {
        self.committed
            .filter(|committed| Some(committed.index()) <= self.last_log_id().map(|last| last.index()))
    }

    /// The newest entry, or the newest purged one if the log is empty.
    pub(crate) fn last_log_id(&self) -> Option<LogId> {
        self.entries.back().map(|stored| stored.log_id).or(self.purged)
    }

    /// Entries in a range, until their encodings exceed `bytes_max`. At least one, if the range has any.
    pub(crate) fn find(
        &self,
        range: impl RangeBounds<u64>,
        bytes_max: usize,
    ) -> Result<Vec<EntrySource>, String> {
        let (start, end) = self.positions(range);
        let mut found = Vec::with_capacity(end - start);
        let mut bytes = 0;
        for stored in self.entries.range(start..end) {
            bytes += stored.location.map_or(stored.bytes, |location| location.bytes());
            if bytes > bytes_max && !found.is_empty() {
                break;
            }
            found.push(match (&stored.entry, stored.location) {
                (Some(entry), _) => EntrySource::Here(entry.clone()),
                (None, Some(location)) => EntrySource::At(stored.log_id, location),
                (None, None) => return Err(format!("entry {} is nowhere", stored.log_id.index())),
            });
        }
        Ok(found)
    }

    /// The newest entry that is not within the last `bytes_max` of the log. `None`: the log is shorter.
    pub(crate) fn index_before(&self, bytes_max: usize) -> Option<u64> {
        let mut bytes = 0;
        let beyond = self.entries.iter().rev().find(|stored| {
            bytes += stored.location.map_or(0, |location| location.bytes());
            bytes > bytes_max
        });
        beyond.map(|stored| stored.log_id.index())
    }

    fn positions(&self, range: impl RangeBounds<u64>) -> (usize, usize) {
        let start = match range.start_bound() {
            Bound::Included(index) => *index,
            Bound::Excluded(index) => index.saturating_add(1),
            Bound::Unbounded => 0,
        };
        let end = match range.end_bound() {
            Bound::Included(index) => index.saturating_add(1),
            Bound::Excluded(index) => *index,
            Bound::Unbounded => u64::MAX,
        };
        let position = |index: u64| {
            usize::try_from(index.saturating_sub(self.first_index))
                .unwrap_or(usize::MAX)
                .min(self.entries.len())
        };
        let start = position(start);
        (start, position(end).max(start))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::{LeaderId, Payload};

    /// The writer may report the location of an entry after it was cut off and another entry got its index.
    #[test]
    fn the_place_of_an_entry_that_was_cut_off_is_not_that_of_its_successor() {
        let mut view = LogView::default();
        let tickets = [1, 2].map(|term| {
            view.truncate_from(0);
            let log_id = LogId::new(LeaderId { term, node_id: 1 }, 0);
            view.append(Entry { log_id, payload: Payload::Blank }, 10).unwrap()
        });
        let placed = |ticket| [PlacedEntry { index: 0, ticket, location: Location::for_test(ticket) }];
        view.place(&placed(tickets[0]), 0);
        assert!(
            matches!(&view.find(.., 1).unwrap()[..], [EntrySource::Here(_)]),
            "it is nowhere but in memory"
        );
        view.place(&placed(tickets[1]), 0);
        assert!(matches!(&view.find(.., 1).unwrap()[..], [EntrySource::At(..)]));
    }
}
