//! `cargo xtask upgrade`: replaces the processes of the last release with current ones, one at a time, while a chain
//! signs. Before the rule version is raised, it also goes back to that release once.
//!
//! It builds the older program in a separate work tree. The test itself is `chaos-tests/tests/processes/upgrade.rs`.
//! Each kind of key in `crates/cli/tests/table` is upgraded too.

use crate::mutation::{any_passed, borrow_dependencies};
use crate::{Outcome, cargo, workspace_root};
use interlock_testkit::program::Profile;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// The commit of the last release. Only from it, a rolling upgrade is promised.
pub(crate) const NEWEST_RELEASE: &str = "33866e9d";
/// Names a ready `interlock` of that release, so that it need not be built. The tests read the same variable.
const OLDER_PROGRAM: &str = "INTERLOCK_UPGRADE_FROM";

pub(crate) fn run() -> Outcome<()> {
    let older = older(Profile::Dev)?;
    // One after the other: beside the clusters of the table, a chain would miss heights for lack of processors.
    run_tests(&older, "processes", "upgrade::")?;
    run_tests(&older, "table", "all_cells::")
}

fn run_tests(older: &Path, program: &str, filter: &str) -> Outcome<()> {
    let mut command = cargo();
    command.args(["test", "--workspace", "--test", program]);
    command.args(["--", filter, "--nocapture", "--test-threads", "6"]);
    command.env(OLDER_PROGRAM, older).current_dir(workspace_root()).stderr(Stdio::inherit());
    let tests = command.output()?;
    let printed = String::from_utf8_lossy(&tests.stdout);
    print!("{printed}");
    if tests.status.success() && any_passed(&printed) {
        Ok(())
    } else {
        Err(format!("no upgrade passed ({})", tests.status).into())
    }
}

/// The program of the last release. It is built once.
pub(crate) fn older(profile: Profile) -> Outcome<PathBuf> {
    if let Some(ready) = std::env::var_os(OLDER_PROGRAM) {
        return Ok(std::path::absolute(ready)?);
    }

    let root = workspace_root();
    let commit = format!("{NEWEST_RELEASE}^{{commit}}");
    let output = Command::new("git").args(["rev-parse", "--verify", &commit]).current_dir(&root).output()?;
    if !output.status.success() {
        return Err(format!("this checkout has no commit {NEWEST_RELEASE}; fetch its whole history").into());
    }
    let base = root.join("target/upgrade");
    let program = base.join(String::from_utf8(output.stdout)?.trim()).with_extension(profile.directory());
    if !program.exists() {
        std::fs::create_dir_all(&base)?;
        let sources = base.join("sources");
        let place = |words: &[&str]| {
            let mut git = Command::new("git");
            git.arg("worktree").args(words).arg(&sources);
            git
        };
        // An earlier run may have stopped during its build. Then git may still know this work tree.
        if sources.exists() {
            run_in(&root, &mut place(&["remove", "--force"]))?;
        }
        run_in(&root, place(&["add", "--force", "--detach"]).arg(NEWEST_RELEASE))?;
        let built = build(&root, &sources, &base.join("build"), profile);
        run_in(&root, &mut place(&["remove", "--force"]))?;
        // Later runs assume that a program with this name is complete.
        let copy = base.join("copy");
        std::fs::copy(built?, &copy)?;
        std::fs::rename(copy, &program)?;
    }
    Ok(program)
}

fn build(root: &Path, sources: &Path, target: &Path, profile: Profile) -> Outcome<PathBuf> {
    let built = target.join(profile.directory());
    borrow_dependencies(&root.join("target").join(profile.directory()), &built)?;
    let mut command = cargo();
    command.args(["build", "--workspace", "--bin", "interlock", "--target-dir"]).arg(target);
    command.args((profile == Profile::Release).then_some("--release"));
    run_in(sources, &mut command)?;
    Ok(built.join("interlock"))
}

fn run_in(directory: &Path, command: &mut Command) -> Outcome<()> {
    let status = command.current_dir(directory).status()?;
    if status.success() { Ok(()) } else { Err(format!("{command:?} failed ({status})").into()) }
}
