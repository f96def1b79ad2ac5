//! Details that the timeline cannot show: each key, each fault, all problems, and what was not possible on this
//! machine.

use crate::report::escape::{escape, moment, number, span};
use crate::{KeyOutcome, Outcome, Promise};
use std::fmt::Write as _;

/// The problems, if there are any.
pub(crate) fn violations(outcome: &Outcome) -> String {
    if outcome.violations.is_empty() {
        return String::new();
    }
    let worst = outcome.violations.iter().map(|violation| violation.promise).min();
    let class = match worst {
        Some(Promise::Liveness) => " not-live",
        Some(Promise::Evidence) => " unproven",
        Some(Promise::Safety) | None => "",
    };
    let mut html = format!("<section class=\"wrong{class}\"><h2>Problems</h2><ol>");
    for violation in &outcome.violations {
        let promise = match violation.promise {
            Promise::Safety => "safety",
            Promise::Liveness => "liveness",
            Promise::Evidence => "evidence",
        };
        let key = violation.key.as_ref().map_or_else(String::new, |key| format!(", key {}", escape(key)));
        let _infallible =
            write!(html, "<li><small>{promise}{key}</small><pre>{}</pre></li>", escape(&violation.text));
    }
    html.push_str("</ol></section>\n");
    html
}

pub(crate) fn unexpected_ends(outcome: &Outcome) -> String {
    if outcome.unexpected_ends.is_empty() {
        return String::new();
    }
    let mut html = String::from("<section class=\"wrong log\"><h2>Processes that stopped unexpectedly</h2>");
    for end in &outcome.unexpected_ends {
        let code = end.code.map_or_else(|| "a signal".to_owned(), |code| format!("exit code {code}"));
        let _infallible = write!(
            html,
            "<details open=\"open\"><summary>{} at {} ({code})</summary><pre>{}</pre></details>",
            escape(&end.process),
            moment(end.at_ms),
            escape(&end.log)
        );
    }
    html.push_str("</section>\n");
    html
}

pub(crate) fn keys(outcome: &Outcome) -> String {
    let have_duties = outcome.keys.iter().any(|key| key.duties.is_some());
    let duties = if have_duties { "<th class=\"n\">missed duties</th>" } else { "" };
    let mut html = format!(
        "<section><h2>Keys</h2><div class=\"scroll\"><table><thead><tr><th>key</th><th class=\"n\">signatures</th>\
         <th class=\"n\">refused</th><th class=\"n\">unanswered</th><th class=\"n\">failovers</th>{duties}<th \
         class=\"n\">longest gap</th><th class=\"n\">signs again after</th><th>most frequent refusal</th></tr></thead><tbody>",
    );
    outcome.keys.iter().for_each(|key| key_row(key, have_duties, &mut html));
    html.push_str("</tbody></table></div></section>\n");
    html
}

fn key_row(key: &KeyOutcome, have_duties: bool, html: &mut String) {
    let longest = key.gaps.iter().map(|gap| gap.to_ms.saturating_sub(gap.from_ms)).max();
    let refusals: Vec<String> =
        key.refusals.iter().take(3).map(|(reason, count)| format!("{reason} ({count})")).collect();
    // A key without a lease has no failovers.
    let (failovers, missed) = match key.duties {
        Some(duties) => (String::new(), format!("{} of {}", number(duties.missed), number(duties.due))),
        None => (number(key.failovers), String::new()),
    };
    let missed = if have_duties { format!("<td class=\"n\">{missed}</td>") } else { missed };
    let _infallible = write!(
        html,
        "<tr><td class=\"name\">{}</td><td class=\"n\">{}</td><td class=\"n\">{}</td><td class=\"n\">{}</td><td \
         class=\"n\">{failovers}</td>{missed}<td class=\"n\">{}</td><td class=\"n\">{}</td><td class=\"wide\">{}</td></tr>",
        escape(&key.name),
        number(key.signatures.len() as u64),
        number(key.refused),
        number(key.unanswered),
        longest.map_or_else(|| "none".to_owned(), span),
        key.recovered_after_ms.map_or_else(|| "never".to_owned(), span),
        escape(&refusals.join(", "))
    );
}

pub(crate) fn faults(outcome: &Outcome) -> String {
    let mut html = String::from(
        "<section><h2>Faults</h2><div class=\"scroll\"><table><thead><tr><th class=\"n\">no.</th><th>kind</th>\
         <th>description</th><th class=\"n\">from</th><th class=\"n\">lasted</th><th>remark</th></tr></thead><tbody>",
    );
    for fault in &outcome.faults {
        let from = fault.from_ms.map_or_else(|| "not injected".to_owned(), moment);
        let lasted = match (fault.from_ms, fault.to_ms) {
            (Some(from), Some(to)) => span(to.saturating_sub(from)),
            (Some(_), None) => "until the end".to_owned(),
            (None, _) => String::new(),
        };
        let _infallible = write!(
            html,
            "<tr><td class=\"n\">{}</td><td class=\"name\">{}</td><td class=\"wide\">{}</td><td class=\"n\">{from}</td><td \
             class=\"n\">{lasted}</td><td>{}</td></tr>",
            fault.number,
            escape(&fault.kind),
            escape(&fault.what),
            escape(fault.remark.as_deref().unwrap_or_default())
        );
    }
    html.push_str("</tbody></table></div></section>\n");
    html
}

/// What the product said about each fault.
pub(crate) fn health(outcome: &Outcome) -> String {
    if outcome.health.is_empty() {
        return String::new();
    }
    let mut html = String::from(
        "<section><h2>Health</h2><p class=\"soft\">A short fault may end before it is reported.</p><div class=\"scroll\">\
         <table><thead><tr><th class=\"n\">no.</th><th>fault</th><th class=\"n\">reported after</th><th>text shown</th>\
         <th class=\"n\">well again after</th></tr></thead><tbody>",
    );
    for record in &outcome.health {
        let fault = outcome.faults.iter().find(|fault| fault.number == record.fault);
        let _infallible = write!(
            html,
            "<tr><td class=\"n\">{}</td><td class=\"wide\">{}</td><td class=\"n\">{}</td><td class=\"wide\">{}</td><td \
             class=\"n\">{}</td></tr>",
            record.fault,
            escape(fault.map_or("", |fault| &fault.what)),
            record.reported_after_ms.map_or_else(|| "not reported".to_owned(), span),
            record.text.iter().flat_map(|text| text.lines()).map(escape).collect::<Vec<_>>().join("<br/>"),
            record.well_after_ms.map_or_else(String::new, span)
        );
    }
    html.push_str("</tbody></table></div></section>\n");
    html
}

/// What this machine or user could not do, so that readers do not assume that it was tested.
pub(crate) fn not_possible(outcome: &Outcome) -> String {
    if outcome.not_possible.is_empty() {
        return String::new();
    }
    let mut html = String::from("<section><h2>Not tested here</h2><table><tbody>");
    for kind in &outcome.not_possible {
        let (kind, reason) = (escape(&kind.kind), escape(&kind.reason));
        let _infallible =
            write!(html, "<tr><td class=\"name\">{kind}</td><td class=\"wide\">{reason}</td></tr>");
    }
    html.push_str("</tbody></table></section>\n");
    html
}
