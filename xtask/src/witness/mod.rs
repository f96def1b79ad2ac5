//! `cargo xtask witness`: measures the witness of the chain.

mod cost;
mod downtime;
mod node_cost;
mod runs;
mod starts;
mod trial;
mod verdict;
mod world;

use std::path::{Path, PathBuf};

use interlock_testkit::program::{self, Profile};

use crate::{Outcome, workspace_root};

#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// Use programs built for measurements, not those of the tests
    #[arg(long, global = true)]
    release: bool,
    /// Use this program instead of building one
    #[arg(long, value_name = "PROGRAM", global = true, conflicts_with = "release")]
    interlock: Option<PathBuf>,
    #[command(subcommand)]
    task: Task,
}

#[derive(Debug, clap::Subcommand)]
enum Task {
    /// Copies of keys, starts, outages and jailing on a Cosmos SDK chain; one JSON line for each run and scenario
    Runs(runs::Options),
    /// Processor time, memory and traffic of the witness for many chains, and its load on a real node; one JSON line
    Cost(cost::Options),
}

/// The directory with all logs is removed after a success.
pub(crate) fn run(options: &Options) -> Outcome<()> {
    let interlock = match &options.interlock {
        Some(given) => std::path::absolute(given)?,
        None => program::build("interlock", if options.release { Profile::Release } else { Profile::Dev })?,
    };
    let directory = workspace_root().join(format!("target/witness/{}", std::process::id()));
    let result = match &options.task {
        Task::Runs(options) => runs::run(options, &interlock, &directory),
        Task::Cost(options) => cost::run(options, &interlock, &directory),
    };
    result.map_err(|error| kept(&*error, &directory))?;
    Ok(std::fs::remove_dir_all(&directory)?)
}

fn kept(error: &dyn std::error::Error, directory: &Path) -> String {
    format!("{error}\nlogs and state are kept in {}", directory.display())
}
