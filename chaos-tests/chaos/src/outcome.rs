//! The outcome of a run: all data for a report, without access to the processes or their files.
//!
//! Times are milliseconds since the start of the run (the time of the first possible fault), unless stated otherwise. A
//! missing value is unknown or did not happen. It is never zero.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use crate::scenario::{OwnProgram, preset};

/// The outcome of a complete run. `result.json` of a report contains it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Outcome {
    pub scenario: String,
    /// What the scenario tests, in one line.
    pub about: String,
    /// The seed that decided the schedule.
    pub seed: u64,
    /// What `interlock --version` said.
    pub program: String,
    /// The program of `--program`.
    #[serde(default)]
    pub own_program: Option<OwnProgram>,
    /// When the run began, ms since 1970.
    pub began_unix_ms: u64,
    /// How long faults could occur, as requested.
    pub duration_ms: u64,
    /// When every fault had ended and everything was restored.
    pub healed_ms: u64,
    /// When the last check ended.
    pub ended_ms: u64,
    pub world: WorldSize,
    /// Round trip between regions: the requested and the measured value.
    pub rtt: RoundTrip,
    /// Every fault, in the order of their start.
    pub faults: Vec<FaultRecord>,
    /// What the product said about each fault that happened.
    #[serde(default)]
    pub health: Vec<HealthRecord>,
    /// Kinds of faults that are impossible on this machine or for this user, each with the reason.
    pub not_possible: Vec<NotPossible>,
    /// Processes that ended without an order, or with an error after one, if no fault explains it.
    pub unexpected_ends: Vec<ProcessEnd>,
    /// The leaders of the guard cluster, as far as they were observed.
    pub leaders: Vec<LeaderSpan>,
    pub keys: Vec<KeyOutcome>,
    /// Sums over all keys and faults.
    pub totals: Totals,
    /// Everything that is wrong. Empty for a successful run.
    pub violations: Vec<Violation>,
    pub verdict: Verdict,
    /// The recorded history, one JSON object per line, for a later check.
    pub history: PathBuf,
    /// Logs and state of all processes; `None` if they were removed.
    pub kept: Option<PathBuf>,
}

/// The numbers of nodes, signers and keys.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct WorldSize {
    /// Guard nodes at the start.
    pub nodes: usize,
    /// Number of signers. Each has its own host, with a validator for each of its keys.
    pub signers: usize,
    /// Number of keys, including those of Ethereum.
    pub keys: usize,
}

#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub struct RoundTrip {
    /// The requested value, in ms.
    pub asked_ms: f64,
    /// The median of several measurements between two guard nodes after healing, in ms.
    pub measured_ms: Option<f64>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FaultRecord {
    /// Its number in the schedule, from 1.
    pub number: u32,
    /// Its kind, with the name from scenario files.
    pub kind: String,
    /// What was done, and to which process or host, in one line.
    pub what: String,
    pub planned_ms: u64,
    /// When it happened; `None` if it did not.
    pub from_ms: Option<u64>,
    /// When it was over.
    pub to_ms: Option<u64>,
    /// Why it did not happen, what the answer was, or what went wrong.
    pub remark: Option<String>,
    /// The test could not inject or end the fault. Then the run proves nothing.
    pub failed: bool,
}

impl FaultRecord {
    /// `None`: it did not happen.
    pub(crate) fn span_ms(&self) -> Option<std::ops::Range<u64>> {
        Some(self.from_ms?..self.to_ms?)
    }

    /// Among them are the names of the processes or hosts that it affects.
    pub(crate) fn words(&self) -> impl Iterator<Item = &str> {
        self.what.split([' ', ',', ':'])
    }
}

/// How `interlock status`, the status page and the metrics reported a fault.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HealthRecord {
    /// The number of the fault.
    pub fault: u32,
    /// From its start until all three showed it. `None`: they did not, while it lasted.
    pub reported_after_ms: Option<u64>,
    /// The lines of `interlock status`: about the machine, and about each affected key.
    pub text: Option<String>,
    /// From its end until all was well. `None`: not before the next fault.
    pub well_after_ms: Option<u64>,
}

/// A kind of fault that is impossible here.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct NotPossible {
    pub kind: String,
    /// What is missing.
    pub reason: String,
}

/// A process that ended unexpectedly.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProcessEnd {
    pub process: String,
    /// When it was seen.
    pub at_ms: u64,
    /// Its exit code; `None` if a signal ended it.
    pub code: Option<i32>,
    /// The end of its log.
    pub log: String,
}

