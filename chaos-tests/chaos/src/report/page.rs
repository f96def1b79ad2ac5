//! Puts the page together.

use crate::report::escape::{escape, span};
use crate::report::junit::timestamp;
use crate::report::{figures, tables, timeline};
use crate::{Outcome, Verdict};

const STYLE: &str = include_str!("style.css");

/// The CSS class, the title and the meaning of a verdict.
pub(super) fn verdict(verdict: Verdict) -> (&'static str, &'static str, &'static str) {
    match verdict {
        Verdict::Good => ("good", "SAFE AND LIVE", "No safety violation. Every key signed again in time."),
        Verdict::Unsafe => ("unsafe", "UNSAFE", "A safety violation happened."),
        Verdict::NotLive => (
            "not-live",
            "NOT LIVE",
            "No safety violation was found, but a key or process did not recover in time, or health was reported wrongly.",
        ),
        Verdict::Unproven => (
            "unproven",
            "UNPROVEN",
            "No safety violation was found, but the recorded data is not complete enough to prove it.",
        ),
    }
}

#[must_use]
pub fn page(outcome: &Outcome) -> String {
    let (class, name, meaning) = verdict(outcome.verdict);
    let title = escape(&format!("{name}: {}, seed {}", outcome.scenario, outcome.seed));
    let world = &outcome.world;
    let measured =
        outcome.rtt.measured_ms.map_or_else(String::new, |ms| format!(" ({ms:.1} ms as measured)"));
    let mut html = head(&title);
    html += &format!("<header><span class=\"verdict {class}\">{name}</span>");
    html += &format!("<h1>{}</h1><p>{}</p>", escape(&outcome.scenario), escape(&outcome.about));
    html += &format!(
        "<p class=\"soft\">{meaning} Guard nodes: {}, signers: {}, keys: {}, round trips of {:.1} ms{measured}; {} under \
         faults, seed {}, {} UTC.</p></header>\n",
        world.nodes,
        world.signers,
        world.keys,
        outcome.rtt.asked_ms,
        span(outcome.duration_ms),
        outcome.seed,
        timestamp(outcome.began_unix_ms).replace('T', " "),
    );
    html += &figures::figures(outcome);
    html += &tables::violations(outcome);
    html += &tables::unexpected_ends(outcome);
    html += &timeline::timeline(outcome);
    html += &figures::latencies(outcome);
    html += &tables::keys(outcome);
    html += &tables::faults(outcome);
    html += &tables::health(outcome);
    html += &tables::not_possible(outcome);
    html += &again(outcome);
    html += &format!("<footer>{}</footer>\n</body></html>\n", escape(&outcome.program));
    html
}

/// Everything before the content. `title` is escaped.
pub(super) fn head(title: &str) -> String {
    let mut html = String::from("<!DOCTYPE html>\n<html lang=\"en\"><head><meta charset=\"utf-8\"/>");
    html += "<meta name=\"viewport\" content=\"width=device-width, initial-scale=1\"/>";
    html + &format!("<title>{title}</title>\n<style>\n{STYLE}</style></head><body>\n")
}

fn again(outcome: &Outcome) -> String {
    let history = outcome.history.display().to_string();
    let kept = outcome.kept.as_ref().map_or_else(String::new, |kept| {
        format!(
            "<p class=\"soft\">Logs and state of all processes: {}</p>",
            escape(&kept.display().to_string())
        )
    });
    format!(
        "<section><h2>Repeat this run</h2><p>The same schedule of faults:</p><code class=\"copy\">{}</code><p>Check the recorded history \
            again:</p><code class=\"copy\">{}</code>{kept}</section>\n",
        escape(&outcome.replay()),
        escape(&format!("interlock chaos check {history}"))
    )
}
