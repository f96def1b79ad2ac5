//! Checks whether this process may create networks. If not, it can do so inside a user namespace.

use std::io;
use std::process::{Command, ExitStatus};

use super::{HostPlan, Lab};
use crate::process::run_to_end;
use crate::skip;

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
    in_user_namespace().arg(std::env::current_exe()?).args(arguments).env(INSIDE, "1").status()
}

fn in_user_namespace() -> Command {
    let mut command = Command::new("unshare");
    command.args(["--user", "--map-root-user", "--"]);
    command
}

/// The arguments with which a test binary runs only the calling test.
///
/// # Panics
/// If the calling thread is not that of a test.
#[must_use]
pub fn only_this_test() -> [String; 4] {
    let thread = std::thread::current();
    let test = thread.name().filter(|name| *name != "main").expect("a thread has the name of its test");
    [test, "--exact", "--include-ignored", "--nocapture"].map(str::to_owned)
}

/// Runs the calling test in a network of these hosts. Without root, the test runs again in a user namespace. If the
/// machine allows neither, the test is skipped.
///
/// # Panics
/// If the test fails in its user namespace.
pub fn test_in_lab(plan: &[HostPlan], test: impl FnOnce(Lab)) {
    match (standing(), Lab::start(plan, 1)) {
        (_, Ok(lab)) => test(lab),
        (Standing::Root, Err(error)) => skip(error),
        (Standing::Anybody, Err(_)) => {
            if let Err(error) = run_to_end(in_user_namespace().arg("true")) {
                return skip(format!("neither root nor user namespaces: {error}"));
            }
            let status = stand_in_own_user_namespace(&only_this_test()).expect("unshare has just run");
            assert!(status.success(), "inside a user namespace: {status}");
        }
    }
}
