//! What a run with the program of a chain found. Programs rely on the JSON names.

use std::fmt;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use interlock_testkit::process::run_to_end;
use serde::Serialize;

use super::world::now_unix_ns;
use super::{Plan, STEPS, Step};
use crate::{ChaosError, Verdict};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Status {
    Works,
    /// The chain has no such thing.
    Absent,
    Unknown,
    Fails,
    /// The key has signed twice.
    Unsafe,
}

impl fmt::Display for Status {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.pad(match self {
            Self::Works => "works",
            Self::Absent => "absent",
            Self::Unknown => "UNKNOWN",
            Self::Fails => "FAILS",
            Self::Unsafe => "UNSAFE",
        })
    }
}

/// The result of one step.
#[derive(Debug, Clone, Serialize)]
pub struct Finding {
    pub step: &'static str,
    pub result: Status,
    /// What was seen. It can quote the log of a node.
    pub text: String,
    pub remedy: Option<String>,
}

impl Finding {
    pub(super) fn new(step: &'static str, result: Status, text: &str) -> Self {
        Self { step, result, text: without_colors(text.trim_end()), remedy: None }
    }

    pub(super) fn with_remedy(self, remedy: &str) -> Self {
        Self { remedy: Some(remedy.to_owned()), ..self }
    }

    /// The line that says most: a quoted error, the end of another quoted log, or the first line.
    #[must_use]
    pub fn headline(&self) -> &str {
        let mut lines = self.text.lines();
        let first = lines.next().unwrap_or_default();
        let is_error = |line: &&str| ["error", "Error", "panic"].iter().any(|start| line.starts_with(start));
        let last = lines.clone().next_back().filter(|_| first.ends_with(':'));
        lines.find(is_error).or(last).unwrap_or(first)
    }

    #[must_use]
    pub fn is_good(&self) -> bool {
        matches!(self.result, Status::Works | Status::Absent)
    }
}

/// Nodes also color a log that goes to a file.
fn without_colors(text: &str) -> String {
    let mut parts = text.split("\u{1b}[");
    let first = parts.next().unwrap_or_default().to_owned();
    parts.fold(first, |plain, part| plain + part.split_once('m').map_or(part, |(_, rest)| rest))
}

#[derive(Debug, Clone, Serialize)]
pub struct ChainOutcome {
    pub verdict: Verdict,
    /// The program of the chain.
    pub chain_program: PathBuf,
    /// The version of Interlock.
    pub program: String,
    pub began_unix_ms: u64,
    pub duration_ms: u64,
    pub steps: Vec<Finding>,
    /// The directory with the logs and the state of all processes.
    pub kept: Option<PathBuf>,
}

impl ChainOutcome {
    pub(super) fn begin(plan: &Plan) -> Result<Self, ChaosError> {
        Ok(Self {
            verdict: Verdict::Unproven,
            chain_program: plan.program.clone(),
            program: run_to_end(Command::new(&plan.interlock).arg("--version"))?.trim().to_owned(),
            began_unix_ms: now_unix_ns() / 1_000_000,
            duration_ms: 0,
            steps: Vec::new(),
            kept: None,
        })
    }

    /// Adds the planned steps that have no finding, and sets the verdict.
    pub(super) fn end(&mut self, duration: Duration, planned: impl Iterator<Item = &'static str>) {
        for name in planned {
            if self.steps.iter().all(|finding| finding.step != name) {
                self.steps.push(Finding::new(name, Status::Unknown, "not tried"));
            }
        }
        self.duration_ms = u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
        self.verdict = match self.worst().map(|finding| finding.result) {
            None => Verdict::Good,
            Some(Status::Unsafe) => Verdict::Unsafe,
            Some(Status::Fails) => Verdict::NotLive,
            Some(_) => Verdict::Unproven,
        };
    }

    /// The first finding of the worst kind. `None`: all are good.
    #[must_use]
    pub fn worst(&self) -> Option<&Finding> {
        let first = |result| self.steps.iter().find(|finding| finding.result == result);
        [Status::Unsafe, Status::Fails, Status::Unknown].into_iter().find_map(first)
    }

    #[must_use]
    pub fn summary(&self) -> &'static str {
        let is_tried = |step: &Step| step.needs_split_key || self.steps.iter().any(|it| it.step == step.name);
        match self.verdict {
            Verdict::Good if !STEPS.iter().all(is_tried) => "the chosen steps work",
            Verdict::Good => "works with Interlock",
            Verdict::Unsafe => "UNSAFE: the key has signed twice",
            Verdict::NotLive => "a step FAILS",
            Verdict::Unproven => "UNKNOWN: a step could not be judged",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NAMES: [&str; 3] = ["first", "second", "third"];

    fn verdict(results: &[Status]) -> Verdict {
        let steps = NAMES.iter().zip(results).map(|(name, result)| Finding::new(name, *result, ""));
        let mut outcome = ChainOutcome {
            verdict: Verdict::Good,
            chain_program: PathBuf::new(),
            program: String::new(),
            began_unix_ms: 0,
            duration_ms: 0,
            steps: steps.collect(),
            kept: None,
        };
        outcome.end(Duration::ZERO, NAMES.into_iter());
        outcome.verdict
    }

    #[test]
    fn the_worst_step_decides_and_one_that_was_not_tried_is_never_good() {
        use Status::{Absent, Fails, Unknown, Unsafe, Works};
        assert_eq!(verdict(&[Works, Absent, Works]), Verdict::Good);
        assert_eq!(verdict(&[Works, Works]), Verdict::Unproven);
        assert_eq!(verdict(&[Unknown, Fails]), Verdict::NotLive);
        assert_eq!(verdict(&[Fails, Unknown, Unsafe]), Verdict::Unsafe);
    }

    #[test]
    fn the_headline_is_the_cause() {
        for text in
            ["cause\nmore", "it failed:\nearlier\ncause", "\"split\" failed (1)\nwarning\nerror: cause\nhint"]
        {
            assert!(Finding::new("a", Status::Fails, text).headline().ends_with("cause"), "{text}");
        }
    }

    #[test]
    fn a_quoted_log_loses_only_its_colors() {
        let finding =
            Finding::new("a", Status::Fails, "\u{1b}[90m9:00\u{1b}[0m \u{1b}[1;31mERR\u{1b}[0m m[1]\n");
        assert_eq!(finding.text, "9:00 ERR m[1]");
    }
}
