//! Another monotonic clock: kills a process and restarts it with clocks that are hours ahead, as after a move to a
//! machine with a longer uptime.
//!
//! The wall clock belongs to the machine and cannot be changed for one process, because time namespaces only have
//! monotonic clocks. Code that reads the wall clock (certificates, displayed times) has its own tests.

use std::path::Path;

use super::{InjectError, InjectedFault, find};
use crate::error::ChaosError;
use crate::random::mix;
use crate::scenario::Target;
use crate::world::World;

/// Most hours ahead. Hours behind are impossible, because no clock can be below zero.
const HOURS_MAX: u64 = 20_000;

pub(super) fn strike(world: &World, target: Target, draw: u64) -> Result<InjectedFault, InjectError> {
    if let Some(reason) = not_possible() {
        return Err(InjectError::Impossible(reason));
    }
    let struck = find(world, target, draw)?;
    let hours = 1 + mix(draw) % HOURS_MAX;
    for station in struck.stations(world) {
        station.kill()?;
        station.start_with_clock(&world.lab, hours * 3_600)?;
    }
    let what = format!("restarted with monotonic clocks {hours} h ahead: {}", struck.names);
    Ok(InjectedFault::lasting(what, move |world| {
        for station in struck.stations(world) {
            is_elsewhen(station.process_id())?;
            station.kill()?;
            station.start(&world.lab)?;
        }
        Ok(())
    }))
}

/// What this machine lacks for this fault.
pub(super) fn not_possible() -> Option<String> {
    (!Path::new("/proc/self/ns/time").exists()).then(|| "the kernel has no time namespaces".to_owned())
}

/// Checks that the process is in another time namespace, because a fault without an effect must not count.
fn is_elsewhen(process: Option<u32>) -> Result<(), ChaosError> {
    let Some(process) = process else { return Ok(()) };
    let namespace = |of: &str| {
        let path = format!("/proc/{of}/ns/time");
        std::fs::read_link(&path).map_err(ChaosError::file(path))
    };
    if namespace(&process.to_string())? == namespace("self")? {
        return Err(ChaosError::Other(format!("process {process} has the same clocks as before")));
    }
    Ok(())
}
