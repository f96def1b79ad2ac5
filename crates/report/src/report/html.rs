//! A report as one HTML file, which needs no network and no script.

use super::document::{
    Covers, Document, KeySummary, Line, OUTAGES_TITLE, TargetResult, ValidatorLine, lowest, percent_text,
};
use interlock_health::uptime::Counts;

pub(super) fn render(document: &Document) -> String {
    let Document { from, to, target, warning, keys, outages: _, joined_outages, lists } = document;
    let mut body =
        format!("<p class=soft>From {from} to {to}. All times are UTC. The target is {target} %.</p>\n");
    if let Some(warning) = warning {
        body += &format!("<p class=warning><b>Warning:</b> {}.</p>\n", escape(warning));
    }
    if keys.is_empty() {
        body += "<p>No uptime was recorded in this period.</p>\n";
    }
    body += &overview(keys);
    body.extend(keys.iter().map(|key| summary(key, *target)));

    let lists = lists.iter().map(|(title, lines)| (*title, lines));
    for (title, lines) in [(OUTAGES_TITLE, joined_outages)].into_iter().chain(lists) {
        body += &format!("<h2>{title}</h2>\n");
        if lines.is_empty() {
            body += "<p class=soft>None recorded.</p>\n";
            continue;
        }
        body += "<table><thead><tr><th>Time<th>Validator<th>What happened<tbody>\n";
        for Line { time, key, text } in lines {
            body += &format!("<tr><td>{time}<td>{}<td>{}\n", escape(key), escape(text));
        }
        body += "</table>\n";
    }
    for key in keys {
        if let Covers::Set { validators, .. } = &key.covers {
            body += &format!("<h2>{}</h2>\n{}", escape(&key.name), validator_table(validators));
        }
    }
    include_str!("report.html").replace("{body}", &body)
}

/// The report of a single validator begins with its result anyway.
fn overview(keys: &[KeySummary]) -> String {
    if keys.len() < 2 {
        return String::new();
    }
    let with = |result| keys.iter().filter(move |key| key.result == result);
    let mut text = format!("<h2>{} of {} met the target</h2>\n", with(TargetResult::Met).count(), keys.len());

    for (result, class, title) in
        [(TargetResult::Missed, "bad", "Target missed"), (TargetResult::Unproven, "soft", "Not proven")]
    {
        let list = lowest(with(result).map(|key| (key.name.as_str(), key.total.percent())).collect());
        if !list.is_empty() {
            text += &format!("<p><b class={class}>{title}:</b> {}</p>\n", escape(&list));
        }
    }
    text
}

fn summary(key: &KeySummary, target: f64) -> String {
    let KeySummary { name, chain_id, covers, range, result, total, days } = key;
    let chain_id = escape(chain_id);
    let (address, duties) = match covers {
        Covers::Address(address) => {
            (format!(", validator address <code>{}</code>", escape(address)), counts_text(*total, covers))
        }
        Covers::Set { duties, .. } => (String::new(), duties.clone()),
    };
    let class = match result {
        TargetResult::Met => "good",
        TargetResult::Missed => "bad",
        TargetResult::Unproven => "soft",
    };
    let bars: String = days.iter().map(|(date, counts)| bar(date, *counts, target, covers)).collect();
    format!(
        "<section><h2>{} <span class={class}>{}: {result}</span></h2>\n\
         <p>Chain <code>{chain_id}</code>{address}{range}</p>\n\
         <div class=days>{bars}</div>\n<p class=soft>{duties}</p></section>\n",
        escape(name),
        percent_text(total.percent()),
    )
}

fn validator_table(validators: &[ValidatorLine]) -> String {
    let mut table =
        "<table><thead><tr><th>Validator<th>Uptime<th>Attestations<th>Proposals<tbody>\n".to_owned();
    for ValidatorLine { name, public_key, attestations, proposals } in validators {
        let counts = attestations
            .map(|it| format!("{} made, {} missed, {} unknown", it.signed, it.missed, it.unknown));
        table += &format!(
            "<tr><td title={public_key}>{}<td>{}<td>{}<td>{proposals}\n",
            escape(name),
            percent_text(attestations.and_then(Counts::percent)),
            counts.as_deref().unwrap_or("unknown")
        );
    }
    table + "</table>\n"
}

/// The sign in a bar says the same as its color, for a print in black and white.
fn bar(date: &str, counts: Option<Counts>, target: f64, covers: &Covers) -> String {
    let (class, sign) = match counts {
        Some(counts) if counts.not_in_set == 0 && counts.percent() >= Some(target) => ("good", ""),
        Some(counts) if counts.percent_at_most().is_some_and(|percent| percent < target) => ("bad", "!"),
        _ => ("none", "?"),
    };
    let title = match counts {
        Some(counts) => format!("{}. {}", percent_text(counts.percent()), counts_text(counts, covers)),
        None => "not observed".to_owned(),
    };
    let day = date.rsplit('-').next().unwrap_or_default();
    format!("<div title=\"{date}: {title}\"><b class={class}>{sign}</b>{day}</div>")
}

fn counts_text(Counts { signed, missed, jailed, not_in_set, unknown }: Counts, covers: &Covers) -> String {
    match covers {
        Covers::Address(_) => format!(
            "Blocks: {signed} signed, {missed} missed, {jailed} in jail, {unknown} unknown, {not_in_set} outside the validator set."
        ),
        Covers::Set { .. } => format!("Attestations: {signed} made, {missed} missed, {unknown} unknown."),
    }
}

/// For text between tags.
fn escape(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;")
}
