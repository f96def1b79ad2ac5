//! Knows which learners have answered the leader for a while.
//!
//! A node can catch up quickly and then stop, because a peer rejects its data. If it is already a voter by then, a
//! cluster that needs its vote loses its quorum.

use crate::consensus::membership::change::HEARD_ELECTION_TIMEOUTS;
use interlock_host::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::Instant;

/// How long a learner must have answered before it becomes a voter. In this time, each peer sends it several messages.
/// So a peer that remembers other data of this node can reject it.
const STEADY_AFTER: Duration = Duration::from_secs(3);

/// How long each member has answered this leader without a gap.
pub(crate) struct Steady {
    gap_max: Duration,
    periods: Mutex<BTreeMap<u64, Period>>,
}

/// The answers of one process since its last gap.
struct Period {
    run: u64,
    first: Instant,
    last: Instant,
}

impl Steady {
    pub(crate) fn new(election_timeout_max: Duration) -> Self {
        Self {
            gap_max: election_timeout_max.saturating_mul(HEARD_ELECTION_TIMEOUTS),
            periods: Mutex::default(),
        }
    }

    /// Records an answer of the process `run` of a member. After a gap or a restart, its time begins again.
    pub(crate) fn record(&self, node_id: u64, run: u64) {
        let now = Instant::now();
        let mut periods = self.periods.lock();
        let continued =
            periods.get(&node_id).filter(|known| known.run == run && now - known.last <= self.gap_max);
        let first = continued.map_or(now, |known| known.first);
        periods.insert(node_id, Period { run, first, last: now });
    }

    /// The members that have answered for [`STEADY_AFTER`], and still answer.
    pub(crate) fn members(&self) -> BTreeSet<u64> {
        let periods = self.periods.lock();
        let is_steady = |period: &Period| {
            period.last - period.first >= STEADY_AFTER && period.last.elapsed() <= self.gap_max
        };
        periods.iter().filter(|(_, period)| is_steady(period)).map(|(id, _)| *id).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_node_that_stopped_begins_again() {
        let steady = Steady::new(Duration::from_millis(600));
        let mut found = Vec::new();
        for second in 0..8 {
            steady.record(1, 7);
            // Node 2 is silent for a while, node 3 restarts, and node 4 ends.
            if second != 2 {
                steady.record(2, 7);
            }
            steady.record(3, if second < 4 { 7 } else { 8 });
            if second < 4 {
                steady.record(4, 7);
            }
            found.push(Vec::from_iter(steady.members()));
            tokio::time::advance(Duration::from_secs(1)).await;
        }
        assert_eq!(found, [&[][..], &[], &[], &[1, 3, 4], &[1, 4], &[1], &[1, 2], &[1, 2, 3]]);
    }
}
