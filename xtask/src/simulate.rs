//! `cargo xtask simulate`: runs the real nodes on simulated hosts (`chaos-tests/turmoil`), one seed after the other.

use crate::{Format, Outcome, cargo, workspace_root};
use interlock_testkit::program::{self, Profile};
use std::path::PathBuf;
use std::process::Command;

#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// The first seed, and the one after the last
    #[arg(long, value_name = "A..B", default_value = "1..101")]
    seeds: String,
    /// Instead of seeds, make one part slow at a time. Draws target/slow-parts.svg
    #[arg(long, conflicts_with_all = ["seeds", "within", "keep", "output"])]
    slow: bool,
    /// Start no new seed after this time
    #[arg(long, value_name = "SECONDS")]
    within: Option<u64>,
    /// Seeds at once
    #[arg(long, value_name = "N", default_value_t = 1)]
    jobs: usize,
    /// Directory for the trace of a failing seed
    #[arg(long, value_name = "DIR")]
    keep: Option<PathBuf>,
    /// For long runs: runs faster, but takes longer to build
    #[arg(long, alias = "release")]
    optimized: bool,
    #[arg(long, value_enum, default_value = "table")]
    output: Format,
}

/// Builds the program and runs it.
pub(crate) fn run(options: &Options) -> Outcome<()> {
    let mut command = if options.optimized {
        let mut cargo = cargo();
        cargo.args(["run", "--profile", "simulation", "--package", "interlock-turmoil", "--"]);
        cargo
    } else {
        Command::new(program::build("interlock-turmoil", Profile::Dev)?)
    };
    if options.slow {
        command.args(["sweep", "--plot", "target/slow-parts.svg"]);
    } else {
        command.args(["run", "--seeds", &options.seeds]);
    }
    command.args(["--jobs", &options.jobs.to_string()]);
    command.args(options.within.iter().flat_map(|within| ["--within".to_owned(), within.to_string()]));
    if let Some(keep) = &options.keep {
        command.arg("--keep").arg(keep);
    }
    if options.output == Format::Json {
        command.args(["--output", "json"]);
    }
    let status = command.current_dir(workspace_root()).status()?;
    if status.success() { Ok(()) } else { Err(format!("a run failed, or none was run ({status})").into()) }
}
