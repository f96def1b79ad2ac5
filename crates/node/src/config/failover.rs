//! Settings of the failure detector. They decide when a lease moves, never what may be signed.

use super::{ConfigError, refuse};
use serde::Deserialize;
use std::time::Duration;

/// Shortest heartbeat timeout. Signers send one every 100 ms, and one lost heartbeat must not make them unreachable.
const HEARTBEAT_TIMEOUT_MS_MIN: u64 = 150;
pub(crate) const REGION_BYTES_MAX: usize = 64;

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
    /// leader takes.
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

/// Longest allowed backoff. It ensures that every wait ends without an operator.
const BACKOFF_MAX_MS: u64 = 300_000;

impl Failover {
    /// If even a holder that signs nothing is not replaced, a slow one is not either.
    pub(crate) fn replaces_slow_holders(&self) -> bool {
        self.slow && self.stalled_ms > 0
    }

    /// Longest time before the lease of a holder with a problem should move.
    pub(crate) fn longest_wait(&self) -> Duration {
        let grace = self.session_grace_ms.max(self.node_grace_ms).max(self.catching_up_grace_ms);
        Duration::from_millis(grace.max(self.heartbeat_timeout_ms).max(self.stalled_ms))
    }

    /// Checks the settings against each other.
    pub fn check(&self) -> Result<(), ConfigError> {
        let found = self.heartbeat_timeout_ms;
        if found < HEARTBEAT_TIMEOUT_MS_MIN {
            return refuse(format!(
                "failover: heartbeat_timeout_ms is {found}: use {HEARTBEAT_TIMEOUT_MS_MIN} or more"
            ));
        }
        let (first, dead_max, max) = (self.backoff_ms, self.backoff_dead_max_ms, self.backoff_max_ms);
        if first > dead_max || dead_max > max || max > BACKOFF_MAX_MS {
            let found = format!("backoff_ms {first}, backoff_dead_max_ms {dead_max}, backoff_max_ms {max}");
            return refuse(format!("failover: {found}: use increasing values up to {BACKOFF_MAX_MS} ms"));
        }
        for (place, region) in self.region_order.iter().enumerate() {
            let no_name = region.is_empty() || region.len() > REGION_BYTES_MAX;
            if no_name || self.region_order[..place].contains(region) {
                let problem = format!("is repeated, empty or longer than {REGION_BYTES_MAX} bytes");
                return refuse(format!("failover: region_order: {region:?} {problem}"));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::tests::assert_refused;

    #[test]
    fn settings_that_contradict_each_other_are_refused() {
        let good = Failover::default();
        assert_eq!(good.check(), Ok(()));
        let deaf = Failover { heartbeat_timeout_ms: 149, ..good.clone() };
        assert_refused(deaf.check(), "heartbeat_timeout_ms is 149");
        for (first, dead_max, max) in [(10_001, 10_000, 300_000), (1, 9, 8), (1, 1, 300_001)] {
            let wrong = Failover {
                backoff_ms: first,
                backoff_dead_max_ms: dead_max,
                backoff_max_ms: max,
                ..good.clone()
            };
            assert_refused(
                wrong.check(),
                &format!("{first}, backoff_dead_max_ms {dead_max}, backoff_max_ms {max}:"),
            );
        }
        for regions in [vec!["eu", "us", "eu"], vec![""]] {
            let region_order = regions.into_iter().map(str::to_owned).collect();
            let wrong = Failover { region_order, ..good.clone() };
            assert_refused(wrong.check(), "failover: region_order:");
        }
        let off = Failover { backoff_ms: 0, backoff_dead_max_ms: 0, backoff_max_ms: 0, ..good };
        assert_eq!(off.check(), Ok(()));
    }
}
