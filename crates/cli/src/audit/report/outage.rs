//! Joins the blocks that a key has lost into outages, and finds the cause of each among the events of its time. Pure.

use super::entry::Entry;
use super::period::rfc3339;
use interlock_core::witness::Outcome;
use interlock_health::uptime::{Counts, Stretch};
use serde::Serialize;

/// A cause is recorded at most this long before the first lost block, or after the last. An alarm waits for 10 s.
const MARGIN_MS: u64 = 15_000;

#[derive(Debug, Serialize)]
pub(super) struct Outage {
    /// The first and the last.
    pub(super) heights: [u64; 2],
    pub(super) from: String,
    pub(super) to: String,
    /// How many of the blocks the validator spent in jail.
    pub(super) jailed: u64,
    /// Null: nothing was recorded at that time.
    pub(super) cause: Option<String>,
}

/// What may have made a key miss blocks. The smallest explains most.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, derive_more::Display)]
pub(super) enum Cause {
    #[display("signing was stopped, because another copy of the key signed")]
    Copy,
    #[display("signing was stopped by an operator")]
    Stop,
    #[display("{_0}")]
    Alarm(String),
    #[display("failover ({_0})")]
    Failover(String),
    #[display("votes were refused to keep the key safe")]
    Refusal,
    #[display("the votes were signed, but did not reach the blocks")]
    Late,
}

impl Cause {
    pub(super) fn of(entry: &Entry) -> Option<Self> {
        match entry {
            Entry::Change(change) if change.by.as_deref() == Some("witness") => Some(Self::Copy),
            Entry::Change(change) => matches!(change.kind, "frozen" | "retired").then_some(Self::Stop),
            Entry::Alarm(text) => Some(Self::Alarm(text.clone())),
            Entry::Move(moved) => moved.reason.clone().map(Self::Failover),
            Entry::Refusal(_) | Entry::DoubleSign { .. } => Some(Self::Refusal),
            Entry::Repeats(..) | Entry::Routine => None,
        }
    }
}

/// `causes` has each with its time.
pub(super) fn outages<'a>(
    stretches: &[Stretch],
    causes: impl Iterator<Item = (u64, &'a Cause)> + Clone,
) -> Vec<Outage> {
    let is_lost =
        |it: &Stretch| matches!(it.outcome, Some(Outcome::Missed | Outcome::NotIncluded | Outcome::Jailed));
    let outage = |lost: &[Stretch]| {
        let (first, last) = (lost.first().filter(|first| is_lost(first))?, lost.last()?);
        // What happens late in a long outage did not cause it.
        let until_ms = last.last_ms.min(first.first_ms.saturating_add(4 * MARGIN_MS));
        let near = first.first_ms.saturating_sub(MARGIN_MS)..=until_ms.saturating_add(MARGIN_MS);
        let recorded = causes.clone().filter(|(ms, _)| near.contains(ms)).map(|(_, cause)| cause).min();
        let late = (first.outcome == Some(Outcome::NotIncluded)).then_some(&Cause::Late);
        Some(Outage {
            heights: [first.heights.start, last.heights.end - 1],
            from: rfc3339(first.first_ms),
            to: rfc3339(last.last_ms),
            jailed: Counts::of(lost).jailed,
            cause: recorded.or(late).map(ToString::to_string),
        })
    };
    stretches.chunk_by(|one, next| is_lost(one) && is_lost(next)).filter_map(outage).collect()
}
