//! A report in the words of a customer: without rules, log positions and signatures. Pure.

use super::collect::{Collected, Place, Placed};
use super::period::{DAY_MS, Period, rfc3339};
use super::uptime::{Blocks, Gap, Uptime, percent};
use super::view::name_or_id;

/// A longer period shows only its last days one by one.
const DAYS_MAX: u64 = 400;

pub(super) struct Document {
    pub(super) from: String,
    pub(super) to: String,
    pub(super) target: f64,
    /// Why the records cannot be trusted for the whole period.
    pub(super) warning: Option<String>,
    pub(super) keys: Vec<KeySummary>,
    /// Each with its title.
    pub(super) lists: [(&'static str, Vec<Line>); 5],
}

pub(super) struct KeySummary {
    pub(super) name: String,
    pub(super) result: TargetResult,
    pub(super) total: Counts,
    /// Each date of the period. `None`: no block was seen.
    pub(super) days: Vec<(String, Option<Counts>)>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, derive_more::Display)]
pub(super) enum TargetResult {
    #[display("target met")]
    Met,
    #[display("target missed")]
    Missed,
    /// It depends on blocks that were not seen, or on why the validator was outside the set.
    #[display("not proven")]
    Unproven,
}

#[derive(Clone, Copy)]
pub(super) struct Counts {
    pub(super) percent: Option<f64>,
    pub(super) signed: u64,
    pub(super) missed: u64,
    pub(super) not_in_set: u64,
    pub(super) unknown: u64,
}

pub(super) struct Line {
    pub(super) time: String,
    pub(super) key: String,
    pub(super) text: String,
}

impl Counts {
    fn of(blocks: &Blocks) -> Self {
        Self {
            percent: percent(blocks),
            signed: blocks["signed"] + blocks["foreign"],
            missed: blocks["missed"] + blocks["not_included"],
            not_in_set: blocks["not_in_set"],
            unknown: blocks["unknown"],
        }
    }
}

impl Document {
    pub(super) fn new(period: Period, target: f64, found: &Collected, warning: Option<String>) -> Self {
        let last_day = (period.to_ms - 1) / DAY_MS;
        let days = (period.from_ms / DAY_MS).max(last_day.saturating_sub(DAYS_MAX))..=last_day;
        let summary = |key: &Uptime| KeySummary {
            name: name_or_id(key.key_name.as_ref(), key.key_id.as_ref()),
            result: if warning.is_some() { TargetResult::Unproven } else { judge(key, target) },
            total: Counts::of(&key.blocks),
            days: days.clone().map(|day| (date(day), key.days.get(&day).map(Counts::of))).collect(),
        };
        let mut keys: Vec<_> = found.uptime.iter().map(summary).collect();
        keys.sort_by(|left, right| left.name.cmp(&right.name));

        let lists = [
            ("Outages and unknown times", found.uptime.iter().flat_map(outages).collect()),
            ("Failovers", moves(found, false)),
            ("Drills", moves(found, true)),
            ("Changes", changes(found)),
            ("Prevented double signs", double_signs(found)),
        ];
        let [from, to] = [period.from_ms, period.to_ms].map(|ms| short_time(&rfc3339(ms)));
        Self { from, to, target, warning, keys, lists }
    }
}

fn judge(key: &Uptime, target: f64) -> TargetResult {
    let Some(least) = key.percent else { return TargetResult::Unproven };
    let Counts { not_in_set, unknown, .. } = Counts::of(&key.blocks);
    let mut at_best = key.blocks.clone();
    at_best.extend([("signed", key.blocks["signed"] + unknown), ("unknown", 0)]);

    if key.gaps.iter().any(|gap| gap.heights.is_none()) {
        TargetResult::Unproven
    } else if percent(&at_best).unwrap_or(least) < target {
        TargetResult::Missed
    } else if least >= target && not_in_set == 0 {
        TargetResult::Met
    } else {
        TargetResult::Unproven
    }
}

/// Missed blocks in a row are one outage, whether or not their votes were signed.
fn outages(key: &Uptime) -> Vec<Line> {
    let what = |gap: &Gap| match gap.outcome {
        "missed" | "not_included" => "missed",
        "not_in_set" => "outside the validator set (jailed, or too little stake)",
        "foreign" => "signed by another copy of the key",
        _ => "not observed",
    };
    let continues = |before: &Gap, after: &Gap| match (before.heights, after.heights) {
        (Some([_, last]), Some([first, _])) => last + 1 == first && what(before) == what(after),
        _ => false,
    };

    let mut lines = Vec::new();
    for gaps in key.gaps.chunk_by(continues) {
        let (first, last) = (&gaps[0], &gaps[gaps.len() - 1]);
        let blocks = match first.heights.zip(last.heights) {
            Some(([from, _], [_, to])) if from == to => format!("Block {from}"),
            Some(([from, _], [_, to])) => format!("{} blocks ({from} to {to})", to - from + 1),
            None => "Blocks".to_owned(),
        };
        lines.push(Line {
            time: short_time(&first.from),
            key: name_or_id(key.key_name.as_ref(), key.key_id.as_ref()),
            text: format!("{blocks} {}, until {}", what(first), short_time(&last.to)),
        });
    }
    lines
}

fn moves(found: &Collected, wants_drills: bool) -> Vec<Line> {
    let wanted = found.moves.iter().filter(|moved| (moved.what.cause == "drill") == wants_drills);
    let describe = |Placed { place, what }: &Placed<super::entry::Move>| match &what.from {
        Some(from) => line(
            place,
            &format!("Signing moved from {from} to {}", what.to),
            what.by.as_deref(),
            what.reason.as_deref(),
        ),
        None => line(place, &format!("Signing began on {}", what.to), None, None),
    };
    wanted.map(describe).collect()
}

fn changes(found: &Collected) -> Vec<Line> {
    let mut lines = Vec::new();
    for Placed { place, what } in &found.changes {
        let text = match what.kind {
            "share-reported" | "history-reported" | "history-checked" | "rules-raised" => continue,
            "added" => "Key added".to_owned(),
            "frozen" => "Signing stopped".to_owned(),
            "unfrozen" => "Signing allowed again".to_owned(),
            "quarantine-lifted" => "Signing allowed again after a restore".to_owned(),
            "copy-seen" => "Another copy of the key signed".to_owned(),
            kind => kind[..1].to_uppercase() + &kind[1..].replace('-', " "),
        };
        // The reason of a witness is a signature.
        let reason = what.reason.as_deref().filter(|_| what.by.as_deref() != Some("witness"));
        lines.push(line(place, &text, what.by.as_deref(), reason));
    }
    lines
}

fn double_signs(found: &Collected) -> Vec<Line> {
    let mut lines = Vec::new();
    for Placed { place, what } in &found.double_signs {
        lines.push(line(place, &format!("A second message for {} was refused", what.position), None, None));
    }
    if found.unlisted > 0 {
        let text = format!("{} more requests were refused", found.unlisted);
        lines.push(Line { time: String::new(), key: String::new(), text });
    }
    lines
}

fn line(place: &Place, what: &str, by: Option<&str>, reason: Option<&str>) -> Line {
    let mut text = what.to_owned();
    match by {
        Some("automatic" | "witness") => text += ", automatically",
        Some(by) => text += &format!(", by {by}"),
        None => {}
    }
    text.extend(reason.map(|reason| format!(": {reason}")));

    let time = place.applied_at.as_deref().map_or_else(|| "unknown".to_owned(), short_time);
    Line { time, key: name_or_id(place.key_name.as_ref(), place.key_id.as_ref()), text }
}

/// `2026-12-31 18:00:00`, from RFC 3339.
fn short_time(time: &str) -> String {
    time.split('.').next().unwrap_or(time).replace('T', " ")
}

fn date(day: u64) -> String {
    rfc3339(day * DAY_MS).split('T').next().unwrap_or_default().to_owned()
}

#[cfg(test)]
#[path = "document_tests.rs"]
mod tests;
