//! Decides whether leadership should move to another region, and to which voter. It is pure, with time as data.

use crate::config::LeaderFollows;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// Another region is clearly better if it has at least this many times as many holders. If two regions have similar
/// numbers, the leader stays, so leadership does not alternate between them.
const BETTER_FACTOR: usize = 2;
/// The pause after moves that did not last grows to this length.
const PAUSE_MAX: Duration = Duration::from_hours(6);

/// What the leader knows at one look.
#[derive(Debug, Clone)]
pub(crate) struct View {
    pub(crate) now: Instant,
    /// When this node became the leader in this term.
    pub(crate) leading_since: Instant,
    /// When the leadership was last transferred, by any voter. `None`: not since this process started.
    pub(crate) transferred_at: Option<Instant>,
    /// Region of this node. Empty: not configured.
    pub(crate) region: String,
    /// Other voters that could lead immediately, best first, with their regions.
    pub(crate) voters: Vec<(u64, String)>,
    /// Number of leases by the region of their holder. Holders without a region count under the empty name.
    pub(crate) holders: BTreeMap<String, usize>,
    /// A lease is being moved, or a holder has a problem.
    pub(crate) unsettled: bool,
    /// Sum of all lease epochs. It changes whenever a lease is granted.
    pub(crate) epochs: u128,
}

/// What one look leaves for the next.
#[derive(Debug)]
pub(crate) struct Memory {
    settings: LeaderFollows,
    /// The better region, and since when it has been better without any new lease.
    better: Option<(String, Instant)>,
    epochs: u128,
    tried_at: Option<Instant>,
    /// The shortest time from one attempt of this node to its next.
    pause: Duration,
}

impl Memory {
    pub(crate) fn new(settings: LeaderFollows) -> Self {
        Self { settings, better: None, epochs: 0, tried_at: None, pause: settings.quiet() }
    }

    /// Returns the voter that should lead instead of this node, if its region has been better for long enough.
    pub(crate) fn look(&mut self, view: &View) -> Option<u64> {
        let moved = std::mem::replace(&mut self.epochs, view.epochs) != view.epochs;
        let Some((to, region)) = better(view) else {
            self.better = None;
            return None;
        };
        let same = self.better.as_ref().filter(|(before, _)| before == region && !moved && !view.unsettled);
        let (agrees, since) = (same.is_some(), same.map_or(view.now, |(_, since)| *since));
        self.better = Some((region.to_owned(), since));
        let lasted = |since: Instant, time: Duration| view.now.saturating_duration_since(since) >= time;
        let quiet = self.settings.quiet();
        let is_new = !lasted(view.leading_since, quiet);
        // An election chooses a leader without regard to regions. So a new leader only needs a second look that agrees.
        let is_stable = if is_new { agrees } else { lasted(since, self.settings.stable()) };
        let is_quiet = view.transferred_at.is_none_or(|at| lasted(at, quiet))
            && self.tried_at.is_none_or(|at| lasted(at, self.pause));
        (is_stable && is_quiet && !view.unsettled).then_some(to)
    }

    /// Call this if no other region has a voter. It forgets the better region.
    pub(crate) fn no_choice(&mut self) {
        self.better = None;
    }

    /// Leadership was transferred, or the transfer failed.
    pub(crate) fn tried(&mut self, now: Instant) {
        self.tried_at = Some(now);
        self.better = None;
    }

    /// The voter kept the leadership for the quiet time.
    pub(crate) fn move_lasted(&mut self) {
        self.pause = self.settings.quiet();
    }

    /// The voter did not get the leadership, or lost it within the quiet time. The cause may be one that this node
    /// cannot see, such as an agent that does not reach the voter. So each such move doubles the pause.
    pub(crate) fn move_failed(&mut self, now: Instant) {
        self.tried(now);
        self.pause = self.pause.saturating_mul(2).min(PAUSE_MAX).max(self.settings.quiet());
    }
}

/// Returns a voter in the region with most holders. That region must have clearly more than this one, and more than
/// half of all.
fn better(view: &View) -> Option<(u64, &str)> {
    let count = |region: &str| view.holders.get(region).copied().unwrap_or(0);
    if view.region.is_empty() {
        return None;
    }
    let all: usize = view.holders.values().sum();
    let (to, region) = view
        .voters
        .iter()
        .rev()
        .filter(|(_, region)| !region.is_empty())
        .max_by_key(|(_, region)| count(region))?;
    let there = count(region);
    let clearly = there > all / 2 && there >= count(&view.region).saturating_mul(BETTER_FACTOR);
    (clearly && *region != view.region).then_some((*to, region))
}

#[cfg(test)]
#[path = "decide_tests.rs"]
mod tests;
