//! Faults of the chains. All processes run and stay connected, but no key signs.

use super::{NoStrike, Struck};
use crate::load::Requests;
use crate::world::{Role, World};

pub(super) fn strike(world: &World, requests: Requests, what: &str) -> Result<Struck, NoStrike> {
    let claim = world.claim(&[Role::Chains]);
    let claim = claim.ok_or_else(|| NoStrike::Busy("the chains already have another fault".to_owned()))?;
    world.clocks().for_each(|clock| clock.set_requests(requests));
    Ok(Struck::lasting(what.to_owned(), move |world| {
        world.clocks().for_each(|clock| clock.set_requests(Requests::Usual));
        drop(claim);
        Ok(())
    }))
}
