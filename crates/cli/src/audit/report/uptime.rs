//! The uptime of each key in a report, with its gaps. [`interlock_health::uptime`] counts the blocks. Pure.

use super::entry::Entry;
use super::outage::{Cause, Outage, outages};
use super::period::{Period, rfc3339};
use interlock_core::events::DAY_MS;
use interlock_core::witness::{Outcome, Run, Witnessed};
use interlock_core::{Action, Command, Intent, KeyId, Rule, Verdict};
use interlock_health::uptime::{Counts, Stretch, stretches};
use serde::Serialize;
use std::collections::BTreeMap;

/// Blocks have the times of other clocks. So a record this close to a gap belongs to it, and a shorter time without
/// blocks at an end of the period is not a gap.
const MARGIN_MS: u64 = 60_000;

/// The outcomes, as the table shows them. `unknown` has only blocks between the first and the last one that was seen.
pub(super) const OUTCOMES: [&str; 7] =
    ["signed", "missed", "not_included", "jailed", "foreign", "not_in_set", "unknown"];

#[derive(Debug, Serialize)]
pub(super) struct Uptime {
    pub(super) key_name: Option<String>,
    pub(super) key_id: Option<String>,
    /// The number for each of [`OUTCOMES`].
    pub(super) blocks: BTreeMap<&'static str, u64>,
    /// If all unknown blocks were missed. Null: the key had to sign none.
    pub(super) percent: Option<f64>,
    pub(super) percent_of_seen: Option<f64>,
    pub(super) gaps: Vec<Gap>,
    pub(super) outages: Vec<Outage>,
    #[serde(skip)]
    pub(super) total: Counts,
    /// By days since 1970. A day without a seen block is absent.
    #[serde(skip)]
    pub(super) days: BTreeMap<u64, Counts>,
}

/// Blocks in a row with one outcome other than `signed`.
#[derive(Debug, Serialize)]
pub(super) struct Gap {
    pub(super) outcome: &'static str,
    /// The first and the last. Null at an end of the period, where the heights are unknown too.
    pub(super) heights: Option<[u64; 2]>,
    pub(super) from: String,
    pub(super) to: String,
    /// What the audit trail has about the key at that time, except approvals.
    pub(super) recorded: Vec<String>,
}

/// A record that can explain a gap.
#[derive(Debug)]
struct Note {
    ms: u64,
    text: String,
    cause: Option<Cause>,
}

#[derive(Debug, Default)]
pub(super) struct Uptimes {
    runs: BTreeMap<KeyId, Vec<Run>>,
    notes: Vec<(KeyId, Note)>,
    /// When each rule last had a note.
    refused_ms: BTreeMap<(KeyId, Rule), u64>,
    /// The keys that were added in the period. They had nothing to sign before.
    added_ms: BTreeMap<KeyId, u64>,
}

impl Uptimes {
    /// Takes any command, because one outside the period can have blocks inside it.
    pub(super) fn add_command(
        &mut self,
        period: Period,
        command: &Command,
        verdict: &Verdict,
        is_inside: bool,
    ) {
        match &command.action {
            Action::Witness { seen: Witnessed::Blocks(runs), .. } if !verdict.is_denied() => {
                self.add_runs(period, command.key, runs)
            }
            Action::Approve { intent: Intent::Cometbft(_), .. } | Action::Reserve { .. } if is_inside => {
                self.add_runs(period, command.key, &[])
            }
            _ => {}
        }
    }

    /// Without runs: the key has signed, so it must not be absent from the report.
    pub(super) fn add_runs(&mut self, period: Period, key: KeyId, runs: &[Run]) {
        let mut inside = runs
            .iter()
            .filter(|run| run.first_ms() < period.to_ms && run.last_ms() >= period.from_ms)
            .peekable();
        if runs.is_empty() || inside.peek().is_some() {
            self.runs.entry(key).or_default().extend(inside);
        }
    }

