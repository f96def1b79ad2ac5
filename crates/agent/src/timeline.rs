//! The times within one lease, counted from when the newest acknowledged renewal was sent.
//!
//! ```text
//! send ──renew──renew──▶ demote ──── on_lose ────▶ fence ── kill, confirm ──▶ send + ttl, less the clock's error
//! ```
//!
//! Invariant: an active validator is dead before `ttl` has passed in true time, if this machine's clock rate error is
//! at most `clock_rate_error_ppm`. The default values never contradict each other.

use crate::moment::Moment;
use interlock_proto::millis;
use serde::Deserialize;
use std::time::Duration;

/// Shortest lease. With less, a busy machine could not kill in time.
const TTL_MS_MIN: u64 = 1_000;
const TTL_MS_MAX: u64 = 600_000;
/// Largest plausible clock rate error.
const CLOCK_RATE_ERROR_PPM_MAX: u64 = 50_000;
/// 1/500. The kernel changes the clock rate by at most 500 ppm. The same again covers the quartz or a badly measured
/// TSC. The rest is a reserve.
const CLOCK_RATE_ERROR_PPM: u64 = 2_000;

/// `[lease]`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LeaseConfig {
    /// The time limit of the lease. It must equal the key's `lease_ttl_ms` in the guard cluster.
    pub ttl_ms: u64,
    /// Time between renewals. Default: a sixth of the limit.
    pub renew_every_ms: Option<u64>,
    /// After this time without an acknowledged renewal, the validator is demoted. Default: half of the limit.
    pub demote_after_ms: Option<u64>,
    /// Time at the end for SIGKILL and its confirmation. Default: an eighth of the limit.
    pub kill_margin_ms: Option<u64>,
    /// Largest assumed rate error of this machine's clock, in ppm. The agent does not measure it.
    #[serde(default = "clock_rate_error_ppm")]
    pub clock_rate_error_ppm: u64,
}

fn clock_rate_error_ppm() -> u64 {
    CLOCK_RATE_ERROR_PPM
}

/// The times contradict each other. Each value is as configured, or derived from `ttl_ms`.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct TimelineError(String);

/// The times of a lease, after the checks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Timeline {
    pub renew_every: Duration,
    /// The demotion starts this long after the newest acknowledged renewal was sent.
    pub demote_after: Duration,
    /// SIGKILL is sent this long after that renewal was sent.
    pub fence_after: Duration,
    /// Time from SIGKILL until the guard cluster may grant the lease to another host.
    pub kill_margin: Duration,
    pub ttl: Duration,
}

impl LeaseConfig {
    /// Calculates the times. `demotion`, the longest time for a normal demotion, must fit.
    pub fn timeline(&self, demotion: Duration) -> Result<Timeline, TimelineError> {
        let ttl_ms = in_range("ttl_ms", self.ttl_ms, TTL_MS_MIN, TTL_MS_MAX)?;
        let renew_every_ms =
            in_range("renew_every_ms", self.renew_every_ms.unwrap_or(ttl_ms / 6), 20, ttl_ms)?;
        let demote_after_ms =
            in_range("demote_after_ms", self.demote_after_ms.unwrap_or(ttl_ms / 2), 40, ttl_ms)?;
        let kill_margin_ms =
            in_range("kill_margin_ms", self.kill_margin_ms.unwrap_or(ttl_ms / 8), 100, ttl_ms / 2)?;
        let error_ppm =
            in_range("clock_rate_error_ppm", self.clock_rate_error_ppm, 1, CLOCK_RATE_ERROR_PPM_MAX)?;
        // One lost renewal must not cause a demotion.
        if demote_after_ms < renew_every_ms.saturating_mul(2) {
            return Err(TimelineError(format!(
                "lease.demote_after_ms is {demote_after_ms}: two renewals must fit before it, at renew_every_ms {renew_every_ms} each"
            )));
        }
        // Rounded up, so that the assumed error is never too small.
        let clock_error_ms = (ttl_ms * error_ppm).div_ceil(1_000_000);
        let fence_after_ms = ttl_ms.saturating_sub(clock_error_ms).saturating_sub(kill_margin_ms);
        let demotion_ms = millis(demotion);
        if demote_after_ms.saturating_add(demotion_ms) > fence_after_ms {
            return Err(TimelineError(format!(
                "demotion begins at {demote_after_ms} ms and may take {demotion_ms} ms, but SIGKILL follows at \
                 {fence_after_ms} ms (ttl_ms {ttl_ms} minus kill_margin_ms {kill_margin_ms} and the clock error): \
                 increase lease_ttl_ms of the key, or shorten the hooks"
            )));
        }
        Ok(Timeline {
            renew_every: Duration::from_millis(renew_every_ms),
            demote_after: Duration::from_millis(demote_after_ms),
            fence_after: Duration::from_millis(fence_after_ms),
            kill_margin: Duration::from_millis(kill_margin_ms),
            ttl: Duration::from_millis(ttl_ms),
        })
    }
}

