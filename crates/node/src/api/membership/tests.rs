//! Answers and membership changes depend on the confirmed state of the leader.

use super::MembershipService;
use crate::consensus::membership::{Goal, commit, next_step, view};
use crate::consensus::raft::follow_members;
use crate::test_nodes::eventually;
use crate::test_services::{LoneNode, from};
use futures::FutureExt as _;
use interlock_proto::v1::membership_server::Membership;
use interlock_proto::{Role, not_committed_of, v1};
use interlock_store::GuardNode;
use interlock_testkit::ports::free_port;
use openraft::async_runtime::WatchReceiver as _;
use std::collections::BTreeSet;
use std::sync::Arc;

#[tokio::test]
async fn a_leader_that_is_not_confirmed_neither_lists_nor_changes_members() {
    let leader = LoneNode::leader().await;
    // A second voter never answers, so this node stays the leader without a quorum.
    let raft = leader.raft.clone();
    let second = openraft::ChangeMembers::AddVoters([(2, GuardNode::default())].into());
    tokio::spawn(async move { raft.change_membership(second, false).await });
    eventually("a second voter", async || leader.raft.voter_ids().find(|id| *id == 2)).await;
    assert!(leader.raft.is_leader());

    let service = MembershipService {
        cluster: Arc::clone(&leader.cluster),
        asker: leader.asker.clone(),
        proposer: leader.proposer.clone(),
        stopping: leader.stopping.clone(),
    };
    let remove = v1::ChangeMembersRequest { goal: Some(v1::change_members_request::Goal::Remove(3)) };
    let refusals = [
        Membership::members(&service, from("ops", Role::Operator, v1::MembersRequest::default())).await.err(),
        service.change_members(from("ops", Role::Operator, remove)).await.err(),
    ];
    // The open change of members is a reason to refuse too, so check which one is given.
    for refusal in refusals {
        let reason = not_committed_of(&refusal.unwrap()).unwrap().message;
        assert!(reason.contains("no quorum") || reason.contains("no majority"), "{reason}");
    }
}

/// The new node has addresses at which nothing listens.
fn join(id: u64) -> Goal {
    let [peer_address, client_address] = [(); 2].map(|()| format!("127.0.0.1:{}", free_port().unwrap()));
    Goal::Voters { join: Some((id, GuardNode { peer_address, client_address, ids_used_to: 0 })), leave: None }
}

#[tokio::test]
async fn a_step_is_not_committed_if_the_members_changed_since_it_was_planned() {
    let node = LoneNode::leader().await;
    let (before, seen) = eventually("committed members", async || view(&node.raft, BTreeSet::new())).await;
    let [first, second] = [5, 4].map(|id| next_step(&before, &join(id)).unwrap());
    commit(&node.raft, first, seen).await.unwrap();
    commit(&node.raft, second, seen).await.unwrap_err();
}

#[tokio::test]
async fn a_node_learns_from_the_log_which_ids_belong_to_no_member() {
    let node = LoneNode::leader().await;
    let (before, seen) = eventually("committed members", async || view(&node.raft, BTreeSet::new())).await;
    commit(&node.raft, next_step(&before, &join(3)).unwrap(), seen).await.unwrap();
    eventually("applied members", async || {
        node.state.read(|applied| applied.membership.get_node(&3).map(drop))
    })
    .await;
    let following = follow_members(Arc::clone(&node.peers), node.roles.clone(), node.state.clone());
    assert_eq!(following.now_or_never(), None);
    assert_eq!([1, 2, 3].map(|id| node.peers.is_removed(id)), [false, true, false]);
}

#[tokio::test]
async fn no_step_is_planned_while_another_one_is_not_committed() {
    let node = LoneNode::leader().await;
    let (before, seen) = eventually("committed members", async || view(&node.raft, BTreeSet::new())).await;
    commit(&node.raft, next_step(&before, &join(2)).unwrap(), seen).await.unwrap();
    let with_learner = async || view(&node.raft, BTreeSet::from([2])).filter(|(_, newest)| *newest != seen);
    let (mut learned, seen) = eventually("a learner", with_learner).await;
    learned.heard.insert(2);
    learned.behind.insert(2, 0);
    let join = Some((2, learned.membership.get_node(&2).unwrap().clone()));
    let joint = next_step(&learned, &Goal::Voters { join, leave: None }).unwrap();
    // Node 2 does not run, so this is never committed.
    let raft = node.raft.clone();
    tokio::spawn(async move { commit(&raft, joint, seen).await });
    let voters = || node.raft.metrics().borrow_watched().membership_config.voter_ids().count();
    eventually("two voters", async || (voters() == 2).then_some(())).await;
    assert!(view(&node.raft, BTreeSet::new()).is_none());
}

#[tokio::test]
async fn a_member_is_not_steady_just_because_it_answers() {
    let node = LoneNode::leader().await;
    let (view, _) = eventually("committed members", async || view(&node.raft, BTreeSet::new())).await;
    assert_eq!((view.heard, view.steady), (BTreeSet::from([1]), BTreeSet::new()));
}
