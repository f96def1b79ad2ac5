//! Judges one trial of the guard nodes.

use interlock_health::{Part, SlowPart, Subject, allowed_wait};
use std::time::Duration;

/// A new leader must be this many times as fast. A transfer delays all keys, so a small gain is not worth it.
const FASTER_FACTOR: u32 = 2;

#[derive(Debug, Clone)]
pub struct NodeTrial {
    pub leader: NodeTime,
    /// The other voters that answered.
    pub others: Vec<NodeTime>,
    /// openraft refuses proposals if the last answer of a quorum is older than this.
    pub lease: Duration,
    pub has_late_keys: bool,
}

/// How fast one voter could commit as the leader.
#[derive(Debug, Clone)]
pub struct NodeTime {
    pub id: u64,
    /// To a quorum.
    pub round_trip: Duration,
    pub sync: Duration,
    /// Without the keys of agents.
    pub heard_keys: u64,
    pub was_slow: bool,
}

impl NodeTime {
    /// A sync counts half, because the followers can commit without the leader's disk.
    fn cost(&self) -> Duration {
        self.round_trip.max(self.sync / 2)
    }
}

impl NodeTrial {
    /// The voter that should lead instead, if the leader is slow.
    pub fn successor(&self) -> Option<u64> {
        if !self.is_slow(&self.leader) {
            return None;
        }

        let better = self.others.iter().filter(|node| self.is_better(node));
        Some(better.min_by_key(|node| (node.was_slow, node.cost()))?.id)
    }

    fn is_better(&self, node: &NodeTime) -> bool {
        let is_faster = node.cost() * FASTER_FACTOR <= self.leader.cost();
        node.heard_keys >= self.leader.heard_keys && !self.is_slow(node) && is_faster
    }

    fn is_slow(&self, node: &NodeTime) -> bool {
        // Only one heartbeat is in flight, so its answer gets as old as two round trips. A block has two votes.
        let twice = node.cost() * 2;
        twice > self.lease || (self.has_late_keys && twice > allowed_wait(Some(Duration::ZERO)))
    }

    /// What health shows.
    pub fn slow_parts(&self) -> Vec<SlowPart> {
        let all = self.others.iter().chain([&self.leader]);
        all.filter(|node| self.is_slow(node)).map(|node| self.slowest_part(node)).collect()
    }

    pub(super) fn slowest_part(&self, node: &NodeTime) -> SlowPart {
        let (part, takes) = if node.round_trip == node.cost() {
            (Part::RoundTrip, node.round_trip)
        } else {
            (Part::Disk, node.sync)
        };
        let loses_blocks = node.cost() >= self.lease;
        SlowPart {
            subject: Subject::Node(node.id),
            part,
            takes,
            block_time: None,
            is_split: false,
            loses_blocks,
        }
    }
}
