//! A leader without a quorum pauses its heartbeats, so that the other voters can elect a new leader.
//!
//! A follower grants no vote while it gets messages of a leader. With five voters, the others may need that vote.
//! openraft's `quorum_loss_probe_interval` is not used: it pauses as soon as the lease ends. Then each short stall
//! would cost an election.
//!
//! A leader whose entries reach no quorum pauses too. It cannot transfer its role, because no voter catches up.

use crate::consensus::membership::silence;
use crate::consensus::raft::{Peers, Roles};
use interlock_host::Mutex;
use interlock_store::{Membership, Raft, TypeConfig};
use openraft::async_runtime::WatchReceiver as _;
use openraft::{Instant as _, RaftMetrics, ServerState};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::time::Instant;
use tonic::Status;

/// The length of a pause, in leases. A follower waits for one lease, then for an election timeout, which is not longer.
/// The third is for the election.
const PAUSE_LEASES: u32 = 3;

#[derive(Default)]
pub(super) struct QuorumLoss {
    is_paused: AtomicBool,
    /// The end of a pause of [`pause_for_election`].
    gives_way_until: Mutex<Option<Instant>>,
}

impl QuorumLoss {
    /// Whether this leader has no quorum, but keeps a voter from voting. If no voter answers in time, as on an
    /// overloaded machine, an election would not help. During a pause, no voter can answer.
    fn needs_pause(&self, metrics: &RaftMetrics<TypeConfig>, lease: Duration) -> bool {
        let silence = silence(metrics);
        let mut others = metrics.membership_config.voter_ids().filter(|id| *id != metrics.id);
        let holds_voter = others.any(|id| silence.get(&id).is_some_and(|silent| *silent <= lease));
        let has_quorum = metrics.last_quorum_acked.is_some_and(|at| at.elapsed() <= lease);
        !has_quorum && (holds_voter || self.check().is_err())
    }

    /// Records how long this leader has needed a pause. It sends for the time of one lease, pauses, and repeats that.
    /// So it still notices a quorum that returns.
    fn record(&self, without_quorum: Duration, lease: Duration) {
        let leases = without_quorum.as_millis().checked_div(lease.as_millis()).unwrap_or(0);
        self.is_paused.store(!leases.is_multiple_of(u128::from(1 + PAUSE_LEASES)), Ordering::Relaxed);
    }

    /// Fails during a pause.
    pub(super) fn check(&self) -> Result<(), Status> {
        let gives_way = self.gives_way_until.lock().is_some_and(|until| Instant::now() < until);
        if gives_way || self.is_paused.load(Ordering::Relaxed) {
            return Err(Status::unavailable(
                "this leader has no quorum, and pauses so that others can elect",
            ));
        }
        Ok(())
    }
}

/// Pauses once, if the other voters that answer could elect a leader without this one. Returns whether it does.
pub(crate) fn pause_for_election(raft: &Raft, peers: &Peers) -> bool {
    let lease = Duration::from_millis(raft.config().election_timeout_max);
    let metrics = raft.metrics().borrow_watched().clone();
    let silence = silence(&metrics);
    let answers = |id: &&u64| **id != metrics.id && silence.get(id).is_some_and(|silent| *silent <= lease);

    let mut configs = metrics.membership_config.membership().get_joint_config().iter();
    let can_elect = configs.all(|voters| 2 * voters.iter().filter(answers).count() > voters.len());
    if can_elect {
        *peers.quorum_loss.gives_way_until.lock() = Some(Instant::now() + lease * PAUSE_LEASES);
    }
    can_elect
}

/// Begins and ends the pauses, until openraft has stopped. It sleeps while no pause can be necessary.
pub(crate) async fn watch_quorum(raft: Raft, mut consensus: Roles, peers: Arc<Peers>) -> String {
    let heartbeat = Duration::from_millis(raft.config().heartbeat_interval);
    let lease = Duration::from_millis(raft.config().election_timeout_max);
    let mut without_quorum = Duration::ZERO;
    loop {
        let is_at_risk = {
            let seen = consensus.borrow();
            seen.state == ServerState::Leader
                && !needs_only_one_follower(seen.id, seen.membership_config.membership())
        };

        // Count intervals instead of time: a leader that was paused must first try to reach its quorum.
        if is_at_risk && peers.quorum_loss.needs_pause(&raft.metrics().borrow_watched(), lease) {
            without_quorum += heartbeat;
        } else {
            without_quorum = Duration::ZERO;
        }
        peers.quorum_loss.record(without_quorum, lease);

        if is_at_risk {
            tokio::time::sleep(heartbeat).await;
        } else if consensus.changed().await.is_err() {
            return "consensus stopped".to_owned();
        }
    }
}

fn needs_only_one_follower(leader: u64, members: &Membership) -> bool {
    matches!(members.get_joint_config().as_slice(), [voters] if voters.len() <= 3 && voters.contains(&leader))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_leader_without_a_quorum_sends_for_one_lease_and_pauses_for_three() {
        let loss = QuorumLoss::default();
        let sends = [0, 249, 250, 999, 1000, 1249, 1250, 0].map(|ms| {
            loss.record(Duration::from_millis(ms), Duration::from_millis(250));
            loss.check().is_ok()
        });
        assert_eq!(sends, [true, true, false, false, true, true, false, true]);
    }
}
