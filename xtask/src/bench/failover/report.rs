//! The rows of the report, and their text format.

use std::fmt::Write as _;
use std::time::Duration;

use interlock_testkit::percentile::percentile;
use serde::Serialize;

use super::budget::budget_ms;
use super::fault::Fault;
use super::strike::Run;

/// One fault with one round trip. The specification defines the names and their order.
#[derive(Debug, Serialize)]
pub(super) struct Row {
    fault: &'static str,
    rtt_ms: u64,
    rtt_measured_ms: f64,
    runs: usize,
    p50_ms: f64,
    p99_ms: f64,
    max_ms: f64,
    budget_ms: u64,
    /// Heights without a signature: median and maximum. Only with reserved windows. Without them, the chain of this
    /// benchmark advances faster than a real one, so the number would be meaningless.
    #[serde(skip_serializing_if = "Option::is_none")]
    heights_lost: Option<HeightsLost>,
}

/// See [`Row`].
#[derive(Debug, Serialize)]
struct HeightsLost {
    p50: u64,
    max: u64,
}

impl HeightsLost {
    fn of(runs: &[Run]) -> Self {
        let heights: Vec<u64> = runs.iter().map(|run| run.heights_lost).collect();
        let at = |percent| percentile(&heights, percent);
        Self { p50: at(50), max: at(100) }
    }
}

impl Row {
    pub(super) fn new(
        fault: Fault,
        rtt_ms: u64,
        rtt_measured: Duration,
        runs: &[Run],
        windows: bool,
    ) -> Self {
        let times: Vec<Duration> = runs.iter().map(|run| run.took).collect();
        Self {
            fault: fault.name(),
            rtt_ms,
            rtt_measured_ms: (rtt_measured.as_secs_f64() * 100_000.0).round() / 100.0,
            runs: times.len(),
            p50_ms: milliseconds(percentile(&times, 50)),
            p99_ms: milliseconds(percentile(&times, 99)),
            max_ms: milliseconds(percentile(&times, 100)),
            budget_ms: budget_ms(fault, rtt_ms),
            heights_lost: windows.then(|| HeightsLost::of(runs)),
        }
    }

    #[allow(clippy::cast_precision_loss, reason = "a budget is far below 2^52 ms")]
    fn is_within(&self) -> bool {
        self.p99_ms <= self.budget_ms as f64
    }
}

/// With one decimal.
fn milliseconds(time: Duration) -> f64 {
    (time.as_secs_f64() * 10_000.0).round() / 10.0
}

/// One line of progress.
pub(super) fn summary(runs: &[Run]) -> String {
    let times: Vec<Duration> = runs.iter().map(|run| run.took).collect();
    let HeightsLost { p50: lost_p50, max: lost_max } = HeightsLost::of(runs);
    let [p50, p99, max] = [50, 99, 100].map(|percent| milliseconds(percentile(&times, percent)));
    let count = times.len();
    format!(
        "x {count}: p50 {p50} ms, p99 {p99} ms, max {max} ms; heights lost {lost_p50}, at most {lost_max}"
    )
}

/// A Markdown table.
pub(super) fn table(rows: &[Row]) -> String {
    let mut text = String::from(
        "| fault | RTT asked | measured | runs | p50 ms | p99 ms | max ms | budget ms | p99 within |\n\
         |---|---|---|---|---|---|---|---|---|\n",
    );
    for row in rows {
        let Row { fault, rtt_ms, rtt_measured_ms, runs, p50_ms, p99_ms, max_ms, budget_ms, .. } = row;
        let within = if row.is_within() { "yes" } else { "no" };
        let _infallible = writeln!(
            text,
            "| {fault} | {rtt_ms} ms | {rtt_measured_ms} ms | {runs} | {p50_ms} | {p99_ms} | {max_ms} | {budget_ms} \
             | {within} |"
        );
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(times_ms: &[u64]) -> Row {
        let run = |took_ms: &u64| Run { took: Duration::from_millis(*took_ms), heights_lost: 1 };
        let runs: Vec<Run> = times_ms.iter().map(run).collect();
        Row::new(Fault::SignerKilled, 1, Duration::from_micros(1_057), &runs, false)
    }

    #[test]
    fn a_row_has_the_agreed_fields_in_the_agreed_order() {
        assert_eq!(
            serde_json::to_string(&row(&[100, 300, 200])).unwrap(),
            r#"{"fault":"signer_killed","rtt_ms":1,"rtt_measured_ms":1.06,"runs":3,"p50_ms":200.0,"p99_ms":300.0,"max_ms":300.0,"budget_ms":250}"#
        );
    }

    #[test]
    fn percentiles_are_times_that_were_measured() {
        let hundred: Vec<Duration> = (1..=100).map(Duration::from_millis).collect();
        assert_eq!([50, 99, 100].map(|percent| percentile(&hundred, percent).as_millis()), [50, 99, 100]);
        assert_eq!(percentile(&hundred[..50], 99).as_millis(), 50);
        assert!(row(&[250]).is_within() && !row(&[251]).is_within());
        assert!(
            table(&[row(&[251])])
                .contains("| signer_killed | 1 ms | 1.06 ms | 1 | 251 | 251 | 251 | 250 | no |")
        );
    }
}
