//! The uptime of each key, from the blocks that witnesses recorded. Pure.
//!
//! Records can overlap and come in any order. Each height counts once, with its greatest outcome. A height in no record
//! is unknown. The memory depends on how often the outcome changes, not on the number of blocks.

use super::period::{DAY_MS, Period, rfc3339};
use interlock_core::witness::{Outcome, Run, Witnessed};
use interlock_core::{Action, Intent, KeyId, Rule};
use interlock_node::{AuditRecord, audit_record_to_wire};
use serde::Serialize;
use std::collections::BTreeMap;

/// Blocks are recorded about every 30 s, and have the times of other clocks. So a record this close to a gap belongs to
/// it, and a shorter time without blocks at an end of the period is not a gap.
const MARGIN_MS: u64 = 60_000;

/// The outcomes, as the table shows them. `unknown` has only blocks between the first and the last one that was seen.
pub(super) const OUTCOMES: [&str; 6] =
    ["signed", "missed", "not_included", "foreign", "not_in_set", "unknown"];

/// The number for each of [`OUTCOMES`].
pub(super) type Blocks = BTreeMap<&'static str, u64>;

#[derive(Debug, Serialize)]
pub(super) struct Uptime {
    pub(super) key_name: Option<String>,
    pub(super) key_id: Option<String>,
    pub(super) blocks: Blocks,
    /// Of the blocks in the set, if all unknown ones were missed. Rounded down to 0.001. Null: there is no such block.
    pub(super) percent: Option<f64>,
    pub(super) gaps: Vec<Gap>,
    /// By days since 1970. A day without a seen block is absent.
    #[serde(skip)]
    pub(super) days: BTreeMap<u64, Blocks>,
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

/// A height at which runs begin, or before which they end.
#[derive(Debug, Default)]
struct Edge {
    /// Runs that begin minus runs that end. No entry is zero.
    changes: BTreeMap<Outcome, i64>,
    /// Time of the block. If it was not seen: of the previous block.
    ms: u64,
}

#[derive(Debug, Default)]
pub(super) struct Uptimes {
    edges: BTreeMap<KeyId, BTreeMap<u64, Edge>>,
    /// The lowest height that was seen on each day.
    first_heights: BTreeMap<(KeyId, u64), u64>,
    notes: BTreeMap<KeyId, Vec<(u64, Rule, String)>>,
}

impl Uptimes {
    /// Takes any record, because a record outside the period can have blocks inside it.
    pub(super) fn add(&mut self, period: Period, record: &AuditRecord, is_inside: bool) {
        match &record.command.action {
            Action::Witness { seen: Witnessed::Blocks(runs), .. } if !record.verdict.is_denied() => {
                runs.iter().for_each(|run| self.add_run(period, record.key(), run));
            }
            // A key that no witness has seen must not be absent from the report.
            Action::Approve { intent: Intent::Cometbft(_), .. } | Action::Reserve { .. } if is_inside => {
                self.edges.entry(record.key()).or_default();
            }
            _ => {}
        }
    }

    pub(super) fn add_run(&mut self, period: Period, key: KeyId, run: &Run) {
        let mut day = None;
        for (height, ms) in blocks(run).filter(|(_, ms)| period.contains(*ms)) {
            if day != Some(ms / DAY_MS) {
                day = Some(ms / DAY_MS);
                let first = self.first_heights.entry((key, ms / DAY_MS)).or_insert(height);
                *first = height.min(*first);
            }
        }

        let mut inside = blocks(run).filter(|(_, ms)| period.contains(*ms));
        let Some((first, first_ms)) = inside.next() else { return };
        let (last, last_ms) = inside.next_back().unwrap_or((first, first_ms));
        let edges = self.edges.entry(key).or_default();
        for (height, ms, change) in [(first, first_ms, 1), (last.saturating_add(1), last_ms, -1)] {
            let edge = edges.entry(height).or_default();
            edge.ms = edge.ms.max(ms);
            *edge.changes.entry(run.outcome).or_default() += change;
            edge.changes.retain(|_, change| *change != 0);
            if edge.changes.is_empty() {
                edges.remove(&height);
            }
        }
    }

    /// Keeps a record that can explain a gap. Of refusals by one rule, it keeps one in each minute.
    pub(super) fn note(&mut self, record: &AuditRecord) {
        let Some(ms) = record.applied_at_ms else { return };
        let rule = record.verdict.rule();
        let notes = self.notes.entry(record.key()).or_default();
        let mut recent = notes.iter().rev().take_while(|(at_ms, ..)| ms.saturating_sub(*at_ms) < MARGIN_MS);
        let is_needless = !self.edges.contains_key(&record.key()) || recent.any(|note| note.1 == rule);
        if !(record.verdict.is_denied() && is_needless) {
            notes.push((ms, rule, format!("{} {}", rfc3339(ms), audit_record_to_wire(record).summary)));
        }
    }

