//! No process of a fleet may keep growing.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use interlock_testkit::process::Process;

use crate::world::fleet::{SDK_NODE, SdkChain};
use crate::world::{Supervisor, World};

const SAMPLE_EVERY: Duration = Duration::from_secs(5);
/// Caches and the log need a third of this to reach their limits.
const LEVEL_AFTER: Duration = Duration::from_mins(30);
/// Each node of the SDK chain grows with its blocks. This one shows how much without Interlock.
const CONTROL: &str = "an SDK node without Interlock";
/// A watermark journal is compacted at 64 MiB, and has some room ahead.
const JOURNAL_BYTES_MAX: u64 = 70 * 1024 * 1024;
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
        let mut add = |process: &str, id: Option<u32>, disk: &Path| {
            let (at, process) = (world.began.elapsed(), process.to_owned());
            samples.extend(id.and_then(|id| usage(id, disk)).map(|used| Sample { at, process, used }));
        };
        for station in world.stations() {
            let process = if station.name.starts_with("guard-") { "guard nodes" } else { &station.name };
            add(process, station.process_id(), &station.disk_root);
        }
        if let Some(node) = world.fleet.sdk.as_ref().map(SdkChain::unguarded_node) {
            add(CONTROL, node.process.as_ref().map(Process::id), &node.home.join("config"));
        }
        std::thread::sleep(SAMPLE_EVERY);
    }
    samples
}

/// `None`: the process has just ended.
fn usage(id: u32, disk: &Path) -> Option<[u64; 3]> {
    let status = std::fs::read_to_string(format!("/proc/{id}/status")).ok()?;
    // Without the pages of files: the kernel takes them back, which can hide a leak.
    let memory = status.split_once("RssAnon:")?.1.split_whitespace().next()?.parse().ok()?;
    let descriptors = std::fs::read_dir(format!("/proc/{id}/fd")).ok()?.count() as u64;
    Some([memory, descriptors, bytes_below(disk) / 1024])
}

/// The audit trail and a journal need hours to reach their own limits. Only what a journal has beyond its limit counts.
fn bytes_below(directory: &Path) -> u64 {
    let entries = std::fs::read_dir(directory).into_iter().flatten().flatten();
    let counted = entries.filter(|entry| !entry.file_name().to_string_lossy().starts_with("audit"));
    let bytes = counted.filter_map(|entry| {
        let file = entry.metadata().ok()?;
        let path = entry.path();
        let allowed = if path.extension().is_some_and(|it| it == "journal") { JOURNAL_BYTES_MAX } else { 0 };
        Some(if file.is_dir() { bytes_below(&path) } else { file.len().saturating_sub(allowed) })
    });
    bytes.sum()
}

/// Names each resource whose median in the last third of the run is more than a quarter above that of the second third.
/// A node of the SDK chain is compared with [`CONTROL`] instead.
///
/// Peaks are only reported. They depend on which faults a period has, and on when the log adds a file.
pub(super) fn growth(samples: &[Sample], duration: Duration, say: &dyn Fn(&str)) -> Vec<String> {
    let mut thirds: BTreeMap<_, [Vec<u64>; 2]> = BTreeMap::new();
    for sample in samples.iter().filter(|sample| sample.at > duration / 3) {
        for (resource, used) in RESOURCES.into_iter().zip(sample.used) {
            let [second, last] = thirds.entry((sample.process.as_str(), resource)).or_default();
            let third = if sample.at > duration * 2 / 3 { last } else { second };
            third.push(used);
        }
    }

    let mut growing = Vec::new();
    for (&(process, resource), [second, last]) in &thirds {
        let (Some(early), Some(late)) = (median(second), median(last)) else {
            growing.push(format!("{process}: its {resource} are not known for both thirds of the run"));
            continue;
        };
        let text = format!("{process}: {early} {resource}, and {late} in the last third of the run");
        let peak = second.iter().chain(last).fold(0, |peak, used| peak.max(*used));
        say(&format!("{text}; at most {peak}"));

        let usual = match thirds.get(&(CONTROL, resource)) {
            Some([_, of_control]) if process == CONTROL || process.ends_with(SDK_NODE) => median(of_control),
            _ => Some(early),
        };
        if usual.is_none_or(|usual| late > usual + usual / 4) {
            growing.push(text);
        }
    }
    if duration < LEVEL_AFTER {
        say("growth is not judged: that needs a run of 30 minutes");
        return Vec::new();
    }
    growing
}

fn median(values: &[u64]) -> Option<u64> {
    let mut sorted = values.to_vec();
    sorted.sort_unstable();
    sorted.get(sorted.len() / 2).copied()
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
        assert_eq!(found, ["alpha: 56 descriptors, and 86 in the last third of the run"]);
    }

    /// A guard node can have a third file of its log for a moment, and needs more memory after a power cut.
    #[test]
    fn a_burst_at_any_time_is_no_leak_and_hides_none() {
        for start in 0..=90 {
            for (each_minute, leaks) in [(0, 0), (1, 1), (10, 1)] {
                let at = |minute: u64| {
                    let burst = if (start..start + 3).contains(&minute) { 1_000 } else { 0 };
                    let used = [50 + each_minute * minute + burst, 40, 7];
                    Sample { at: Duration::from_mins(minute), process: "guard nodes".to_owned(), used }
                };
                let samples: Vec<Sample> = (0..=90).map(at).collect();
                let found = growth(&samples, Duration::from_mins(90), &|_| ());
                assert_eq!(found.len(), leaks, "burst at {start}, {each_minute} more each minute: {found:?}");
            }
        }
    }

    #[test]
    fn a_chain_node_may_grow_only_like_one_without_interlock() {
        let mut samples = Vec::new();
        for (process, each_minute) in [(CONTROL, 2), ("alpha-sdk-node", 2), ("beta-sdk-node", 3)] {
            samples.extend((0..=90).map(|minute| Sample {
                at: Duration::from_mins(minute),
                process: process.to_owned(),
                used: [70 + each_minute * minute, 40, 7],
            }));
        }
        let found = growth(&samples, Duration::from_mins(90), &|_| ());
        assert_eq!(found, ["beta-sdk-node: 208 KiB of memory, and 298 in the last third of the run"]);
    }
}
