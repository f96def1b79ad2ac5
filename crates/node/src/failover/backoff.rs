//! Counts the automatic failovers of a key, and delays the next one. It is pure, with time as data.
//!
//! The first failover never waits. The wait doubles with each further one up to a limit, and gets shorter while the
//! lease stays. No wait is endless. If the holder is unreachable or cannot sign, the key does not sign, so the limit is
//! lower. Even then a wait is necessary, so that a signer which connects and disconnects all the time does not cause a
//! failover each time.
//!
//! Every node calculates this from the log that it applies. So a new leader knows the failovers under the previous one.

use crate::config::Failover;
use crate::failover::cause::Cause;
use interlock_core::SignerId;
use std::time::{Duration, Instant};

/// With any settings, this many doublings reach the limit.
const LEVEL_MAX: u32 = 20;
/// Number of stored signers that have lost a key. A key has at most this many signers.
const LOST_MAX: usize = interlock_core::key::SIGNERS_PER_KEY_MAX;

/// The automatic failovers of one key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct History {
    /// The number of failovers that counted at the time of the last one.
    level: u32,
    moved_at: Instant,
    /// The signers that lost the lease, and when each last did.
    lost: Vec<(SignerId, Instant)>,
}

impl History {
    /// The history after the first automatic failover, in which `from` lost the lease.
    pub(crate) fn first(from: SignerId, now: Instant) -> Self {
        Self { level: 1, moved_at: now, lost: vec![(from, now)] }
    }

    pub(crate) fn moved(&mut self, settings: &Failover, from: SignerId, now: Instant) {
        self.level = (self.level_at(settings, now) + 1).min(LEVEL_MAX);
        self.moved_at = now;
        self.lost.retain(|(signer, at)| *signer != from && is_recent(settings, *at, now));
        self.lost.truncate(LOST_MAX - 1);
        self.lost.push((from, now));
    }

    /// The time until which the next failover must wait. `None`: it need not wait.
    pub(crate) fn wait_until(&self, settings: &Failover, cause: Cause, now: Instant) -> Option<Instant> {
        let cap_ms =
            if cause.stops_signing() { settings.backoff_dead_max_ms } else { settings.backoff_max_ms };
        let doublings = self.level_at(settings, now).checked_sub(1)?;
        let wait_ms = settings.backoff_ms.saturating_mul(1 << doublings).min(cap_ms);
        let until = self.moved_at + Duration::from_millis(wait_ms);
        (until > now).then_some(until)
    }

    pub(crate) fn was_lost_by(&self, settings: &Failover, signer: &SignerId, now: Instant) -> bool {
        self.lost.iter().any(|(lost_by, at)| lost_by == signer && is_recent(settings, *at, now))
    }

    /// Whether the history has no effect any more.
    pub(crate) fn is_over(&self, settings: &Failover, now: Instant) -> bool {
        self.level_at(settings, now) == 0 && !self.lost.iter().any(|(_, at)| is_recent(settings, *at, now))
    }

    /// Number of failovers that still count.
    fn level_at(&self, settings: &Failover, now: Instant) -> u32 {
        let quiet = now.saturating_duration_since(self.moved_at).as_millis();
        match quiet.checked_div(u128::from(settings.backoff_max_ms)) {
            Some(spans) => self.level.saturating_sub(u32::try_from(spans).unwrap_or(u32::MAX)),
            // `backoff_max_ms` is zero, so there are no waits.
            None => 0,
        }
    }
}

fn is_recent(settings: &Failover, at: Instant, now: Instant) -> bool {
    now.saturating_duration_since(at) < Duration::from_millis(settings.backoff_max_ms)
}
