//! Leadership moves, and if no voter takes it over, the old leader can lead again.

use super::*;
use crate::RunningNode;
use crate::test_nodes::{eventually, nodes};
use interlock_store::{GuardNode, LeaderId, LogId};
use openraft::type_config::alias::InstantOf;
use openraft::{Instant as _, Membership, StoredMembership};
use std::collections::{BTreeMap, BTreeSet};

/// The index of the leader in `nodes`, once all nodes agree.
async fn leader(nodes: &[RunningNode]) -> usize {
    eventually("a leader of all", async || {
        let seen = |node: &RunningNode| node.raft.metrics().borrow_watched().current_leader;
        let first = seen(&nodes[0])?;
        let agreed = nodes.iter().all(|node| seen(node) == Some(first));
        agreed.then(|| usize::try_from(first).unwrap() - 1)
    })
    .await
}

async fn term_of_leader(node: &RunningNode) -> u64 {
    eventually("the leader's term", async || {
        let metrics = node.raft.metrics().borrow_watched().clone();
        (metrics.state == ServerState::Leader).then_some(metrics.current_term)
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_leadership_goes_to_a_voter_that_is_ready_and_to_nobody_else() {
    let (nodes, _dir) = nodes(3).await;
    // On a busy machine, an election may happen in between. Then everything is tried again.
    eventually("a transfer", async || {
        let old = leader(&nodes).await;
        let leadership = Leadership::new(nodes[old].raft.clone());
        let unknown = leadership.transfer(Some(99)).await.unwrap_err();
        let TransferError::NotAVoter { to: 99, voters } = unknown else { return None };
        assert_eq!(voters, [1, 2, 3]);
        let follower = Leadership::new(nodes[(old + 1) % 3].raft.clone());
        let refused = follower.transfer(None).await.unwrap_err();
        assert!(matches!(refused, TransferError::NotLeader { .. }), "{refused}");
        assert!(follower.candidates().is_empty());
        let best = *leadership.candidates().first()?;
        let new = leadership.transfer(Some(best)).await.ok()?;
        assert_ne!(new, old as u64 + 1);
        (leader(&nodes).await as u64 + 1 == new).then_some(())
    })
    .await;
    for node in nodes {
        node.shutdown().await;
    }
}

/// During a transfer, the leader proposes nothing. If it is the only voter, no other node can replace it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_transfer_that_nobody_takes_ends_and_the_node_leads_again() {
    let (mut nodes, _dir) = nodes(1).await;
    let node = nodes.remove(0);
    let term = term_of_leader(&node).await;
    let leadership = Leadership::new(node.raft.clone());
    let nobody = leadership.transfer(None).await.unwrap_err();
    assert_eq!(nobody, TransferError::NoCandidate);
    let second = leadership.clone();
    let (first, meanwhile) = tokio::join!(leadership.give_to(2, term), second.give_to(2, term));
    assert!(matches!(first, Err(TransferError::NotTaken { to: 2, .. })), "{first:?}");
    assert_eq!(meanwhile, Err(TransferError::UnderWay));
    eventually("a new leadership of the same node", async || {
        (term_of_leader(&node).await > term).then_some(())
    })
    .await;
    eventually("a leader that serves again", async || {
        node.raft.ensure_linearizable(openraft::raft::ReadPolicy::ReadIndex).await.ok()
    })
    .await;
    node.shutdown().await;
}

const SILENT_MAX: Duration = Duration::from_secs(1_000);

/// Metrics of node 1 as the leader. Each member has its ID, the entries that it lacks, and its seconds of silence.
fn leader_of(members: &[(u64, u64, u64)], learner: u64) -> RaftMetrics<TypeConfig> {
    let (mut all, mut replication, mut heartbeat) = (BTreeMap::new(), BTreeMap::new(), BTreeMap::new());
    for &(id, lacks, seconds) in members {
        all.insert(id, GuardNode::default());
        replication.insert(id, Some(LogId::new(LeaderId { term: 1, node_id: 1 }, 1_000 - lacks)));
        heartbeat.insert(id, Some((InstantOf::<TypeConfig>::now() - Duration::from_secs(seconds)).into()));
    }
    let voters: BTreeSet<u64> = all.keys().copied().filter(|id| *id != learner).collect();
    let membership = Membership::new(vec![voters], all).unwrap();
    RaftMetrics {
        state: ServerState::Leader,
        last_log_index: Some(1_000),
        membership_config: Arc::new(StoredMembership::new(None, membership)),
        replication: Some(replication),
        heartbeat: Some(heartbeat),
        ..RaftMetrics::new_initial(1)
    }
}

#[test]
fn candidates_are_other_voters_that_answer_and_lack_few_entries_with_the_best_first() {
    let most = BEHIND_ENTRIES_MAX;
    let members =
        [(1, 0, 0), (2, most, 0), (3, 0, 300), (4, 0, 100), (5, most + 1, 0), (6, 0, 1_001), (7, 0, 0)];
    let metrics = leader_of(&members, 7);
    let ready = ready_voters(&metrics, SILENT_MAX);
    assert_eq!(ready, [4, 3, 2]);
    let chosen = |to| choose(&metrics, to, SILENT_MAX);
    assert_eq!([None, Some(2), Some(1)].map(chosen), [Ok(4), Ok(2), Ok(1)]);
    assert!(matches!(chosen(Some(5)), Err(TransferError::NotReady { to: 5, .. })));
    assert!(matches!(chosen(Some(6)), Err(TransferError::NotReady { to: 6, .. })));
    assert!(matches!(chosen(Some(7)), Err(TransferError::NotAVoter { to: 7, .. })));
}
