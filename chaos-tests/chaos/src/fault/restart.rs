//! Ends and restarts every guard node, one after the other, as for an upgrade.

use std::time::{Duration, Instant};

use super::target::nodes;
use super::{InjectError, InjectedFault};
use crate::world::World;

/// How long a node may take to end normally before it is killed.
const END_GRACE: Duration = Duration::from_secs(10);
/// How long to wait for the restarted node's answer before the next restart.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(20);

/// `pause` lets a restarted node join consensus before the next one ends.
pub(super) fn strike(world: &World, pause: Duration) -> Result<InjectedFault, InjectError> {
    let (mut done, mut remark) = (Vec::new(), None);
    for role in nodes(world) {
        let Some(_claim) = world.claim(&[role]) else { continue };
        let Some(station) = world.station(role) else { continue };
        if world.is_healing() {
            break;
        }
        if !station.end(END_GRACE)? {
            remark = Some(format!("{} did not shut down within {} s", station.name, END_GRACE.as_secs()));
        }
        station.start(&world.lab)?;
        await_answer(world, station.host());
        world.rest(pause);
        done.push(station.name.clone());
    }
    if done.is_empty() {
        return Err(InjectError::Busy("every guard node already has another fault".to_owned()));
    }
    Ok(InjectedFault::act(format!("rolling restart: {}", done.join(", ")), remark))
}

/// Waits until the node answers, as an operator would during an upgrade. The wait has a limit, because other faults may
/// prevent the answer.
fn await_answer(world: &World, host: &str) {
    let id = host.strip_prefix("guard-").and_then(|id| id.parse::<u64>().ok());
    let until = Instant::now() + ANSWER_TIMEOUT;
    while Instant::now() < until && world.rest(Duration::from_millis(300)) {
        let answers = world.applied().is_ok_and(|nodes| nodes.iter().any(|(node, _)| Some(*node) == id));
        if answers {
            return;
        }
    }
}
