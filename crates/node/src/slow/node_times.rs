//! Judges the trials of the guard nodes. It is pure.

use super::ms;
use interlock_health::{Part, SlowPart, Subject, allowed_wait};
use interlock_proto::raft::TrialResponse;
use std::time::Duration;

/// Trials must find a better leader for this long before the leadership moves. One lost packet delays less.
const CONFIRMED_AFTER: Duration = Duration::from_millis(1_200);

/// For how long trials have found a better leader. A full uplink is slow only in bursts, so one fast trial does not
/// clear the leader.
#[derive(Debug, Default)]
pub(super) struct Suspicion(Duration);

impl Suspicion {
    /// Adds a trial that found a better leader. One is never enough.
    pub(super) fn is_confirmed_by(&mut self, slow_for: Duration) -> bool {
        self.0 += slow_for.min(CONFIRMED_AFTER * 3 / 4);
        self.0 >= CONFIRMED_AFTER
    }

    /// Subtracts a time in which no voter was better. It counts a quarter.
    pub(super) fn is_cleared_by(&mut self, fast_for: Duration) -> bool {
        self.0 = self.0.saturating_sub(fast_for / 4);
        self.0.is_zero()
    }
}

/// How fast one voter could commit as the leader.
#[derive(Debug, Clone)]
pub(super) struct NodeTime {
    pub(super) id: u64,
    pub(super) measured: TrialResponse,
}

impl NodeTime {
    /// A sync counts half, because the followers can commit without the leader's disk.
    fn cost(&self) -> Duration {
        ms(self.measured.round_trip_ms).max(ms(self.measured.sync_ms) / 2)
    }
}

#[derive(Debug, Clone)]
pub(super) struct NodeTimes {
    pub(super) leader: NodeTime,
    /// The other voters that answered.
    pub(super) others: Vec<NodeTime>,
    /// openraft refuses proposals if the last answer of a quorum is older than this.
    pub(super) lease: Duration,
    pub(super) has_late_keys: bool,
}

impl NodeTimes {
    fn is_slow(&self, node: &NodeTime) -> bool {
        // Only one heartbeat is in flight, so its answer gets as old as two round trips.
        let loses_lease = node.cost() * 2 > self.lease;
        let may_delay_keys = node.cost() * 2 > allowed_wait(Some(Duration::ZERO));
        loses_lease || (self.has_late_keys && may_delay_keys)
    }

    /// The voter that should lead instead, if the leader is slow.
    pub(super) fn successor(&self) -> Option<u64> {
        let leader = Some(&self.leader).filter(|leader| self.is_slow(leader))?;
        let is_better = |node: &&NodeTime| {
            let hears_as_many = node.measured.heard_keys >= leader.measured.heard_keys;
            !self.is_slow(node) && node.cost() * 2 <= leader.cost() && hears_as_many
        };
        let best =
            self.others.iter().filter(is_better).min_by_key(|node| (node.measured.was_slow, node.cost()));
        best.map(|node| node.id)
    }

    pub(super) fn slow_parts(&self) -> Vec<SlowPart> {
        let all = self.others.iter().chain([&self.leader]);
        all.filter(|node| self.is_slow(node)).map(|node| self.slowest_part(node)).collect()
    }

    pub(super) fn slowest_part(&self, node: &NodeTime) -> SlowPart {
        let (part, takes) = match ms(node.measured.round_trip_ms) {
            round_trip if round_trip == node.cost() => (Part::RoundTrip, round_trip),
            _ => (Part::Disk, ms(node.measured.sync_ms)),
        };
        let loses_blocks = node.cost() >= self.lease;
        SlowPart { subject: Subject::Node(node.id), part, takes, block_time: None, loses_blocks }
    }
}
