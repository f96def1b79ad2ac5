//! A leader without a quorum pauses its heartbeats, so that the other voters can elect a new leader.
//!
//! A follower grants no vote while it gets messages of a leader. With five voters, the others may need that vote.
//! openraft's `quorum_loss_probe_interval` is not used: it does not pause the questions of `confirm`, and it pauses as
//! soon as the lease ends. Then each short stall would cost an election.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tonic::Status;

/// The length of a pause, in leases. A follower waits for one lease, then for an election timeout, which is not longer.
/// The third is for the election.
const PAUSE_LEASES: u128 = 3;

#[derive(Default)]
pub(super) struct QuorumLoss {
    is_paused: AtomicBool,
}

impl QuorumLoss {
    /// Records how long ago the lease of this leader ended. The leader sends for the time of one lease, pauses, and
    /// repeats that. So it still notices a quorum that returns.
    pub(super) fn record(&self, without_quorum: Duration, lease: Duration) {
        let leases = without_quorum.as_millis().checked_div(lease.as_millis()).unwrap_or(0);
        self.is_paused.store(!leases.is_multiple_of(1 + PAUSE_LEASES), Ordering::Relaxed);
    }

    /// Fails during a pause.
    pub(super) fn check(&self) -> Result<(), Status> {
        if self.is_paused.load(Ordering::Relaxed) {
            return Err(Status::unavailable(
                "this leader has no quorum, and pauses so that others can elect",
            ));
        }
        Ok(())
    }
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
