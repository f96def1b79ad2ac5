//! Commits one step of a membership change, after a check of the present state.

use crate::consensus::membership::plan::{Step, View};
use interlock_store::{LogId, Payload, Raft, TypeConfig};
use openraft::async_runtime::WatchReceiver;
use openraft::errors::{ClientWriteError, RaftError};
use openraft::raft::Precondition;
use openraft::{Instant as _, RaftMetrics};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// If a member does not answer for this many election timeouts, it counts as unreachable.
pub(super) const HEARD_ELECTION_TIMEOUTS: u32 = 2;

/// What the leader knows, and the log ID of the membership in that view. `None` while a membership is not committed
/// yet. Only the learners in `steady` may become voters.
pub(crate) fn view(raft: &Raft, steady: BTreeSet<u64>) -> Option<(View, Option<LogId>)> {
    let metrics = raft.metrics().borrow_watched().clone();
    let (effective, committed) = (&metrics.membership_config, &metrics.committed_membership_config);
    if effective.log_id() != committed.log_id() {
        return None;
    }
    let membership = effective.membership().clone();
    let heard = reachable(raft, &metrics);
    let view = View { membership, behind: behind(&metrics), steady, heard };
    Some((view, *effective.log_id()))
}

/// The members that answer this leader now, including itself.
pub(crate) fn reachable(raft: &Raft, metrics: &RaftMetrics<TypeConfig>) -> BTreeSet<u64> {
    let patience =
        Duration::from_millis(raft.config().election_timeout_max).saturating_mul(HEARD_ELECTION_TIMEOUTS);
    let heard = silence(metrics).into_iter().filter(|(_, silent)| *silent <= patience).map(|(id, _)| id);
    heard.chain([metrics.id]).collect()
}

/// Time since the last answer of each member. Members that never answered are missing. The leader counts as a member
/// that answers.
pub(crate) fn silence(metrics: &RaftMetrics<TypeConfig>) -> BTreeMap<u64, Duration> {
    let heartbeats = metrics.heartbeat.iter().flatten();
    let is_leader = |id: &u64| *id == metrics.id;
    heartbeats
        .filter_map(|(id, heard)| {
            let heard = (*heard)?;
            Some((*id, if is_leader(id) { Duration::ZERO } else { heard.elapsed() }))
        })
        .collect()
}

/// Entries that each member lacks. Members that never answered are missing.
pub(crate) fn behind(metrics: &RaftMetrics<TypeConfig>) -> BTreeMap<u64, u64> {
    let end = metrics.last_log_index.map_or(0, |index| index + 1);
    let heard = silence(metrics);
    let matched = metrics.replication.iter().flatten();
    let matched = matched.filter(|(id, log_id)| log_id.is_some() || heard.contains_key(id));
    matched.map(|(id, log_id)| (*id, end.saturating_sub(log_id.map_or(0, |id| id.index + 1)))).collect()
}

/// Commits one entry, if the membership has not changed since `seen`.
pub(crate) async fn commit(
    raft: &Raft,
    step: Step,
    seen: Option<LogId>,
) -> Result<(), RaftError<TypeConfig, ClientWriteError<TypeConfig>>> {
    let unchanged = [Precondition::LastMembershipLogId { last_membership_log_id: seen }];
    match step {
        Step::Stay(_) => Ok(()),
        Step::Nodes(changes, _) => raft.change_membership_if(changes, true, unchanged).await.map(drop),
        Step::Voters(members, _) => {
            raft.append_membership(members, Payload::Blank, unchanged).await.map(drop)
        }
    }
}
