//! A follower concludes a commit from two syncs: that of its leader, and its own (ADR 0041).
//!
//! Invariant: openraft gets a commit from here only if [`concluded`] returns it. That function counts the same two
//! acknowledgements that the leader would count.

use crate::consensus::raft::peers::Peers;
use interlock_store::{LeaderId, LogId, Membership, Raft};
use openraft::async_runtime::WatchReceiver as _;
use openraft::raft::AppendEntriesRequest;
use std::sync::Arc;

/// The newest entries that the two nodes have on their disks.
#[derive(Debug, Clone, Copy)]
pub(super) struct Syncs {
    pub(super) leader: Option<LogId>,
    pub(super) follower: Option<LogId>,
}

/// The newest entry that is committed because of these syncs. `leader` is the leader that the follower has now, and
/// `members` are those in force at the entry.
pub(super) fn concluded(
    syncs: Syncs,
    leader: LeaderId,
    follower: u64,
    members: &Membership,
) -> Option<LogId> {
    let of_leader = syncs.leader.filter(|entry| entry.leader_id == leader)?;
    let of_follower = syncs.follower.filter(|entry| entry.leader_id == leader)?;
    are_majority(leader.node_id, follower, members).then_some(of_leader.min(of_follower))
}

fn are_majority(leader: u64, follower: u64, members: &Membership) -> bool {
    let [voters] = members.get_joint_config().as_slice() else { return false };
    voters.len() <= 3 && leader != follower && voters.contains(&leader) && voters.contains(&follower)
}

/// Whether the syncs of this leader are of use here. This is only a hint for the leader, so it may be outdated.
pub(super) fn can_conclude(raft: &Raft, leader: u64) -> bool {
    let metrics = raft.metrics();
    let metrics = metrics.borrow_watched();
    metrics.membership_config.log_id() == metrics.committed_membership_config.log_id()
        && are_majority(leader, metrics.id, metrics.membership_config.membership())
}

/// If these syncs show a commit that openraft does not know yet, passes it on as an empty request of the leader.
pub(super) async fn commit(raft: Raft, peers: Arc<Peers>, syncs: Syncs) {
    let follower = peers.local.node_id;
    // Ask the core, because its metrics can lack a change of members that is already on disk.
    let request = raft.with_raft_state(move |state| {
        let (vote, members) = (*state.vote_ref(), state.membership_state.effective());
        let entry = concluded(syncs, vote.leader_id, follower, members.membership())?;
        let committed = state.local_committed().copied();
        // Without a previous entry, the request cannot cut the log.
        let request =
            AppendEntriesRequest { vote, prev_log_id: None, entries: Vec::new(), leader_commit: Some(entry) };
        // The newest members are committed, and the entry is not. So they are in force at the entry.
        (*members.log_id() <= committed && committed < Some(entry)).then_some(request)
    });
    if let Ok(Some(request)) = request.await {
        tracing::trace!(target: "interlock::follower", "commit concluded");
        peers.concluded.add_one();
        // If a later leader has arrived meanwhile, its log has the entry too.
        let _answer = raft.append_entries(request).await;
    }
}
