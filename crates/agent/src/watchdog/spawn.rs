//! Starts programs below the watchdog.
//!
//! Invariant: every program starts through [`crate::guard_child()`], so it dies with the watchdog. Its output goes to
//! the agent's log, and it inherits no pipe of the watchdog.

use std::io;
use std::os::fd::AsFd as _;
use std::path::Path;
use std::process::{Command, Stdio};

/// This program, even if its file was replaced.
pub(crate) const SELF: &str = "/proc/self/exe";

/// Starts a program. Returns its process ID, which is also its session ID.
pub(super) fn guarded(
    command: &[String],
    directory: Option<&Path>,
    variables: &[(&'static str, String)],
) -> io::Result<i32> {
    let own = std::process::id().to_string();
    let mut program = Command::new(SELF);
    program.args(["agent", "guard-child", "--parent", &own, "--"]).args(command);
    program.envs(variables.iter().map(|(name, value)| (name, value)));
    if let Some(directory) = directory {
        program.current_dir(directory);
    }
    // The watchdog collects all ended children itself.
    let child = program.stdin(Stdio::null()).stdout(stderr()?).stderr(stderr()?).spawn()?;
    i32::try_from(child.id()).map_err(io::Error::other)
}

fn stderr() -> io::Result<Stdio> {
    Ok(Stdio::from(io::stderr().as_fd().try_clone_to_owned()?))
}
