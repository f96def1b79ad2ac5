//! `cargo xtask bench memory`: whether the memory of guard nodes levels off. They never restart, and get the votes of
//! many days of a fleet as fast as they take them. Meanwhile, signers restart and operators look.
//!
//! It needs an idle machine. Faster nodes use more memory, so a change of speed can look like growth.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use interlock_testkit::files::key_sections;
use interlock_testkit::http;
use interlock_testkit::ports::free_port;
use interlock_testkit::process::{Process, ProcessSpec};
use interlock_testkit::program::{self, Profile};
use interlock_toychain::SigningKey;

use crate::guard::{Guard, Timing, require};
use crate::{Outcome, workspace_root};

/// 40 CometBFT chains with the block times of the preset `fleet` have 52 votes each second.
const VOTES_PER_DAY: u64 = 52 * 86_400;
/// Fast callers share log entries. With this setting, there are still as many snapshots as in a fleet.
const SETTINGS: &str = "\n[storage]\nsnapshot_every_entries = 1000\n";
const UNIT: &str = include_str!("../../../deploy/systemd/interlock-node.service");
/// The life of a signer.
const ROUND: Duration = Duration::from_secs(1);
/// The run has this many parts. The last one is compared with the one in the middle.
const PARTS: u64 = 7;

#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// The votes of this many hours
    #[arg(long, default_value_t = 168, value_parser = clap::value_parser!(u64).range(1..=10_000))]
    hours: u64,
    /// This build of Interlock, instead of a new one
    #[arg(long, value_name = "PROGRAM")]
    interlock: Option<PathBuf>,
}

pub(super) fn run(options: &Options) -> Outcome<()> {
    let interlock = match &options.interlock {
        Some(given) => std::path::absolute(given)?,
        None => program::build("interlock", Profile::Release)?,
    };
    let directory = workspace_root().join(format!("target/bench/memory-{}", std::process::id()));
    let guard =
        Guard::start_with(&interlock, &directory, Timing::Patient, SETTINGS, &environment_of_unit()?)?;
    let medians = measure(&guard, VOTES_PER_DAY * options.hours / 24)?;
    drop(guard);
    std::fs::remove_dir_all(directory)?;

    let (middle, last) = (medians[medians.len() / 2], medians[medians.len() - 1]);
    require(last <= middle + middle / 10, format!("the memory grows: {middle} KiB, and later {last} KiB"))
}

/// The settings of the allocator. Without them, glibc keeps much of the memory that a node has freed.
fn environment_of_unit() -> Outcome<Vec<(&'static str, &'static str)>> {
    let lines = UNIT.lines().filter_map(|line| line.strip_prefix("Environment="));
    let variables: Vec<_> =
        lines.flat_map(str::split_whitespace).filter_map(|pair| pair.split_once('=')).collect();
    require(!variables.is_empty(), "interlock-node.service sets no variable")?;
    Ok(variables)
}

/// Returns the median memory of the largest guard node in each part.
fn measure(guard: &Guard, votes: u64) -> Outcome<Vec<u64>> {
    let signers = restarting_signers(guard)?;
    let mut load = start_load(guard)?;
    let (began, mut restarts, mut medians) = (Instant::now(), 0, Vec::new());
    println!(
        "seconds  approvals  log entries  restarts of signers  heap and stacks of the largest node in KiB"
    );

    for part in 1..=PARTS {
        let mut samples = Vec::new();
        let (approvals, entries) = loop {
            let _running = signers.iter().map(ProcessSpec::start).collect::<Result<Vec<_>, _>>()?;
            restarts += signers.len();
            std::thread::sleep(ROUND);
            // Its exit code names the missing validator nodes.
            let _problems = guard.operate("status");

            load.must_run()?;
            samples
                .push(guard.nodes.iter().try_fold(0, |most, node| heap_kib(node).map(|kib| kib.max(most)))?);
            let (approvals, entries) = progress(&guard.pages())?;
            if approvals >= votes * part / PARTS {
                break (approvals, entries);
            }
        };

        samples.sort_unstable();
        let median = samples[samples.len() / 2];
        println!("{:>7}  {approvals:>9}  {entries:>11}  {restarts:>19}  {median}", began.elapsed().as_secs());
        medians.push(median);
    }
    Ok(medians)
}

fn restarting_signers(guard: &Guard) -> Outcome<Vec<ProcessSpec>> {
    let options = "--chain-id memory --never-signed --signer alpha --signer beta";
    let store = guard.add_key("val", &SigningKey::from_bytes(&[7; 32]), options)?;
    let address = format!("tcp://127.0.0.1:{}", free_port()?);
    let sections = key_sections(("val", "memory"), &store, ("node", &address));
    ["alpha", "beta"].into_iter().map(|name| guard.signer(name, &sections)).collect()
}

fn start_load(guard: &Guard) -> Outcome<Process> {
    let files = &guard.files;
    let certificate = files.certificate("signer", "load")?;
    let words = "bench approve --clients 80 --seconds 86400 --config".split(' ');
    let spec = words.fold(ProcessSpec::new("load", &files.program, files.log("load")), ProcessSpec::argument);
    let spec = spec.argument(files.operator_config()).argument("--signer-cert").argument(certificate.cert);
    Ok(spec.argument("--signer-key").argument(certificate.key).start()?)
}

/// The approvals of all nodes, and the newest log index.
fn progress(pages: &[SocketAddr]) -> Outcome<(u64, u64)> {
    let (mut approvals, mut entries) = (0, 0);
    for page in pages {
        let metrics = http::get(*page, "/metrics")?.body;
        let value = |name: &str| -> Outcome<u64> {
            let text = metrics.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
            Ok(text.ok_or_else(|| format!("no metric {name}"))?.parse()?)
        };
        approvals += value("interlock_approvals_total{outcome=\"approved\"}")?;
        entries = entries.max(value("interlock_log_applied_index")?);
    }
    Ok((approvals, entries))
}

/// Without the pages of files: the kernel takes them back, which can hide a leak.
fn heap_kib(process: &Process) -> Outcome<u64> {
    let status = std::fs::read_to_string(format!("/proc/{}/status", process.id()))?;
    let kib = status.lines().find_map(|line| line.strip_prefix("RssAnon:")?.strip_suffix("kB"));
    Ok(kib.ok_or("a guard node has ended")?.trim().parse()?)
}
