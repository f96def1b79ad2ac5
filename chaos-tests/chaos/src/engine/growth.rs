//! No process of a fleet may keep growing.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use crate::world::{Supervisor, World};

const SAMPLE_EVERY: Duration = Duration::from_secs(5);
/// Caches and the log need a third of this to reach their limits.
const LEVEL_AFTER: Duration = Duration::from_mins(30);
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
}
