//! The shared keys of a process with its sessions. There may be 100,000, and they change while the sessions run.
//!
//! Such a key has no lease and no progress, so it needs only a few bytes here. Invariant: a change costs the same time
//! and traffic, whatever the number of other keys. Their known states stay.

use interlock_core::KeyId;
use interlock_proto::{KEY_CHANGES_MAX, v1};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{self, Excluded, Unbounded};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::time::Instant;

/// A late heartbeat of an earlier session can overwrite newer health. So the keys take turns to be mentioned again.
const REPEAT_EVERY: Duration = Duration::from_secs(10);
/// The keys of one such turn. All of 50,000 keys would be 1.5 TB a month.
const REPEATED_KEYS: usize = 1_000;

/// What a process tells the guard nodes about a shared key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KeyPresence {
    /// The process signs with it.
    Loaded,
    /// The process should sign with it, but has no private key.
    Absent,
    /// It is not a key of the process.
    Removed,
}

/// The newest description of a shared key. It never goes back to an older log index.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SharedKeyView {
    pub is_active: bool,
    pub log_index: u64,
}

/// The keys that sessions name, and what the guard nodes said about them. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub struct SharedKeys(Arc<Mutex<Table>>);

#[derive(Debug, Default)]
struct Table {
    /// Removed keys stay: a guard node may still have to learn of the removal.
    entries: BTreeMap<KeyId, Entry>,
    /// Each key under the number of its newest change, from 1.
    changes: BTreeMap<u64, KeyId>,
    /// Number of keys that are not removed.
    named: usize,
    /// See [`SharedKeys::take_stops`].
    stops: BTreeMap<KeyId, bool>,
}

#[derive(Debug)]
struct Entry {
    presence: KeyPresence,
    change: u64,
    view: Option<SharedKeyView>,
}

impl Table {
    fn presence(&self, key: KeyId) -> KeyPresence {
        self.entries.get(&key).map_or(KeyPresence::Removed, |entry| entry.presence)
    }

    fn newest_change(&self) -> u64 {
        self.changes.last_key_value().map_or(0, |(number, _)| *number)
    }

    fn named_from(&self, start: Bound<KeyId>) -> impl Iterator<Item = (KeyId, KeyPresence)> {
        let all = self.entries.range((start, Unbounded)).map(|(key, entry)| (*key, entry.presence));
        all.filter(|(_, presence)| *presence != KeyPresence::Removed)
    }
}

impl SharedKeys {
    fn table(&self) -> MutexGuard<'_, Table> {
        // No change can panic halfway.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Adds, changes or removes a key. The sessions pass it on with their next heartbeat.
    pub fn set(&self, key: KeyId, presence: KeyPresence) {
        let table = &mut *self.table();
        let before = table.presence(key);
        if before == presence {
            return;
        }

        let change = table.newest_change() + 1;
        let entry = table.entries.entry(key).or_insert(Entry { presence, change, view: None });
        table.changes.remove(&entry.change);
        table.changes.insert(change, key);
        (entry.presence, entry.change) = (presence, change);
        table.named += usize::from(before == KeyPresence::Removed);
        if presence == KeyPresence::Removed {
            table.named -= 1;
            // The key can come back, and no node reports a freeze meanwhile. So only a stop is still known then.
            entry.view = entry.view.filter(|view| !view.is_active);
        }
    }

    /// The keys that are not removed, sorted.
    pub fn named(&self) -> Vec<KeyId> {
        self.table().named_from(Unbounded).map(|(key, _)| key).collect()
    }

    /// The number of [`Self::named`].
    pub fn count(&self) -> usize {
        self.table().named
    }

    /// `None`: no guard node has described the key since it was added.
    pub fn view(&self, key: KeyId) -> Option<SharedKeyView> {
        self.table().entries.get(&key)?.view
    }

    /// The keys that were described since the last call, each with whether it is frozen or retired.
    pub fn take_stops(&self) -> BTreeMap<KeyId, bool> {
        std::mem::take(&mut self.table().stops)
    }

