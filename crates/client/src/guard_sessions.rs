//! Records which sessions with guard nodes are open. This is only for display. No decision depends on it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// Whether the session with each guard node is open. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub struct GuardSessions(Arc<Mutex<BTreeMap<u64, bool>>>);

impl GuardSessions {
    fn all(&self) -> MutexGuard<'_, BTreeMap<u64, bool>> {
        // Each statement leaves the table consistent, so it can be used after a panic.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Replaces the list of configured nodes.
    pub(crate) fn follow(&self, node_ids: &BTreeSet<u64>) {
        let mut all = self.all();
        all.retain(|node_id, _| node_ids.contains(node_id));
        for node_id in node_ids {
            all.entry(*node_id).or_default();
        }
    }

    pub(crate) fn set(&self, node_id: u64, open: bool) {
        self.all().entry(node_id).and_modify(|session| *session = open);
    }

    /// Each configured node, and whether its session is open.
    #[must_use]
    pub fn read(&self) -> Vec<(u64, bool)> {
        self.all().iter().map(|(node_id, open)| (*node_id, *open)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_list_keeps_open_sessions_and_a_removed_node_does_not_return() {
        let sessions = GuardSessions::default();
        sessions.follow(&BTreeSet::from([1, 2]));
        sessions.set(2, true);
        sessions.follow(&BTreeSet::from([2, 3]));
        sessions.set(1, false);
        assert_eq!(sessions.read(), [(2, true), (3, false)]);
        sessions.set(2, false);
        assert_eq!(sessions.read(), [(2, false), (3, false)]);
    }
}
