//! No process of a fleet may keep growing.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use interlock_testkit::process::Process;

use crate::world::fleet::{SDK_NODE, SdkChain};
use crate::world::{AGENT_PREFIX, PAIR_PREFIX, SIGNER_NAMES, Supervisor, World};

const SAMPLE_EVERY: Duration = Duration::from_secs(5);
/// In a shorter run, the caches and the log still fill.
const LEVEL_AFTER: Duration = Duration::from_mins(30);
/// Each node of the SDK chain grows with its blocks. This one shows how much without Interlock.
const CONTROL: &str = "an SDK node without Interlock";
const GUARD_NODES: &str = "guard nodes";
/// Processes whose name begins alike are judged together.
const GROUPS: [(&str, &str); 3] =
    [("guard-", GUARD_NODES), (PAIR_PREFIX, "signers of pairs"), (AGENT_PREFIX, "agents")];
/// A watermark journal is compacted at 64 MiB, and has some room ahead.
const JOURNAL_BYTES_MAX: u64 = 70 * 1024 * 1024;
const MEMORY: &str = "KiB of memory";
const DISK: &str = "KiB on disk";
const RESOURCES: [&str; 3] = [MEMORY, "descriptors", DISK];

/// What one process uses, in the order of [`RESOURCES`].
pub(super) struct Sample {
    /// Since the start of the run.
    at: Duration,
    /// A restart changes it.
    process_id: u32,
    /// Or its group.
    process: String,
    used: [u64; 3],
}

