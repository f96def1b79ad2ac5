//! The uptime of each key in a report, with its gaps. [`interlock_health::uptime`] counts the blocks. Pure.

use super::entry::Entry;
use super::outage::{Cause, Outage, outages};
use super::period::{Period, rfc3339};
use interlock_core::events::AlarmRecord;
use interlock_core::witness::{Outcome, Run, Witnessed};
use interlock_core::{Action, Command, Intent, KeyId, Rule, Verdict};
use interlock_health::uptime::{Counts, Duties, Stretch, UnseenTime};
use interlock_health::{Kind, Severity};
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

/// Blocks have the times of other clocks. So a record this close to a gap belongs to it.
const MARGIN_MS: u64 = 60_000;

/// The outcomes, as the table shows them. `unknown` has only blocks whose heights are known.
pub(super) const OUTCOMES: [&str; 7] =
    ["signed", "missed", "not_included", "jailed", "foreign", "not_in_set", "unknown"];

#[derive(Debug, Serialize)]
pub(super) struct Uptime {
    pub(super) key_name: Option<String>,
    pub(super) key_id: Option<String>,
    /// Null: neither the cluster nor these records have the key.
    pub(super) chain_id: Option<String>,
    /// As commits and explorers have it.
    pub(super) validator_address: Option<String>,
    /// The first and the last that are counted. Null: none is known.
    pub(super) heights: Option<[u64; 2]>,
    /// The number for each of [`OUTCOMES`].
    pub(super) blocks: BTreeMap<&'static str, u64>,
    /// About how many blocks the gaps without heights have.
    pub(super) unknown_estimated: u64,
    /// If all unknown blocks, also the estimated ones, were missed. Null: the key had to sign none.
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
    #[serde(skip)]
    pub(super) span_ms: RangeInclusive<u64>,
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
    /// They have signed in the period, so they are in the report also without a block.
    signing: BTreeSet<KeyId>,
    /// The chain ID and the address.
    identities: BTreeMap<KeyId, (String, String)>,
    notes: Vec<(KeyId, Note)>,
    pub(super) causes_of_all: Vec<Cause>,
    /// When each rule last had a note.
    refused_ms: BTreeMap<(KeyId, Rule), u64>,
    /// The keys that were added in the period. They had nothing to sign before.
    added_ms: BTreeMap<KeyId, u64>,
    /// The keys that were retired or removed in the period.
    ended_ms: BTreeMap<KeyId, u64>,
    /// The open alarms that stop each key.
    stops: BTreeMap<KeyId, BTreeSet<Kind>>,
}

impl Uptimes {
    pub(super) fn identify(&mut self, key: KeyId, chain_id: String, public_key: &[u8]) {
        if let Some(address) = interlock_signer::comet_address(public_key) {
            self.identities.insert(key, (chain_id, hex::encode_upper(address)));
        }
    }

