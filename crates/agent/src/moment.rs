//! The time of agent and watchdog: nanoseconds since the machine started, including suspension.
//!
//! Both processes use the same clock (`CLOCK_BOOTTIME`), so a moment means the same in both. After a machine was
//! suspended, its deadlines have passed. This module does not decide anything.

use rustix::time::{ClockId, clock_gettime};
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// A point in time, since the start of this machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Moment {
    nanoseconds: u64,
}

impl Moment {
    pub const NEVER: Self = Self { nanoseconds: u64::MAX };

    pub fn now() -> Self {
        let time = clock_gettime(ClockId::Boottime);
        let seconds = u64::try_from(time.tv_sec).unwrap_or(0);
        let fraction = u64::try_from(time.tv_nsec).unwrap_or(0);
        Self { nanoseconds: seconds.saturating_mul(1_000_000_000).saturating_add(fraction) }
    }

    pub fn after_start(since_start: Duration) -> Self {
        Self { nanoseconds: nanoseconds(since_start) }
    }

    /// This moment plus `duration`. If it overflows, the result is [`Self::NEVER`].
    #[must_use]
    pub fn plus(self, duration: Duration) -> Self {
        Self { nanoseconds: self.nanoseconds.saturating_add(nanoseconds(duration)) }
    }

    /// The time since `earlier`; zero if this moment is before it.
    pub fn since(self, earlier: Self) -> Duration {
        Duration::from_nanos(self.nanoseconds.saturating_sub(earlier.nanoseconds))
    }
}

fn nanoseconds(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn never_stays_never_and_differences_do_not_wrap() {
        let (early, late) = (Moment::after_start(Duration::from_secs(1)), Moment::now());
        assert_eq!(Moment::NEVER.plus(Duration::from_secs(1)), Moment::NEVER);
        assert_eq!(early.since(early.plus(Duration::from_secs(1))), Duration::ZERO);
        assert!(late.since(early) > Duration::ZERO, "this machine runs for more than a second");
    }
}