/// Measures all processes until the supervisor stops.
pub(super) fn sample(world: &World, supervisor: &Supervisor) -> Vec<Sample> {
    let mut samples = Vec::new();
    while !supervisor.is_over() {
        let mut add = |process: &str, id: Option<u32>, disk: &Path| {
            let Some(process_id) = id else { return };
            let Some(used) = usage(process_id, disk) else { return };
            samples.push(Sample { at: world.began.elapsed(), process_id, process: process.to_owned(), used });
        };
        for station in world.stations() {
            let group = GROUPS.iter().find(|(start, _)| station.name.starts_with(start));
            let process = group.map_or(station.name.as_str(), |(_, group)| group);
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

/// The values of one resource of one process, each with the time for which it could grow.
type Series = Vec<(Duration, u64)>;

/// A restart frees memory and descriptors, and caches then fill again. So these two grow with the age of a process.
/// Disks grow with the time of the run, and so do guard nodes: they load their state again.
fn series(samples: &[Sample]) -> BTreeMap<(&str, &'static str), Series> {
    let mut all = BTreeMap::<_, Series>::new();
    let mut first_seen = BTreeMap::new();
    for sample in samples {
        let started = *first_seen.entry((&sample.process, sample.process_id)).or_insert(sample.at);
        let age = sample.at.saturating_sub(started);

        for (resource, used) in RESOURCES.into_iter().zip(sample.used) {
            let survives_restart = resource == DISK || sample.process == GUARD_NODES;
            let time = if survives_restart { sample.at } else { age };
            all.entry((sample.process.as_str(), resource)).or_default().push((time, used));
        }
    }
    all
}

/// The longest time of a series, and the values in the second and in the last third of it.
fn split(series: &Series) -> (Duration, [Vec<u64>; 2]) {
    let longest = series.iter().map(|(time, _)| *time).max().unwrap_or_default();
    let third = |number: u32| {
        let is_within = |time: Duration| time > longest * number / 3 && time <= longest * (number + 1) / 3;
        series.iter().filter(|(time, _)| is_within(*time)).map(|(_, used)| *used).collect()
    };
    (longest, [third(1), third(2)])
}

/// Names each resource whose median in the last third of its time is over a quarter above that of the second third.
/// A node of the SDK chain is compared with [`CONTROL`] instead. The memory of a signer is compared with that of the
/// largest signer, because it needs more once it has held their leases.
///
/// Peaks are only reported. They depend on which faults a period has, and on when the log adds a file.
pub(super) fn growth(samples: &[Sample], duration: Duration, say: &dyn Fn(&str)) -> Vec<String> {
    let thirds: BTreeMap<_, _> =
        series(samples).iter().map(|(name, series)| (*name, split(series))).collect();

    let mut growing = Vec::new();
    for (&(process, resource), (longest, [second, last])) in &thirds {
        let (Some(early), Some(late)) = (median(second), median(last)) else {
            growing.push(format!("{process}: too few samples of its {resource}"));
            continue;
        };
        let minutes = longest.as_secs() / 60;
        let text =
            format!("{process}: {early} {resource}, and {late} in the last third of {minutes} minutes");
        let peak = second.iter().chain(last).fold(0, |peak, used| peak.max(*used));
        say(&format!("{text}; at most {peak}"));

        let usual = match thirds.get(&(CONTROL, resource)) {
            Some((_, [_, of_control])) if process == CONTROL || process.ends_with(SDK_NODE) => {
                median(of_control)
            }
            _ if resource == MEMORY && SIGNER_NAMES.contains(&process) => {
                let signers = SIGNER_NAMES.iter().filter_map(|signer| thirds.get(&(*signer, resource)));
                signers.filter_map(|(_, [of_signer, _])| median(of_signer)).max()
            }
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
            process_id: 1,
            process: "alpha".to_owned(),
            used: [minute.min(20), 10 + minute, 7],
        };
        let samples: Vec<Sample> = (0..=90).map(at).collect();
        let found = growth(&samples, Duration::from_mins(90), &|_| ());
        assert_eq!(found, ["alpha: 56 descriptors, and 86 in the last third of 90 minutes"]);
    }

    /// A guard node can have a third file of its log for a moment, and needs more memory after a power cut.
    #[test]
    fn a_burst_at_any_time_is_no_leak_and_hides_none() {
        for start in 0..=90 {
            for (each_minute, leaks) in [(0, 0), (1, 1), (10, 1)] {
                let at = |minute: u64| {
                    let burst = if (start..start + 3).contains(&minute) { 1_000 } else { 0 };
                    let used = [50 + each_minute * minute + burst, 40, 7];
                    let at = Duration::from_mins(minute);
                    Sample { at, process_id: 1, process: "guard nodes".to_owned(), used }
                };
                let samples: Vec<Sample> = (0..=90).map(at).collect();
                let found = growth(&samples, Duration::from_mins(90), &|_| ());
                assert_eq!(found.len(), leaks, "burst at {start}, {each_minute} more each minute: {found:?}");
            }
        }
    }

    /// Bug: a signer that had just restarted was compared with an older one.
    #[test]
    fn a_restart_is_no_leak_and_hides_none() {
        for restarts in
            (0..90).step_by(3).flat_map(|first| (first..90).step_by(3).map(move |then| [first, then]))
        {
            for (memory_each_minute, disk_each_minute, leaks) in [(0, 0, 0), (100, 0, 1), (0, 1, 1)] {
                let at = |minute: u64| {
                    let started = restarts.into_iter().filter(|start| *start <= minute).max().unwrap_or(0);
                    let age = minute - started;
                    let caches = 3 * age.min(25);
                    Sample {
                        at: Duration::from_mins(minute),
                        process_id: u32::try_from(started).unwrap(),
                        process: "gamma".to_owned(),
                        used: [130 + caches + memory_each_minute * age, 40, 7 + disk_each_minute * minute],
                    }
                };
                let samples: Vec<Sample> = (0..=90).map(at).collect();
                let found = growth(&samples, Duration::from_mins(90), &|_| ());
                assert_eq!(found.len(), leaks, "restarts at {restarts:?}: {found:?}");
            }
        }
    }

    #[test]
    fn a_standby_may_grow_only_to_the_size_of_a_holder() {
        for (as_holder, leaks) in [([210, 30, 7], 0), ([270, 30, 7], 1), ([150, 40, 7], 1)] {
            let mut samples = Vec::new();
            for minute in 0..=90 {
                let at = Duration::from_mins(minute);
                let of_beta = if minute < 60 { [150, 30, 7] } else { as_holder };
                for (process, used) in [("alpha", [200, 40, 7]), ("beta", of_beta)] {
                    samples.push(Sample { at, process_id: 1, process: process.to_owned(), used });
                }
            }
            let found = growth(&samples, Duration::from_mins(90), &|_| ());
            assert_eq!(found.len(), leaks, "{found:?}");
        }
    }

    #[test]
    fn a_chain_node_may_grow_only_like_one_without_interlock() {
        let mut samples = Vec::new();
        for (process, each_minute) in [(CONTROL, 2), ("alpha-sdk-node", 2), ("beta-sdk-node", 3)] {
            samples.extend((0..=90).map(|minute| Sample {
                at: Duration::from_mins(minute),
                process_id: 1,
                process: process.to_owned(),
                used: [70 + each_minute * minute, 40, 7],
            }));
        }
        let found = growth(&samples, Duration::from_mins(90), &|_| ());
        assert_eq!(found, ["beta-sdk-node: 208 KiB of memory, and 298 in the last third of 90 minutes"]);
    }
}