    pub(super) fn lacks_identity(&self) -> bool {
        self.runs.keys().any(|key| !self.identities.contains_key(key))
    }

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
        if runs.is_empty() {
            self.signing.insert(key);
        }
        let Period { from_ms, to_ms } = period.with_margin();
        let near = runs.iter().filter(|run| run.first_ms() < to_ms && run.last_ms() >= from_ms);
        self.runs.entry(key).or_default().extend(near);
    }

    /// Pass each alarm up to the end of the period.
    pub(super) fn add_alarm(&mut self, alarm: &AlarmRecord) {
        let (key, label) = &alarm.id;
        let Some(kind) = Kind::from_label(label).filter(|kind| kind.stops_signing()) else { return };
        let stops = self.stops.entry(*key).or_default();
        if alarm.is_open && Severity::from_name(&alarm.severity) == Severity::Critical {
            stops.insert(kind);
        } else {
            stops.remove(&kind);
        }
    }

    /// Of refusals by one rule, it keeps one in each minute.
    pub(super) fn note(&mut self, key: KeyId, ms: u64, entry: &Entry, text: String) {
        let refused_by = match entry {
            Entry::Races(_) | Entry::Routine => return,
            Entry::Refusal(rule) => Some(*rule),
            Entry::DoubleSign { .. } => Some(Rule::NoConflict),
            Entry::Change(change) if change.kind == "added" => {
                if self.ended_ms.remove(&key).is_none() {
                    self.added_ms.entry(key).or_insert(ms);
                }
                None
            }
            Entry::Change(change) if matches!(change.kind, "retired" | "removed") => {
                self.ended_ms.entry(key).or_insert(ms);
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
        self.notes.push((key, Note { ms, text, cause: Cause::of(entry, ms) }));
    }

    /// `period` must not reach into the future.
    pub(super) fn finish(self, period: Period, names: &BTreeMap<KeyId, String>) -> Vec<Uptime> {
        let mut notes: BTreeMap<KeyId, Vec<Note>> = BTreeMap::new();
        for (key, note) in self.notes.into_iter().filter(|(key, _)| self.runs.contains_key(key)) {
            notes.entry(key).or_default().push(note);
        }

        let mut uptimes = Vec::new();
        for (key, runs) in self.runs {
            let from_ms = self.added_ms.get(&key).copied().unwrap_or(period.from_ms);
            let to_ms = self.ended_ms.get(&key).copied().unwrap_or(period.to_ms);
            let mut duties = Duties::new(runs, &period.range(), &(from_ms..to_ms));
            if to_ms == period.to_ms && self.stops.get(&key).is_some_and(|stops| !stops.is_empty()) {
                duties.end_with_stop();
            }
            if duties.stretches.is_empty() && !self.signing.contains(&key) {
                continue;
            }

            let mut blocks: BTreeMap<_, u64> = OUTCOMES.map(|outcome| (outcome, 0)).into();
            for stretch in &duties.stretches {
                *blocks.entry(label(stretch)).or_default() += stretch.heights.end - stretch.heights.start;
            }
            let notes = notes.remove(&key).unwrap_or_default();
            let causes: Vec<&Cause> =
                notes.iter().flat_map(|note| &note.cause).chain(&self.causes_of_all).collect();
            let (chain_id, validator_address) = self.identities.get(&key).cloned().unzip();
            let total = duties.total();
            let ends = duties.stretches.first().zip(duties.stretches.last());
            uptimes.push(Uptime {
                key_name: names.get(&key).cloned(),
                key_id: Some(key.to_string()),
                chain_id,
                validator_address,
                heights: ends.map(|(first, last)| [first.heights.start, last.heights.end - 1]),
                blocks,
                unknown_estimated: duties.estimated_blocks(),
                percent: total.percent(),
                percent_of_seen: total.percent_of_seen(),
                gaps: gaps(&duties, &notes),
                outages: outages(&duties.stretches, &causes),
                total,
                days: duties.days(),
            });
        }
        uptimes
    }
}

fn label(stretch: &Stretch) -> &'static str {
    stretch.outcome.map_or("unknown", Outcome::label)
}

fn gaps(duties: &Duties, notes: &[Note]) -> Vec<Gap> {
    let gap = |outcome, heights, from_ms: u64, to_ms: u64| {
        let near = from_ms.saturating_sub(MARGIN_MS)..=to_ms.saturating_add(MARGIN_MS);
        let notes = notes.iter().filter(|note| near.contains(&note.ms));
        let recorded = notes.map(|note| format!("{} {}", rfc3339(note.ms), note.text)).collect();
        Gap {
            outcome,
            heights,
            from: rfc3339(from_ms),
            to: rfc3339(to_ms),
            recorded,
            span_ms: from_ms..=to_ms,
        }
    };
    let unseen = |time: &UnseenTime| gap("unknown", None, time.ms.start, time.ms.end);

    let mut gaps: Vec<Gap> = duties.before.iter().map(unseen).collect();
    for same in duties.stretches.chunk_by(|one, next| one.outcome == next.outcome) {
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
    gaps.extend(duties.after.iter().map(unseen));
    gaps
}

#[cfg(test)]
#[path = "uptime_tests.rs"]
mod tests;
