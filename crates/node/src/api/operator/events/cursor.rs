//! Connects all events of a stream by their audit chain. This file is pure. If a command does not continue the chain of
//! the one before, an event about the gap is added, whatever the reason is.

use super::event::{event, gap, of_trail};
use crate::common::audit_wire::Item;
use interlock_core::events::Fact;
use interlock_core::{AuditChain, KeyId};
use interlock_proto::v1;
use interlock_store::{AppliedEntry, StoredRecord};

/// The position of a reader.
#[derive(Debug, Default)]
pub(super) struct Cursor {
    /// Only events of this key. `None`: events of all keys.
    pub(super) key: Option<KeyId>,
    /// The audit chain after the newest command that was sent or skipped. `None`: there was none yet.
    pub(super) chain: Option<AuditChain>,
    /// Everything up to this log index was sent or skipped.
    pub(super) up_to: u64,
}

impl Cursor {
    /// The events of one record in the audit trail.
    pub(super) fn record(&mut self, stored: &StoredRecord, name: &dyn Fn(KeyId) -> String) -> Vec<v1::Event> {
        let StoredRecord { record, before } = stored;
        let mut events = Vec::new();
        if let (Some(before), Some(chain)) = (before, self.chain)
            && *before != chain
        {
            let lost = "earlier events are missing: they came in a snapshot";
            events.push(gap(record.at.log_index, lost.to_owned()));
        }
        self.chain = Some(record.chain);
        events.extend(self.item(&Item::of_record(record), name));
        events
    }

    /// The events of an entry that was just applied.
    pub(super) fn entry(
        &mut self,
        entry: &AppliedEntry,
        applied_at_ms: Option<u64>,
        name: &dyn Fn(KeyId) -> String,
    ) -> Vec<v1::Event> {
        let log_index = entry.log_id.index;
        let mut events = Vec::new();
        if self.chain != Some(entry.chain_before) {
            let lost = "earlier events are missing: the reader was too slow, or they came in a snapshot";
            events.push(gap(log_index, lost.to_owned()));
        }
        self.chain = entry.chain.last().copied().or(Some(entry.chain_before));
        self.up_to = log_index;
        events.extend(Item::of_entry(entry, applied_at_ms).filter_map(|item| self.item(&item, name)));
        // A reader that follows gets each command, also those that the trail only counts.
        let others =
            entry.events.iter().filter(|it| !matches!(it.fact, Fact::Command(..) | Fact::Repeats { .. }));
        events.extend(others.filter_map(|other| of_trail(other, self.key)));
        events
    }

    /// Skips an entry. Its events were already sent, or they are before the start that the reader wants.
    pub(super) fn pass_over(&mut self, entry: &AppliedEntry) {
        self.up_to = self.up_to.max(entry.log_id.index);
        // If the entry was already sent, the chain is already further, and must not change.
        if let Some(chain) = entry.chain.last().filter(|_| self.chain == Some(entry.chain_before)) {
            self.chain = Some(*chain);
        }
    }

    /// Adds a log index to an alarm. An alarm has no position in the log. There may be applied events that were not
    /// sent yet. With this log index, a reader that continues from there misses none of them.
    pub(super) fn alarm(&self, alarm: v1::Event) -> v1::Event {
        v1::Event { log_index: self.up_to, ..alarm }
    }

    fn item(&self, item: &Item<'_>, name: &dyn Fn(KeyId) -> String) -> Option<v1::Event> {
        let key = item.command.key;
        if self.key.is_some_and(|wanted| wanted != key) {
            return None;
        }
        event(item, || name(key))
    }
}

#[cfg(test)]
#[path = "cursor_tests.rs"]
mod tests;