    /// `period` must not reach into the future.
    pub(super) fn finish(&self, period: Period, names: &BTreeMap<KeyId, String>) -> Vec<Uptime> {
        self.edges.keys().map(|key| self.count(period, *key, names.get(key).cloned())).collect()
    }

    fn count(&self, period: Period, key: KeyId, key_name: Option<String>) -> Uptime {
        let gap = |outcome, heights, from_ms: u64, to_ms: u64| {
            let near = from_ms.saturating_sub(MARGIN_MS)..=to_ms.saturating_add(MARGIN_MS);
            let notes = self.notes.get(&key).into_iter().flatten().filter(|note| near.contains(&note.0));
            let recorded = notes.map(|note| note.2.clone()).collect();
            Gap { outcome, heights, from: rfc3339(from_ms), to: rfc3339(to_ms), recorded }
        };
        let mut blocks = no_blocks();
        let mut gaps = Vec::new();
        let changes = changes(&self.edges[&key]);
        if changes.first().is_none_or(|first| first.ms > period.from_ms + MARGIN_MS) {
            gaps.push(gap("unknown", None, period.from_ms, changes.first().map_or(period.to_ms, |it| it.ms)));
        }
        for (start, next) in changes.iter().zip(changes.iter().skip(1)) {
            *blocks.entry(start.outcome).or_default() += next.height - start.height;
            if start.outcome != "signed" {
                gaps.push(gap(start.outcome, Some([start.height, next.height - 1]), start.ms, next.ms));
            }
        }
        if let Some(last) = changes.last().filter(|last| last.ms + MARGIN_MS < period.to_ms) {
            gaps.push(gap("unknown", None, last.ms, period.to_ms));
        }
        let days = self.days(key, &changes);
        Uptime { key_name, key_id: Some(key.to_string()), percent: percent(&blocks), blocks, gaps, days }
    }

    /// An unknown block belongs to the day of the last block that was seen before it.
    fn days(&self, key: KeyId, changes: &[OutcomeChange]) -> BTreeMap<u64, Blocks> {
        let starts: BTreeMap<u64, u64> = self
            .first_heights
            .range((key, 0)..=(key, u64::MAX))
            .map(|((_, day), height)| (*height, *day))
            .collect();
        let mut days: BTreeMap<u64, Blocks> = BTreeMap::new();
        for (start, next) in changes.iter().zip(changes.iter().skip(1)) {
            let mut end = next.height;
            for (first, day) in starts.range(..next.height).rev() {
                let from = start.height.max(*first);
                *days.entry(*day).or_insert_with(no_blocks).entry(start.outcome).or_default() += end - from;
                if from == start.height {
                    break;
                }
                end = from;
            }
        }
        days
    }
}

fn no_blocks() -> Blocks {
    OUTCOMES.map(|outcome| (outcome, 0)).into()
}

/// See [`Uptime::percent`].
pub(super) fn percent(blocks: &Blocks) -> Option<f64> {
    // The chain counts the signature of a copy too.
    let arrived = u128::from(blocks["signed"] + blocks["foreign"]);
    let in_set = u128::from(blocks.values().sum::<u64>() - blocks["not_in_set"]);
    let thousandths = u32::try_from((arrived * 100_000).checked_div(in_set)?).ok()?;
    Some(f64::from(thousandths) / 1000.0)
}

/// Heights and times of the blocks. A run has only the times of its ends, so the others are interpolated.
fn blocks(run: &Run) -> impl DoubleEndedIterator<Item = (u64, u64)> {
    let ms = |seconds: i64| u64::try_from(seconds).unwrap_or(0).saturating_mul(1000);
    let first_ms = ms(run.first_unix_seconds);
    let lasted_ms = ms(run.last_unix_seconds).saturating_sub(first_ms);
    let steps = u64::from(run.count).saturating_sub(1).max(1);
    let time = move |step: u64| first_ms.saturating_add(lasted_ms.saturating_mul(step) / steps);
    (0..u64::from(run.count)).map(move |step| (run.first_height.saturating_add(step), time(step)))
}

/// From this height on, blocks have another outcome.
struct OutcomeChange {
    height: u64,
    ms: u64,
    outcome: &'static str,
}

fn changes(edges: &BTreeMap<u64, Edge>) -> Vec<OutcomeChange> {
    let mut open: BTreeMap<Outcome, i64> = BTreeMap::new();
    let mut changes = Vec::new();
    for (&height, edge) in edges {
        edge.changes.iter().for_each(|(outcome, change)| *open.entry(*outcome).or_default() += change);
        let outcome = open.iter().rfind(|(_, runs)| **runs > 0).map_or("unknown", |(it, _)| it.label());
        changes.push(OutcomeChange { height, ms: edge.ms, outcome });
    }
    changes.dedup_by_key(|change| change.outcome);
    changes
}

#[cfg(test)]
#[path = "uptime_tests.rs"]
mod tests;
