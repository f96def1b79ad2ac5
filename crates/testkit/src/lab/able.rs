//! Checks whether this process may create networks. If not, it can do so inside a user namespace.

use std::io;
use std::process::{Command, ExitStatus};

/// Set for the restarted process, so that it does not restart itself endlessly.
const INSIDE: &str = "INTERLOCK_LAB_INSIDE";

/// The rights of this process.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Standing {
    /// Root, on the machine or in a user namespace: it can create networks.
    Root,
    /// Another user: it must be restarted with [`stand_in_own_user_namespace`].
    Anybody,
}

#[must_use]
pub fn standing() -> Standing {
    let is_root = rustix::process::geteuid().is_root();
    if is_root || std::env::var_os(INSIDE).is_some() { Standing::Root } else { Standing::Anybody }
}

/// Restarts this program with `arguments`, as root of its own user namespace, and waits for its end.
///
/// # Errors
/// If it cannot be started. If the system forbids user namespaces, the exit status and standard error show it.
pub fn stand_in_own_user_namespace(arguments: &[String]) -> io::Result<ExitStatus> {
    let program = std::env::current_exe()?;
    let mut command = Command::new("unshare");
    command.args(["--user", "--map-root-user", "--"]).arg(program).args(arguments);
    command.env(INSIDE, "1").status()
}
