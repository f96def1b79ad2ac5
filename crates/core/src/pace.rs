//! How far the holder of a split key may raise its watermark (R13). The leader checks this before the log.
//!
//! A watermark never decreases, and R13 limits only one step. So a holder that is taken over could stop the key for
//! ever, with many steps. Invariant: a height is allowed only if another signer has seen the chain there, or if the
//! time that passed explains it. This limit only refuses, so safety does not depend on the clock.

use crate::{Action, Command, Denial, Intent, KeyId, SignerId, State};
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::time::Duration;

/// In this time, a key can advance by its `max_jump_heights`, and by [`HEIGHTS_MIN`] at least.
const PERIOD: Duration = Duration::from_secs(600);
/// One height in 60 ms, which is faster than any public chain.
const HEIGHTS_MIN: u64 = 10_000;
/// The most unused time that is kept for later heights. It covers a change of the leader.
const SAVED_MAX: Duration = Duration::from_secs(6);

/// A request for an approval of a split key, with what the state knows about that key.
pub struct PacedRequest {
    pub key: KeyId,
    /// The validator nodes of these signers can confirm a height.
    pub other_signers: Vec<SignerId>,
    asked_height: u64,
    reached: u64,
    max_jump_heights: u64,
    /// A new leader does not know how long the key was away, but the log does.
    height_by_time: Option<u64>,
}

impl State {
    /// `None`: the pace does not limit this command.
    pub fn paced_request(&self, command: &Command, unix_ms: u64) -> Option<PacedRequest> {
        let Action::Approve { holder, intent: Intent::Cometbft(intent), .. } = &command.action else {
            return None;
        };
        let record = self.key(command.key).filter(|record| record.is_split())?;
        Some(PacedRequest {
            key: command.key,
            other_signers: record
                .signers
                .iter()
                .filter(|signer| **signer != holder.signer)
                .cloned()
                .collect(),
            asked_height: intent.position.height,
            reached: record.reach_height(),
            max_jump_heights: record.policy.max_jump_heights,
            height_by_time: self.height_by_time(command.key, unix_ms, None),
        })
    }
}

/// The paces of the split keys that one leader was asked for.
#[derive(Debug, Default)]
pub struct Paces(BTreeMap<KeyId, Pace>);

impl Paces {
    /// `seen_height` is the highest height of the other signers' validator nodes. `now` is from a monotonic clock.
    ///
    /// # Errors
    /// If the request is too far ahead.
    pub fn check(
        &mut self,
        request: &PacedRequest,
        seen_height: Option<u64>,
        now: Duration,
    ) -> Result<(), Denial> {
        let pace = self.0.entry(request.key).or_insert_with(|| Pace::new(request.reached, now));
        let seen = seen_height.max(request.height_by_time).unwrap_or(0);
        let height_max = pace.limit(request.reached, seen, request.max_jump_heights, now);
        if request.asked_height > height_max {
            return Err(Denial::TooFast { asked_height: request.asked_height, height_max });
        }
        Ok(())
    }
}

/// The time that one key has not yet used for heights.
#[derive(Debug, Clone, Copy)]
struct Pace {
    reached: u64,
    saved: Duration,
    at: Duration,
}

impl Pace {
    fn new(reached: u64, now: Duration) -> Self {
        Self { reached, saved: SAVED_MAX, at: now }
    }

    /// The highest height that is allowed now. `reached` is from the record, so refused requests use no time.
    fn limit(&mut self, reached: u64, seen: u64, max_jump_heights: u64, now: Duration) -> u64 {
        let heights_per_period = u32::try_from(max_jump_heights.max(HEIGHTS_MIN)).unwrap_or(u32::MAX);
        let per_height = PERIOD / heights_per_period;
        if reached > self.reached {
            let used = per_height.saturating_mul(u32::try_from(reached - self.reached).unwrap_or(u32::MAX));
            self.saved = self.saved.saturating_sub(used).min(SAVED_MAX);
        }
        self.saved += now.saturating_sub(self.at);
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
            let (start, mut elapsed_ms, mut reached) = (Duration::ZERO, 0, 0);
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
            let (start, mut reached) = (Duration::ZERO, 0);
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
        let start = Duration::ZERO;
        let (mut pace, after) = (Pace::new(0, start), |heights| start + Duration::from_secs(6 * heights));
        for height in 1..=20_000 {
            assert!(pace.limit(height - 1, 0, 10_000, after(height)) <= height + 2 * SAVED_HEIGHTS);
        }
        assert_eq!(pace.limit(20_000, 90_000, 10_000, after(20_000)), 90_001);
        assert_eq!(Pace::new(0, start).limit(0, 0, 1_000_000, start), 10_000, "a faster chain");
    }
}
