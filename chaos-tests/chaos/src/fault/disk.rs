//! A slow, stalling, full or failing disk. Without simulated disks, a limit on the file size replaces a full disk.

use std::time::{Duration, Instant};

use super::target::InjectedFault as Roles;
use super::{InjectError, InjectedFault, find};
use crate::error::ChaosError;
use crate::scenario::{DiskTrouble, Stalls, Target};
use crate::schedule::Scheduled;
use crate::world::{Station, World};

pub(super) fn strike(
    world: &World,
    target: Target,
    trouble: DiskTrouble,
    draw: u64,
) -> Result<InjectedFault, InjectError> {
    let needs_disk = matches!(trouble, DiskTrouble::Slow(_) | DiskTrouble::FailingSync);
    if let Some(reason) = world.no_disks.as_ref().filter(|_| needs_disk) {
        return Err(InjectError::Impossible(reason.clone()));
    }
    let struck = find(world, target, draw)?;
    for station in struck.stations(world) {
        station.begin_excuse();
        set(station, trouble, true)?;
    }
    Ok(InjectedFault::lasting(format!("{}: {}", words(trouble), struck.names), move |world| {
        mend(world, &struck, trouble)
    }))
}

/// Returns when the fault is over.
pub(super) fn stall(
    world: &World,
    target: Target,
    Stalls { delay, every }: Stalls,
    scheduled: &Scheduled,
) -> Result<InjectedFault, InjectError> {
    if let Some(reason) = &world.no_disks {
        return Err(InjectError::Impossible(reason.clone()));
    }
    let struck = find(world, target, scheduled.draw)?;
    let set_stall = |stall| {
        struck.stations(world).flat_map(|station| &station.disk).for_each(|disk| disk.set_stall(stall))
    };

    let end = Instant::now() + scheduled.lasts;
    while Instant::now() < end && !world.is_healing() {
        set_stall(delay);
        world.rest(every.min(end.saturating_duration_since(Instant::now())));
    }
    set_stall(Duration::ZERO);

    let what =
        format!("an fsync takes {} ms, every {} ms: {}", delay.as_millis(), every.as_millis(), struck.names);
    Ok(InjectedFault::act(what, None))
}

/// Ends the fault. A signer with a failed disk signs nothing until its restart, as the docs say, so this restarts it.
fn mend(world: &World, struck: &Roles, trouble: DiskTrouble) -> Result<(), ChaosError> {
    for station in struck.stations(world) {
        set(station, trouble, false)?;
        if !matches!(trouble, DiskTrouble::Slow(_)) {
            station.kill()?;
            station.start(&world.lab)?;
        }
        station.end_excuse();
    }
    Ok(())
}

fn set(station: &Station, trouble: DiskTrouble, is_on: bool) -> Result<(), ChaosError> {
    let Some(disk) = &station.disk else {
        // The process may have ended because of the fault, and restarted without the limit.
        let limited = station.limit_files(is_on);
        return if is_on { limited } else { Ok(()) };
    };
    match trouble {
        DiskTrouble::Slow(sync) => disk.set_slow(if is_on { sync } else { Duration::ZERO }),
        DiskTrouble::Full => disk.set_full(is_on),
        DiskTrouble::Failing => disk.set_failing_writes(is_on),
        DiskTrouble::FailingSync => disk.set_failing_syncs(is_on),
    }
    Ok(())
}

fn words(trouble: DiskTrouble) -> String {
    match trouble {
        DiskTrouble::Slow(sync) => format!("every fsync takes {} ms", sync.as_millis()),
        DiskTrouble::Full => "the disk is full".to_owned(),
        DiskTrouble::Failing => "every write fails".to_owned(),
        DiskTrouble::FailingSync => "every fsync fails".to_owned(),
    }
}
