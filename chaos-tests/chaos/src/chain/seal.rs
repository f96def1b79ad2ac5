//! Keeps the program of a chain away from each network, and from the home directory of the user.
//!
//! A program finds its default home through `HOME`, through the list of users, or in the working directory. All three
//! lead into the directory of the run.

use std::process::Command;

use interlock_testkit::lab::with_only_loopback;
use interlock_testkit::process::run_to_end;

use super::Plan;
use crate::ChaosError;

const USERS: &str = "/etc/passwd";

/// This process must have its own mount namespace, in which it is root.
pub(super) fn within(plan: &Plan, work: impl FnOnce() + Send) -> Result<(), ChaosError> {
    let home = plan.home();
    std::fs::create_dir_all(&home).map_err(ChaosError::file(&home))?;
    std::env::set_current_dir(&home).map_err(ChaosError::file(&home))?;

    let users = plan.world().join("passwd");
    let root = format!("root:x:0:0:root:{}:/bin/sh\n", home.display());
    std::fs::write(&users, root).map_err(ChaosError::file(&users))?;
    run_to_end(Command::new("mount").arg("--bind").arg(&users).arg(USERS))?;

    Ok(with_only_loopback(work)?)
}
