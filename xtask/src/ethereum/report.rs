//! The line of a run, and whether what it says is good enough.

use std::fmt;

use interlock_beacon::Verdict;
use serde::Serialize;

use super::prysm;
use crate::Outcome;

#[derive(Debug, Serialize)]
pub(super) struct Report {
    client: String,
    /// Good messages, by client.
    published: Vec<usize>,
    slots: u64,
    duties: usize,
    missed: usize,
    invalid: usize,
    slashable: usize,
    /// Slots for which the clients had different heads.
    disputed: usize,
}

impl Report {
    pub(super) fn new(published: Vec<usize>, slots: u64, verdict: &Verdict) -> Self {
        Self {
            client: format!("Prysm {}", prysm::VERSION),
            published,
            slots,
            duties: verdict.duties,
            missed: verdict.missed.len(),
            invalid: verdict.invalid.len(),
            slashable: verdict.slashable.len(),
            disputed: verdict.disputed,
        }
    }

    /// Fails with everything that is wrong.
    pub(super) fn check(&self, verdict: &Verdict) -> Outcome<()> {
        let mut wrong = [&verdict.slashable[..], &verdict.invalid].concat();
        wrong.extend(verdict.missed.iter().map(|duty| format!("no client did this: {duty:?}")));
        if self.published.contains(&0) {
            wrong.push(format!("a client published nothing: {:?}", self.published));
        }
        if self.disputed == 0 {
            wrong.push("the beacon nodes of the clients never disagreed about a head".to_owned());
        }
        if wrong.is_empty() { Ok(()) } else { Err(wrong.join("\n").into()) }
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { client, published, slots, duties, missed, invalid, slashable, disputed } = self;
        write!(
            f,
            "{} of {client}, {slots} slots, beacon nodes that disagree: {missed} of {duties} duties missed, {invalid} messages invalid, \
             {slashable} slashable, {disputed} slots with different heads",
            published.len()
        )
    }
}
