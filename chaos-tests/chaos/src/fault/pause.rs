//! SIGSTOP: a process keeps its connections but does not react, for longer than every timeout. Then it continues as if
//! no time had passed.

use super::{InjectError, InjectedFault, find};
use crate::scenario::Target;
use crate::world::World;

pub(super) fn strike(world: &World, target: Target, draw: u64) -> Result<InjectedFault, InjectError> {
    let struck = find(world, target, draw)?;
    if struck.stations(world).next().is_none() {
        return Err(InjectError::Impossible(
            "a validator is a thread of ours and cannot be paused".to_owned(),
        ));
    }
    let paused: Result<(), _> = struck.stations(world).try_for_each(|station| station.pause());
    if let Err(error) = paused {
        // One of these processes may have ended and be restarting. Resume the others.
        struck.stations(world).for_each(|station| drop(station.resume()));
        return Err(InjectError::busy(error));
    }
    Ok(InjectedFault::lasting(format!("SIGSTOP: {}", struck.names), move |world| {
        struck.stations(world).try_for_each(|station| station.resume())
    }))
}
