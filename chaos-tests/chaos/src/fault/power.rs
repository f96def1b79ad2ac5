//! A power cut: a process ends immediately, and its disk keeps only synced data and random parts of the rest.

use super::target::find_machines;
use super::{InjectError, InjectedFault};
use crate::random::mix;
use crate::scenario::Target;
use crate::world::World;

pub(super) fn strike(world: &World, target: Target, draw: u64) -> Result<InjectedFault, InjectError> {
    if let Some(reason) = &world.no_disks {
        return Err(InjectError::Impossible(reason.clone()));
    }
    let struck = find_machines(world, target, draw)?;
    for station in struck.stations(world) {
        station.kill()?;
    }
    for (index, station) in struck.stations(world).enumerate() {
        if let Some(disk) = &station.disk {
            disk.cut(mix(draw ^ index as u64));
        }
    }
    Ok(InjectedFault::lasting(format!("power cut: {}", struck.names), move |world| {
        struck.stations(world).try_for_each(|station| station.start(&world.lab))
    }))
}
