//! A follower concludes a commit from two syncs: that of its leader, and its own (ADR 0041).
//!
//! Invariant: openraft gets a commit from here only if [`concluded`] returns it. That function counts the same two
//! acknowledgements that the leader would count. Everything else in this file decides only how soon it is called.

use crate::raft::peers::Peers;
use interlock_store::{LeaderId, LogId, Membership, Raft, TypeConfig};
use openraft::async_runtime::WatchReceiver as _;
use openraft::raft::AppendEntriesRequest;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::Instant;

/// The newest entries that the two nodes have on their disks.
#[derive(Debug, Clone, Copy, Default)]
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

/// Collects the syncs of one stream of appends. Its task ends when the last clone is dropped.
#[derive(Clone)]
pub(super) struct Concluder {
    raft: Raft,
    node_id: u64,
    /// The syncs, and when the leader last announced one.
    syncs: watch::Sender<(Syncs, Instant)>,
}

impl Concluder {
    pub(super) fn start(raft: Raft, peers: Arc<Peers>) -> Self {
        let (syncs, changes) = watch::channel((Syncs::default(), Instant::now()));
        let node_id = peers.local.node_id;
        tokio::spawn(run(raft.clone(), peers, changes));
        Self { raft, node_id, syncs }
    }

    /// Wakes nothing, because the answer to this request follows.
    pub(super) fn record_leader_sync(&self, synced: LogId) {
        self.syncs.send_if_modified(|(syncs, announced_at)| {
            syncs.leader = Some(synced);
            *announced_at = Instant::now();
            false
        });
    }

    /// Call this with each successful answer of openraft: the log matches up to `reached`, and is on disk.
    pub(super) fn record_own_sync(&self, reached: LogId) {
        self.syncs.send_if_modified(|(syncs, _)| {
            syncs.follower = Some(reached);
            syncs.leader.is_some()
        });
    }

    /// Whether the syncs of this leader are of use here. This is only a hint for the leader, so it may be outdated.
    pub(super) fn can_conclude(&self, leader: u64) -> bool {
        let metrics = self.raft.server_metrics();
        let metrics = metrics.borrow_watched();
        metrics.membership_config.log_id() == metrics.committed_membership_config.log_id()
            && are_majority(leader, self.node_id, metrics.membership_config.membership())
    }
}

/// Tells openraft each commit that it does not know yet, by an empty append request in the name of the leader.
async fn run(raft: Raft, peers: Arc<Peers>, mut changes: watch::Receiver<(Syncs, Instant)>) {
    let follower = peers.local.node_id;
    let heartbeat = Duration::from_millis(raft.config().heartbeat_interval);
    while changes.changed().await.is_ok() {
        let (syncs, announced_at) = *changes.borrow_and_update();
        // The request restarts the election timer. After a slow sync, that could hide a dead leader.
        if announced_at.elapsed() > heartbeat {
            continue;
        }
        // Ask the core, because its metrics can lack a change of members that is already on disk.
        let request = raft.with_raft_state(move |state| {
            let (vote, members) = (*state.vote_ref(), state.membership_state.effective());
            let entry = concluded(syncs, vote.leader_id, follower, members.membership())?;
            // The newest members are committed, and the entry is not. So they are in force at the entry.
            let committed = state.local_committed().copied();
            (*members.log_id() <= committed && committed < Some(entry)).then(|| {
                // Without a previous entry, the request cannot cut the log.
                let (prev_log_id, entries) = (None, Vec::new());
                AppendEntriesRequest::<TypeConfig> { vote, prev_log_id, entries, leader_commit: Some(entry) }
            })
        });
        if let Ok(Some(request)) = request.await {
            tracing::trace!(target: "interlock::follower", "commit concluded");
            peers.concluded.add_one();
            // If a later leader has arrived meanwhile, its log has the entry too. If openraft stops, the stream ends.
            let _answer = raft.append_entries(request).await;
        }
    }
}
