//! The page and the JUnit file of a run with the program of a chain. Each has one entry for each step.

use crate::chain::{ChainOutcome, Finding, Status};
use crate::report::escape::{escape, span};
use crate::report::junit::{seconds, timestamp};
use crate::report::page::{head, verdict};

pub(super) fn page(outcome: &ChainOutcome) -> String {
    let (class, ..) = verdict(outcome.verdict);
    let program = escape(&outcome.chain_program.display().to_string());
    let summary = outcome.summary();
    let mut html = head(&format!("{program}: {summary}"));
    html += &format!("<header><span class=\"verdict {class}\">{summary}</span><h1>{program}</h1>");
    html += &format!(
        "<p class=\"soft\">A local network of four validators, with three guard nodes. It ran for {}, from {} UTC.</p></header>\n",
        span(outcome.duration_ms),
        timestamp(outcome.began_unix_ms).replace('T', " "),
    );

    for finding in &outcome.steps {
        let Some(remedy) = &finding.remedy else { continue };
        html += &format!(
            "<section class=\"wrong\"><h2>{}: {}</h2><p>What to do: {}</p><pre>{}</pre></section>\n",
            finding.step,
            finding.result,
            escape(remedy),
            escape(&finding.text),
        );
    }

    html += "<section><h2>Steps</h2><div class=\"scroll\"><table>";
    html += "<thead><tr><th>step</th><th>result</th><th>seen</th></tr></thead><tbody>\n";
    for finding in &outcome.steps {
        html += &format!(
            "<tr><td class=\"name\">{}</td><td>{}</td><td class=\"wide\">{}</td></tr>\n",
            finding.step,
            finding.result,
            escape(finding.headline()),
        );
    }
    html += "</tbody></table></div></section>\n";
    html + &format!("<footer>{}</footer>\n</body></html>\n", escape(&outcome.program))
}

pub(super) fn junit(outcome: &ChainOutcome) -> String {
    let count = |name| outcome.steps.iter().filter(|finding| element(finding) == name).count();
    let mut text = String::from("<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<testsuites>\n");
    text += &format!(
        "  <testsuite name=\"interlock chaos chain\" tests=\"{}\" failures=\"{}\" errors=\"{}\" skipped=\"{}\" time=\"{}\" \
         timestamp=\"{}\" hostname=\"localhost\">\n",
        outcome.steps.len(),
        count("failure"),
        count("error"),
        count("skipped"),
        seconds(outcome.duration_ms),
        timestamp(outcome.began_unix_ms),
    );
    for finding in &outcome.steps {
        let element = element(finding);
        let remedy =
            finding.remedy.as_ref().map(|remedy| format!("\nWhat to do: {remedy}")).unwrap_or_default();
        text += &format!(
            "    <testcase classname=\"interlock.chain\" name=\"{}\"><{element}>{}</{element}></testcase>\n",
            finding.step,
            escape(&format!("{}{remedy}", finding.text)),
        );
    }
    text + "  </testsuite>\n</testsuites>\n"
}

fn element(finding: &Finding) -> &'static str {
    match finding.result {
        Status::Works => "system-out",
        Status::Absent => "skipped",
        Status::Unknown => "error",
        Status::Fails | Status::Unsafe => "failure",
    }
}
