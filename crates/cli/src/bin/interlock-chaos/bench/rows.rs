//! The rows that `interlock bench` shows.

use interlock_bench::{BenchError, Measured, Point, Quantiles, Series, Stage};
use interlock_cli::tools::{self, CliError, OutputFormat};
use serde::Serialize;

#[derive(Debug, Serialize)]
pub(crate) struct Row {
    /// The kind of load.
    load: &'static str,
    /// Number of callers; in a burst, number of keys.
    clients: u32,
    /// Calls that were due each second. Absent in bursts, and if callers wait for each answer.
    #[serde(skip_serializing_if = "Option::is_none")]
    due_per_second: Option<u32>,
    per_second: f64,
    approved: u64,
    failed: u64,
    #[serde(flatten)]
    latency: Quantiles,
    /// Where the time went; empty when no node was asked.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) stages: Vec<Stage>,
}

pub(crate) fn row(
    load: &'static str,
    clients: u32,
    due_per_second: Option<u32>,
    measured: Measured,
) -> Result<Row, BenchError> {
    if let Some(first) = &measured.first_failure {
        tools::note(&format!("{} calls failed; the first: {first}", measured.failed));
    }
    let measured = measured.succeeded()?;
    let (approved, failed) = (measured.latencies.count(), measured.failed);
    let nothing = || BenchError::NothingSucceeded { failed, first: String::new() };
    let latency = measured.latencies.quantiles().ok_or_else(nothing)?;
    let (per_second, stages) = (measured.per_second(), Vec::new());
    Ok(Row { load, clients, due_per_second, per_second, approved, failed, latency, stages })
}

pub(crate) fn series(rows: &[Row]) -> Vec<Series> {
    let line = |name: &str, latency: fn(&Quantiles) -> f64| Series {
        name: name.to_owned(),
        points: rows
            .iter()
            .map(|row| Point { per_second: row.per_second, latency_us: latency(&row.latency) })
            .collect(),
    };
    vec![line("p50", |found| found.p50_us), line("p99", |found| found.p99_us)]
}

pub(crate) fn show(format: OutputFormat, rows: &[Row]) -> Result<(), CliError> {
    if format == OutputFormat::Json {
        return rows.iter().try_for_each(|row| tools::show(format, row, |_| String::new()));
    }
    let head =
        ["LOAD", "CLIENTS", "DUE/S", "DONE/S", "FAILED", "P50 US", "P90 US", "P99 US", "P99.9 US", "MAX US"];
    let cells = rows.iter().map(|row| {
        let Quantiles { p50_us, p90_us, p99_us, p999_us, max_us, .. } = row.latency;
        let due = row.due_per_second.map_or_else(|| "-".to_owned(), |due| due.to_string());
        // Approvals inside a window take less than a microsecond.
        let [p50, p90, p99, p999, max] = [p50_us, p90_us, p99_us, p999_us, max_us]
            .map(|us| format!("{us:.*}", usize::from(p50_us < 10.0)));
        let (clients, failed) = (row.clients.to_string(), row.failed.to_string());
        let rate = format!("{:.0}", row.per_second);
        [row.load.to_owned(), clients, due, rate, failed, p50, p90, p99, p999, max]
    });
    tools::data(&tools::table(head, cells))?;
    let stages = rows.iter().flat_map(|row| row.stages.iter().map(move |stage| (row, stage)));
    let cells: Vec<[String; 4]> = stages
        .map(|(row, Stage { stage, count, mean_us })| {
            let load = row.due_per_second.map_or_else(|| row.load.to_owned(), |due| due.to_string());
            [load, (*stage).to_owned(), count.to_string(), format!("{mean_us:.0}")]
        })
        .collect();
    if cells.is_empty() {
        return Ok(());
    }
    tools::data(&tools::table(["LOAD", "STAGE", "TIMES", "MEAN US"], cells))
}
