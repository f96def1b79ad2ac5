//! How long the stages of approvals take, from the nodes' own metrics.
//!
//! The metrics of each node are read before and after a load. The difference, summed over all nodes, belongs to the
//! load. The values are means, because the metrics have only sums and counts. Stages overlap if the nodes work at the
//! same time, so their sum is not the total time.

use crate::error::BenchError;
use interlock_http::{Client, Request, Settings, StatusCode, TargetError};
use serde::Serialize;
use std::collections::BTreeMap;
use std::time::Duration;

/// Longest wait for one page.
const TIMEOUT: Duration = Duration::from_secs(5);
const PAGE_BYTES_MAX: usize = 16 * 1024 * 1024;

/// The stages in the order of an approval, with their histograms. A histogram may have further labels, such as the
/// peer. All its series count.
const STAGES: [(&str, &str, &str); 7] = [
    ("queue", "interlock_approval_stage_duration_seconds", "{stage=\"queue\"}"),
    ("encode", "interlock_approval_stage_duration_seconds", "{stage=\"encode\"}"),
    ("replicate", "interlock_append_duration_seconds", ""),
    ("fsync", "interlock_wal_fsync_duration_seconds", ""),
    ("apply", "interlock_apply_duration_seconds", ""),
    ("answer", "interlock_approval_stage_duration_seconds", "{stage=\"answer\"}"),
    ("whole", "interlock_approval_duration_seconds", ""),
];

/// One stage of the approvals of a load.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct Stage {
    pub stage: &'static str,
    /// How often it occurred. `fsync`, `apply` and `replicate` serve many approvals at once.
    pub count: u64,
    pub mean_us: f64,
}

/// The counters of the nodes at one time.
#[derive(Debug, Clone, Default)]
pub struct Counted {
    /// By series, summed over all nodes.
    sums: BTreeMap<String, f64>,
}

impl Counted {
    /// Reads the metrics pages of these nodes. The addresses are `host:port` of their HTTP listeners.
    ///
    /// # Errors
    /// If a node does not answer, or its answer has no metrics.
    pub async fn read(addresses: &[String]) -> Result<Self, BenchError> {
        let mut sums: BTreeMap<String, f64> = BTreeMap::new();
        for address in addresses {
            let wrong = |reason: String| BenchError::Metrics { address: address.clone(), reason };
            let page = page(address).await.map_err(wrong)?;
            for (series, value) in samples(&page) {
                *sums.entry(series.to_owned()).or_default() += value;
            }
        }
        Ok(Self { sums })
    }

    /// The stages since an earlier reading, without those that did not occur.
    #[must_use]
    pub fn since(&self, earlier: &Self) -> Vec<Stage> {
        let stage = |(stage, family, labels): &(&'static str, &str, &str)| {
            let grown = |part: &str| self.sum_of(family, part, labels) - earlier.sum_of(family, part, labels);
            let (count, seconds) = (grown("_count"), grown("_sum"));
            (count >= 1.0).then(|| Stage { stage, count: count as u64, mean_us: seconds / count * 1e6 })
        };
        STAGES.iter().filter_map(stage).collect()
    }

    /// The increase of a counter since an earlier reading, over all its series with this label. An empty label selects
    /// every series.
    #[must_use]
    pub fn grown(&self, earlier: &Self, family: &str, label: &str) -> f64 {
        let sum = |counted: &Self| -> f64 {
            let of_family = counted.sums.iter().filter(|(series, _)| {
                series.strip_prefix(family).is_some_and(|labels| {
                    (labels.is_empty() || labels.starts_with('{')) && labels.contains(label)
                })
            });
            of_family.map(|(_, value)| value).sum()
        };
        sum(self) - sum(earlier)
    }

    /// The value of one part of a histogram, over all its series. With labels, of exactly one series.
    fn sum_of(&self, family: &str, part: &str, labels: &str) -> f64 {
        let name = format!("{family}{part}");
        let is_it = |series: &str| match series.strip_prefix(&name) {
            Some(rest) if labels.is_empty() => rest.is_empty() || rest.starts_with('{'),
            Some(rest) => rest == labels,
            None => false,
        };
        self.sums.iter().filter(|(series, _)| is_it(series)).map(|(_, value)| value).sum()
    }
}

