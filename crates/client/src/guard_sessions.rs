//! Records which sessions with guard nodes are open, and when the leader last answered. This is for health, and for
//! raw bytes of a split key. No decision about a vote depends on it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::time::Instant;

/// Whether the session with each guard node is open. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub struct GuardSessions(Arc<Mutex<Inner>>);

#[derive(Debug, Default)]
struct Inner {
    open: BTreeMap<u64, bool>,
    leader_answered_at: Option<Instant>,
    /// The nodes that say that they lead, in the order in which they began to say it.
    claims: Vec<u64>,
}

impl GuardSessions {
    fn inner(&self) -> MutexGuard<'_, Inner> {
        // Each statement leaves the table consistent, so it can be used after a panic.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Replaces the list of configured nodes.
    pub(crate) fn follow(&self, node_ids: &BTreeSet<u64>) {
        let all = &mut self.inner().open;
        all.retain(|node_id, _| node_ids.contains(node_id));
        for node_id in node_ids {
            all.entry(*node_id).or_default();
        }
    }

    pub(crate) fn set(&self, node_id: u64, open: bool) {
        self.inner().open.entry(node_id).and_modify(|session| *session = open);
        self.record_claim(node_id, false);
    }

    /// Records whether a node says that it leads. Returns whether it is the newest one to say so. Behind a slow link,
    /// the claims of an old leader still arrive after those of the new one.
    pub(crate) fn record_claim(&self, node_id: u64, leads: bool) -> bool {
        let Inner { open, claims, .. } = &mut *self.inner();
        claims.retain(|known| open.contains_key(known) && (leads || *known != node_id));
        if leads && !claims.contains(&node_id) {
            claims.push(node_id);
        }
        claims.last() == Some(&node_id)
    }

    pub(crate) fn record_leader(&self, at: Instant) {
        self.inner().leader_answered_at = Some(at);
    }

    /// Each configured node, and whether its session is open.
    pub fn read(&self) -> Vec<(u64, bool)> {
        self.inner().open.iter().map(|(node_id, open)| (*node_id, *open)).collect()
    }

    /// Time since a leader with a quorum last answered a heartbeat. `None`: none has yet.
    pub fn leader_silent_for(&self) -> Option<Duration> {
        self.inner().leader_answered_at.map(|at| at.elapsed())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_late_claim_of_an_old_leader_does_not_count_while_a_newer_one_stands() {
        let sessions = GuardSessions::default();
        sessions.follow(&BTreeSet::from([1, 2]));
        let claims = [(1, true), (2, true), (1, true), (2, true), (2, false), (1, true)];
        let counted = claims.map(|(node_id, leads)| sessions.record_claim(node_id, leads));
        assert_eq!(counted, [true, true, false, true, false, true]);
    }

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
