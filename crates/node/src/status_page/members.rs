//! The members as this node sees them. Only the leader knows how far behind each one is. Every node knows whether they
//! answer.

use super::StatusPage;
use super::overview::Concern;
use crate::health::Health;
use crate::membership::behind;
use crate::service::Shared;
use interlock_health::Subject;
use interlock_proto::millis;
use openraft::async_runtime::WatchReceiver;
use serde::Serialize;

#[derive(Debug, Serialize)]
pub(super) struct Member {
    id: u64,
    voter: bool,
    this_node: bool,
    leads: bool,
    /// `None`: the node has no region, or did not answer.
    region: Option<String>,
    peer_address: String,
    /// `None` for this node itself, and for nodes that never answered it.
    answered_ms_ago: Option<u64>,
    round_trip_us: Option<u64>,
    /// Entries that it lacks. `None`: only the leader knows.
    behind_entries: Option<u64>,
    answers: bool,
    /// Its most serious problem.
    problem: Option<Concern>,
}

/// All members, by ID.
pub(super) fn members(status_page: &StatusPage, shared: &Shared, health: &Health) -> Vec<Member> {
    let now = shared.raft.metrics().borrow_watched().clone();
    let (behind, own) = (behind(&now), shared.local.node_id);
    let membership = now.membership_config.membership();
    let voters: Vec<u64> = membership.voter_ids().collect();
    let member = |(id, node): (&u64, &interlock_store::GuardNode)| {
        let answered = shared.health.metrics.answered(*id);
        let this_node = *id == own;
        let region = if this_node { Some(shared.region.clone()) } else { status_page.region(*id) };
        let answers = health.members.iter().any(|member| member.id == *id && member.answers());
        Member {
            id: *id,
            voter: voters.contains(id),
            this_node,
            leads: health.leader == Some(*id),
            region: region.filter(|region| !region.is_empty()),
            peer_address: node.peer_address.clone(),
            answered_ms_ago: answered.map(|(at, _)| millis(at.elapsed())),
            round_trip_us: answered
                .filter(|_| answers)
                .map(|(_, took)| u64::try_from(took.as_micros()).unwrap_or(u64::MAX)),
            behind_entries: if this_node { None } else { behind.get(id).copied() },
            answers,
            problem: Concern::worst_of(health, &Subject::Node(*id)),
        }
    };
    membership.nodes().map(member).collect()
}
