//! Judges one trial of the guard nodes.

use interlock_health::times::TRIAL_PART_MAX;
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
    /// These voters could not catch up with it.
    pub loses_large_packets_to: Vec<u64>,
}

impl NodeTime {
    /// A sync counts half, because the followers can commit without the leader's disk.
    fn cost(&self) -> Duration {
        self.round_trip.max(self.sync / 2)
    }

    fn bad_links(&self) -> usize {
        self.loses_large_packets_to.len()
    }
}

impl NodeTrial {
    /// The voter that should lead instead, if the leader is slow or loses large packets.
    pub fn successor(&self) -> Option<u64> {
        let better = self.others.iter().filter(|node| self.is_better(node));
        Some(better.min_by_key(|node| (node.bad_links(), node.was_slow, node.cost()))?.id)
    }

    /// A slow leader delays each vote, and a bad link only some. So a slow node never gets the role for its links.
    fn is_better(&self, node: &NodeTime) -> bool {
        if node.heard_keys < self.leader.heard_keys || self.is_slow(node) {
            return false;
        }
        let is_faster = self.is_slow(&self.leader) && node.cost() * FASTER_FACTOR <= self.leader.cost();
        is_faster || node.bad_links() < self.leader.bad_links()
    }

    fn all(&self) -> impl Iterator<Item = &NodeTime> {
        self.others.iter().chain([&self.leader])
    }

    /// Both ends of a link can notice it. If one node has more such links than the others, the fault is there.
    fn has_worst_links(&self, node: &NodeTime) -> bool {
        node.bad_links() > 0 && self.all().all(|other| other.bad_links() <= node.bad_links())
    }

    fn is_slow(&self, node: &NodeTime) -> bool {
        // Only one heartbeat is in flight, so its answer gets as old as two round trips. A block has two votes.
        let twice = node.cost() * 2;
        twice > self.lease || (self.has_late_keys && twice > allowed_wait(Some(Duration::ZERO)))
    }

    /// What health shows.
    pub fn slow_parts(&self) -> Vec<SlowPart> {
        let named = self.all().filter(|node| self.is_slow(node) || self.has_worst_links(node));
        named.map(|node| self.slowest_part(node)).collect()
    }

    pub(super) fn slowest_part(&self, node: &NodeTime) -> SlowPart {
        let (part, takes) = match node.loses_large_packets_to[..] {
            [] if node.round_trip == node.cost() => (Part::RoundTrip, node.round_trip),
            [] => (Part::Disk, node.sync),
            [only] => (Part::LargePackets { only_to: Some(only) }, TRIAL_PART_MAX),
            _ => (Part::LargePackets { only_to: None }, TRIAL_PART_MAX),
        };
        let loses_blocks = node.cost() >= self.lease || node.bad_links() > 0;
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
