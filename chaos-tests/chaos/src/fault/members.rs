//! Membership changes: a spare replaces a node, or a spare joins and a node leaves. Node IDs are never reused, so each
//! spare is used only once.

use super::target::{draw_below, reason};
use super::{InjectError, InjectedFault};
use crate::error::ChaosError;
use crate::random::mix;
use crate::world::{Role, World};

/// How long a new node may take to catch up, in seconds. Other faults may prevent it.
const CATCH_UP: &str = "25";

pub(super) fn strike(world: &World, draw: u64) -> Result<InjectedFault, InjectError> {
    let busy = |text: &str| InjectError::Busy(text.to_owned());
    let claim = world.claim(&[Role::Members]).ok_or_else(|| busy("another membership change is running"))?;
    let spare = world.next_spare().ok_or_else(|| busy("no spare node is left"))?;
    let site = |index: usize| world.nodes.get(index).and_then(|node| world.net.region(node.host()));
    // With pairs, each site keeps its guard node.
    let voters: Vec<u64> = world
        .members()
        .map_err(InjectError::busy)?
        .into_iter()
        .filter(|seen| seen.is_voter && (!world.has_pairs() || site(index_of(seen.id)) == site(spare)))
        .map(|seen| seen.id)
        .collect();
    let old = *voters.get(draw_below(draw, voters.len())).ok_or_else(|| busy("there are no voters"))?;
    let (old_role, new_role) = (Role::Node(index_of(old)), Role::Node(spare));
    let _both = world.claim(&[old_role, new_role]).ok_or_else(|| busy("a node already has another fault"))?;
    let new = spare as u64 + 1;
    let station = |role| world.station(role).ok_or_else(|| busy("an unknown node is a member"));
    world.use_spare();
    station(new_role)?.start(&world.lab)?;
    let changed = if mix(draw) & 1 == 0 {
        replace(world, old, new)
    } else {
        add(world, new).and_then(|()| remove(world, old))
    };
    // A removed node has ended. If the change failed, the node continues to run.
    let stays = world.members().map(|members| members.iter().any(|seen| seen.id == old));
    if matches!(stays, Ok(false)) {
        station(old_role)?.kill()?;
    }
    drop(claim);
    let what = format!("guard-{old} leaves, guard-{new} joins");
    match changed {
        Ok(()) => Ok(InjectedFault::act(what, None)),
        // The change may fail because of other faults. Only a successful one counts.
        Err(error) => Err(InjectError::Busy(format!("{what}: {}", reason(&error.to_string())))),
    }
}

fn index_of(id: u64) -> usize {
    usize::try_from(id.saturating_sub(1)).unwrap_or(usize::MAX)
}

fn replace(world: &World, old: u64, new: u64) -> Result<(), ChaosError> {
    change(world, &["replace", &old.to_string(), &new.to_string()], Some(new))
}

pub(super) fn add(world: &World, new: u64) -> Result<(), ChaosError> {
    change(world, &["add", &new.to_string()], Some(new))
}

fn remove(world: &World, old: u64) -> Result<(), ChaosError> {
    change(world, &["remove", &old.to_string()], None)
}

fn change(world: &World, what: &[&str], new: Option<u64>) -> Result<(), ChaosError> {
    let member = new.and_then(|id| world.files.members().iter().find(|member| member.id == id));
    let addresses = member.map(|member| (member.peers.to_string(), member.clients.to_string()));
    let mut arguments = [&["cluster"], what, &["--timeout", CATCH_UP]].concat();
    if let Some((peers, clients)) = &addresses {
        arguments.extend(["--peer-address", peers, "--client-address", clients]);
    }
    world.operate(&arguments).map(drop)
}
