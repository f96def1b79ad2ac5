//! `cargo xtask ethereum`: two stacks of Prysm share their keys.
//!
//! First, a real beacon chain is the judge. Then stand-in beacon nodes disagree about each head, which real ones do
//! only by accident.

mod beacon_chain;
mod engine;
mod life;
mod prysm;
mod report;
mod stacks;
mod world;

use std::path::Path;

use interlock_testkit::lab::with_only_loopback;
use interlock_testkit::program::{self, Profile};

use crate::{Format, Outcome, workspace_root};
use prysm::Prysm;
use report::Report;
use world::World;

/// Slots with beacon nodes that disagree: three epochs.
const DISPUTE_SLOTS: u64 = 24;

/// How it is run.
#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// Form of the answer: one line for each result
    #[arg(long, value_enum, default_value = "table")]
    pub(crate) output: Format,
}

/// Runs everything from scratch. The directory with all logs is removed on success and named on failure.
pub(crate) fn run(options: &Options) -> Outcome<()> {
    let target = workspace_root().join("target");
    eprintln!("building interlock, and Prysm {} (minutes the first time)", prysm::VERSION);
    let interlock = match std::env::var_os("INTERLOCK_BIN") {
        Some(given) => given.into(),
        None => program::build("interlock", Profile::Dev)?,
    };
    let prysm = Prysm::build(&target.join("chains"))?;
    let directory = target.join("ethereum").join(std::process::id().to_string());

    let both = || {
        life::run(&interlock, &prysm, &directory.join("chain"), options.output)?;
        dispute(&interlock, &prysm, &directory.join("dispute"), options.output)
    };
    let result = with_only_loopback(|| both().map_err(|error| error.to_string()))?;
    result.map_err(|error| format!("{error}\nlogs and state are kept in {}", directory.display()))?;
    Ok(std::fs::remove_dir_all(&directory)?)
}

/// Nothing is killed: the clients are each other's fault.
fn dispute(interlock: &Path, prysm: &Prysm, directory: &Path, output: Format) -> Outcome<()> {
    let mut world = World::start(interlock, prysm, directory)?;
    // What a client does in its first slots depends on when it was ready.
    let first = world.pass_slots(2)?;
    let published = world.published();
    let last = world.pass_slots(DISPUTE_SLOTS)?;

    let verdict = world.judge.verdict(first..last);
    let published = world.published().into_iter().zip(published).map(|(now, before)| now - before);
    let report = Report::new(published.collect(), last - first, &verdict);
    match output {
        Format::Json => println!("{}", serde_json::to_string(&report)?),
        Format::Table => println!("{report}"),
    }
    report.check(&verdict)
}
