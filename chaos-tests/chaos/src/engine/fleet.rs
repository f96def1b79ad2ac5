//! Two promises to a fleet: each node reports the uptime of the chains, and nothing keeps growing.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::Duration;

use interlock_testkit::json;
use interlock_testkit::process::RunError;
use serde_json::Value;

use crate::error::ChaosError;
use crate::world::{Supervisor, World};

const SAMPLE_EVERY: Duration = Duration::from_secs(5);
/// Caches and the log need a third of this to reach their limits.
const LEVEL_AFTER: Duration = Duration::from_mins(30);
/// A block is in the reports of all nodes after this time.
const REPORTED_AFTER: Duration = Duration::from_secs(15);
const RESOURCES: [&str; 3] = ["KiB of memory", "descriptors", "KiB on disk"];

/// What one process uses, in the order of [`RESOURCES`].
pub(super) struct Sample {
    at: Duration,
    /// All guard nodes have one name, because they replace each other.
    process: String,
    used: [u64; 3],
}

/// Measures all processes until the supervisor stops.
pub(super) fn sample(world: &World, supervisor: &Supervisor) -> Vec<Sample> {
    let mut samples = Vec::new();
    while !supervisor.is_over() {
        for station in world.stations() {
            let process = if station.name.starts_with("guard-") { "guard nodes" } else { &station.name };
            let used = station.process_id().and_then(|id| usage(id, &station.disk_root));
            samples.extend(used.map(|used| Sample {
                at: world.began.elapsed(),
                process: process.to_owned(),
                used,
            }));
        }
        std::thread::sleep(SAMPLE_EVERY);
    }
    samples
}

/// `None`: the process has just ended.
fn usage(id: u32, disk: &Path) -> Option<[u64; 3]> {
    let status = std::fs::read_to_string(format!("/proc/{id}/status")).ok()?;
    let memory = status.split_once("VmRSS:")?.1.split_whitespace().next()?.parse().ok()?;
    let descriptors = std::fs::read_dir(format!("/proc/{id}/fd")).ok()?.count() as u64;
    Some([memory, descriptors, bytes_below(disk) / 1024])
}

/// Without the audit trail, which needs hours to reach its own limit.
fn bytes_below(directory: &Path) -> u64 {
    let entries = std::fs::read_dir(directory).into_iter().flatten().flatten();
    let counted = entries.filter(|entry| !entry.file_name().to_string_lossy().starts_with("audit"));
    let bytes = counted.filter_map(|entry| {
        let file = entry.metadata().ok()?;
        Some(if file.is_dir() { bytes_below(&entry.path()) } else { file.len() })
    });
    bytes.sum()
}

/// Names each resource whose peak in the last third of the run is more than a quarter above its earlier peak.
pub(super) fn growth(samples: &[Sample], duration: Duration, say: &dyn Fn(&str)) -> Vec<String> {
    let mut peaks: BTreeMap<_, [u64; 2]> = BTreeMap::new();
    for sample in samples {
        for (resource, used) in RESOURCES.into_iter().zip(sample.used) {
            let [early, late] = peaks.entry((&sample.process, resource)).or_default();
            let peak = if sample.at > duration * 2 / 3 { late } else { early };
            *peak = used.max(*peak);
        }
    }

    let mut growing = Vec::new();
    for ((process, resource), [early, late]) in peaks {
        let text = format!("{process}: {early} {resource}, and {late} in the last third of the run");
        say(&text);
        if late > early + early / 4 {
            growing.push(text);
        }
    }
    if duration < LEVEL_AFTER {
        say("growth is not judged: that needs a run of 30 minutes");
        return Vec::new();
    }
    growing
}

/// Names each difference between the report of a node and the commits of a chain.
pub(super) fn wrong_reports(world: &World) -> Vec<String> {
    let chains: Vec<_> = world.chains.iter().map(|chain| chain.rpc.missed()).collect();
    std::thread::sleep(REPORTED_AFTER);

    let members = (1..).zip(&world.nodes).filter(|(_, node)| node.is_wanted());
    members
        .flat_map(|(id, _)| compare(world, id, &chains).unwrap_or_else(|error| vec![error.to_string()]))
        .collect()
}

fn compare(world: &World, node: u64, chains: &[(Vec<i64>, i64)]) -> Result<Vec<String>, ChaosError> {
    let line = format!("audit report --node {node} --from 2020-01-01 --to 2200-01-01 --output json");
    let report: Value = match world.operate(&line.split(' ').collect::<Vec<_>>()) {
        // The exit code says that the period has not ended.
        Ok(stdout) | Err(ChaosError::Command(RunError::Failed { stdout, .. })) => {
            serde_json::from_str(&stdout).unwrap_or_default()
        }
        Err(error) => return Err(error),
    };
    let uptimes = json::array(&report, "/uptime")?;
    let mut wrong = Vec::new();
    for (key, (missed, last)) in world.keys.iter().zip(chains) {
        let uptime = uptimes.iter().find(|uptime| uptime["key_name"] == *key.name).unwrap_or(&Value::Null);
        wrong.extend(
            difference(uptime, missed, *last)
                .map(|text| format!("the report of guard-{node} about {} {text}", key.name)),
        );
    }
    Ok(wrong)
}

/// Compares the blocks from the key's first vote up to `last`. The chain goes on, so the report can have later ones.
fn difference(uptime: &Value, missed: &[i64], last: i64) -> Option<String> {
    let first = (1..).find(|height| !missed.contains(height))?;
    let counts = |height: &i64| (first..=last).contains(height);
    let gaps = uptime["gaps"].as_array().into_iter().flatten();
    let gaps = gaps.filter_map(|gap| Some(gap["heights"][0].as_i64()?..=gap["heights"][1].as_i64()?));
    let of_report: BTreeSet<i64> = gaps.flatten().filter(counts).collect();
    let of_chain: BTreeSet<i64> = missed.iter().copied().filter(counts).collect();
    if of_report != of_chain {
        return Some(format!("lacks the votes {of_report:?}, but the chain {of_chain:?}"));
    }

    let (reported, signed) = (&uptime["blocks"]["signed"], last - missed.len() as i64);
    (reported.as_i64() < Some(signed))
        .then(|| format!("has {reported} signed blocks, but the chain {signed}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_leak_is_named_and_a_cache_that_fills_is_not() {
        let at = |minute: u64| Sample {
            at: Duration::from_mins(minute),
            process: "alpha".to_owned(),
            used: [minute.min(20), 10 + minute, 7],
        };
        let samples: Vec<Sample> = (0..=90).map(at).collect();
        let found = growth(&samples, Duration::from_mins(90), &|_| ());
        assert_eq!(found, ["alpha: 70 descriptors, and 100 in the last third of the run"]);
    }

    #[test]
    fn a_report_must_have_the_gaps_and_the_votes_of_the_chain() {
        let uptime = serde_json::json!({"blocks": {"signed": 7}, "gaps": [{"heights": [5, 6]}]});
        assert_eq!(difference(&uptime, &[1, 5, 6], 10), None);
        for (missed, last) in [(&[1, 5][..], 10), (&[1, 5, 6, 7], 10), (&[1, 5, 6], 11)] {
            assert!(difference(&uptime, missed, last).is_some(), "{missed:?}");
        }
        assert!(difference(&Value::Null, &[], 10).is_some());
    }
}
