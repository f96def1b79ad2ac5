//! `cargo xtask bench figures`: every figure of `docs/measurements.md` in one run: the guard cluster alone, the counts,
//! the signer compared with one without approvals, and the comparison with etcd.

use std::process::Command;

use super::{build, compare, failover, gate, shipped, single};
use crate::{Outcome, workspace_root};

/// `options` are those of the comparison, which runs in its quick form. `--alone` runs only the guard cluster.
pub(super) fn run(options: &[&str]) -> Outcome<()> {
    let (alone, options): (Vec<&str>, Vec<&str>) =
        options.iter().copied().partition(|option| *option == "--alone");
    let keys = options.windows(2).find(|pair| pair[0] == "--keys").map(|pair| pair[1]);
    let programs = build(shipped(&options).0)?;
    let directory = workspace_root().join("target/bench");
    std::fs::create_dir_all(&directory)?;
    let mut command = Command::new(&programs.compare);
    command
        .args(["figures", "--quick", "--interlock"])
        .arg(&programs.interlock)
        .arg("--directory")
        .arg(directory);
    command.args(keys.iter().flat_map(|keys| ["--keys", keys]));
    let status = command.status()?;
    if !status.success() {
        return Err(format!("the figures of the guard alone failed ({status})").into());
    }
    if !alone.is_empty() {
        return Ok(());
    }
    gate::run(false)?;
    failover::sign::run(failover::sign::TURNS)?;
    single::run("permit", &options)?;
    compare::run(&[&["--quick"], &options[..]].concat())
}
