//! The facts about the members. Every node knows whether they answer. Only the leader knows whether they sync.

use super::Monitor;
use crate::consensus::membership::reachable;
use interlock_health::{MemberFacts, Viewpoint};
use openraft::async_runtime::WatchReceiver as _;
use std::collections::BTreeMap;
use std::time::Instant;

/// What earlier looks have shown.
#[derive(Default)]
pub(super) struct Members {
    known: BTreeMap<u64, Known>,
}

#[derive(Clone, Copy)]
struct Known {
    /// Without any answer, the silence of a member counts from here.
    since: Instant,
    /// Its newest synced entry, and the newest entry of the leader, at the last look.
    synced: Option<u64>,
    leader_had: Option<u64>,
    /// The last look at which it followed the leader, and had synced more, or all that the leader had before.
    worked_at: Instant,
}

impl Members {
    pub(super) fn facts(
        &mut self,
        monitor: &Monitor,
        viewpoint: Viewpoint,
        now: Instant,
    ) -> Vec<MemberFacts> {
        let raft = monitor.cluster.raft.metrics().borrow_watched().clone();
        let (membership, following) =
            (raft.membership_config.membership(), reachable(&monitor.cluster.raft, &raft));
        self.known.retain(|id, _| membership.get_node(id).is_some());
        let member = |id: u64| {
            let is_voter = membership.voter_ids().any(|voter| voter == id);
            if id == raft.id {
                let disk_error = monitor.disk.error(now);
                return MemberFacts { id, is_voter, disk_error, ..MemberFacts::default() };
            }
            let new = Known { since: now, synced: None, leader_had: None, worked_at: now };
            let known = self.known.entry(id).or_insert(new);
            let synced = raft.replication.as_ref().and_then(|all| Some((*all.get(&id)?)?.index));
            let works = following.contains(&id) && (synced > known.synced || synced >= known.leader_had);
            let leads = viewpoint == Viewpoint::Leader;
            let answered_at = monitor.metrics.answered(id).map_or(known.since, |(at, _)| at);
            let worked_at = if works || !leads { now } else { known.worked_at };
            *known = Known { since: known.since, synced, leader_had: raft.last_log_index, worked_at };
            MemberFacts {
                id,
                is_voter,
                silent_for: now.saturating_duration_since(answered_at),
                unsynced_for: leads.then(|| now.saturating_duration_since(worked_at)),
                disk_error: monitor.metrics.disk_error_of(id),
            }
        };
        membership.nodes().map(|(id, _)| *id).map(member).collect()
    }
}