fn samples(page: &str) -> impl Iterator<Item = (&str, f64)> {
    let lines = page.lines().filter(|line| !line.starts_with('#'));
    lines.filter_map(|line| {
        line.rsplit_once(' ').and_then(|(series, value)| Some((series, value.parse().ok()?)))
    })
}

async fn page(address: &str) -> Result<String, String> {
    let settings = Settings {
        authorities: None,
        certificate: None,
        timeout: TIMEOUT,
        answer_bytes_max: PAGE_BYTES_MAX,
        reuse: false,
    };
    let target = format!("http://{address}").parse().map_err(|error: TargetError| error.to_string())?;
    let client = Client::new(target, &settings).map_err(|error| error.to_string())?;
    let answer = client.send(Request::get("/metrics")).await.map_err(|error| error.to_string())?;
    if answer.status != StatusCode::OK {
        return Err(format!("it answered {}", answer.status));
    }
    let page = answer.body.map_err(|error| error.to_string())?;
    String::from_utf8(page.into()).map_err(|_| "its page is no text".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpListener;

    const BEFORE: &str = "# TYPE interlock_wal_fsync_duration_seconds histogram\n\
        interlock_wal_fsync_duration_seconds_bucket{le=\"0.1\"} 4\n\
        interlock_wal_fsync_duration_seconds_sum 1\n\
        interlock_wal_fsync_duration_seconds_count 4\n\
        interlock_append_duration_seconds_sum{peer=\"2\"} 0\n\
        interlock_append_duration_seconds_count{peer=\"2\"} 0\n\
        interlock_approval_stage_duration_seconds_sum{stage=\"queue\"} 0\n\
        interlock_approval_stage_duration_seconds_count{stage=\"queue\"} 0\n";
    const AFTER: &str = "interlock_wal_fsync_duration_seconds_sum 1.5\n\
        interlock_wal_fsync_duration_seconds_count 6\n\
        interlock_append_duration_seconds_sum{peer=\"2\"} 1\n\
        interlock_append_duration_seconds_count{peer=\"2\"} 1\n\
        interlock_append_duration_seconds_sum{peer=\"3\"} 3\n\
        interlock_append_duration_seconds_count{peer=\"3\"} 1\n\
        interlock_approval_stage_duration_seconds_sum{stage=\"queue\"} 0\n\
        interlock_approval_stage_duration_seconds_count{stage=\"queue\"} 0\n";

    /// Two nodes with the same page. Each accepts one connection.
    async fn nodes(status: &'static str, page: &'static str) -> Vec<String> {
        let mut addresses = Vec::new();
        for _ in 0..2 {
            let listener = TcpListener::bind(("127.0.0.1", 0)).await.unwrap();
            addresses.push(listener.local_addr().unwrap().to_string());
            tokio::spawn(async move {
                let (mut stream, _) = listener.accept().await.unwrap();
                let mut asked = [0; 1024];
                let _asked = stream.read(&mut asked).await.unwrap();
                let answer = format!("HTTP/1.1 {status}\r\nConnection: close\r\n\r\n{page}");
                stream.write_all(answer.as_bytes()).await.unwrap();
            });
        }
        addresses
    }

    #[tokio::test]
    async fn the_stages_are_what_all_nodes_counted_meanwhile() {
        let before = Counted::read(&nodes("200 OK", BEFORE).await).await.unwrap();
        let after = Counted::read(&nodes("200 OK", AFTER).await).await.unwrap();
        let stages = after.since(&before);
        let names: Vec<(&str, u64)> = stages.iter().map(|stage| (stage.stage, stage.count)).collect();
        assert_eq!(names, [("replicate", 4), ("fsync", 4)], "nothing was queued");
        assert!((stages[0].mean_us - 2e6).abs() < 1.0 && (stages[1].mean_us - 0.25e6).abs() < 1.0);
        assert_eq!(after.since(&after), []);
        let grown = |label| after.grown(&before, "interlock_append_duration_seconds_count", label);
        assert_eq!((grown("peer=\"3\""), grown("")), (2.0, 4.0));
    }

    #[tokio::test]
    async fn a_page_that_is_refused_is_an_error_and_no_zero() {
        let refused = Counted::read(&nodes("401 Unauthorized", "").await).await.unwrap_err().to_string();
        assert!(refused.contains("401 Unauthorized"), "{refused}");
    }
}
