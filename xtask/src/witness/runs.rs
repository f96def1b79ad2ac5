//! `cargo xtask witness runs`: distributes the runs over chains, and prints the results.
//!
//! A validator cannot return after a double sign, so each run has its own. The validators of a chain take turns.
//! The scenarios of [`starts`] repeat their runs with one validator.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::time::Instant;

use clap::ValueEnum as _;
use interlock_testkit::stakechain::{Genesis, RELAYS};
use serde::Serialize;

use super::starts;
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
    #[arg(long, value_delimiter = ',', value_enum, default_values_t = Scenario::value_variants().to_vec())]
    only: Vec<Scenario>,
    /// Validators of each chain, all with the same stake. Two of them are not guarded. Unfreezes and restores have four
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
    /// With default settings, the key is unfrozen while a copy signs
    Unfreeze,
    /// With default settings, the key is restored while a copy signs
    Restore,
    /// One unfreeze without the wait and the freeze: the chain must punish the validator
    UnfreezeControl,
    /// The same for a restore
    RestoreControl,
}

impl Scenario {
    fn is_start(self) -> bool {
        matches!(self, Self::Unfreeze | Self::Restore) || self.is_start_control()
    }

    pub(super) fn is_start_control(self) -> bool {
        matches!(self, Self::UnfreezeControl | Self::RestoreControl)
    }
}

pub(super) fn run(options: &Options, interlock: &Path, directory: &Path) -> Outcome<()> {
    let program = go::stakechain(options.stakechain.as_deref())?;
    let started = Instant::now();
    let mut geneses = BTreeMap::new();
    for count in options.only.iter().map(|scenario| validators(options, *scenario)).collect::<BTreeSet<_>>() {
        geneses.insert(count, Genesis::create(&program, &directory.join(format!("genesis-{count}")), count)?);
    }
    let chains = Mutex::new(plan(options).into_iter().enumerate());
    let next = || chains.lock().expect("no panic under this lock").next();
    let play = |(number, (scenario, runs)): (usize, (Scenario, usize))| {
        eprintln!("[{:>4} s] chain {number}: {runs} runs of {scenario:?}", started.elapsed().as_secs());
        let directory = directory.join(format!("chain-{number}"));
        let genesis = &geneses[&validators(options, scenario)];
        let played = World::start(options, scenario, genesis, interlock, &directory)
            .and_then(|world| if scenario.is_start() { starts::play(world, runs) } else { world.play(runs) });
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

fn validators(options: &Options, scenario: Scenario) -> u8 {
    if scenario.is_start() { starts::VALIDATORS } else { options.validators }
}

/// The scenario of each chain, and its number of runs.
fn plan(options: &Options) -> Vec<(Scenario, usize)> {
    let mut chains = Vec::new();
    for scenario in &options.only {
        let most = match scenario {
            Scenario::Downtime => DOWNTIME_RUNS_MAX,
            Scenario::UnfreezeControl | Scenario::RestoreControl => 1,
            _ => usize::MAX,
        };
        let runs = usize::from(options.runs).min(most);
        let per_chain = if scenario.is_start() { runs } else { usize::from(options.validators) - RELAYS };
        chains.extend((0..runs).step_by(per_chain).map(|done| (*scenario, per_chain.min(runs - done))));
    }
    chains
}
