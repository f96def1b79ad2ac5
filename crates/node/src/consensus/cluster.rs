//! What this node knows of its cluster: members, leader and state, and whether that is still current.

use crate::consensus::leadership::{Leadership, hears_majority, present_leader};
use crate::consensus::membership::listed;
use crate::consensus::raft::{LocalNode, Roles, SyncNotices, watch_roles};
use crate::sessions::KEYS_AT_ONCE;
use interlock_core::{KeyId, KeyRecord};
use interlock_proto::{NotCommitted, automation_to_wire, not_committed, v1};
use interlock_store::{GuardNode, Membership, Raft, StateHandle, TypeConfig};
use openraft::async_runtime::WatchReceiver;
use openraft::errors::{Fatal, LinearizableReadError, RaftError};
use openraft::raft::ReadPolicy;
use std::sync::Arc;
use std::time::Duration;
use tonic::Status;

/// Longest wait for the leader's confirmation before a read.
const READ_TIMEOUT: Duration = Duration::from_secs(2);

/// What this node knows of its cluster.
pub(crate) struct Cluster {
    pub(crate) local: LocalNode,
    pub(crate) raft: Raft,
    pub(crate) roles: Roles,
    pub(crate) state: StateHandle,
    pub(crate) leadership: Leadership,
    pub(crate) sync_notices: Arc<SyncNotices>,
    /// If no message of the leader arrived for this long, this node assumes that there is no leader.
    pub(crate) leader_patience: Duration,
}

impl Cluster {
    pub(crate) fn new(
        local: LocalNode,
        raft: Raft,
        state: StateHandle,
        sync_notices: Arc<SyncNotices>,
        leader_patience: Duration,
    ) -> Self {
        let roles = watch_roles(&raft);
        let leadership = Leadership::new(raft.clone());
        Self { local, raft, roles, state, leadership, sync_notices, leader_patience }
    }

    /// The leader as this node knows it. `None` while this node transfers its own leadership.
    pub(crate) fn leader(&self) -> Option<u64> {
        let leader = self.raft.metrics().borrow_watched().current_leader;
        leader.filter(|leader| *leader != self.local.node_id || !self.leadership.is_given_away())
    }

    /// Like [`Self::leader`], but this node names itself only while a majority answers it.
    pub(crate) fn leader_with_quorum(&self) -> Option<u64> {
        // Before the first answers, the election has shown the quorum.
        let has_quorum = || hears_majority(&self.raft.metrics().borrow_watched(), self.leader_patience);
        self.leader().filter(|leader| *leader != self.local.node_id || has_quorum() != Some(false))
    }

    /// The leader, if one of its messages arrived recently. Raft alone would also name a dead leader.
    pub(crate) async fn present_leader(&self) -> Option<u64> {
        present_leader(&self.raft, self.local.node_id, self.leader_patience).await
    }

    /// The members as Raft knows them now. A change may not be committed yet.
    pub(crate) fn membership(&self) -> Membership {
        self.raft.metrics().borrow_watched().membership_config.membership().clone()
    }

    /// All present voters. During a membership change, these are the old and the new ones.
    pub(crate) fn voters(&self) -> Vec<(u64, GuardNode)> {
        let members = self.membership();
        members.voter_ids().filter_map(|id| Some((id, members.get_node(&id)?.clone()))).collect()
    }

    pub(crate) fn other_voters(&self) -> Vec<(u64, GuardNode)> {
        self.voters().into_iter().filter(|(id, _)| *id != self.local.node_id).collect()
    }

    /// Visits all keys in the order of their IDs. It reads in parts, because `apply` must wait for each read.
    pub(crate) async fn for_each_key(&self, mut visit: impl FnMut(KeyId, &KeyRecord)) {
        let mut after = None;
        loop {
            after = self.state.read(|applied| {
                let mut last = None;
                for (key, record) in applied.state.keys_after(after).take(KEYS_AT_ONCE) {
                    visit(key, record);
                    last = Some(key);
                }
                last
            });
            if after.is_none() {
                return;
            }
            tokio::task::yield_now().await;
        }
    }

    /// The settings of automatic failover for all keys, as this node has applied them.
    pub(crate) fn automation(&self) -> v1::Automation {
        self.state.read(|applied| automation_to_wire(applied.state.book().settings()))
    }

    /// Waits until a read of this node's state is linearizable. Only the leader can do this. A read commits nothing, so
    /// every failure is `NotCommitted`.
    pub(crate) async fn linearizable(&self) -> Result<(), Status> {
        let (leader, message) = match tokio::time::timeout(READ_TIMEOUT, self.confirm_read()).await {
            Ok(Ok(())) => return Ok(()),
            Ok(Err(RaftError::APIError(LinearizableReadError::ForwardToLeader(forward)))) => {
                (forward.leader_id, "this node is not the leader".to_owned())
            }
            Ok(Err(RaftError::APIError(LinearizableReadError::QuorumNotEnough(quorum)))) => {
                let answered: Vec<u64> = quorum.got.into_iter().collect();
                (None, format!("no quorum: only these voters answer: {}", listed(&answered)))
            }
            Ok(Err(RaftError::Fatal(error))) => (None, format!("consensus stopped: {error}")),
            Err(_) => (None, format!("no majority answered within {READ_TIMEOUT:?}")),
        };
        Err(not_committed(&NotCommitted { leader, message }))
    }

    /// Waits until a majority has confirmed this leader after the call, and the state has each commit from before it.
    async fn confirm_read(&self) -> Result<(), RaftError<TypeConfig, LinearizableReadError<TypeConfig>>> {
        let announced = self.sync_notices.newest();
        let read = self.raft.ensure_linearizable(ReadPolicy::ReadIndex).await?;

        // A follower may have concluded commits that the read index lacks (ADR 0041). An entry of an earlier term is
        // either below the read index, or lost.
        if let Some(announced) = announced
            && announced > *read.log_id()
        {
            let wait = self.raft.wait(None);
            wait.applied_index_at_least(Some(announced.index), "announced syncs")
                .await
                .map_err(|_| Fatal::Stopped)?;
        }
        Ok(())
    }
}
