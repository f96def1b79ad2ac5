//! Counts what a signer does. These are atomics: no request waits for a reader, and nothing is allocated.
//!
//! This module makes no decisions, and the signer formats the metrics.

use crate::sign::{Refused, SignatureFound};
use interlock_core::cometbft::{Position, Step};
use interlock_core::{Protocol, Rule};
use interlock_gate::watermark::LocalRefusal;
use interlock_telemetry::metrics::{Counter, Histogram};
use std::sync::Arc;
use std::time::Duration;

/// How a request ended. Dashboards depend on the labels, so they must not change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Outcome {
    Signed,
    /// Answered with the signature of the holder.
    PassedOn,
    /// A rule of the guard cluster refused.
    Refused,
    /// The local watermark refused.
    RefusedHere,
    /// Another process has the lease, or no process has it.
    NoLease,
    Unavailable,
    Unknown,
    Late,
    Busy,
    /// The key store did not sign.
    KeyStore,
    Malformed,
    Internal,
}

impl Outcome {
    pub(crate) const ALL: [(Self, &'static str); 12] = [
        (Self::Signed, "signed"),
        (Self::PassedOn, "passed_on"),
        (Self::Refused, "refused"),
        (Self::RefusedHere, "refused_here"),
        (Self::NoLease, "no_lease"),
        (Self::Unavailable, "unavailable"),
        (Self::Unknown, "unknown"),
        (Self::Late, "late"),
        (Self::Busy, "busy"),
        (Self::KeyStore, "key_store"),
        (Self::Malformed, "malformed"),
        (Self::Internal, "internal"),
    ];

    fn of(refused: &Refused) -> Self {
        match refused {
            Refused::Local(_) | Refused::ClusterWentBack { .. } => Self::RefusedHere,
            Refused::NoLease { .. } => Self::NoLease,
            Refused::Denied(_) => Self::Refused,
            Refused::Unavailable(_) => Self::Unavailable,
            Refused::Unknown(_) => Self::Unknown,
            Refused::Late => Self::Late,
            Refused::Busy => Self::Busy,
            Refused::KeyStore(_) => Self::KeyStore,
            Refused::Internal(_) => Self::Internal,
        }
    }
}

/// Reasons for refusals of the local watermark, in the order of the counters.
pub(crate) const LOCAL_REASONS: [&str; 5] = ["BelowFloor", "Below", "Conflict", "Failed", "FarAhead"];

fn local_reason(refusal: &LocalRefusal) -> usize {
    match refusal {
        LocalRefusal::BelowFloor { .. } => 0,
        LocalRefusal::Below { .. } => 1,
        LocalRefusal::Conflict { .. } | LocalRefusal::Slashable { .. } => 2,
        LocalRefusal::Failed { .. } | LocalRefusal::OutsideWindow { .. } => 3,
        LocalRefusal::FarAhead { .. } => 4,
    }
}

/// Metrics of all keys together.
#[derive(Debug)]
pub struct SignMetrics {
    outcomes: [Counter; Outcome::ALL.len()],
    /// By the position of the rule in [`Rule::ALL`].
    by_rule: Vec<Counter>,
    by_watermark: [Counter; LOCAL_REASONS.len()],
    /// Time from the request to the signature.
    pub signed: Histogram,
    /// Duration of one durable change of a local watermark, measured from the request for it.
    pub watermark_written: Histogram,
}

impl Default for SignMetrics {
    fn default() -> Self {
        Self {
            outcomes: Default::default(),
            by_rule: Rule::ALL.iter().map(|_| Counter::default()).collect(),
            by_watermark: Default::default(),
            signed: Histogram::default(),
            watermark_written: Histogram::default(),
        }
    }
}

impl SignMetrics {
    fn ended(&self, outcome: Outcome) {
        self.outcomes[outcome as usize].add_one();
    }

    /// Counts an invalid request.
    pub fn malformed(&self) {
        self.ended(Outcome::Malformed);
    }

    /// Counts the result of a request, and its duration.
    pub fn decided<T>(&self, result: &Result<T, Refused>, took: Duration) {
        let Err(refused) = result else {
            self.ended(Outcome::Signed);
            return self.signed.observe(took);
        };
        self.ended(Outcome::of(refused));
        match refused {
            Refused::Local(refusal) => self.by_watermark[local_reason(refusal)].add_one(),
            Refused::Denied(refusal) => {
                // A rule of a later release has no counter here.
                let known = Rule::ALL.iter().position(|rule| rule.number() == refusal.rule);
                known.into_iter().for_each(|at| self.by_rule[at].add_one());
            }
            _ => {}
        }
    }

    pub fn outcomes(&self) -> impl Iterator<Item = (&'static str, u64)> + '_ {
        Outcome::ALL.iter().map(|(outcome, label)| (*label, self.outcomes[*outcome as usize].get()))
    }

    /// Refusals by number and name of the rule; those of the local watermark are S7.
    pub fn refusals(&self) -> impl Iterator<Item = (String, &'static str, u64)> + '_ {
        let rules = Rule::ALL.iter().zip(&self.by_rule);
        let rules = rules.map(|(rule, count)| (format!("R{}", rule.number()), rule.name(), count.get()));
        let here = LOCAL_REASONS.iter().zip(&self.by_watermark);
        rules.chain(here.map(|(reason, count)| ("S7".to_owned(), *reason, count.get())))
    }
}

#[derive(Debug)]
pub struct KeyMetrics {
    pub all: Arc<SignMetrics>,
    /// Signatures by kind, in the order of `kinds`.
    signatures: [Counter; 3],
    kinds: &'static [&'static str],
}

/// Kinds of signatures, one for each step.
const KINDS: [&str; 3] = ["proposal", "prevote", "precommit"];
const TEZOS_KINDS: [&str; 3] = ["block", "preattestation", "attestation"];

impl KeyMetrics {
    pub(crate) fn new(all: &Arc<SignMetrics>, protocol: Protocol) -> Self {
        let kinds: &[_] = match protocol {
            Protocol::Tezos => &TEZOS_KINDS,
            Protocol::Generic => &["message"],
            _ => &KINDS,
        };
        Self { all: Arc::clone(all), signatures: Default::default(), kinds }
    }

    /// Counts the result of a request, and its duration.
    pub(crate) fn decided(&self, asked: Position, result: &Result<SignatureFound, Refused>, took: Duration) {
        if let Ok(found) = result {
            if !found.is_own {
                return self.all.ended(Outcome::PassedOn);
            }
            let kind = match asked.step {
                Step::Proposal => 0,
                Step::Prevote => 1,
                Step::Precommit => 2,
            };
            self.signatures[kind % self.kinds.len()].add_one();
        }
        self.all.decided(result, took);
    }

    /// Signatures by kind.
    pub fn signatures(&self) -> impl Iterator<Item = (&'static str, u64)> + '_ {
        self.kinds.iter().zip(&self.signatures).map(|(kind, count)| (*kind, count.get()))
    }
}
