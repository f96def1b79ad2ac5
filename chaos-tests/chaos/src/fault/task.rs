//! Planned work of an operator, with the commands of the manual.

use std::process::Command;
use std::time::{Duration, Instant};

use interlock_testkit::process::run_to_end;

use super::{InjectError, InjectedFault, find};
use crate::error::ChaosError;
use crate::health;
use crate::scenario::{Target, Task};
use crate::world::{REGIONS, Role, Station, World};

/// How long a signer may take to end normally.
const END_GRACE: Duration = Duration::from_secs(10);
/// How long an operator waits after a restart for a status without problems.
const WELL_TIMEOUT: Duration = Duration::from_secs(20);
/// The guard cluster needs this time to notice a restart.
const NOTICED_AFTER: Duration = Duration::from_secs(2);

pub(super) fn strike(world: &World, task: Task, draw: u64) -> Result<InjectedFault, InjectError> {
    let what = match task {
        Task::AddChain => world.add_chain().map(|()| "a chain is added")?,
        Task::Maintenance => return maintain(world, draw),
        Task::RenewCertificates => renew(world).map(|()| "all certificates are renewed")?,
        Task::Upgrade => upgrade(world).map(|()| "rolling upgrade")?,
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
    restart_without_leases(world, signer)?;
    Ok(InjectedFault::act(format!("maintenance: {}", signer.name), None))
}

fn upgrade(world: &World) -> Result<(), ChaosError> {
    world.files.install_newest()?;
    let mut nodes: Vec<usize> = (0..world.founders).collect();
    let leader = world.leader()?;
    nodes.sort_by_key(|node| Some(*node) == leader);
    for node in nodes {
        if world.leader()? == Some(node) {
            world.insist("another leader", &["cluster", "transfer-leader"])?;
        }
        restart(world, &world.nodes[node])?;
        await_health(world);
    }

    for wave in waves(world, &world.signers) {
        wave.into_iter().try_for_each(|signer| restart_without_leases(world, signer))?;
        await_health(world);
    }
    // An agent returns its lease when it stops, and Ethereum keys have none.
    for wave in [waves(world, &world.agents), waves(world, &world.ethereum.signers)].concat() {
        wave.into_iter().try_for_each(|signer| restart(world, signer))?;
        await_health(world);
    }
    world.insist("newer rules", &["cluster", "raise-rules", "--newest"]).map(drop)
}

/// Groups that can restart without a wait in between. A pair is never on one site.
fn waves<'a>(world: &World, stations: &'a [Station]) -> Vec<Vec<&'a Station>> {
    if !world.has_pairs() {
        return stations.iter().map(|station| vec![station]).collect();
    }
    let on_site = |site| stations.iter().filter(|it| world.net.region(it.host()) == Some(site)).collect();
    REGIONS.map(on_site).into()
}

fn restart_without_leases(world: &World, signer: &Station) -> Result<(), ChaosError> {
    let moved = world.operate(&["failover", "--all-from", &signer.name, "--reason", "chaos"]);
    if moved.is_ok() {
        restart(world, signer)?;
    }
    world.insist("the end of maintenance", &["failover", "--allow", &signer.name, "--reason", "chaos"])?;
    moved.map(drop)
}

fn restart(world: &World, station: &Station) -> Result<(), ChaosError> {
    station.end(END_GRACE)?;
    station.start(&world.lab)
}

/// A problem that stays is named by the judge of health.
fn await_health(world: &World) {
    std::thread::sleep(NOTICED_AFTER);
    health::wait_until_well(world, Instant::now() + WELL_TIMEOUT);
}

/// The processes read the files of the CA, and notice new ones automatically.
fn renew(world: &World) -> Result<(), ChaosError> {
    let mut command = Command::new(&world.files.program);
    run_to_end(command.args(["pki", "renew", "--all", "--dir"]).arg(world.files.home.join("pki")))?;
    Ok(())
}
