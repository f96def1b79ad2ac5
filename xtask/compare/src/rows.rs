//! Rows of the result: as JSON exactly the agreed columns, as a table with the rest.

use interlock_bench::{Point, Series};
use serde::Serialize;

/// One line of the result.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub(crate) struct Row {
    pub(crate) clients: usize,
    pub(crate) fsync_extra_ms: u64,
    pub(crate) rtt_ms: u64,
    pub(crate) floor_p50_us: u64,
    pub(crate) etcd_p50_us: u64,
    pub(crate) interlock_p50_us: u64,
    pub(crate) etcd_ops: u64,
    pub(crate) interlock_ops: u64,
    #[serde(skip)]
    pub(crate) more: More,
}

/// What the table shows besides.
#[derive(Debug, Clone, Copy, PartialEq, Default)]
pub(crate) struct More {
    pub(crate) etcd_p99_us: u64,
    pub(crate) interlock_p99_us: u64,
    /// Syncs of all three members for each operation; `None`: not counted.
    pub(crate) etcd_syncs: Option<f64>,
    pub(crate) interlock_syncs: Option<f64>,
    /// Of callers in one process, which travel together; `None`: there was one.
    pub(crate) together_p50_us: Option<u64>,
    pub(crate) together_ops: Option<u64>,
    /// Of `--other-interlock`.
    pub(crate) other_p99_us: Option<u64>,
    pub(crate) other_ops: Option<u64>,
}

/// The middle of an odd number of values, the mean of the two middle ones of an even number.
pub(crate) fn median(values: &[f64]) -> Option<f64> {
    let mut sorted = values.to_vec();
    sorted.sort_by(f64::total_cmp);
    let middle = sorted.len() / 2;
    match sorted.len() {
        0 => None,
        length if length % 2 == 1 => Some(sorted[middle]),
        _ => Some((sorted[middle - 1] + sorted[middle]) / 2.0),
    }
}

const HEAD: [&str; 17] = [
    "clients",
    "fsync+ms",
    "rtt ms",
    "floor us",
    "etcd p50",
    "ours p50",
    "ratio",
    "etcd p99",
    "ours p99",
    "etcd/s",
    "ours/s",
    "etcd syncs/op",
    "ours syncs/op",
    "together p50",
    "together/s",
    "other p99",
    "other/s",
];

/// For people.
pub(crate) fn table(rows: &[Row]) -> String {
    let syncs = |count: Option<f64>| count.map_or_else(|| "-".to_owned(), |count| format!("{count:.2}"));
    let count = |count: Option<u64>| count.map_or_else(|| "-".to_owned(), |count| count.to_string());
    let cells = rows.iter().map(|row| {
        let ratio = row.interlock_p50_us as f64 / row.etcd_p50_us.max(1) as f64;
        [
            row.clients.to_string(),
            row.fsync_extra_ms.to_string(),
            row.rtt_ms.to_string(),
            row.floor_p50_us.to_string(),
            row.etcd_p50_us.to_string(),
            row.interlock_p50_us.to_string(),
            format!("{ratio:.2}"),
            row.more.etcd_p99_us.to_string(),
            row.more.interlock_p99_us.to_string(),
            row.etcd_ops.to_string(),
            row.interlock_ops.to_string(),
            syncs(row.more.etcd_syncs),
            syncs(row.more.interlock_syncs),
            count(row.more.together_p50_us),
            count(row.more.together_ops),
            count(row.more.other_p99_us),
            count(row.more.other_ops),
        ]
    });
    let lines: Vec<[String; 17]> = std::iter::once(HEAD.map(str::to_owned)).chain(cells).collect();
    let width = |column: usize| lines.iter().map(|line| line[column].len()).max().unwrap_or(0);
    let widths: Vec<usize> = (0..HEAD.len()).map(width).collect();
    let mut text = String::new();
    for line in &lines {
        let padded: Vec<String> =
            line.iter().zip(&widths).map(|(cell, width)| format!("{cell:>width$}")).collect();
        text.push_str(&padded.join("  "));
        text.push('\n');
    }
    text
}

/// One line for each system and each delay.
pub(crate) fn series(rows: &[Row]) -> Vec<Series> {
    let near: Vec<&Row> = rows.iter().filter(|row| row.rtt_ms == 0).collect();
    let mut extras: Vec<u64> = near.iter().map(|row| row.fsync_extra_ms).collect();
    extras.dedup();
    let line = |name: &str, extra: u64, point: fn(&Row) -> Point| Series {
        name: if extra == 0 { name.to_owned() } else { format!("{name}, +{extra} ms") },
        points: near.iter().filter(|row| row.fsync_extra_ms == extra).map(|row| point(row)).collect(),
    };
    extras
        .into_iter()
        .flat_map(|extra| {
            let etcd: fn(&Row) -> Point =
                |row| Point { per_second: row.etcd_ops as f64, latency_us: row.etcd_p50_us as f64 };
            let ours: fn(&Row) -> Point =
                |row| Point { per_second: row.interlock_ops as f64, latency_us: row.interlock_p50_us as f64 };
            [line("etcd", extra, etcd), line("interlock", extra, ours)]
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row() -> Row {
        Row {
            clients: 16,
            fsync_extra_ms: 2,
            rtt_ms: 0,
            floor_p50_us: 2100,
            etcd_p50_us: 5000,
            interlock_p50_us: 2500,
            etcd_ops: 3000,
            interlock_ops: 6000,
            more: More::default(),
        }
    }

    #[test]
    fn a_row_of_json_has_exactly_the_agreed_columns() {
        assert_eq!(
            serde_json::to_string(&row()).unwrap(),
            r#"{"clients":16,"fsync_extra_ms":2,"rtt_ms":0,"floor_p50_us":2100,"etcd_p50_us":5000,"#
                .to_owned()
                + r#""interlock_p50_us":2500,"etcd_ops":3000,"interlock_ops":6000}"#
        );
    }

    #[test]
    fn the_table_lines_up_and_says_what_was_not_counted() {
        let text = table(&[row()]);
        let lines: Vec<&str> = text.lines().collect();
        assert_eq!(lines.len(), 2);
        assert_eq!(lines[0].len(), lines[1].len());
        assert!(lines[1].contains("0.50") && lines[1].ends_with('-'), "{text}");
    }

    #[test]
    fn the_median_of_nothing_is_nothing() {
        assert_eq!(median(&[]), None);
        assert_eq!(median(&[3.0, 1.0, 2.0]), Some(2.0));
        assert_eq!(median(&[4.0, 1.0]), Some(2.5));
    }
}
