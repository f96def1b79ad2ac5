//! The uptime of a key, from the runs of blocks that its witnesses recorded.
//!
//! Runs can overlap and come in any order. Each height counts once, with its greatest outcome. If one run begins after
//! another has ended, and both have a height, the chain was rolled back: only the later run counts there.

use interlock_core::events::DAY_MS;
use interlock_core::witness::{Outcome, Run};
use std::ops::Range;

/// Heights in a row with one outcome. Those that were seen are on one day.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Stretch {
    pub heights: Range<u64>,
    /// The times of its first and last block. If they were not seen: of the blocks around them.
    pub first_ms: u64,
    pub last_ms: u64,
    /// `None`: no witness saw them.
    pub outcome: Option<Outcome>,
}

/// The blocks of a period, by height, from the first to the last one that was seen.
pub fn stretches(mut runs: Vec<Run>, period_ms: &Range<u64>) -> Vec<Stretch> {
    let end_of = |run: &Run| run.first_height.saturating_add(run.count.into());
    runs.sort_unstable();
    let mut edges: Vec<u64> = runs.iter().flat_map(|run| [run.first_height, end_of(run)]).collect();
    edges.sort_unstable();
    edges.dedup();

    let (mut found, mut open) = (Vec::new(), Vec::new());
    let mut runs = runs.iter().peekable();
    for (&start, &end) in edges.iter().zip(edges.iter().skip(1)) {
        open.extend(std::iter::from_fn(|| runs.next_if(|run| run.first_height <= start)));
        open.retain(|run| end_of(run) > start);
        let latest = open.iter().map(|run| run.first_ms()).max();
        let valid = open.iter().filter(|run| Some(run.last_ms()) >= latest);
        if let Some(run) = valid.max_by_key(|run| run.outcome) {
            add(&mut found, run, start..end, period_ms);
        }
    }
    found
}

fn add(found: &mut Vec<Stretch>, run: &Run, heights: Range<u64>, period_ms: &Range<u64>) {
    let mut start = first_at(run, heights.clone(), period_ms.start);
    let stop = first_at(run, heights, period_ms.end);

    while start < stop {
        let first_ms = time_of(run, start);
        let end = first_at(run, start + 1..stop, (first_ms - first_ms % DAY_MS).saturating_add(DAY_MS));
        if let Some(before) = found.last().filter(|before| before.heights.end < start) {
            let heights = before.heights.end..start;
            found.push(Stretch { heights, first_ms: before.last_ms, last_ms: first_ms, outcome: None });
        }
        found.push(Stretch {
            heights: start..end,
            first_ms,
            last_ms: time_of(run, end - 1),
            outcome: Some(run.outcome),
        });
        start = end;
    }
}

/// A run has only the times of its ends, so the others are interpolated.
fn time_of(run: &Run, height: u64) -> u64 {
    let steps = u64::from(run.count).saturating_sub(1).max(1);
    run.first_ms() + (run.last_ms() - run.first_ms()).saturating_mul(height - run.first_height) / steps
}

/// The first of these heights that is not before `ms`, or their end.
fn first_at(run: &Run, Range { mut start, mut end }: Range<u64>, ms: u64) -> u64 {
    while start < end {
        let middle = start.midpoint(end);
        if time_of(run, middle) < ms {
            start = middle + 1;
        } else {
            end = middle;
        }
    }
    start
}

/// Blocks, as a customer counts them.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Counts {
    /// The chain counts the signature of a copy too.
    pub signed: u64,
    pub missed: u64,
    pub jailed: u64,
    pub not_in_set: u64,
    pub unknown: u64,
}

impl Counts {
    pub fn of(stretches: &[Stretch]) -> Self {
        let mut counts = Self::default();
        stretches.iter().for_each(|stretch| counts.add(stretch));
        counts
    }

    pub fn add(&mut self, stretch: &Stretch) {
        let count = match stretch.outcome {
            Some(Outcome::Signed | Outcome::Foreign) => &mut self.signed,
            Some(Outcome::Missed | Outcome::NotIncluded) => &mut self.missed,
            Some(Outcome::Jailed) => &mut self.jailed,
            Some(Outcome::NotInSet) => &mut self.not_in_set,
            None => &mut self.unknown,
        };
        *count += stretch.heights.end - stretch.heights.start;
    }

    /// Of the blocks that were seen, rounded down to 0.001. `None`: the key had to sign none.
    pub fn percent(self) -> Option<f64> {
        let due = u128::from(self.signed + self.missed + self.jailed);
        let thousandths = u32::try_from((u128::from(self.signed) * 100_000).checked_div(due)?).ok()?;
        Some(f64::from(thousandths) / 1000.0)
    }

    /// If all unknown blocks were missed.
    pub fn percent_at_least(self) -> Option<f64> {
        Self { missed: self.missed + self.unknown, ..self }.percent()
    }

    /// If all unknown blocks were signed.
    pub fn percent_at_most(self) -> Option<f64> {
        Self { signed: self.signed + self.unknown, ..self }.percent()
    }
}
