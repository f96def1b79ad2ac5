//! Servers as processes, with the syncs that they make.

use crate::Outcome;
use crate::site::Site;
use crate::slow_sync::{self, Syncs};
use interlock_testkit::process::Process;
use std::path::{Path, PathBuf};

/// How a guard node's memory is managed where it is installed (`deploy/systemd/interlock-node.service`). etcd has an
/// allocator of its own, and passes them by.
const MEMORY: [(&str, &str); 3] =
    [("MALLOC_ARENA_MAX", "2"), ("MALLOC_MMAP_THRESHOLD_", "131072"), ("MALLOC_TRIM_THRESHOLD_", "131072")];

/// One server; it ends with this value.
pub(crate) struct Server {
    process: Process,
    /// Where its syncs are written down, if they are.
    trace: Option<PathBuf>,
}

impl Server {
    /// Starts it at the place of member `index`.
    pub(crate) fn start(
        (site, index): (&Site, usize),
        name: &str,
        program: &Path,
        arguments: &[String],
        directory: &Path,
        syncs: Syncs,
    ) -> Outcome<Self> {
        let trace = directory.join(format!("{name}.trace"));
        let mut spec = syncs.wrap(name, program, directory.join(format!("{name}.log")), &trace);
        for argument in arguments {
            spec = spec.argument(argument);
        }
        for (name, value) in MEMORY {
            spec = spec.environment(name, value);
        }
        let trace = (syncs != Syncs::Untouched).then_some(trace);
        Ok(Self { process: site.start(index, &spec)?, trace })
    }

    /// What it uses now. Says nothing of a server under a tracer, whose process is the tracer's.
    pub(crate) fn usage(&self) -> Outcome<Usage> {
        Usage::of(&self.process)
    }

    pub(crate) fn must_run(&mut self) -> Outcome<()> {
        Ok(self.process.must_run()?)
    }
}

/// What a process uses.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct Usage {
    pub(crate) resident_kib: u64,
    /// The highest resident memory since its start.
    pub(crate) peak_kib: u64,
    pub(crate) cpu_seconds: f64,
}

impl Usage {
    pub(crate) fn of(process: &Process) -> Outcome<Self> {
        let directory = PathBuf::from(format!("/proc/{}", process.id()));
        let status = std::fs::read_to_string(directory.join("status"))?;
        let stat = std::fs::read_to_string(directory.join("stat"))?;
        usage(&status, &stat).ok_or_else(|| "the kernel does not say what a server uses".into())
    }
}

/// Memory of each, MiB with one decimal.
pub(crate) fn mib(usages: &[Usage]) -> Vec<f64> {
    usages.iter().map(|usage| (usage.resident_kib as f64 / 102.4).round() / 10.0).collect()
}

/// Ticks of the kernel's accounting: 100 on every Linux of today.
const TICKS_PER_SECOND: f64 = 100.0;

/// From `/proc/PID/status` and `/proc/PID/stat`.
fn usage(status: &str, stat: &str) -> Option<Usage> {
    let kib = |label: &str| {
        status.lines().find_map(|line| line.strip_prefix(label))?.split_whitespace().next()?.parse().ok()
    };
    let (resident_kib, peak_kib) = (kib("VmRSS:")?, kib("VmHWM:")?);
    // The name, in brackets, may hold anything; user and system time are fields 14 and 15.
    let (_, after_name) = stat.rsplit_once(')')?;
    let ticks: Vec<f64> = after_name
        .split_whitespace()
        .skip(11)
        .take(2)
        .map(|field| field.parse().ok())
        .collect::<Option<_>>()?;
    Some(Usage { resident_kib, peak_kib, cpu_seconds: ticks.iter().sum::<f64>() / TICKS_PER_SECOND })
}

/// Syncs that all servers have made so far; `None` when nobody counts.
pub(crate) fn syncs_of(servers: &[Server]) -> Outcome<Option<u64>> {
    let mut sum = 0;
    for server in servers {
        let Some(trace) = &server.trace else { return Ok(None) };
        sum += slow_sync::count(trace)?;
    }
    Ok(Some(sum))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What is measured is what operators install.
    #[test]
    fn servers_run_with_the_memory_settings_of_the_unit_file_and_the_image() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
        let settings = MEMORY.map(|(name, value)| format!("{name}={value}")).join(" ");
        for (file, setting) in
            [("deploy/systemd/interlock-node.service", "Environment="), ("deploy/docker/Dockerfile", "ENV ")]
        {
            let text = std::fs::read_to_string(root.join(file)).unwrap();
            let line = format!("{setting}{settings}");
            assert!(text.lines().any(|known| known == line), "{file} lacks {line}");
        }
    }

    #[test]
    fn what_a_process_uses_is_read_past_its_name() {
        let stat = "7 (a b) c) S 1 7 7 0 -1 4194560 100 0 0 0 250 50 0 0 20 0 9 0 100 1 2 3";
        let found = usage("Name:\ta\nVmHWM:\t   4096 kB\nVmRSS:\t   2048 kB\n", stat).unwrap();
        assert_eq!(found, Usage { resident_kib: 2048, peak_kib: 4096, cpu_seconds: 3.0 });
        assert_eq!(usage("Name:\ta\n", stat), None);
    }
}
