//! `[timing]` of `signer.toml`, and what happens when the time is over.

use interlock_core::Protocol;
use serde::Deserialize;
use std::time::Duration;

/// A validator node waits 5 s for an answer. This leaves time for the network in both directions.
const ANSWER_DEADLINE_MAX_MS: u64 = 4_000;
/// A node exits when no signer dials it within about 3 s of its start.
const REDIAL_MAX_MS: u64 = 500;

/// `[timing]`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Timing {
    /// How often the signer sends a heartbeat to each guard node.
    pub heartbeat_interval_ms: u64,
    /// How long a request waits for a lease before it is refused. The default is longer than an automatic failover
    /// takes, from the last heartbeat of the holder to the new lease. The reason: a node never asks again after a
    /// refusal.
    pub hold_ms: u64,
    /// The signer answers every request of a node within this time.
    pub answer_deadline_ms: u64,
    /// How long the signer waits for one guard node before it asks the next one too.
    pub attempt_timeout_ms: u64,
    /// Pause before the signer dials a validator node again.
    pub redial_ms: u64,
    /// How often the signer tests the disk of the state directory.
    pub probe_interval_ms: u64,
    /// If a test write takes longer, the signer reports its keys as not healthy.
    pub probe_timeout_ms: u64,
    /// If a key store takes longer for one signature, the key is not healthy. The request waits as long again.
    pub key_store_timeout_ms: u64,
    /// If a watermark could not be written while other keys sign, the process waits at least this long before it ends.
    pub restart_after_ms: u64,
    /// If the program of a generic key makes no call for this long, it counts as gone.
    pub program_timeout_ms: u64,
}

/// How to answer a validator node if the guard cluster is unavailable, or if the outcome is unknown. With either value,
/// nothing is signed.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Undecided {
    /// As `AskAgain` if the witness shows that the key has a third of the voting power. Otherwise, as `Refuse`.
    #[default]
    Automatic,
    /// Refuse immediately. The vote is lost, and the node continues with its chain.
    Refuse,
    /// Send no answer, and hold the request while the node waits. The node then asks again, 50 times in all. Its
    /// consensus stands still meanwhile. Use this if the chain stands still without the vote of this key, because a
    /// node never asks again after a refusal.
    AskAgain,
}

/// A timing value outside its range.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("timing.{field} is {value}: use {min} to {max}")]
pub struct TimingError {
    pub field: &'static str,
    pub value: u64,
    pub min: u64,
    pub max: u64,
}

impl Default for Timing {
    fn default() -> Self {
        Self {
            heartbeat_interval_ms: 100,
            hold_ms: 800,
            answer_deadline_ms: 2_000,
            attempt_timeout_ms: 400,
            redial_ms: 100,
            probe_interval_ms: 2_000,
            probe_timeout_ms: 1_000,
            key_store_timeout_ms: 1_000,
            restart_after_ms: 60_000,
            program_timeout_ms: 3_000,
        }
    }
}

impl Timing {
    /// The times for a key of this protocol.
    pub(crate) fn of(self, protocol: Protocol) -> Self {
        let extra = protocol.defaults().extra_hold_ms;
        Self { hold_ms: self.hold_ms + extra, answer_deadline_ms: self.answer_deadline_ms + extra, ..self }
    }

    pub fn heartbeat_interval(&self) -> Duration {
        Duration::from_millis(self.heartbeat_interval_ms)
    }

    pub fn attempt_timeout(&self) -> Duration {
        Duration::from_millis(self.attempt_timeout_ms)
    }

    pub fn probe_interval(&self) -> Duration {
        Duration::from_millis(self.probe_interval_ms)
    }

    pub fn probe_timeout(&self) -> Duration {
        Duration::from_millis(self.probe_timeout_ms)
    }

    pub fn key_store_timeout(&self) -> Duration {
        Duration::from_millis(self.key_store_timeout_ms)
    }

    pub fn program_timeout(&self) -> Duration {
        Duration::from_millis(self.program_timeout_ms)
    }

    pub fn check(&self) -> Result<(), TimingError> {
        let fields = [
            ("heartbeat_interval_ms", self.heartbeat_interval_ms, 10, 1_000),
            ("answer_deadline_ms", self.answer_deadline_ms, 200, ANSWER_DEADLINE_MAX_MS),
            ("hold_ms", self.hold_ms, 0, self.answer_deadline_ms / 2),
            ("attempt_timeout_ms", self.attempt_timeout_ms, 50, self.answer_deadline_ms),
            ("redial_ms", self.redial_ms, 10, REDIAL_MAX_MS),
            ("probe_interval_ms", self.probe_interval_ms, 50, 60_000),
            ("probe_timeout_ms", self.probe_timeout_ms, 50, 60_000),
            ("key_store_timeout_ms", self.key_store_timeout_ms, 10, ANSWER_DEADLINE_MAX_MS),
            ("restart_after_ms", self.restart_after_ms, 50, 86_400_000),
            ("program_timeout_ms", self.program_timeout_ms, 200, 600_000),
        ];
        for (field, value, min, max) in fields {
            if !(min..=max).contains(&value) {
                return Err(TimingError { field, value, min, max });
            }
        }
        Ok(())
    }
}
