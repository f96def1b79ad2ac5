//! `cargo xtask mutants`: cargo-mutants changes the gate, the permits, the approval rules and the decisions of a start,
//! one place at a time. A test of the same crate must notice each change.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::packages::run_command;
use crate::upgrade::NEWEST_RELEASE;
use crate::{Outcome, cargo, workspace_root};

/// The exceptions quote the names that this version gives to mutants.
const CARGO_MUTANTS_VERSION: &str = "27.1.0";
/// Each has a file in `.cargo`, with the scope and the exceptions of one run.
const SCOPES: [&str; 2] = ["mutants", "mutants-start"];
/// Exit code of cargo-mutants: the tests passed with a mutant.
const EXIT_MISSED: i32 = 2;
/// Exit code of cargo-mutants: the tests did not end with a mutant. It hides [`EXIT_MISSED`].
const EXIT_TIMEOUT: i32 = 3;

#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// Try all lines, not only those that changed since the newest release. This takes hours.
    #[arg(long)]
    all: bool,
}

pub(crate) fn run(options: &Options) -> Outcome<()> {
    SCOPES.iter().try_for_each(|scope| run_scope(options, scope))
}

fn run_scope(options: &Options, scope: &str) -> Outcome<()> {
    let root = workspace_root();
    let output = root.join("target").join(scope);
    let config = format!(".cargo/{scope}.toml");
    fs::create_dir_all(&output)?;

    // The mutants are built in a copy of the sources. They must not reach the build directory of the real ones.
    let mut command = Command::new(install(&root)?);
    command.current_dir(&root).env("CARGO_TARGET_DIR", "target").env("CARGO_INCREMENTAL", "1");
    // Only the failure matters, and the search for a smaller example takes minutes.
    command.env("PROPTEST_MAX_SHRINK_ITERS", "0");
    command.args(["mutants", "--workspace", "--config", &config, "--output"]).arg(&output);
    if !options.all {
        let diff = output.join("changes.diff");
        fs::write(&diff, changes_since_release(&root)?)?;
        command.arg("--in-diff").arg(diff);
    }

    let status = command.status()?;
    match status.code() {
        Some(0) => Ok(()),
        Some(EXIT_MISSED | EXIT_TIMEOUT) => check_none_missed(&output, &config),
        _ => Err(format!("cargo-mutants failed ({status}); its logs are in {}", output.display()).into()),
    }
}

fn install(root: &Path) -> Outcome<PathBuf> {
    let tools = root.join(format!("target/tools/cargo-mutants-{CARGO_MUTANTS_VERSION}"));
    let program = tools.join("bin/cargo-mutants");
    if program.exists() {
        return Ok(program);
    }

    eprintln!("installing cargo-mutants in {}", tools.display());
    let mut command = cargo();
    command.args(["install", "cargo-mutants", "--locked", "--debug", "--version", CARGO_MUTANTS_VERSION]);
    run_command(command.arg("--root").arg(&tools).env("CARGO_PROFILE_DEV_DEBUG", "false"))?;
    Ok(program)
}

/// Includes changes that are not committed. Unlike `git diff`, this command ignores the user's settings for the format.
fn changes_since_release(root: &Path) -> Outcome<Vec<u8>> {
    let arguments = ["diff-index", "--patch", NEWEST_RELEASE, "--", "crates/*.rs"];
    Ok(run_command(Command::new("git").current_dir(root).args(arguments))?.stdout)
}

/// A test that hangs has noticed its mutant, so timeouts are no failure.
fn check_none_missed(output: &Path, config: &str) -> Outcome<()> {
    let missed = fs::read_to_string(output.join("mutants.out/missed.txt"))?;
    if missed.is_empty() {
        return Ok(());
    }

    Err(format!("no test notices these mutants; add a test, or give the reason in {config}:\n{missed}")
        .into())
}
