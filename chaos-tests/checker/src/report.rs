//! The result of a check, for people and programs. It decides nothing.

use crate::position::Position;
use serde::{Deserialize, Serialize};
use std::fmt;

/// The class of a violation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Class {
    /// Something happened that must never happen.
    Safety,
    /// Something did not happen that had to.
    Liveness,
    /// The history lacks necessary evidence: it is incomplete, or too little happened.
    Evidence,
}

macro_rules! checks {
    ($($(#[$doc:meta])* $name:ident $class:ident $text:literal;)*) => {
        /// A type of violation.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        #[serde(rename_all = "kebab-case")]
        pub enum Check { $($(#[$doc])* $name,)* }

        impl Check {
            pub const ALL: &[Self] = &[$(Self::$name),*];

            #[must_use]
            pub fn class(self) -> Class {
                match self { $(Self::$name => Class::$class,)* }
            }
        }

        impl fmt::Display for Check {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(match self { $(Self::$name => $text,)* })
            }
        }
    };
}

checks! {
    /// A line is invalid: no start, no end, an unknown key, an answer without a call, or two answers to one call.
    Malformed Evidence "the history is not whole";
    /// A signature is invalid, or its signed bytes cannot be parsed or are for another chain.
    BadSignature Evidence "a signature cannot be judged";
    /// Two payloads of one position were signed.
    DoubleSign Safety "double sign";
    /// One attestation surrounds another.
    Surround Safety "surround vote";
    /// A signature without a committed approval or window.
    Unapproved Safety "signed without approval";
    /// The approval was applied after the signer had sent the signature.
    ApprovedLater Safety "signed before the approval";
    /// A lease epoch decreased, or was used twice.
    EpochBack Safety "a lease epoch went back";
    /// One epoch of a key had two holders.
    TwoHolders Safety "two holders of one lease";
    /// A process was told of a lease that it was never granted.
    PhantomLease Safety "a lease that was never granted";
    /// An approval or a window for a process that did not hold the lease, or under a wrong epoch.
    NotHolder Safety "approved for somebody who did not hold the lease";
    /// The cluster approved while a window was open.
    InsideWindow Safety "approved inside a window";
    /// An approval at or below a floor.
    BelowFloor Safety "approved below the floor";
    /// A new approval that is not above the newest one.
    WatermarkBack Safety "the watermark went back";
    /// A repeat of a payload that is not the newest approval.
    FalseRepeat Safety "a repeat of something else";
    /// The guard cluster answered that it approved, but the log has no such approval.
    Uncommitted Safety "answered without a commit";
    /// The guard cluster answered that a call was certainly not committed, but it was.
    FalselyUnavailable Safety "said to be not done, and done";
    /// No order of a key's calls explains their answers.
    NotLinearizable Safety "no order explains the answers";
    /// The search for an order was abandoned.
    Undecided Evidence "cannot decide whether an order explains the answers";
    /// Two nodes have different audit chains or different items at the same position.
    TrailsDiffer Safety "replicas differ";
    /// Some items of a node are missing.
    TrailIncomplete Evidence "a node's audit trail is not whole";
    /// A key did not sign again within its budget after healing.
    NotLive Liveness "not live after healing";
    /// Too little happened for the run to test anything.
    TooFew Evidence "too little happened";
}

/// One line of the history that shows a violation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Evidence {
    /// Number of the line in the history, from 1.
    pub line: u64,
    /// The time of the observation in nanoseconds, as in the history.
    pub at_ns: u64,
    /// Who saw it.
    pub source: String,
    pub what: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Violation {
    pub check: Check,
    pub key: Option<String>,
    /// Where in its protocol.
    pub position: Option<Position>,
    pub message: String,
    /// The lines that show it: two if two events disagree.
    pub evidence: Vec<Evidence>,
}

/// What the history holds.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Counts {
    pub lines: u64,
    pub keys: u64,
    /// Nodes with a trail.
    pub nodes: u64,
    /// Signatures that left.
    pub signatures: u64,
    pub calls: u64,
    /// Calls that a signer or the guard cluster refused.
    pub refusals: u64,
    /// Calls whose outcome is unknown.
    pub unknown: u64,
    /// Committed approvals, repeats included.
    pub approvals: u64,
    /// Leases that moved from one process to another.
    pub failovers: u64,
    /// Faults that began.
    pub faults: u64,
    /// Number of calls, over all keys, for which an order was searched.
    pub ordered_calls: u64,
}

/// The result for a history.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    /// The run, as described in the history.
    pub what: String,
    pub counts: Counts,
    /// The violations, at most [`Report::VIOLATIONS_MAX`] of them.
    pub violations: Vec<Violation>,
    pub violation_count: u64,
}

impl Report {
    /// Most violations that are listed. All are counted.
    pub const VIOLATIONS_MAX: usize = 200;

    #[must_use]
    pub fn is_good(&self) -> bool {
        self.violation_count == 0
    }

    /// Whether there is a violation of this class. The first of each class is always listed.
    #[must_use]
    pub fn has(&self, class: Class) -> bool {
        self.violations.iter().any(|violation| violation.check.class() == class)
    }

    pub(crate) fn add(&mut self, violation: Violation) {
        self.violation_count += 1;
        let is_first = !self.has(violation.check.class());
        if is_first || self.violations.len() < Self::VIOLATIONS_MAX {
            self.violations.push(violation);
        }
    }
}

impl fmt::Display for Evidence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "line {} ({}, at {} ns): {}", self.line, self.source, self.at_ns, self.what)
    }
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.check)?;
        if let Some(key) = &self.key {
            write!(f, ", key {key}")?;
        }
        if let Some(position) = &self.position {
            write!(f, ", {position}")?;
        }
        write!(f, ": {}", self.message)?;
        self.evidence.iter().try_for_each(|evidence| write!(f, "\n  {evidence}"))
    }
}

impl fmt::Display for Report {
    /// Several lines. The first has the result.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Counts { signatures, approvals, failovers, refusals, .. } = &self.counts;
        let count = self.violation_count;
        writeln!(f, "{}: {count} violations", self.what)?;
        writeln!(
            f,
            "{signatures} signatures, {approvals} approvals, {failovers} failovers, {refusals} refusals"
        )?;
        self.violations.iter().try_for_each(|violation| writeln!(f, "{violation}"))
    }
}
