//! The clock of a chain. It can be set back: then validators repeat earlier requests, as after a restart with old data.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// All users of a clock share it.
#[derive(Debug, Clone)]
pub(crate) struct ChainClock {
    pub(super) began: Instant,
    back: Arc<Mutex<Back>>,
    requests: Arc<Mutex<Requests>>,
    /// How late the CometBFT node of each signer is.
    lags: Arc<Mutex<BTreeMap<usize, Duration>>>,
}

/// What the validators of a chain request.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Requests {
    #[default]
    Usual,
    /// Nothing, as on a halted chain, or without peers.
    None,
    /// The first heights, like a node whose data was reset. Ethereum clients ignore this.
    Old,
}

/// How the clock was set back.
#[derive(Debug, Clone, Copy, Default)]
struct Back {
    /// The last time.
    at: Option<Instant>,
    /// In all.
    by: Duration,
    branch: u64,
}

impl ChainClock {
    pub(super) fn begin() -> Self {
        Self { began: Instant::now(), back: Arc::default(), requests: Arc::default(), lags: Arc::default() }
    }

    pub(super) fn requests(&self) -> Requests {
        *self.requests.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn set_requests(&self, requests: Requests) {
        *self.requests.lock().unwrap_or_else(PoisonError::into_inner) = requests;
    }

    pub(super) fn lag(&self, signer: usize) -> Duration {
        self.lags.lock().unwrap_or_else(PoisonError::into_inner).get(&signer).copied().unwrap_or_default()
    }

    pub(crate) fn set_lag(&self, signer: usize, lag: Duration) {
        self.lags.lock().unwrap_or_else(PoisonError::into_inner).insert(signer, lag);
    }

    pub(crate) fn age(&self, at: Instant) -> Duration {
        let (age, back) = (at.saturating_duration_since(self.began), *self.back());
        if back.at.is_some_and(|since| at >= since) { age.saturating_sub(back.by) } else { age }
    }

    /// When the chain reaches this age.
    pub(super) fn when(&self, age: Duration) -> Instant {
        self.began + age + self.back().by
    }

    pub(super) fn branch(&self) -> u64 {
        self.back().branch
    }

    /// Sets the chain back to an earlier age. It continues with the blocks of this branch.
    pub(crate) fn set_back(&self, age: Duration, branch: u64) {
        let now = Instant::now();
        let by = now.saturating_duration_since(self.began).saturating_sub(age);
        *self.back() = Back { at: Some(now), by, branch };
    }

    fn back(&self) -> MutexGuard<'_, Back> {
        self.back.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_clock_that_was_set_back_repeats_its_time_and_keeps_the_past() {
        let clock = ChainClock::begin();
        let saved = clock.began + Duration::from_millis(5);
        while Instant::now() < clock.began + Duration::from_millis(20) {
            std::thread::yield_now();
        }
        clock.set_back(clock.age(saved), 1);
        let now = Instant::now();
        assert!(clock.age(now) < now - clock.began);
        assert_eq!(clock.age(saved), Duration::from_millis(5));
        assert_eq!(clock.when(clock.age(now)), now);
        assert_eq!(clock.branch(), 1);
    }
}
