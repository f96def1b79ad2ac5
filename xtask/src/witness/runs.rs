//! `cargo xtask witness runs`: distributes the runs over chains, and prints the results.
//!
//! A validator cannot return after a double sign, so each run has its own. The validators of a chain take turns.

use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::time::Instant;

use interlock_testkit::stakechain::{Genesis, RELAYS};
use serde::Serialize;

use super::verdict::{Run, summarize};
use super::world::World;
use crate::{Outcome, go};

/// Downtime is no race, so more runs would show nothing new.
const DOWNTIME_RUNS_MAX: usize = 2;

#[derive(Debug, clap::Args)]
pub(super) struct Options {
    /// Runs of each scenario
    #[arg(long, value_name = "N", default_value_t = 20, value_parser = clap::value_parser!(u16).range(1..))]
    runs: u16,
    /// The scenarios
    #[arg(long, value_delimiter = ',', default_value = "copy-first,copy-later,control,uptime,downtime")]
    only: Vec<Scenario>,
    /// Validators of each chain, all with the same stake. Two of them are not guarded
    #[arg(long, value_name = "N", default_value_t = 12, value_parser = clap::value_parser!(u8).range(4..=40))]
    pub(super) validators: u8,
    /// The pause after each block, `timeout_commit`
    #[arg(long, value_name = "MS", default_value_t = 1_000)]
    pub(super) commit_ms: u64,
    /// Chains that run at the same time
    #[arg(long, value_name = "N", default_value_t = 2, value_parser = clap::value_parser!(u8).range(1..))]
    jobs: u8,
    /// The witness watches only the validator node, and not also the node of another validator
    #[arg(long)]
    pub(super) own_node_only: bool,
    /// A build of xtask/stakechain. Default: build it, which takes 8 minutes the first time
    #[arg(long, value_name = "PROGRAM")]
    stakechain: Option<PathBuf>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Scenario {
    /// A copy already signs when the key is added
    CopyFirst,
    /// A copy starts while the key signs
    CopyLater,
    /// The same without the freeze: the chain must punish the validator
    Control,
    /// An outage and two failovers; the audit report must count like the chain
    Uptime,
    /// The validator loses all blocks, or a quarter, until the chain jails it
    Downtime,
}

pub(super) fn run(options: &Options, interlock: &Path, directory: &Path) -> Outcome<()> {
    let program = go::stakechain(options.stakechain.as_deref())?;
    let started = Instant::now();
    let genesis = Genesis::create(&program, &directory.join("genesis"), options.validators)?;
    let chains = Mutex::new(plan(options).into_iter().enumerate());
    let next = || chains.lock().expect("no panic under this lock").next();
    let play = |(number, (scenario, runs)): (usize, (Scenario, usize))| {
        eprintln!("[{:>4} s] chain {number}: {runs} runs of {scenario:?}", started.elapsed().as_secs());
        let directory = directory.join(format!("chain-{number}"));
        let played =
            World::start(options, scenario, &genesis, interlock, &directory).and_then(|it| it.play(runs));
        for run in played.iter().flatten() {
            println!("{}", serde_json::json!({"chain": number, "run": run}));
        }
        played.map_err(|error| format!("chain {number}, {scenario:?}: {error}"))
    };
    let played: Vec<Result<Vec<Run>, String>> = std::thread::scope(|scope| {
        let job = |_| scope.spawn(|| std::iter::from_fn(next).map(play).collect::<Vec<_>>());
        let jobs: Vec<_> = (0..options.jobs).map(job).collect();
        jobs.into_iter().flat_map(|job| job.join().expect("a chain that fails says so")).collect()
    });
    let mut problems: Vec<String> = played.iter().filter_map(|chain| chain.as_ref().err().cloned()).collect();
    for scenario in &options.only {
        let runs = played.iter().flatten().flatten().filter(|run| run.scenario == *scenario);
        let summary = summarize(*scenario, &runs.collect::<Vec<_>>(), options.own_node_only);
        println!("{}", serde_json::to_string(&summary)?);
        problems.extend(summary.problems);
    }
    eprintln!("[{:>4} s] done", started.elapsed().as_secs());
    if problems.is_empty() { Ok(()) } else { Err(problems.join("\n").into()) }
}

/// The scenario of each chain, and its number of runs.
fn plan(options: &Options) -> Vec<(Scenario, usize)> {
    let per_chain = usize::from(options.validators) - RELAYS;
    let mut chains = Vec::new();
    for scenario in &options.only {
        let most = if *scenario == Scenario::Downtime { DOWNTIME_RUNS_MAX } else { usize::MAX };
        let runs = usize::from(options.runs).min(most);
        chains.extend((0..runs).step_by(per_chain).map(|done| (*scenario, per_chain.min(runs - done))));
    }
    chains
}
