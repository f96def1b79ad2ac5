//! Operators: planned and forced failovers, several at once with different targets, and leadership transfers.

use super::target::{draw_below, reason};
use super::{InjectError, InjectedFault};
use crate::random::mix;
use crate::world::{World, signer_name};

/// Several operators at the same time, each with a different target. Their answers do not matter here: successful or
/// refused, the failover must be safe.
pub(super) fn failover(
    world: &World,
    operators: u32,
    force: bool,
    draw: u64,
) -> Result<InjectedFault, InjectError> {
    let key = &world.keys[draw_below(draw, world.keys.len())];
    let orders: Vec<&str> = (0..u64::from(operators))
        .map(|operator| {
            signer_name(key.signers[draw_below(mix(draw).wrapping_add(operator), key.signers.len())])
        })
        .collect();
    let answers: Vec<String> = std::thread::scope(|scope| {
        let each = orders.iter().map(|to| {
            scope.spawn(move || {
                let mut arguments = vec!["failover", &key.name, "--to", to, "--reason", "chaos"];
                arguments.extend(force.then_some("--force"));
                match world.operate(&arguments) {
                    Ok(_) => format!("to {to}: done"),
                    Err(error) => format!("to {to}: {}", reason(&error.to_string())),
                }
            })
        });
        let threads: Vec<_> = each.collect();
        threads.into_iter().map(|thread| thread.join().unwrap_or_else(|_| "panicked".to_owned())).collect()
    });
    let how = if force { "forced" } else { "planned" };
    let what = format!("{how} failover of {} to {}", key.name, orders.join(" and to "));
    Ok(InjectedFault::act(what, Some(answers.join("; "))))
}

/// Transfers the leadership to a random voter.
pub(super) fn transfer(world: &World, draw: u64) -> Result<InjectedFault, InjectError> {
    let members = world.members().map_err(InjectError::busy)?;
    let member = members.get(draw_below(draw, members.len()));
    let member = member.ok_or_else(|| InjectError::Busy("there are no members".to_owned()))?;
    let moved = world.operate(&["cluster", "transfer-leader", "--to", &member.id.to_string()]);
    let remark = moved.err().map(|error| reason(&error.to_string()));
    Ok(InjectedFault::act(format!("leadership moves to guard-{}", member.id), remark))
}
