//! How far the holder of a split key may raise its watermark (R13). It is pure, with time as data.
//!
//! A watermark never decreases, and R13 limits only one step. So a holder that is taken over could stop the key for
//! ever, with many steps. Invariant: a height is allowed only if another signer has seen the chain there, or if the
//! time that passed explains it. This limit only refuses, so safety does not depend on the clock.

use std::time::{Duration, Instant};

/// In this time, a key can advance by its `max_jump_heights`, and by [`HEIGHTS_MIN`] at least.
const PERIOD: Duration = Duration::from_secs(600);
/// One height in 60 ms, which is faster than any public chain.
const HEIGHTS_MIN: u64 = 10_000;
/// The most unused time that is kept for later heights. It covers a change of the leader.
const SAVED_MAX: Duration = Duration::from_secs(6);

/// The time that one key has not yet used for heights.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Pace {
    reached: u64,
    saved: Duration,
    at: Instant,
}

impl Pace {
    pub(super) fn new(reached: u64, now: Instant) -> Self {
        Self { reached, saved: SAVED_MAX, at: now }
    }

    /// The highest height that is allowed now. `reached` is from the record, so refused requests use no time. `seen` is
    /// the highest height of the other signers' validator nodes.
    pub(super) fn limit(&mut self, reached: u64, seen: u64, max_jump_heights: u64, now: Instant) -> u64 {
        let heights_per_period = u32::try_from(max_jump_heights.max(HEIGHTS_MIN)).unwrap_or(u32::MAX);
        let per_height = PERIOD / heights_per_period;
        if reached > self.reached {
            let used = per_height.saturating_mul(u32::try_from(reached - self.reached).unwrap_or(u32::MAX));
            self.saved = self.saved.saturating_sub(used).min(SAVED_MAX);
        }
        self.saved += now.saturating_duration_since(self.at);
        (self.reached, self.at) = (reached, self.at.max(now));
        let by_time = u64::try_from(self.saved.as_nanos() / per_height.as_nanos()).unwrap_or(u64::MAX);
        reached.saturating_add(by_time).max(seen.saturating_add(1))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    const PER_HEIGHT_MS: u64 = 60;
    const SAVED_HEIGHTS: u64 = 100;

    proptest! {
        /// The holder takes any part of what it is allowed, at any time.
        #[test]
        fn no_holder_is_faster_than_the_clock(steps in prop::collection::vec((0..5_000_u64, 0..=4_u64), 1..200)) {
            let (start, mut elapsed_ms, mut reached) = (Instant::now(), 0, 0);
            let mut pace = Pace::new(0, start);
            for (pause_ms, quarters) in steps {
                elapsed_ms += pause_ms;
                let limit = pace.limit(reached, 0, 1, start + Duration::from_millis(elapsed_ms));
                reached += (limit - reached) * quarters / 4;
                prop_assert!(reached <= SAVED_HEIGHTS + elapsed_ms / PER_HEIGHT_MS);
            }
        }

        /// The key misses any number of heights, and no other signer sees the chain.
        #[test]
        fn no_real_chain_is_refused(
            block_ms in PER_HEIGHT_MS..10_000,
            steps in prop::collection::vec(1..9_000_u64, 1..50),
        ) {
            let (start, mut reached) = (Instant::now(), 0);
            let mut pace = Pace::new(0, start);
            for heights in steps {
                let now = start + Duration::from_millis((reached + heights) * block_ms);
                prop_assert!(pace.limit(reached, 0, 10_000, now) >= reached + heights);
                reached += heights;
            }
        }
    }

    #[test]
    fn honest_days_save_no_time_and_other_signers_explain_any_height() {
        let start = Instant::now();
        let (mut pace, after) = (Pace::new(0, start), |heights| start + Duration::from_secs(6 * heights));
        for height in 1..=20_000 {
            assert!(pace.limit(height - 1, 0, 10_000, after(height)) <= height + 2 * SAVED_HEIGHTS);
        }
        assert_eq!(pace.limit(20_000, 90_000, 10_000, after(20_000)), 90_001);
        assert_eq!(Pace::new(0, start).limit(0, 0, 1_000_000, start), 10_000, "a faster chain");
    }
}