impl Timeline {
    /// When the demotion starts, if no renewal after `sent` is acknowledged.
    pub fn demote_at(&self, sent: Moment) -> Moment {
        sent.plus(self.demote_after)
    }

    /// When SIGKILL is sent, if no renewal after `sent` is acknowledged.
    pub fn fence_at(&self, sent: Moment) -> Moment {
        sent.plus(self.fence_after)
    }
}

fn in_range(field: &'static str, value: u64, min: u64, max: u64) -> Result<u64, TimelineError> {
    let wrong = || TimelineError(format!("lease.{field} is {value}: use {min} to {max}"));
    if (min..=max).contains(&value) { Ok(value) } else { Err(wrong()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PLAIN: LeaseConfig = LeaseConfig {
        ttl_ms: 15_000,
        renew_every_ms: None,
        demote_after_ms: None,
        kill_margin_ms: None,
        clock_rate_error_ppm: CLOCK_RATE_ERROR_PPM,
    };
    const FIVE_SECONDS: Duration = Duration::from_secs(5);

    #[test]
    fn the_defaults_leave_the_margin_and_the_clocks_error() {
        let timeline = PLAIN.timeline(FIVE_SECONDS).unwrap();
        assert_eq!(timeline.renew_every, Duration::from_millis(2_500));
        assert_eq!(timeline.demote_after, Duration::from_millis(7_500));
        assert_eq!(timeline.kill_margin, Duration::from_millis(1_875));
        assert_eq!(timeline.fence_after, Duration::from_millis(15_000 - 30 - 1_875));
    }

    #[test]
    fn the_clocks_error_is_rounded_up() {
        let config = LeaseConfig { ttl_ms: 1_001, clock_rate_error_ppm: 1_000, ..PLAIN };
        let timeline = config.timeline(Duration::ZERO).unwrap();
        assert_eq!(timeline.fence_after, Duration::from_millis(1_001 - 2 - 125));
    }

    #[test]
    fn times_that_contradict_each_other_are_named() {
        for (config, expected) in [
            (LeaseConfig { ttl_ms: 999, ..PLAIN }, "lease.ttl_ms is 999: use 1000 to 600000"),
            (LeaseConfig { clock_rate_error_ppm: 0, ..PLAIN }, "lease.clock_rate_error_ppm is 0: use"),
            (
                LeaseConfig { renew_every_ms: Some(4_000), ..PLAIN },
                "lease.demote_after_ms is 7500: two renewals must fit before it, at renew_every_ms 4000 each",
            ),
            (
                LeaseConfig { demote_after_ms: Some(8_096), ..PLAIN },
                "demotion begins at 8096 ms and may take 5000 ms, but SIGKILL follows at 13095 ms (ttl_ms 15000 minus \
                 kill_margin_ms 1875 and",
            ),
        ] {
            let TimelineError(problem) = config.timeline(FIVE_SECONDS).unwrap_err();
            assert!(problem.starts_with(expected), "{problem}");
        }
        assert!(LeaseConfig { demote_after_ms: Some(8_095), ..PLAIN }.timeline(FIVE_SECONDS).is_ok());
    }
}
