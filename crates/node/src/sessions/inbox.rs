//! Tells each session which of its keys have changed. A vote wakes only the sessions with its key.
//!
//! An inbox has each key at most once. So it needs no other limit, and a slow session loses nothing.

use interlock_core::KeyId;
use interlock_host::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock, Weak};
use tokio::sync::Notify;

/// What has happened to a key since its session last looked.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Change {
    Approval,
    /// Also any approvals.
    Signature,
    /// Anything, such as a new lease.
    Any,
}

#[derive(Debug)]
pub(crate) struct Inbox {
    /// Locked before `changes`.
    keys: Mutex<BTreeSet<KeyId>>,
    changes: Mutex<BTreeMap<KeyId, Change>>,
    has_changes: Notify,
}

impl Inbox {
    /// Waits for changes, and returns each once. Canceling it loses none.
    pub(crate) async fn take(&self) -> BTreeMap<KeyId, Change> {
        self.has_changes.notified().await;
        std::mem::take(&mut self.changes.lock())
    }

    /// An added key counts as changed.
    pub(crate) fn change_keys(&self, added: &[KeyId], removed: &[KeyId]) {
        let mut keys = self.keys.lock();
        for key in removed {
            keys.remove(key);
        }
        keys.extend(added);
        added.iter().for_each(|key| self.add(*key, Change::Any));
    }

    fn add(&self, key: KeyId, change: Change) {
        self.changes.lock().entry(key).and_modify(|known| *known = change.max(*known)).or_insert(change);
        self.has_changes.notify_one();
    }
}

#[derive(Debug, Default)]
pub(crate) struct Inboxes {
    /// The first session starts the task that posts the changes of the log.
    pub(crate) log_reader: OnceLock<()>,
    all: Mutex<Vec<Weak<Inbox>>>,
}

impl Inboxes {
    /// Dropping the inbox closes it.
    pub(crate) fn open(&self, keys: Vec<KeyId>) -> Arc<Inbox> {
        let keys = Mutex::new(BTreeSet::from_iter(keys));
        let inbox = Arc::new(Inbox { keys, changes: Mutex::default(), has_changes: Notify::new() });

        let mut all = self.all.lock();
        all.retain(|inbox| inbox.strong_count() > 0);
        all.push(Arc::downgrade(&inbox));
        inbox
    }

    pub(crate) fn post(&self, keys: &BTreeSet<KeyId>, change: Change) {
        if keys.is_empty() {
            return;
        }
        for inbox in self.all.lock().iter().filter_map(Weak::upgrade) {
            inbox.keys.lock().intersection(keys).for_each(|key| inbox.add(*key, change));
        }
    }

    /// For changes of unknown keys.
    pub(crate) fn post_all(&self) {
        for inbox in self.all.lock().iter().filter_map(Weak::upgrade) {
            inbox.keys.lock().iter().for_each(|key| inbox.add(*key, Change::Any));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt as _;

    fn keys(bits: u8) -> impl DoubleEndedIterator<Item = KeyId> {
        (0..3).filter(move |bit| bits >> bit & 1 == 1).map(|bit| KeyId([bit; 32]))
    }

    #[test]
    fn an_inbox_wakes_only_for_its_keys_and_keeps_the_most_urgent_change() {
        let inboxes = Inboxes::default();
        let open: Vec<_> = (0..8).map(|own| (own, inboxes.open(keys(own).rev().collect()))).collect();
        let changes = [Change::Approval, Change::Signature, Change::Any];
        let posts = || (0..8).flat_map(|bits| changes.map(|change| (bits, change)));

        for mut pair in posts().flat_map(|first| posts().map(move |second| [first, second])) {
            pair.iter().for_each(|(bits, change)| inboxes.post(&keys(*bits).collect(), *change));
            pair.sort_by_key(|(_, change)| *change);
            for (own, inbox) in &open {
                let mut expected = BTreeMap::new();
                for (bits, change) in pair {
                    expected.extend(keys(bits & own).map(|key| (key, change)));
                }
                assert_eq!(
                    inbox.take().now_or_never(),
                    Some(expected).filter(|it| !it.is_empty()),
                    "{pair:?}"
                );
            }
        }
    }
}
