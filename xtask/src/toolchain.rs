//! The targets for which the project's Rust can build.

use std::path::Path;
use std::process::Command;

use crate::{Missing, Outcome, workspace_root};

/// Installs the target with rustup, unless it is there.
///
/// # Errors
/// [`Missing`] if that fails, for example without rustup or a network.
pub(crate) fn add_target(target: &str) -> Outcome<()> {
    if has_target(target)? {
        return Ok(());
    }
    let added = Command::new("rustup").args(["target", "add", target]).current_dir(workspace_root()).output();
    if added.is_ok_and(|output| output.status.success()) && has_target(target)? {
        return Ok(());
    }
    Err(Missing(format!("rustup cannot install the target {target}")).into())
}

fn has_target(target: &str) -> Outcome<bool> {
    let output = Command::new("rustc").args(["--print", "sysroot"]).current_dir(workspace_root()).output()?;
    let sysroot = String::from_utf8(output.stdout)?;
    Ok(Path::new(sysroot.trim()).join("lib/rustlib").join(target).is_dir())
}
