//! What one seed, and what many of them, came to.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::fmt;

/// One seed.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outcome {
    pub seed: u64,
    /// Simulated time, ms.
    pub simulated_ms: u64,
    /// Signatures that left signers.
    pub signatures: u64,
    /// Leases that went from one process to another.
    pub failovers: u64,
    /// Requests that were refused, by a signer or by the guard.
    pub refusals: u64,
    /// Faults that began.
    pub faults: u64,
    /// Copies of messages that were lost on the way and sent again.
    pub lost: u64,
    /// Snapshots that a node got from another one, because it had fallen behind the log.
    pub snapshots: u64,
    /// Commits that a follower concluded before its leader announced them.
    pub follower_commits: u64,
    /// Calls of signers that got their permits from a follower.
    pub follower_approvals: u64,
    /// From healing until the last key had signed again, ms; absent when one had not.
    pub healed_ms: Option<u64>,
    /// Most connections that one host began to one port of another in one second.
    pub dials_max: u64,
    /// What is wrong, in words. Nothing: the seed is good.
    pub violations: Vec<String>,
    /// SHA-256 of the trace.
    pub trace: String,
    /// Its lines.
    pub trace_lines: u64,
}

/// Many seeds.
#[derive(Debug, Clone, Default)]
pub struct Summary {
    pub outcomes: Vec<Outcome>,
}

impl Summary {
    /// Seeds with a violation.
    pub fn failed(&self) -> impl Iterator<Item = &Outcome> {
        self.outcomes.iter().filter(|outcome| !outcome.violations.is_empty())
    }

    fn total(&self, of: impl Fn(&Outcome) -> u64) -> u64 {
        self.outcomes.iter().map(of).sum()
    }

    /// As one JSON object.
    #[must_use]
    pub fn to_json(&self) -> Value {
        json!({
            "seeds": self.outcomes.len(),
            "simulated_ms": self.total(|outcome| outcome.simulated_ms),
            "signatures": self.total(|outcome| outcome.signatures),
            "failovers": self.total(|outcome| outcome.failovers),
            "refusals": self.total(|outcome| outcome.refusals),
            "faults": self.total(|outcome| outcome.faults),
            "lost": self.total(|outcome| outcome.lost),
            "snapshots": self.total(|outcome| outcome.snapshots),
            "follower_commits": self.total(|outcome| outcome.follower_commits),
            "follower_approvals": self.total(|outcome| outcome.follower_approvals),
            "dials_max": self.outcomes.iter().map(|outcome| outcome.dials_max).max(),
            "healed_ms_max": self.outcomes.iter().filter_map(|outcome| outcome.healed_ms).max(),
            "failed": self.failed().collect::<Vec<_>>(),
        })
    }
}

impl fmt::Display for Summary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} seeds, {} s simulated, {} signatures, {} failovers, {} refusals, {} faults, {} lost messages, \
             {} snapshots installed, {} commits and {} approvals by followers, {} failed",
            self.outcomes.len(),
            self.total(|outcome| outcome.simulated_ms) / 1000,
            self.total(|outcome| outcome.signatures),
            self.total(|outcome| outcome.failovers),
            self.total(|outcome| outcome.refusals),
            self.total(|outcome| outcome.faults),
            self.total(|outcome| outcome.lost),
            self.total(|outcome| outcome.snapshots),
            self.total(|outcome| outcome.follower_commits),
            self.total(|outcome| outcome.follower_approvals),
            self.failed().count(),
        )
    }
}
