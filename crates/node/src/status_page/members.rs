//! The members as this node sees them. Only the leader knows how far behind each one is. Every node knows whether they
//! answer.

use super::{StatusPage, millis};
use crate::membership::behind;
use crate::metrics::Metrics;
use crate::service::Shared;
use openraft::async_runtime::WatchReceiver;
use serde::Serialize;
use std::time::Duration;

/// After this time without an answer, a member is shown as unreachable. Each member is asked once a second.
const SILENT: Duration = Duration::from_secs(5);

#[derive(Debug, Serialize)]
pub(super) struct Member {
    pub(super) id: u64,
    pub(super) voter: bool,
    pub(super) this_node: bool,
    pub(super) leads: bool,
    /// `None`: the node has no region, or did not answer.
    region: Option<String>,
    peer_address: String,
    client_address: String,
    /// `None` for this node itself, and for nodes that never answered it.
    answered_ms_ago: Option<u64>,
    round_trip_us: Option<u64>,
    /// Entries that it lacks. `None`: only the leader knows.
    behind_entries: Option<u64>,
    pub(super) answers: bool,
}

/// All members, by ID.
pub(super) fn members(
    status_page: &StatusPage,
    shared: &Shared,
    metrics: &Metrics,
    leader: Option<u64>,
) -> Vec<Member> {
    let now = shared.raft.metrics().borrow_watched().clone();
    let (behind, own) = (behind(&now), shared.local.node_id);
    let membership = now.membership_config.membership();
    let voters: Vec<u64> = membership.voter_ids().collect();
    let member = |(id, node): (&u64, &interlock_store::GuardNode)| {
        let answered = metrics.answered(*id);
        let this_node = *id == own;
        let region = if this_node { Some(shared.region.clone()) } else { status_page.region(*id) };
        let lately = answered.is_some_and(|(at, _)| at.elapsed() < SILENT);
        Member {
            id: *id,
            voter: voters.contains(id),
            this_node,
            leads: leader == Some(*id),
            region: region.filter(|region| !region.is_empty()),
            peer_address: node.peer_address.clone(),
            client_address: node.client_address.clone(),
            answered_ms_ago: answered.map(|(at, _)| millis(at.elapsed())),
            round_trip_us: answered
                .filter(|_| lately)
                .map(|(_, took)| u64::try_from(took.as_micros()).unwrap_or(u64::MAX)),
            behind_entries: if this_node { None } else { behind.get(id).copied() },
            answers: this_node || answers(answered.map(|(at, _)| at.elapsed()), shared.started_at.elapsed()),
        }
    };
    membership.nodes().map(member).collect()
}

/// Whether another member counts as reachable. Without any answer, its silence counts from the start of this node.
fn answers(answered_ago: Option<Duration>, started_ago: Duration) -> bool {
    answered_ago.unwrap_or(started_ago) < SILENT
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_is_unreachable_after_a_silence_even_if_it_never_answered() {
        let (short, long) = (SILENT / 2, SILENT * 2);
        assert!(answers(Some(short), long) && answers(None, short));
        assert!(!answers(Some(SILENT), long) && !answers(None, SILENT));
    }
}