/// A period in which a guard node was the leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeaderSpan {
    pub node: u64,
    /// Seen from.
    pub from_ms: u64,
    /// Seen until.
    pub to_ms: u64,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct KeyOutcome {
    pub name: String,
    /// Its public key: base64, or for an Ethereum key hex with 0x.
    pub public_key: String,
    /// The holders of its lease, in order.
    pub leases: Vec<LeaseSpan>,
    /// Every signature that a validator received, in order.
    pub signatures: Vec<SignaturePoint>,
    /// Periods without a signature that are much longer than a step. For an Ethereum key: slots without a signed
    /// attestation.
    pub gaps: Vec<Gap>,
    /// Time from a validator's request to its signature in microseconds, in the order of the signatures.
    pub latencies_us: Vec<u64>,
    pub refused: u64,
    /// The most frequent refusals: the rule or reason, and the number.
    pub refusals: Vec<(String, u64)>,
    pub unanswered: u64,
    /// Leases granted after the first.
    pub failovers: u64,
    /// Time from healing to the first signature for a later request; `None` if there was none within the budget.
    pub recovered_after_ms: Option<u64>,
    /// For an Ethereum key, which all signers use at the same time; `None` for any other key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub duties: Option<Duties>,
}

/// The attestations and blocks of an Ethereum key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Duties {
    pub due: u64,
    /// Duties that no signer signed.
    pub missed: u64,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeaseSpan {
    pub signer: String,
    /// Its process, as the audit trail names it.
    pub holder: String,
    /// The number of this grant among the key's grants, from 1.
    pub number: u64,
    /// Granted at.
    pub from_ms: u64,
    /// When the next lease was granted, or the run ended.
    pub to_ms: u64,
}

/// A signature that reached a validator.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SignaturePoint {
    pub at_ms: u64,
    pub signer: String,
    /// Height, or the slot of an Ethereum message.
    pub height: i64,
    pub round: i32,
    /// `proposal`, `prevote` or `precommit`. For an Ethereum key, `attestation` or `block`.
    pub step: String,
}

/// A period in which a key did not sign.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Gap {
    /// The last signature before the gap, or the start.
    pub from_ms: u64,
    /// The first signature after the gap, or the end.
    pub to_ms: u64,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Totals {
    /// Signatures in the taps: all that signers sent.
    pub tapped: u64,
    /// Signatures that validators received.
    pub signatures: u64,
    /// Refusals that validators received.
    pub refusals: u64,
    /// Leases granted after the first, of all keys.
    pub failovers: u64,
    /// Number of audit records from all nodes.
    pub audit_records: u64,
    /// Faults that happened, by kind.
    pub faults: Vec<(String, u64)>,
}

/// The type of a violated guarantee.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Promise {
    /// Something happened that must never happen.
    Safety,
    /// Something did not happen in time after healing, or health was reported wrongly.
    Liveness,
    /// The run proves nothing: too little happened, or its effects could not be observed.
    Evidence,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Violation {
    pub promise: Promise,
    /// The key, if the problem is about one.
    pub key: Option<String>,
    /// What happened, for people.
    pub text: String,
}

/// The overall result. Safety matters most, then liveness.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Verdict {
    /// Safe, live, and enough happened.
    Good,
    /// A safety guarantee was violated.
    Unsafe,
    /// No safety violation was observed, but the cluster did not recover.
    NotLive,
    /// No problem was observed, but too little happened to prove anything.
    Unproven,
}

impl Verdict {
    #[must_use]
    pub fn of(violations: &[Violation]) -> Self {
        match violations.iter().map(|violation| violation.promise).min() {
            None => Self::Good,
            Some(Promise::Safety) => Self::Unsafe,
            Some(Promise::Liveness) => Self::NotLive,
            Some(Promise::Evidence) => Self::Unproven,
        }
    }
}

impl Outcome {
    /// The command that repeats this schedule. For a scenario that is not a preset, it contains a placeholder for the
    /// file.
    #[must_use]
    pub fn replay(&self) -> String {
        let mut scenario = match preset(&self.scenario) {
            Some(preset) => format!("--preset {}", preset.name),
            None => "--scenario FILE".to_owned(),
        };
        if let Some(OwnProgram { command, is_library, has_slots }) = &self.own_program {
            let library = if *is_library { " --library" } else { "" };
            let slots = if *has_slots { " --slots" } else { "" };
            scenario += &format!(" --program '{}'{library}{slots}", command.replace('\'', r"'\''"));
        }
        let seconds = self.duration_ms.div_ceil(1_000);
        format!("interlock chaos run {scenario} --duration {seconds}s --seed {} --report DIR", self.seed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn safety_weighs_more_than_liveness_and_both_more_than_missing_evidence() {
        let violation = |promise| Violation { promise, key: None, text: "x".to_owned() };
        let verdict =
            |promises: &[Promise]| Verdict::of(&promises.iter().copied().map(violation).collect::<Vec<_>>());
        assert_eq!(verdict(&[]), Verdict::Good);
        assert_eq!(verdict(&[Promise::Evidence]), Verdict::Unproven);
        assert_eq!(verdict(&[Promise::Evidence, Promise::Liveness]), Verdict::NotLive);
        assert_eq!(verdict(&[Promise::Evidence, Promise::Liveness, Promise::Safety]), Verdict::Unsafe);
    }
}
