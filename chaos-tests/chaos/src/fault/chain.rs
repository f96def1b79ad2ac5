//! Faults of the chains. All processes run and stay connected, but no key signs.

use super::{InjectError, InjectedFault};
use crate::load::Requests;
use crate::world::{Role, World};

pub(super) fn strike(world: &World, requests: Requests, what: &str) -> Result<InjectedFault, InjectError> {
    let claim = world.claim(&[Role::Chains]);
    let claim = claim.ok_or_else(|| InjectError::Busy("the chains already have another fault".to_owned()))?;
    world.clocks().for_each(|clock| clock.set_requests(requests));
    Ok(InjectedFault::lasting(what.to_owned(), move |world| {
        world.clocks().for_each(|clock| clock.set_requests(Requests::Usual));
        drop(claim);
        Ok(())
    }))
}
