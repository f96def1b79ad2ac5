//! A JUnit file, as build servers read it: one case for each promise, so that the list of failed cases says what broke.

use crate::report::escape::{escape, moment};
use crate::{KeyOutcome, Outcome, Promise, Violation};
use std::fmt::Write as _;
use time::OffsetDateTime;

/// One case of the suite.
struct Case<'a> {
    class: &'static str,
    name: String,
    failures: Vec<&'a Violation>,
    /// Log text of processes that ended unexpectedly.
    said: Option<String>,
}

#[must_use]
pub fn junit(outcome: &Outcome) -> String {
    let cases = cases(outcome);
    let failed = cases.iter().filter(|case| !case.failures.is_empty()).count();
    let seconds = seconds(outcome.ended_ms);
    let mut text = String::from("<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<testsuites>\n");
    let head = format!(
        "  <testsuite name=\"{}\" tests=\"{}\" failures=\"{failed}\" errors=\"0\" skipped=\"0\" time=\"{seconds}\" \
         timestamp=\"{}\" hostname=\"localhost\">\n",
        escape(&format!("interlock chaos: {}", outcome.scenario)),
        cases.len(),
        timestamp(outcome.began_unix_ms),
    );
    text.push_str(&head);
    properties(outcome, &mut text);
    for case in &cases {
        case.write(&seconds, &mut text);
    }
    text.push_str("  </testsuite>\n</testsuites>\n");
    text
}

fn cases(outcome: &Outcome) -> Vec<Case<'_>> {
    let of = |promise: Promise, key: Option<&KeyOutcome>| -> Vec<&Violation> {
        let name = key.map(|key| key.name.as_str());
        let fits = |violation: &&Violation| {
            violation.promise == promise && key.is_none_or(|_| violation.key.as_deref() == name)
        };
        outcome.violations.iter().filter(fits).collect()
    };
    let case = |class, name: &str, failures| Case { class, name: name.to_owned(), failures, said: None };
    // Build servers follow the history of a case by its name.
    let mut cases =
        vec![case("safety", "nothing happened that must never happen", of(Promise::Safety, None))];
    for key in &outcome.keys {
        let name = format!("key {} signs again after healing", key.name);
        cases.push(case("liveness", &name, of(Promise::Liveness, Some(key))));
    }
    // Liveness violations that belong to no key of the list.
    let known =
        |violation: &&Violation| outcome.keys.iter().any(|key| violation.key.as_ref() == Some(&key.name));
    let others = of(Promise::Liveness, None).into_iter().filter(|violation| !known(violation)).collect();
    cases.push(case("liveness", "the cluster recovers after healing", others));
    cases.push(case("evidence", "enough happened, and all of it is on record", of(Promise::Evidence, None)));
    let ends: Vec<String> = outcome
        .unexpected_ends
        .iter()
        .map(|end| format!("{} ended at {}:\n{}", end.process, moment(end.at_ms), end.log))
        .collect();
    cases[0].said = (!ends.is_empty()).then(|| ends.join("\n"));
    cases
}

impl Case<'_> {
    fn write(&self, seconds: &str, text: &mut String) {
        let Self { class, name, failures, said } = self;
        let open = format!(
            "    <testcase classname=\"interlock.{class}\" name=\"{}\" time=\"{seconds}\"",
            escape(name)
        );
        text.push_str(&open);
        if failures.is_empty() && said.is_none() {
            text.push_str("/>\n");
            return;
        }
        text.push_str(">\n");
        // The format allows one failure for each case. Its message is the first violation, its text has all of them.
        if let Some(first) = failures.first() {
            let message = first.text.lines().next().unwrap_or_default();
            let all: Vec<&str> = failures.iter().map(|violation| violation.text.as_str()).collect();
            let failure = format!(
                "      <failure type=\"{class}\" message=\"{}\">{}</failure>\n",
                escape(message),
                escape(&all.join("\n"))
            );
            text.push_str(&failure);
        }
        if let Some(said) = said {
            let out = format!("      <system-out>{}</system-out>\n", escape(said));
            text.push_str(&out);
        }
        text.push_str("    </testcase>\n");
    }
}

fn properties(outcome: &Outcome, text: &mut String) {
    let entries = [
        ("seed", outcome.seed.to_string()),
        ("replay", outcome.replay()),
        ("program", outcome.program.clone()),
        ("signatures", outcome.totals.signatures.to_string()),
        ("failovers", outcome.totals.failovers.to_string()),
        ("refusals", outcome.totals.refusals.to_string()),
    ];
    text.push_str("    <properties>\n");
    for (name, value) in entries {
        let _infallible = writeln!(text, "      <property name=\"{name}\" value=\"{}\"/>", escape(&value));
    }
    text.push_str("    </properties>\n");
}

pub(super) fn seconds(ms: u64) -> String {
    format!("{}.{:03}", ms / 1_000, ms % 1_000)
}

/// Such as `2026-11-24T12:40:54`. The format has no time zone, so this is UTC.
pub(crate) fn timestamp(unix_ms: u64) -> String {
    let seconds = i64::try_from(unix_ms / 1_000).unwrap_or(i64::MAX);
    let at = OffsetDateTime::from_unix_timestamp(seconds).unwrap_or(OffsetDateTime::UNIX_EPOCH);
    let (date, time) = (at.date(), at.time());
    format!("{date}T{:02}:{:02}:{:02}", time.hour(), time.minute(), time.second())
}
