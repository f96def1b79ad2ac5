//! A report as one table for a spreadsheet, quoted by RFC 4180. The first column says what each row is.
//!
//! Lines end with a line feed alone, because the filter of all output escapes a carriage return.

use super::document::{Covers, Document, KeySummary, Line, OUTAGES_TITLE, ValidatorLine};
use interlock_health::uptime::Counts;

const HEAD: &str = "section,key,time_utc,uptime_percent,signed,missed,jailed,not_in_set,unknown,text\n";

pub(super) fn render(document: &Document) -> String {
    let mut csv = HEAD.to_owned();
    if let Some(warning) = &document.warning {
        csv += &row("Warning", "", "", None, warning);
    }
    for key in &document.keys {
        let KeySummary { result, chain_id, covers, range, .. } = key;
        let text = format!("{result} ({} %), until {}, chain {chain_id}", document.target, document.to);
        match covers {
            Covers::Address(address) => {
                let text = format!("{text}, validator address {address}{range}");
                csv += &row("Uptime", &key.name, &document.from, Some(key.total), &text);
            }
            Covers::Set { duties, validators } => {
                let total = validators.iter().any(|it| it.attestations.is_some()).then_some(key.total);
                csv += &row("Uptime", &key.name, &document.from, total, &format!("{text}{range}. {duties}"));
                for ValidatorLine { name, public_key, attestations, proposals } in validators {
                    let text = format!("public key {public_key}, proposals: {proposals}");
                    csv += &row("Validator", name, &document.from, *attestations, &text);
                }
            }
        }
    }
    for key in &document.keys {
        csv.extend(key.days.iter().map(|(date, counts)| row("Day", &key.name, date, *counts, "")));
    }
    let lists = document.lists.iter().map(|(title, lines)| (*title, lines));
    for (title, lines) in [(OUTAGES_TITLE, &document.outages)].into_iter().chain(lists) {
        csv.extend(lines.iter().map(|Line { time, key, text }| row(title, key, time, None, text)));
    }
    csv
}

fn row(section: &str, key: &str, time: &str, counts: Option<Counts>, text: &str) -> String {
    let numbers = match counts {
        Some(counts @ Counts { signed, missed, jailed, not_in_set, unknown }) => {
            let percent = counts.percent().map(|percent| format!("{percent:.3}")).unwrap_or_default();
            format!("{percent},{signed},{missed},{jailed},{not_in_set},{unknown}")
        }
        None => ",,,,,".to_owned(),
    };
    format!("{section},{},{time},{numbers},{}\n", cell(key), cell(text))
}

/// A spreadsheet runs a cell that begins like a formula, even in quotes. In many countries, it also begins a new cell
/// at each semicolon. An apostrophe makes such a part text.
fn cell(text: &str) -> String {
    let as_text = |part: &str| {
        let is_formula = part.trim_start_matches([' ', '\t', '"']).starts_with(['=', '+', '-', '@']);
        if is_formula { format!("'{part}") } else { part.to_owned() }
    };
    let parts: Vec<String> = text.split(';').map(as_text).collect();
    format!("\"{}\"", parts.join(";").replace('"', "\"\""))
}
