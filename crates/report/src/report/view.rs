//! The output of a report: one line of JSON, or tables.

use super::collect::{Collected, DoubleSign, Place, Placed};
use super::document::{duties_text, joined_outages, lowest, range_text, set_name, validator_line};
use super::entry::{Change, Move};
use super::other_nodes::Comparison;
use super::period::{Period, rfc3339};
use super::uptime::{OUTCOMES, Uptime};
use super::validators::ValidatorSet;
use crate::views::PlaceView;
use interlock_command::output::table;
use interlock_health::sort_name;
use serde::Serialize;

/// The table shows so many validators of a set. The other formats have all.
const VALIDATORS_SHOWN: usize = 20;

/// What no trail records, and where to find it. A report never shows these as "none".
const NOT_RECORDED: [NotRecorded; 3] = [
    NotRecorded {
        what: "certificate changes",
        find: "`certificates reloaded` in the log of each process; `interlock pki show --dir PKI` lists the certificates",
    },
    NotRecorded {
        what: "which failovers were drills, if an old release stored them without a mark",
        find: "the failovers above with cause `operator`",
    },
    NotRecorded {
        what: "requests that a signer refused without asking the guard cluster",
        find: "the metric `interlock_signer_refusals_total` with rule `S7`",
    },
];
/// The same for stored records without an event trail.
const ONLY_IN_EVENTS: [NotRecorded; 4] = [
    NotRecorded {
        what: "backups",
        find: "`backup saved` in the logs of the guard nodes; `interlock backup verify FILE` shows who saved a file, and when",
    },
    NotRecorded {
        what: "changes of guard nodes",
        find: "`membership change requested` in the logs of the guard nodes; `interlock cluster members` lists the present ones",
    },
    NotRecorded {
        what: "who added a key or raised the rule version",
        find: "your change requests; the audit trail has only the time",
    },
    NotRecorded {
        what: "restores of the cluster",
        find: "a restored cluster begins a new audit trail; `quarantine-lifted` above shows each key that came back",
    },
];

#[derive(Debug, Clone, Copy, Serialize)]
struct NotRecorded {
    what: &'static str,
    find: &'static str,
}

/// Programs depend on the JSON names, so they must not change.
#[derive(Debug, Serialize)]
pub struct ReportView {
    from: String,
    to: String,
    /// Null: the records come from files.
    node_id: Option<u64>,
    complete: bool,
    #[serde(flatten)]
    found: Collected,
    /// Null: there is nothing to check.
    chain: Option<ChainView>,
    not_recorded: Vec<NotRecorded>,
}

#[derive(Debug, Serialize)]
struct ChainView {
    holds: bool,
    break_count: u64,
    gap_count: u64,
    last_record: Option<PlaceView>,
    digest: Option<String>,
    #[serde(flatten)]
    comparison: Comparison,
}

impl ReportView {
    pub(super) fn new(
        period: Period,
        node_id: Option<u64>,
        found: Collected,
        comparison: Comparison,
    ) -> Self {
        let chain = found.chain.as_ref().map(|chain| ChainView {
            holds: chain.holds(),
            break_count: chain.break_count,
            gap_count: chain.gap_count,
            last_record: found.newest.map(|(at, _)| at.into()),
            digest: found.newest.map(|(_, digest)| digest.to_string()),
            comparison,
        });
        Self {
            from: rfc3339(period.from_ms),
            to: rfc3339(period.to_ms),
            node_id,
            complete: found.missing.is_empty(),
            not_recorded: ONLY_IN_EVENTS
                .into_iter()
                .filter(|_| !found.is_from_events)
                .chain(NOT_RECORDED)
                .collect(),
            found,
            chain,
        }
    }
}

/// The tables for people.
pub fn render(view: &ReportView) -> String {
    let found = &view.found;
    let from = view.node_id.map_or_else(|| "files".to_owned(), |id| format!("guard node {id}"));
    let mut text = format!("Audit report from {} to {}\n", view.from, view.to);
    text += &format!("{} records of {from}\n", found.records);
    for missing in &found.missing {
        text += &format!("INCOMPLETE: {missing}\n");
    }
    text.extend(found.wrong_clock.iter().map(|problem| format!("WRONG CLOCK: {problem}\n")));

    let keys = by_name(&found.uptime);
    text += &summary(&keys);
    if !keys.is_empty() || found.ethereum.is_empty() {
        section(&mut text, "Uptime on the chain, in blocks", uptime(&keys));
    }
    for set in &found.ethereum {
        let title =
            format!("{} of chain {}{}", set_name(set), set.chain_id, range_text("epochs", set.epochs));
        section(&mut text, &title, Some(validators(set)));
    }
    section(&mut text, "Gaps in the uptime", gaps(found));
    section(&mut text, "Changes", changes(&found.changes));
    section(&mut text, "Failovers and drills", moves(&found.moves));
    if found.unlisted_failovers > 0 {
        text += &format!("and {} more automatic ones\n", found.unlisted_failovers);
    }
    section(&mut text, "Refused double signs", double_signs(&found.double_signs));
    if found.unlisted > 0 {
        text += &format!("and {} requests at other positions\n", found.unlisted);
    }
    if found.races > 0 {
        text +=
            &format!("at least {} requests of Ethereum stacks came second, which is normal\n", found.races);
    }
    let refusals = found
        .refusals
        .iter()
        .map(|refusal| [format!("R{} {}", refusal.rule, refusal.rule_name), refusal.requests.to_string()]);
    section(&mut text, "Other refusals", rows(["RULE", "REQUESTS"], refusals));
    if !keys.is_empty() {
        section(&mut text, "Validators", Some(keys.iter().map(identity).collect()));
    }
    text += "\nAudit chain\n";
    text += &view.chain.as_ref().map_or_else(|| "nothing to check\n".to_owned(), chain);
    text += "\nNot recorded here\n";
    for NotRecorded { what, find } in &view.not_recorded {
        text += &format!("- {what}: {find}\n");
    }
    text
}

