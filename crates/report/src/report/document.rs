//! A report in the words of a customer: without rules, log positions and signatures. Pure.

use super::collect::{Collected, Place, Placed};
use super::entry::MoveCause;
use super::joined::{Loss, join};
use super::outage::Outage;
use super::period::{Period, rfc3339};
use super::timeline::Span;
use super::uptime::Uptime;
use super::validators::{Attestations, Proposals, ValidatorSet, ValidatorUptime};
use super::view::name_or_id;
use interlock_core::events::DAY_MS;
use interlock_health::sort_name;
use interlock_health::uptime::Counts;

/// A longer period shows only its last days one by one.
const DAYS_MAX: u64 = 400;
const BULK_MIN: usize = 10;
/// Names in a row about a command. Ethereum keys can be thousands.
const NAMES_MAX: usize = 100;
/// Names in a summary, or in the row of an outage. The lines of the single keys have the others.
pub(super) const FEW_NAMES: usize = 10;
const MINUTE: usize = "2026-12-31 18:00".len();

pub(super) struct Document {
    pub(super) from: String,
    pub(super) to: String,
    pub(super) target: f64,
    /// Why the records cannot be trusted for the whole period.
    pub(super) warning: Option<String>,
    pub(super) keys: Vec<KeySummary>,
    /// Of each single key, for programs.
    pub(super) outages: Vec<Line>,
    /// The same for people.
    pub(super) joined_outages: Vec<Line>,
    /// Each with its title.
    pub(super) lists: [(&'static str, Vec<Line>); 4],
}

pub(super) const OUTAGES_TITLE: &str = "Outages and unknown times";

pub(super) struct KeySummary {
    pub(super) name: String,
    pub(super) chain_id: String,
    pub(super) covers: Covers,
    /// See [`range_text`].
    pub(super) range: String,
    pub(super) result: TargetResult,
    pub(super) total: Counts,
    /// Each date of the period. `None`: no block was seen.
    pub(super) days: Vec<(String, Option<Counts>)>,
}

pub(super) enum Covers {
    /// One CometBFT validator.
    Address(String),
    /// Ethereum validators.
    Set { duties: String, validators: Vec<ValidatorLine> },
}

pub(super) struct ValidatorLine {
    pub(super) name: String,
    pub(super) public_key: String,
    /// `None`: unknown.
    pub(super) attestations: Option<Counts>,
    pub(super) proposals: String,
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

#[derive(Clone)]
pub(super) struct Line {
    pub(super) time: String,
    pub(super) key: String,
    pub(super) text: String,
}

impl Document {
    pub(super) fn new(period: Period, target: f64, found: &Collected, warning: Option<String>) -> Self {
        let last_day = (period.to_ms - 1) / DAY_MS;
        let days = (period.from_ms / DAY_MS).max(last_day.saturating_sub(DAYS_MAX))..=last_day;
        let summary = |key: &Uptime| KeySummary {
            name: name_or_id(key.key_name.as_ref(), key.key_id.as_ref()),
            chain_id: key.chain_id.as_deref().unwrap_or("unknown").to_owned(),
            covers: Covers::Address(key.validator_address.as_deref().unwrap_or("unknown").to_owned()),
            range: range_text("blocks", key.heights),
            result: match warning {
                None if key.gaps.iter().any(|gap| gap.heights.is_none()) => judge_estimate(key, target),
                _ => judge(key.total, target, warning.is_some()),
            },
            total: key.total,
            days: days.clone().map(|day| (date(day), key.days.get(&day).copied())).collect(),
        };
        let mut keys: Vec<_> = found.uptime.iter().map(summary).collect();
        keys.sort_by_cached_key(|key| sort_name(&key.name));
        for set in &found.ethereum {
            let total = set.attestations.unwrap_or_default().counts();
            let validators = set.validators.iter().map(validator_line).collect();
            keys.push(KeySummary {
                name: set_name(set),
                chain_id: set.chain_id.clone(),
                covers: Covers::Set { duties: duties_text(set), validators },
                range: range_text("epochs", set.epochs),
                result: judge(total, target, warning.is_some()),
                total,
                days: days.clone().map(|day| (date(day), set.days.get(&day).copied())).collect(),
            });
        }

        let lists = [
            ("Failovers", moves(found, false)),
            ("Drills", moves(found, true)),
            ("Changes", changes(found)),
            ("Prevented double signs", double_signs(found)),
        ];
        let [from, to] = [period.from_ms, period.to_ms].map(|ms| short_time(&rfc3339(ms)));
        let warning = warning.or_else(|| found.wrong_clock.clone());
        let joined_outages = joined_outages(found);
        Self { from, to, target, warning, keys, outages: all_outages(found), joined_outages, lists }
    }
}

fn judge(total: Counts, target: f64, is_incomplete: bool) -> TargetResult {
    let Some(least) = total.percent().filter(|_| !is_incomplete) else { return TargetResult::Unproven };
    if total.percent_at_most().unwrap_or(least) < target {
        TargetResult::Missed
    } else if least >= target && total.not_in_set == 0 {
        TargetResult::Met
    } else {
        TargetResult::Unproven
    }
}

/// An estimate proves no success. But the target is missed if twice as many unseen blocks, all signed, would not help.
fn judge_estimate(key: &Uptime, target: f64) -> TargetResult {
    let generous = Counts { unknown: key.total.unknown.saturating_add(key.unknown_estimated), ..key.total };
    match generous.percent_at_most() {
        Some(most) if most < target => TargetResult::Missed,
        _ => TargetResult::Unproven,
    }
}

/// The end of the line that names the chain. It is empty if the range is unknown.
pub(super) fn range_text(unit: &str, range: Option<[u64; 2]>) -> String {
    range.map(|[first, last]| format!(", {unit} {first} to {last}")).unwrap_or_default()
}

pub(super) fn set_name(set: &ValidatorSet) -> String {
    match set.validators.len() {
        1 => "1 Ethereum validator".to_owned(),
        count => format!("{count} Ethereum validators"),
    }
}

pub(super) fn duties_text(set: &ValidatorSet) -> String {
    let Some(Attestations { made, missed, not_owed, unknown }) = set.attestations else {
        return "Attestations and proposals are unknown, because no beacon node was read.".to_owned();
    };
    let proposals = proposals_text(set.proposals.as_ref());
    format!(
        "Attestations: {made} made, {missed} missed, {unknown} unknown, {not_owed} not owed. Proposals: {proposals}."
    )
}

fn proposals_text(proposals: Option<&Proposals>) -> String {
    let Some(Proposals { made, missed, unknown_epochs, .. }) = proposals else { return "unknown".to_owned() };
    let more = if *unknown_epochs > 0 { ", and more may have been owed" } else { "" };
    format!("{made} made, {missed} missed{more}")
}

pub(super) fn validator_line(validator: &ValidatorUptime) -> ValidatorLine {
    ValidatorLine {
        name: name_or_id(validator.key_name.as_ref(), Some(&validator.key_id)),
        public_key: validator.public_key.as_deref().unwrap_or("unknown").to_owned(),
        attestations: validator.attestations.map(Attestations::counts),
        proposals: proposals_text(validator.proposals.as_ref()),
    }
}

pub(super) fn joined_outages(found: &Collected) -> Vec<Line> {
    let mut lines = join(found.uptime.iter().flat_map(losses).collect());
    lines.extend(found.ethereum.iter().flat_map(set_outages));
    lines
}

fn all_outages(found: &Collected) -> Vec<Line> {
    let of_keys = found.uptime.iter().flat_map(losses).map(|loss| loss.line);
    of_keys.chain(found.ethereum.iter().flat_map(set_outages)).collect()
}

fn set_outages(set: &ValidatorSet) -> Vec<Line> {
    let key = set_name(set);
    if set.attestations.is_none() {
        return vec![Line { time: String::new(), key, text: "Unknown: no beacon node was read".to_owned() }];
    }
    let line = |span: &Span, what: &str, more: String| {
        let epochs = match span.epochs {
            [first, last] if first == last => format!("Epoch {first}"),
            [first, last] => format!("Epochs {first} to {last}"),
        };
        let noun = if span.attestations == 1 { "attestation" } else { "attestations" };
        let text =
            format!("{epochs}: {} {noun} {what}, until {}{more}", span.attestations, short_time(&span.to));
        Line { time: short_time(&span.from), key: key.clone(), text }
    };

    let cause = |span: &Span| format!(". Cause: {}", span.cause.as_deref().unwrap_or("none recorded"));
    let mut lines: Vec<Line> = set.outages.iter().map(|span| line(span, "missed", cause(span))).collect();
    lines.extend(set.unobserved.iter().map(|span| line(span, "not observed", String::new())));
    lines.sort_by(|one, other| one.time.cmp(&other.time));
    lines
}

/// The outages, and the other times without a signature of this cluster.
fn losses(key: &Uptime) -> Vec<Loss> {
    let line = |heights: Option<[u64; 2]>, from: &str, text: String| {
        let blocks = match heights {
            Some([first, last]) if first == last => format!("Block {first}"),
            Some([first, last]) => format!("{} blocks ({first} to {last})", last - first + 1),
            None => "Blocks".to_owned(),
        };
        Line {
            time: short_time(from),
            key: name_or_id(key.key_name.as_ref(), key.key_id.as_ref()),
            text: format!("{blocks} {text}"),
        }
    };

    let count = |[first, last]: [u64; 2]| last - first + 1;
    let mut losses = Vec::new();
    for Outage { heights, from, to, jailed, cause, cause_kind, span_ms } in &key.outages {
        let mut text = "missed".to_owned();
        text.extend((*jailed > 0).then(|| format!(", {jailed} of them in jail")));
        text.extend((from != to).then(|| format!(", until {}", short_time(to))));
        text += &format!(". Cause: {}", cause.as_deref().unwrap_or("none recorded"));
        losses.push(Loss {
            line: line(Some(*heights), from, text),
            span_ms: span_ms.clone(),
            blocks: Some(count(*heights)),
            what: "missed",
            cause: *cause_kind,
        });
    }
    for gap in &key.gaps {
        let what = match gap.outcome {
            "not_in_set" => "outside the validator set",
            "foreign" => "signed by another copy of the key",
            "unknown" => "not observed",
            _ => continue,
        };
        let line = line(gap.heights, &gap.from, format!("{what}, until {}", short_time(&gap.to)));
        losses.push(Loss {
            line,
            span_ms: gap.span_ms.clone(),
            blocks: gap.heights.map(count),
            what,
            cause: None,
        });
    }
    losses.sort_by_key(|loss| *loss.span_ms.start());
    losses
}

/// The first `most` names, and the number of the others.
pub(super) fn name_list(names: &[&str], most: usize) -> String {
    match names.split_at_checked(most) {
        Some((first, more)) if !more.is_empty() => format!("{} and {} more", first.join(", "), more.len()),
        _ => names.join(", "),
    }
}

/// The names with the lowest uptime, each with its figure. An unknown uptime comes first.
pub(super) fn lowest(mut uptimes: Vec<(&str, Option<f64>)>) -> String {
    uptimes.sort_by(|(_, one), (_, other)| one.unwrap_or(-1.0).total_cmp(&other.unwrap_or(-1.0)));
    let named = uptimes.iter().map(|(name, percent)| format!("{name} ({})", percent_text(*percent)));
    let named: Vec<String> = named.collect();
    name_list(&named.iter().map(String::as_str).collect::<Vec<_>>(), FEW_NAMES)
}

pub(super) fn percent_text(percent: Option<f64>) -> String {
    percent.map_or_else(|| "no uptime".to_owned(), |percent| format!("{percent:.3} %"))
}

/// A command for many keys is one line.
fn join_bulk(lines: &[Line]) -> Vec<Line> {
    let mut joined = Vec::new();
    for same in lines.chunk_by(|one, next| {
        one.text == next.text && one.key != next.key && one.time.get(..MINUTE) == next.time.get(..MINUTE)
    }) {
        match same.len() {
            ..BULK_MIN => joined.extend_from_slice(same),
            count => {
                let names: Vec<&str> = same.iter().map(|line| line.key.as_str()).collect();
                joined.push(Line {
                    key: format!("{count} keys: {}", name_list(&names, NAMES_MAX)),
                    ..same[0].clone()
                });
            }
        }
    }
    joined
}

fn moves(found: &Collected, wants_drills: bool) -> Vec<Line> {
    let wanted = found.moves.iter().filter(|moved| (moved.what.cause == MoveCause::Drill) == wants_drills);
    let describe = |Placed { place, what }: &Placed<super::entry::Move>| match &what.from {
        Some(from) => {
            let text = match &what.to {
                to if to == from => format!("Signing resumed on {to}"),
                to => format!("Signing moved from {from} to {to}"),
            };
            line(place, &text, what.by.as_deref(), what.fault.or(what.reason.as_deref()))
        }
        None => line(place, &format!("Signing began on {}", what.to), None, None),
    };
    let mut lines = join_bulk(&wanted.map(describe).collect::<Vec<_>>());
    if found.unlisted_failovers > 0 && !wants_drills {
        let text = format!("{} more automatic failovers", found.unlisted_failovers);
        lines.push(Line { time: String::new(), key: String::new(), text });
    }
    lines
}

fn changes(found: &Collected) -> Vec<Line> {
    let mut lines = Vec::new();
    for Placed { place, what } in &found.changes {
        let text = match what.kind {
            "share-reported" | "history-reported" | "history-checked" | "rules-raised"
            | "height-explained" | "leader-transfer" | "backup-saved" | "exported" => continue,
            "jailed" => "The chain jailed the validator".to_owned(),
            "slashed" => "The chain slashed the validator for a double sign".to_owned(),
            "validator-slashed" => "A beacon node shows the validator as slashed".to_owned(),
            "members-change" => "Change of the guard nodes".to_owned(),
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
    lines.dedup_by(|one, next| (&one.time, &one.key, &one.text) == (&next.time, &next.key, &next.text));
    join_bulk(&lines)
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
pub(super) fn short_time(time: &str) -> String {
    time.split('.').next().unwrap_or(time).replace('T', " ")
}

fn date(day: u64) -> String {
    rfc3339(day * DAY_MS).split('T').next().unwrap_or_default().to_owned()
}

#[cfg(test)]
#[path = "document_tests.rs"]
mod tests;
