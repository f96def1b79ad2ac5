//! Measures how long entries wait for their commit, from one look at each tick. It is pure, with time as data.

use std::time::{Duration, Instant};

#[derive(Debug, Default)]
pub(super) struct CommitWait {
    /// An entry that was not applied at the last look, and when it was first seen.
    watched: Option<(u64, Instant)>,
}

impl CommitWait {
    /// Takes the newest indexes of this leader. Returns a time that some entry has waited at least.
    pub(super) fn look(&mut self, appended: Option<u64>, applied: Option<u64>, now: Instant) -> Duration {
        let is_open = |(index, _): &(u64, Instant)| applied < Some(*index) && Some(*index) <= appended;
        let newest = appended.map(|index| (index, now));
        self.watched = self.watched.filter(is_open).or(newest.filter(is_open));
        self.watched.map_or(Duration::ZERO, |(_, since)| now.saturating_duration_since(since))
    }
}
