//! How many validators of a set have attested in each epoch, and the outages of the set. Pure.

use super::outage::{Cause, CauseKind, outages};
use super::period::rfc3339;
use interlock_core::events::{DAY_MS, EpochClock};
use interlock_core::witness::Outcome;
use interlock_health::uptime::{Counts, Stretch};
use serde::Serialize;
use std::collections::BTreeMap;
use std::ops::Range;

/// A large set misses some attestations in each epoch. It has an outage if it misses one of so many.
const OUTAGE_SHARE: u64 = 10;

/// Epochs in a row with missed attestations, or with unknown ones.
#[derive(Debug, Serialize)]
pub(super) struct Span {
    /// The first and the last.
    pub(super) epochs: [u64; 2],
    pub(super) from: String,
    pub(super) to: String,
    pub(super) attestations: u64,
    /// As in [`super::outage::Outage`].
    pub(super) cause: Option<String>,
    pub(super) cause_kind: Option<CauseKind>,
}

#[derive(Debug)]
pub(super) struct Timeline {
    pub(super) clock: EpochClock,
    /// By how much the signed, missed and unknown attestations of an epoch differ from those of the one before.
    steps: BTreeMap<u64, [i64; 3]>,
}

impl Timeline {
    pub(super) fn new(clock: EpochClock) -> Self {
        Self { clock, steps: BTreeMap::new() }
    }

    /// Adds `count` to each of these epochs. `None`: unknown.
    pub(super) fn add(&mut self, outcome: Option<Outcome>, epochs: &Range<u64>, count: i64) {
        let column = match outcome {
            Some(Outcome::Signed) => 0,
            Some(_) => 1,
            None => 2,
        };
        if !epochs.is_empty() {
            self.steps.entry(epochs.start).or_default()[column] += count;
            self.steps.entry(epochs.end).or_default()[column] -= count;
        }
    }

    /// The first and the last.
    pub(super) fn epochs(&self) -> Option<[u64; 2]> {
        Some([*self.steps.first_key_value()?.0, self.steps.last_key_value()?.0 - 1])
    }

    /// Epochs in a row, with the counts of each single one.
    fn levels(&self) -> Vec<(Range<u64>, Counts)> {
        let mut level = [0_i64; 3];
        let mut levels = Vec::new();
        for ((&start, step), &end) in self.steps.iter().zip(self.steps.keys().skip(1)) {
            level = [0, 1, 2].map(|column| level[column] + step[column]);
            let [signed, missed, unknown] = level.map(|count| u64::try_from(count).unwrap_or(0));
            levels.push((start..end, Counts { signed, missed, unknown, ..Counts::default() }));
        }
        levels
    }

    /// By days since 1970.
    pub(super) fn days(&self) -> BTreeMap<u64, Counts> {
        let mut days: BTreeMap<u64, Counts> = BTreeMap::new();
        for (mut epochs, each) in self.levels() {
            while !epochs.is_empty() {
                let day = self.clock.start_ms(epochs.start) / DAY_MS;
                let next_day = self.clock.epochs_in(&(0..(day + 1).saturating_mul(DAY_MS))).end;
                let count = next_day.clamp(epochs.start + 1, epochs.end) - epochs.start;

                let sum = days.entry(day).or_default();
                sum.signed += each.signed * count;
                sum.missed += each.missed * count;
                sum.unknown += each.unknown * count;
                epochs.start += count;
            }
        }
        days
    }

    pub(super) fn outages(&self, causes: &[&Cause]) -> Vec<Span> {
        let levels = self.levels();
        let stretch = |(epochs, each): &(Range<u64>, Counts)| {
            let is_outage = each.missed > 0 && each.missed * OUTAGE_SHARE >= each.signed + each.missed;
            Stretch {
                heights: epochs.clone(),
                first_ms: self.clock.start_ms(epochs.start),
                last_ms: self.clock.start_ms(epochs.end - 1),
                outcome: Some(if is_outage { Outcome::Missed } else { Outcome::Signed }),
            }
        };

        // No older event may explain an outage at the start of the period.
        let before = levels
            .first()
            .map(|(epochs, _)| (epochs.start.saturating_sub(1)..epochs.start.max(1), Counts::default()));
        let mut spans = Vec::new();
        for outage in outages(&Vec::from_iter(before.iter().chain(&levels).map(stretch)), causes) {
            let [first, last] = outage.heights;
            let [start, end] =
                [first, last + 1].map(|epoch| levels.partition_point(|(it, _)| it.start < epoch));
            let span = self.span(&levels[start..end], |each| each.missed);
            spans.push(Span { cause: outage.cause, cause_kind: outage.cause_kind, ..span });
        }
        spans
    }

    pub(super) fn unobserved(&self) -> Vec<Span> {
        let levels = self.levels();
        let groups = levels.split(|(_, each)| each.unknown == 0).filter(|group| !group.is_empty());
        groups.map(|group| self.span(group, |each| each.unknown)).collect()
    }

    /// `levels` is not empty.
    fn span(&self, levels: &[(Range<u64>, Counts)], count: fn(&Counts) -> u64) -> Span {
        let (start, end) = (levels[0].0.start, levels[levels.len() - 1].0.end);
        Span {
            epochs: [start, end - 1],
            from: rfc3339(self.clock.start_ms(start)),
            to: rfc3339(self.clock.start_ms(end)),
            attestations: levels.iter().map(|(epochs, each)| count(each) * (epochs.end - epochs.start)).sum(),
            cause: None,
            cause_kind: None,
        }
    }
}
