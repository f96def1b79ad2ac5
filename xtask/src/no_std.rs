//! `cargo xtask no-std`: checks that `core` builds and links without std.
//!
//! It builds the static library `crates/core/no_std`, which has its own panic handler and allocator. If `std` were
//! linked too, rustc would find two panic handlers and fail. So this check works on any host without further software.
//! With `--bare`, it is built for a target that has no std.

use std::path::Path;

use crate::{Outcome, cargo, toolchain, workspace_root};

/// A target without std. It is not x86-64, because the SHA-256 code for that processor needs vector registers.
const BARE_TARGET: &str = "riscv64gc-unknown-none-elf";

/// The crate to build, relative to the workspace.
const PROOF: &str = "crates/core/no_std";

pub(crate) fn run(bare: bool) -> Outcome<()> {
    let root = workspace_root();
    let proof = root.join(PROOF);
    // Use the same versions as everywhere. cargo removes unneeded ones from the copy.
    std::fs::copy(root.join("Cargo.lock"), proof.join("Cargo.lock"))?;
    if bare {
        toolchain::add_target(BARE_TARGET)?;
    }
    build(&root, &proof, bare.then_some(BARE_TARGET))
}

fn build(root: &Path, proof: &Path, target: Option<&str>) -> Outcome<()> {
    let mut command = cargo();
    command.args(["build", "--quiet", "--target-dir"]).arg(root.join("target/no-std")).current_dir(proof);
    command.args(target.iter().flat_map(|target| ["--target", target]));
    let status = command.status()?;
    let target = target.unwrap_or("the host");
    if !status.success() {
        return Err(format!("core does not build without std for {target} ({status})").into());
    }
    eprintln!("core builds and links without std for {target}");
    Ok(())
}
