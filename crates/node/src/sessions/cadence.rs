//! How often a guard node needs the heartbeats of a signer. ADR 0051 has the reasons for the numbers.

use interlock_planner::Failover;
use std::time::Duration;

/// The numbers are for this heartbeat timeout, and for longer ones. With a shorter one, they shrink with it.
const TIMEOUT_MS: u64 = 500;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Cadence {
    /// Longest wait of a new position.
    pub(crate) rest_ms: u64,
    /// Longest pause of a signer without news.
    pub(crate) idle_ms: u64,
    /// So much of each pause does not count toward the heartbeat timeout.
    excused_ms: u64,
}

impl Cadence {
    /// The silence of this signer can start a failover.
    pub(crate) const FULL: Self = Self { rest_ms: 0, idle_ms: 0, excused_ms: 0 };
    /// At the leader, for a signer without leases and shared keys.
    pub(crate) const STANDBY: Self = Self { rest_ms: 0, idle_ms: 350, excused_ms: 150 };
    /// At a follower that sends the progress of the keys to this signer.
    pub(crate) const RELAYED: Self = Self { rest_ms: 250, idle_ms: 0, excused_ms: 0 };
    /// At any other follower.
    pub(crate) const FOLLOWER: Self = Self { rest_ms: 250, idle_ms: 950, excused_ms: 700 };

    pub(crate) fn scaled(self, settings: &Failover) -> Self {
        let scale = |ms| ms * settings.heartbeat_timeout_ms.min(TIMEOUT_MS) / TIMEOUT_MS;
        Self {
            rest_ms: scale(self.rest_ms),
            idle_ms: scale(self.idle_ms),
            excused_ms: scale(self.excused_ms),
        }
    }

    pub(super) fn excused(self) -> Duration {
        Duration::from_millis(self.excused_ms)
    }
}