fn section(text: &mut String, title: &str, body: Option<String>) {
    let body = body.unwrap_or_else(|| "no such record\n".to_owned());
    *text += &format!("\n{title}\n{body}");
}

fn rows<const COLUMNS: usize>(
    head: [&str; COLUMNS],
    rows: impl ExactSizeIterator<Item = [String; COLUMNS]>,
) -> Option<String> {
    (rows.len() > 0).then(|| table(head, rows))
}

fn key(place: &Place) -> String {
    name_or_id(place.key_name.as_ref(), place.key_id.as_ref())
}

/// The name of the key, or the beginning of its ID.
pub(super) fn name_or_id(name: Option<&String>, id: Option<&String>) -> String {
    name.cloned().or_else(|| Some(id?.chars().take(12).collect())).unwrap_or_else(|| "all".to_owned())
}

type Named<'a> = (String, &'a Uptime);

fn by_name(keys: &[Uptime]) -> Vec<Named<'_>> {
    let named = keys.iter().map(|key| (name_or_id(key.key_name.as_ref(), key.key_id.as_ref()), key));
    let mut named: Vec<Named<'_>> = named.collect();
    named.sort_by_cached_key(|(name, _)| sort_name(name));
    named
}

/// The table of a single key is its own summary.
fn summary(keys: &[Named<'_>]) -> String {
    if keys.len() < 2 {
        return String::new();
    }
    let others = keys.iter().filter(|(_, key)| key.percent.is_none_or(|percent| percent < 100.0));
    let others: Vec<_> = others.map(|(name, key)| (name.as_str(), key.percent)).collect();

    let mut text = format!("{} of {} keys signed each block\n", keys.len() - others.len(), keys.len());
    if !others.is_empty() {
        text += &format!("Lowest uptime: {}\n", lowest(others));
    }
    text
}

fn identity((name, key): &Named<'_>) -> String {
    let [chain_id, address] =
        [&key.chain_id, &key.validator_address].map(|it| it.as_deref().unwrap_or("unknown"));
    format!("{name}: chain {chain_id}, validator address {address}{}\n", range_text("blocks", key.heights))
}

fn uptime(keys: &[Named<'_>]) -> Option<String> {
    let line = |(name, key): &Named<'_>| {
        let percent = cell(key.percent.map(|percent| format!("{percent:.3} %")));
        let [signed, missed, not_included, jailed, foreign, not_in_set, unknown] =
            OUTCOMES.map(|it| key.blocks[it].to_string());
        // At an end of the period, even the number of blocks can be unknown.
        let more = match key.unknown_estimated {
            0 if key.gaps.iter().all(|gap| gap.heights.is_some()) => String::new(),
            0 => ", and more".to_owned(),
            count => format!(", and about {count} more"),
        };
        [name.clone(), percent, signed, missed, not_included, jailed, foreign, not_in_set, unknown + &more]
    };
    let head =
        ["KEY", "UPTIME", "SIGNED", "MISSED", "NOT INCLUDED", "JAILED", "FOREIGN", "NOT IN SET", "UNKNOWN"];
    rows(head, keys.iter().map(line))
}

fn validators(set: &ValidatorSet) -> String {
    let percent = |percent: Option<f64>| cell(percent.map(|percent| format!("{percent:.3} %")));
    let mut text = format!("Uptime: {}. {}\n", percent(set.percent), duties_text(set));

    let mut worst: Vec<_> = set.validators.iter().filter_map(|it| Some((it, it.attestations?))).collect();
    worst.sort_by_key(|(_, duties)| std::cmp::Reverse(duties.missed + duties.unknown));
    let lines = worst.iter().take(VALIDATORS_SHOWN).map(|(validator, duties)| {
        let line = validator_line(validator);
        let [made, missed, unknown] = [duties.made, duties.missed, duties.unknown].map(|it| it.to_string());
        [line.name, percent(validator.percent), made, missed, unknown, line.proposals]
    });
    text.extend(rows(["KEY", "UPTIME", "MADE", "MISSED", "UNKNOWN", "PROPOSALS"], lines));
    if worst.len() > VALIDATORS_SHOWN {
        text += &format!("and {} that missed no more: see --format csv\n", worst.len() - VALIDATORS_SHOWN);
    }
    text
}

fn gaps(found: &Collected) -> Option<String> {
    rows(
        ["TIME", "KEY", "GAP"],
        joined_outages(found).into_iter().map(|line| [line.time, line.key, line.text]),
    )
}

fn changes(changes: &[Placed<Change>]) -> Option<String> {
    let line = |Placed { place, what }: &Placed<Change>| {
        let why = [&what.reason, &what.detail].into_iter().flatten().map(String::as_str);
        let why = why.collect::<Vec<_>>().join("; ");
        [cell(place.applied_at.as_ref()), key(place), what.kind.to_owned(), cell(what.by.as_ref()), why]
    };
    rows(["TIME", "KEY", "CHANGE", "BY", "REASON"], changes.iter().map(line))
}

fn moves(moves: &[Placed<Move>]) -> Option<String> {
    let line = |Placed { place, what }: &Placed<Move>| {
        let fenced = what.fenced.as_ref().map(|fenced| format!("old holder fenced: {fenced}"));
        let why: Vec<String> = [what.reason.clone(), fenced].into_iter().flatten().collect();
        let [from, by] = [what.from.as_ref(), what.by.as_ref()].map(cell);
        let time = cell(place.applied_at.as_ref());
        [time, key(place), what.cause.to_string(), from, what.to.clone(), by, why.join("; ")]
    };
    rows(["TIME", "KEY", "CAUSE", "FROM", "TO", "BY", "REASON"], moves.iter().map(line))
}

fn double_signs(found: &[Placed<DoubleSign>]) -> Option<String> {
    let line = |Placed { place, what }: &Placed<DoubleSign>| {
        let position = what.position.to_string();
        let time = cell(place.applied_at.as_ref());
        [time, key(place), position, what.signer.clone(), what.requests.to_string()]
    };
    rows(["TIME", "KEY", "POSITION", "SIGNER", "REQUESTS"], found.iter().map(line))
}

fn chain(chain: &ChainView) -> String {
    let mut text = match (chain.holds, chain.gap_count) {
        (true, 0) => "intact: each record follows from the previous one\n".to_owned(),
        (true, gaps) => format!("each record follows from the previous one, except at {gaps} gap(s)\n"),
        (false, _) => format!("BROKEN at {} place(s)\n", chain.break_count),
    };
    if let (Some(at), Some(digest)) = (chain.last_record, &chain.digest) {
        text += &format!("digest at {}.{}: {digest}\n", at.log_index, at.item);
    }
    text + &chain.comparison.to_string()
}

/// A cell of a table. An unknown value is a dash, never zero.
fn cell(value: Option<impl ToString>) -> String {
    value.map_or_else(|| "-".to_owned(), |value| value.to_string())
}

#[cfg(test)]
mod tests {
    use super::super::uptime::Uptimes;
    use super::*;
    use interlock_core::KeyId;

    #[test]
    fn only_a_chain_without_gaps_and_breaks_is_called_intact() {
        for (break_count, gap_count, part) in
            [(0, 0, "intact"), (0, 1, "except at 1 gap(s)"), (2, 0, "BROKEN at 2"), (2, 1, "BROKEN at 2")]
        {
            let (holds, comparison) = (break_count == 0, Comparison::default());
            let view =
                ChainView { holds, break_count, gap_count, last_record: None, digest: None, comparison };
            let text = chain(&view);
            assert!(text.contains(part) && text.contains("intact") == (part == "intact"), "{text}");
        }
    }

    /// Bug: the text had no summary, and its keys were in the order of their IDs.
    #[test]
    fn the_summary_names_the_lowest_uptimes() {
        let period = Period { from_ms: 0, to_ms: 1_000 };
        let names = [1, 2, 10].map(|number| (KeyId([11 - number; 32]), format!("val-{number}")));
        let mut uptimes = Uptimes::default();
        for (key, _) in &names {
            uptimes.add_runs(period, *key, &[]);
        }
        let mut keys = uptimes.finish(period, &names.into());
        for (key, percent) in keys.iter_mut().zip([50.0, 99.5, 100.0]) {
            key.percent = Some(percent);
        }

        let keys = by_name(&keys);
        assert_eq!(Vec::from_iter(keys.iter().map(|(name, _)| name)), ["val-1", "val-2", "val-10"]);
        let expected = "1 of 3 keys signed each block\nLowest uptime: val-10 (50.000 %), val-2 (99.500 %)\n";
        assert_eq!(summary(&keys), expected);
    }

    #[test]
    fn a_key_without_a_name_is_not_shown_as_all_keys() {
        let shown = |key_name: Option<&str>, key_id: Option<&str>| {
            let (key_name, key_id) = (key_name.map(str::to_owned), key_id.map(str::to_owned));
            key(&Place { log_index: 1, item: 0, applied_at_ms: None, applied_at: None, key_name, key_id })
        };
        let id = Some("0123456789abcdef");
        assert_eq!(
            [shown(Some("val"), id), shown(None, id), shown(None, None)],
            ["val", "0123456789ab", "all"]
        );
    }
}
