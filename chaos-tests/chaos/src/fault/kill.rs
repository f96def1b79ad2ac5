//! SIGKILL for one or several processes at once. A killed validator closes its sockets and stops listening.

use super::{InjectError, InjectedFault, find};
use crate::scenario::Target;
use crate::world::{Role, World};

pub(super) fn strike(world: &World, target: Target, draw: u64) -> Result<InjectedFault, InjectError> {
    let struck = find(world, target, draw)?;
    for station in struck.stations(world) {
        station.kill()?;
    }
    set_validators(world, &struck.claim.roles, false);
    Ok(InjectedFault::lasting(format!("kill -9: {}", struck.names), move |world| {
        for station in struck.stations(world) {
            station.start(&world.lab)?;
        }
        set_validators(world, &struck.claim.roles, true);
        Ok(())
    }))
}

fn set_validators(world: &World, roles: &[Role], are_up: bool) {
    for role in roles {
        if let Role::Validator(signer) = role {
            world.set_validators(*signer, are_up);
        }
    }
}
