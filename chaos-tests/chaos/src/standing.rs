//! Starts a run in its own namespaces. Its networks and disks disappear with it. If user namespaces are allowed, it
//! needs no root.

use std::ffi::OsString;
use std::path::Path;
use std::process::{Command, ExitStatus};

use interlock_testkit::lab::Standing;
use rustix::process::{Signal, getppid, set_parent_process_death_signal};

use crate::error::ChaosError;

/// Set for the restarted process to the ID of its parent, so that it does not restart itself endlessly.
const INSIDE: &str = "INTERLOCK_CHAOS_INSIDE";
/// The variables that a process in [`enter_with_home`] keeps, besides those of Interlock. Others could name the files
/// of a real node.
const KEPT_VARIABLES: [&str; 2] = ["PATH", "LD_LIBRARY_PATH"];

/// Where this process stands.
#[derive(Debug)]
pub enum Entered {
    /// This process is in its own namespaces, so the run can start.
    Inside,
    /// The process was restarted in its own namespaces, and ended with this status.
    Ended(ExitStatus),
}

/// Why a run is impossible here; `None` if it is possible.
#[must_use]
pub fn missing() -> Option<String> {
    let tun = std::fs::File::options().read(true).write(true).open("/dev/net/tun");
    if let Err(error) = tun {
        return Some(format!("/dev/net/tun: {error}; the private network of the run needs it"));
    }
    missing_namespaces()
}

fn missing_namespaces() -> Option<String> {
    let probe = namespaces().arg("true").output();
    match probe {
        Err(error) => Some(format!("unshare (util-linux): {error}")),
        Ok(output) if output.status.success() => None,
        Ok(output) => {
            let said = String::from_utf8_lossy(&output.stderr).trim().to_owned();
            Some(format!(
                "{said}; allow user namespaces (kernel.unprivileged_userns_clone, or AppArmor), or run as root"
            ))
        }
    }
}

/// A command that starts another command in its own namespaces.
fn namespaces() -> Command {
    let mut command = Command::new("unshare");
    if interlock_testkit::lab::standing() == Standing::Anybody {
        command.args(["--user", "--map-root-user"]);
    }
    command.args(["--mount", "--"]);
    command
}

/// Starts this program again with `arguments`, in its own mount namespace (and a user namespace, unless it is root),
/// and waits for its end. If it is already inside, returns immediately.
///
/// # Errors
/// If it cannot be started. Refusals by the system appear in the exit status and on standard error.
pub fn enter(arguments: &[OsString]) -> Result<Entered, ChaosError> {
    enter_with(namespaces(), arguments)
}

/// Like [`enter`], with this home directory and almost no other variable.
///
/// # Errors
/// Also if the system allows no namespaces.
pub fn enter_with_home(arguments: &[OsString], home: &Path) -> Result<Entered, ChaosError> {
    if let Some(reason) = missing_namespaces() {
        return Err(ChaosError::Other(reason));
    }
    let is_kept = |name: &str| KEPT_VARIABLES.contains(&name) || name.starts_with("INTERLOCK_CHAOS_");
    let kept = std::env::vars_os().filter(|(name, _)| name.to_str().is_some_and(is_kept));

    let mut command = namespaces();
    command.env_clear().envs(kept).env("HOME", home);
    enter_with(command, arguments)
}

fn enter_with(mut command: Command, arguments: &[OsString]) -> Result<Entered, ChaosError> {
    if let Ok(parent) = std::env::var(INSIDE) {
        end_with_parent(&parent)?;
        return Ok(Entered::Inside);
    }
    let program = std::env::current_exe().map_err(ChaosError::Unshare)?;
    let status = command
        .arg(program)
        .args(arguments)
        .env(INSIDE, std::process::id().to_string())
        .status()
        .map_err(ChaosError::Unshare)?;
    Ok(Entered::Ended(status))
}

/// Ends this process together with its parent, so that ending the original command also ends the run.
fn end_with_parent(parent: &str) -> Result<(), ChaosError> {
    let failed = |errno: rustix::io::Errno| ChaosError::Unshare(errno.into());
    set_parent_process_death_signal(Some(Signal::KILL)).map_err(failed)?;
    // The parent may have ended before this call.
    match getppid() {
        Some(found) if found.as_raw_nonzero().to_string() == parent => Ok(()),
        _ => Err(ChaosError::Other("the parent process of this run stopped".to_owned())),
    }
}
