//! `cargo xtask bench ethereum` and `permit`: one task of the measuring program, without other software to build.

use std::process::Command;

use super::{build, shipped};
use crate::{Outcome, workspace_root};

/// `options` are those of the measuring program, and `--shipped`.
pub(super) fn run(task: &str, options: &[&str]) -> Outcome<()> {
    let (profile, options) = shipped(options);
    let programs = build(profile)?;
    let directory = workspace_root().join("target/bench");
    std::fs::create_dir_all(&directory)?;
    let mut command = Command::new(&programs.compare);
    command.args([task, "--interlock"]).arg(&programs.interlock).arg("--directory").arg(directory);
    let status = command.args(options).status()?;
    if status.success() { Ok(()) } else { Err(format!("the measurement failed ({status})").into()) }
}
