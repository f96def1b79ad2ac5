//! The one way to skip a test that cannot run on this machine.
//!
//! Rust's test harness has no such result, and prints "ok". So the reason is written past its output capture.
//! `cargo xtask test` reads that line, and counts the test as skipped.

use std::fmt::Display;
use std::io::Write as _;

const PREFIX: &str = "SKIPPED ";

/// Reports that the running test, or a part of it, cannot run here.
///
/// # Panics
/// If the report cannot be written, because the test would then look like a pass.
pub fn skip(reason: impl Display) {
    let thread = std::thread::current();
    let report = line(thread.name().unwrap_or("a test"), &reason.to_string());
    std::io::stderr().write_all(report.as_bytes()).expect("a skip is reported");
}

/// The reasons of all skips in the output of a test.
#[must_use]
pub fn skip_reasons(output: &str) -> Vec<&str> {
    let reports = output.lines().filter_map(|line| line.strip_prefix(PREFIX));
    reports.map(|report| report.split_once(": ").map_or(report, |(_, reason)| reason)).collect()
}

/// Begins with a line break, because the harness may have begun a line.
fn line(test: &str, reason: &str) -> String {
    format!("\n{PREFIX}{test}: {}\n", reason.trim().replace('\n', " "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_skip_is_found_in_the_output_with_its_whole_reason() {
        let output = format!("test a::b ... {}{}ok\n", line("a::b", "no Go: not\nfound"), line("a::b", ""));
        assert_eq!(skip_reasons(&output), ["no Go: not found", ""]);
        assert!(skip_reasons("test a::b ... ok\n").is_empty());
    }
}
