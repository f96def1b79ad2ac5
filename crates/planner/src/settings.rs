//! The settings of the planner. They decide when work moves, never what may be signed.

use serde::Deserialize;
use std::time::Duration;

/// Settings of the failure detector. Times are in milliseconds.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Failover {
    /// How long a holder may take to reconnect after its session closed. Zero: it is replaced immediately.
    pub session_grace_ms: u64,
    /// Longest time without a heartbeat before the holder counts as unreachable.
    pub heartbeat_timeout_ms: u64,
    /// Whether a holder is replaced, immediately, if it reports that its disk or key backend does not work.
    pub unfit: bool,
    /// How long a holder may be without its validator node. Zero: this never replaces the holder.
    pub node_grace_ms: u64,
    /// How long the validator node of a holder may report that it is catching up with its chain. Zero: this never
    /// replaces the holder. A standby whose validator node is catching up is never chosen, whatever this setting says.
    pub catching_up_grace_ms: u64,
    /// How long the holder may leave a position unsigned that a standby's own validator node has requested. Zero: this
    /// never replaces the holder. The default is half a second longer than a standby holds such a request. So at least
    /// one request was refused by then, and a vote was lost. The default is also longer than an election of a new
    /// leader takes. While no standby has an open request, a holder that was not asked gets at least one block time.
    pub stalled_ms: u64,
    /// Whether the leadership and leases move away from slow parts. Health names these in any case.
    pub slow: bool,
    /// Wait before the second automatic failover of a key. The wait doubles with each further one. The first failover
    /// never waits. Zero: no failover waits.
    pub backoff_ms: u64,
    /// Longest such wait while the holder may still sign. After each period of this length without a failover, the wait
    /// is halved.
    pub backoff_max_ms: u64,
    /// Longest such wait while the key cannot sign: its holder is dead, not healthy, or without its validator node.
    pub backoff_dead_max_ms: u64,
    /// If more than half of the sessions, and at least two, are lost within this time, the cause may be the leader
    /// itself. Then it tries to transfer the leadership before it replaces any holder. It replaces holders only if it
    /// is still the leader afterwards, or again. Zero: it never waits for this.
    pub suspicion_ms: u64,
    /// Regions of signers, best first. Standbys in an earlier region are preferred. Within one region, and among all
    /// regions that are not in the list, the order of the key decides. Empty: regions do not matter.
    pub region_order: Vec<String>,
}

impl Default for Failover {
    fn default() -> Self {
        Self {
            session_grace_ms: 100,
            heartbeat_timeout_ms: 500,
            unfit: true,
            node_grace_ms: 500,
            catching_up_grace_ms: 3_000,
            stalled_ms: 1_300,
            slow: true,
            backoff_ms: 1_000,
            backoff_max_ms: 300_000,
            backoff_dead_max_ms: 10_000,
            suspicion_ms: 1_000,
            region_order: Vec::new(),
        }
    }
}

impl Failover {
    /// If even a holder that signs nothing is not replaced, a slow one is not either.
    pub fn replaces_slow_holders(&self) -> bool {
        self.slow && self.stalled_ms > 0
    }

    /// Longest time before the lease of a holder with a problem should move.
    pub fn longest_wait(&self) -> Duration {
        let grace = self.session_grace_ms.max(self.node_grace_ms).max(self.catching_up_grace_ms);
        Duration::from_millis(grace.max(self.heartbeat_timeout_ms).max(self.stalled_ms))
    }

    pub fn heartbeat_timeout(&self) -> Duration {
        Duration::from_millis(self.heartbeat_timeout_ms)
    }
}

/// How fast leadership follows the leases, in milliseconds.
#[derive(Debug, Clone, Copy, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct LeaderFollows {
    /// How long another region must have clearly more holders, without any lease being granted, before leadership
    /// moves.
    pub stable_ms: u64,
    /// Shortest time between two transfers. For this long after an election, a new leader does not wait for
    /// `stable_ms`.
    pub quiet_ms: u64,
}

impl Default for LeaderFollows {
    fn default() -> Self {
        Self { stable_ms: 5_000, quiet_ms: 60_000 }
    }
}

impl LeaderFollows {
    pub(crate) fn stable(self) -> Duration {
        Duration::from_millis(self.stable_ms)
    }

    pub(crate) fn quiet(self) -> Duration {
        Duration::from_millis(self.quiet_ms)
    }
}