    /// Of refusals by one rule, it keeps one in each minute.
    pub(super) fn note(&mut self, key: KeyId, ms: u64, entry: &Entry, text: String) {
        let refused_by = match entry {
            Entry::Routine => return,
            Entry::Refusal(rule) => Some(*rule),
            Entry::DoubleSign { .. } => Some(Rule::NoConflict),
            Entry::Change(change) if change.kind == "added" => {
                self.added_ms.entry(key).or_insert(ms);
                None
            }
            _ => None,
        };
        if let Some(rule) = refused_by {
            if self.refused_ms.get(&(key, rule)).is_some_and(|last| ms.abs_diff(*last) < MARGIN_MS) {
                return;
            }
            self.refused_ms.insert((key, rule), ms);
        }
        self.notes.push((key, Note { ms, text, cause: Cause::of(entry) }));
    }

    /// `period` must not reach into the future.
    pub(super) fn finish(self, period: Period, names: &BTreeMap<KeyId, String>) -> Vec<Uptime> {
        let mut notes: BTreeMap<KeyId, Vec<Note>> = BTreeMap::new();
        for (key, note) in self.notes.into_iter().filter(|(key, _)| self.runs.contains_key(key)) {
            notes.entry(key).or_default().push(note);
        }
        let count = |(key, runs)| {
            let (stretches, notes) =
                (stretches(runs, &period.range()), notes.remove(&key).unwrap_or_default());
            let mut blocks: BTreeMap<_, u64> = OUTCOMES.map(|outcome| (outcome, 0)).into();
            let mut days: BTreeMap<u64, Counts> = BTreeMap::new();
            for stretch in &stretches {
                *blocks.entry(label(stretch)).or_default() += stretch.heights.end - stretch.heights.start;
                days.entry(stretch.first_ms / DAY_MS).or_default().add(stretch);
            }

            let from_ms = self.added_ms.get(&key).copied().unwrap_or(period.from_ms);
            let total = Counts::of(&stretches);
            Uptime {
                key_name: names.get(&key).cloned(),
                key_id: Some(key.to_string()),
                blocks,
                percent: total.percent(),
                percent_of_seen: total.percent_of_seen(),
                gaps: gaps(Period { from_ms, ..period }, &stretches, &notes),
                outages: outages(
                    &stretches,
                    notes.iter().filter_map(|note| Some((note.ms, note.cause.as_ref()?))),
                ),
                total,
                days,
            }
        };
        self.runs.into_iter().map(count).collect()
    }
}

fn label(stretch: &Stretch) -> &'static str {
    stretch.outcome.map_or("unknown", Outcome::label)
}

fn gaps(period: Period, stretches: &[Stretch], notes: &[Note]) -> Vec<Gap> {
    let gap = |outcome, heights, from_ms: u64, to_ms: u64| {
        let near = from_ms.saturating_sub(MARGIN_MS)..=to_ms.saturating_add(MARGIN_MS);
        let notes = notes.iter().filter(|note| near.contains(&note.ms));
        let recorded = notes.map(|note| format!("{} {}", rfc3339(note.ms), note.text)).collect();
        Gap { outcome, heights, from: rfc3339(from_ms), to: rfc3339(to_ms), recorded }
    };

    let mut gaps = Vec::new();
    let first_ms = stretches.first().map(|first| first.first_ms);
    if first_ms.is_none_or(|ms| ms > period.from_ms + MARGIN_MS) {
        gaps.push(gap("unknown", None, period.from_ms, first_ms.unwrap_or(period.to_ms)));
    }
    for same in stretches.chunk_by(|one, next| one.outcome == next.outcome) {
        let (first, last) = (&same[0], &same[same.len() - 1]);
        if first.outcome != Some(Outcome::Signed) {
            gaps.push(gap(
                label(first),
                Some([first.heights.start, last.heights.end - 1]),
                first.first_ms,
                last.last_ms,
            ));
        }
    }
    if let Some(last) = stretches.last().filter(|last| last.last_ms + MARGIN_MS < period.to_ms) {
        gaps.push(gap("unknown", None, last.last_ms, period.to_ms));
    }
    gaps
}

#[cfg(test)]
#[path = "uptime_tests.rs"]
mod tests;
