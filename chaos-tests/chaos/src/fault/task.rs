//! Planned work of an operator, with the commands of the manual.

use std::process::Command;
use std::time::Duration;

use interlock_testkit::process::run_to_end;

use super::{InjectError, InjectedFault, find};
use crate::error::ChaosError;
use crate::scenario::{Target, Task};
use crate::world::{Role, World};

/// How long a signer may take to end normally.
const END_GRACE: Duration = Duration::from_secs(10);

pub(super) fn strike(world: &World, task: Task, draw: u64) -> Result<InjectedFault, InjectError> {
    let what = match task {
        Task::AddChain => world.add_chain().map(|()| "a chain is added")?,
        Task::Maintenance => return maintain(world, draw),
        Task::RenewCertificates => renew(world).map(|()| "all certificates are renewed")?,
        Task::Backup => {
            let file = world.files.home.join(format!("backup-{}", world.now_ms()));
            world.operate(&["backup", "save", "--out", &file.to_string_lossy()])?;
            "a backup is saved"
        }
    };
    Ok(InjectedFault::act(what.to_owned(), None))
}

fn maintain(world: &World, draw: u64) -> Result<InjectedFault, InjectError> {
    let struck = find(world, Target::Holder, draw)?;
    let signer = struck.claim.roles.iter().find(|role| matches!(role, Role::Signer(_)));
    let signer =
        signer.and_then(|role| world.station(*role)).ok_or_else(|| InjectError::busy("no holder"))?;

    let moved = world.operate(&["failover", "--all-from", &signer.name, "--reason", "chaos"]);
    if moved.is_ok() {
        signer.end(END_GRACE)?;
        signer.start(&world.lab)?;
    }
    world.insist("the end of maintenance", &["failover", "--allow", &signer.name, "--reason", "chaos"])?;
    moved?;
    Ok(InjectedFault::act(format!("maintenance: {}", signer.name), None))
}

/// The processes read the files of the CA, and notice new ones automatically.
fn renew(world: &World) -> Result<(), ChaosError> {
    let mut command = Command::new(&world.files.program);
    run_to_end(command.args(["pki", "renew", "--all", "--dir"]).arg(world.files.home.join("pki")))?;
    Ok(())
}
