//! Finds out whether a leader is reachable now. Raft remembers the last leader until there is a new one, even if the
//! old one is cut off or dead.

use interlock_store::{Raft, TypeConfig};
use openraft::Instant as _;
use openraft::async_runtime::WatchReceiver;
use openraft::{RaftMetrics, ServerState};
use std::time::Duration;

/// Returns the leader, if it was reachable within `patience`. The leader itself needs answers of a majority. Other
/// nodes need a message from the leader.
pub(crate) async fn present_leader(raft: &Raft, node_id: u64, patience: Duration) -> Option<u64> {
    let metrics = raft.metrics().borrow_watched().clone();
    let leader = metrics.current_leader?;
    let heard = if leader == node_id {
        hears_majority(&metrics, patience)?
    } else if is_sole_voter(&metrics) {
        false
    } else {
        raft.with_raft_state(|state| state.vote_last_modified()).await.ok()??.elapsed() <= patience
    };
    heard.then_some(leader)
}

/// Whether a majority answered this leader within `patience`. `None`: no majority has answered yet.
pub(crate) fn hears_majority(metrics: &RaftMetrics<TypeConfig>, patience: Duration) -> Option<bool> {
    // The only voter is its own majority. No node answers it, so the time of the last answer never changes.
    if is_sole_voter(metrics) {
        return Some(true);
    }
    Some(metrics.last_quorum_acked?.elapsed() <= patience)
}

/// openraft writes only after a recent answer of a quorum. If this leader is new, or that answer has just become too
/// old, waits briefly for the next one. A caller that is refused would first ask the other nodes, which takes longer.
pub(crate) async fn wait_for_quorum(raft: &Raft) {
    let lease = Duration::from_millis(raft.config().election_timeout_max);
    let overdue = |metrics: &RaftMetrics<TypeConfig>| match metrics.last_quorum_acked {
        _ if is_sole_voter(metrics) => None,
        Some(acked) => acked.elapsed().checked_sub(lease),
        None => (metrics.state == ServerState::Leader).then_some(Duration::ZERO),
    };
    let left = overdue(&raft.metrics().borrow_watched()).and_then(|overdue| lease.checked_sub(overdue));
    if left.is_some() {
        let _still_late = raft.wait(left).metrics(|metrics| overdue(metrics).is_none(), "a quorum").await;
    }
}

pub(crate) fn is_sole_voter(metrics: &RaftMetrics<TypeConfig>) -> bool {
    metrics.membership_config.membership().voter_ids().all(|voter| voter == metrics.id)
}

#[cfg(test)]
mod tests {
    use super::*;
    use interlock_store::GuardNode;
    use openraft::type_config::alias::InstantOf;
    use openraft::{Membership, StoredMembership};
    use std::collections::{BTreeMap, BTreeSet};
    use std::sync::Arc;

    const SILENT: Duration = Duration::from_millis(20);

    /// Metrics of node 1 as the leader. A majority last answered it `SILENT` ago.
    fn leader_of(voters: &[u64]) -> RaftMetrics<TypeConfig> {
        let nodes: BTreeMap<u64, GuardNode> = voters.iter().map(|id| (*id, GuardNode::default())).collect();
        let voters: BTreeSet<u64> = voters.iter().copied().collect();
        let membership = Membership::new(vec![voters], nodes).unwrap();
        RaftMetrics {
            membership_config: Arc::new(StoredMembership::new(None, membership)),
            last_quorum_acked: Some((InstantOf::<TypeConfig>::now() - SILENT).into()),
            ..RaftMetrics::new_initial(1)
        }
    }

    /// Bug: the failure detector assumed that a sole voter had no majority, and never replaced a stuck holder.
    #[test]
    fn a_sole_voter_hears_a_majority_always_and_others_while_it_answers() {
        assert_eq!(hears_majority(&leader_of(&[1]), SILENT / 2), Some(true));
        assert_eq!(hears_majority(&leader_of(&[1, 2, 3]), SILENT / 2), Some(false));
        assert_eq!(hears_majority(&leader_of(&[1, 2, 3]), Duration::from_secs(3600)), Some(true));
        let unanswered = RaftMetrics { last_quorum_acked: None, ..leader_of(&[1, 2, 3]) };
        assert_eq!(hears_majority(&unanswered, SILENT), None);
    }
}
