//! Go programs with their source in a subfolder, including the versions and checksums of all dependencies.

use std::path::{Path, PathBuf};
use std::process::Command;

use interlock_testkit::process::run_to_end;

use crate::{Outcome, workspace_root};

/// Builds `xtask/FOLDER`. The first build takes a minute.
pub(crate) fn build(folder: &str, program: &Path) -> Outcome<()> {
    build_package(folder, ".", program, &[])
}

/// Builds a package with the versions of `xtask/FOLDER`. A profile of that package would only slow the build.
pub(crate) fn build_package(
    folder: &str,
    package: &str,
    program: &Path,
    environment: &[(&str, &str)],
) -> Outcome<()> {
    if let Some(directory) = program.parent() {
        std::fs::create_dir_all(directory)?;
    }
    eprintln!("building {}", program.display());
    let mut command = Command::new("go");
    command.envs(environment.iter().copied());
    command.args(["build", "-mod=readonly", "-pgo=off", "-o"]).arg(program).arg(package);
    let built = run_to_end(command.current_dir(workspace_root().join("xtask").join(folder)));
    built.map_err(|error| format!("{folder} is built with Go, 1.27 or later: {error}"))?;
    Ok(())
}

/// The given build of `xtask/stakechain`, or a new one.
pub(crate) fn stakechain(given: Option<&Path>) -> Outcome<PathBuf> {
    if let Some(given) = given {
        return Ok(std::path::absolute(given)?);
    }
    let program = workspace_root().join("target/chains/stakechain");
    build("stakechain", &program)?;
    Ok(program)
}