    pub(crate) fn record(&self, key: KeyId, update: SharedKeyView, stays_stopped: bool) {
        let table = &mut *self.table();
        if let Some(entry) = table.entries.get_mut(&key)
            && entry.presence != KeyPresence::Removed
            && entry.view.is_none_or(|known| update.log_index > known.log_index)
        {
            entry.view = Some(update);
            table.stops.insert(key, stays_stopped);
        }
    }
}

/// What one session has sent about the shared keys.
pub(crate) struct SentKeys {
    keys: SharedKeys,
    /// Without this, the node knows only the keys of the Hello.
    pub(crate) node_takes_changes: bool,
    /// The newest change that is sent or pending.
    change: u64,
    pending: BTreeSet<KeyId>,
    /// `None`: no heartbeat was sent yet.
    disk_works: Option<bool>,
    repeated_at: Instant,
    next_turn: Bound<KeyId>,
}

impl SentKeys {
    pub(crate) fn new(keys: SharedKeys) -> Self {
        Self {
            keys,
            node_takes_changes: false,
            change: 0,
            pending: BTreeSet::new(),
            disk_works: None,
            repeated_at: Instant::now(),
            next_turn: Unbounded,
        }
    }

    /// The keys for the Hello. The node may still have removed keys from an earlier session, so these follow.
    pub(crate) fn hello(&mut self) -> Vec<KeyId> {
        let table = self.keys.table();
        self.change = table.newest_change();
        let removed = table.entries.iter().filter(|(_, entry)| entry.presence == KeyPresence::Removed);
        self.pending = removed.map(|(key, _)| *key).collect();
        table.named_from(Unbounded).map(|(key, _)| key).collect()
    }

    fn has_changed(&self) -> bool {
        self.keys.table().newest_change() > self.change
    }

    pub(crate) fn needs_new_session(&self) -> bool {
        !self.node_takes_changes && self.has_changed()
    }

    pub(crate) fn has_news(&self, disk_works: bool) -> bool {
        let has_changes = self.node_takes_changes && (self.has_changed() || !self.pending.is_empty());
        has_changes || (self.disk_works != Some(disk_works) && self.keys.count() > 0)
    }

    /// Adds the news to a heartbeat. It must be sent, because later ones omit them.
    pub(crate) fn add_to(&mut self, heartbeat: &mut v1::Heartbeat, disk_works: bool) {
        let keys = self.keys.clone();
        let table = keys.table();
        let mut mentioned =
            if self.node_takes_changes { self.add_changes(&table, heartbeat) } else { Vec::new() };
        if self.disk_works.replace(disk_works) != Some(disk_works) {
            mentioned = table.named_from(Unbounded).collect();
        } else if self.repeated_at.elapsed() >= REPEAT_EVERY {
            mentioned.extend(self.take_turn(&table));
        }
        drop(table);

        heartbeat.keys.extend(mentioned.into_iter().map(|(key, presence)| v1::KeyHealth {
            key_id: key.0.to_vec(),
            fit: disk_works && presence == KeyPresence::Loaded,
            // Validator clients connect for single requests.
            node_connected: true,
            ..Default::default()
        }));
    }

    /// Returns the added keys.
    fn add_changes(&mut self, table: &Table, heartbeat: &mut v1::Heartbeat) -> Vec<(KeyId, KeyPresence)> {
        self.pending.extend(table.changes.range(self.change + 1..).map(|(_, key)| *key));
        self.change = table.newest_change();

        let mut added = Vec::new();
        for key in std::iter::from_fn(|| self.pending.pop_first()).take(KEY_CHANGES_MAX) {
            match table.presence(key) {
                KeyPresence::Removed => heartbeat.removed_key_ids.push(key.0.to_vec()),
                presence => {
                    heartbeat.added_key_ids.push(key.0.to_vec());
                    added.push((key, presence));
                }
            }
        }
        added
    }

    fn take_turn(&mut self, table: &Table) -> Vec<(KeyId, KeyPresence)> {
        let mut rest = table.named_from(self.next_turn);
        let turn: Vec<_> = rest.by_ref().take(REPEATED_KEYS).collect();
        self.next_turn = rest.next().and(turn.last()).map_or(Unbounded, |(key, _)| Excluded(*key));
        self.repeated_at = Instant::now();
        turn
    }
}

#[cfg(test)]
#[path = "shared_keys_tests.rs"]
mod tests;
