//! What a process uses, as Linux counts it.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::Path;
use std::time::{Duration, Instant};

use crate::Outcome;

#[derive(Debug, Clone, Copy)]
pub(in crate::bench::failover) struct Usage {
    pub(in crate::bench::failover) processor: Duration,
    /// How often one of its threads has waited for something. A thread that only lost its processor does not count.
    pub(in crate::bench::failover) wake_ups: u64,
    /// `None`: the process has ended.
    pub(in crate::bench::failover) peak_memory_kib: Option<u64>,
    pub(in crate::bench::failover) within: Duration,
}

/// The counters of a process at one moment.
pub(super) struct Counters {
    process: u32,
    at: Instant,
    /// Nanoseconds on a processor and wake-ups, by thread.
    threads: BTreeMap<OsString, (u64, u64)>,
}

impl Counters {
    pub(super) fn of(process: u32) -> Outcome<Self> {
        let threads = read(process);
        if threads.is_empty() {
            return Err(format!("/proc/{process}/task has no scheduler statistics").into());
        }
        Ok(Self { process, at: Instant::now(), threads })
    }

    /// A thread that has ended meanwhile is not counted.
    pub(super) fn since(&self) -> Usage {
        let peak_memory_kib = number_in(format!("/proc/{}/status", self.process), "VmHWM:");
        let mut usage =
            Usage { processor: Duration::ZERO, wake_ups: 0, peak_memory_kib, within: self.at.elapsed() };
        for (thread, (nanos, wake_ups)) in read(self.process) {
            let before = self.threads.get(&thread).copied().unwrap_or_default();
            usage.processor += Duration::from_nanos(nanos.saturating_sub(before.0));
            usage.wake_ups += wake_ups.saturating_sub(before.1);
        }
        usage
    }
}

/// What the whole machine has sent to its disks. The counter of a process is of no use: it lacks the journal of the
/// file system, and counts a large folio in full for each small write.
pub(in crate::bench::failover) fn written_kib() -> Outcome<u64> {
    Ok(number_in("/proc/vmstat", "pgpgout").ok_or("/proc/vmstat has no pgpgout")?)
}

fn number_in(file: impl AsRef<Path>, label: &str) -> Option<u64> {
    let text = std::fs::read_to_string(file).ok()?;
    text.lines().find_map(|line| line.strip_prefix(label))?.split_whitespace().next()?.parse().ok()
}

fn read(process: u32) -> BTreeMap<OsString, (u64, u64)> {
    let threads = std::fs::read_dir(format!("/proc/{process}/task")).into_iter().flatten().flatten();
    let counters = |thread: std::fs::DirEntry| {
        let line = std::fs::read_to_string(thread.path().join("schedstat")).ok()?;
        let nanos = line.split_whitespace().next()?.parse().ok()?;
        let wake_ups = number_in(thread.path().join("status"), "voluntary_ctxt_switches:")?;
        Some((thread.file_name(), (nanos, wake_ups)))
    };
    threads.filter_map(counters).collect()
}
