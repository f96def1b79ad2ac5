//! A part that works, but slowly: a link, a processor or a validator node. Slow disks are in `disk`.

use std::time::{Duration, Instant};

use interlock_testkit::lab::LineSettings;

use super::target::holder;
use super::{InjectError, InjectedFault, find};
use crate::scenario::{Direction, SlowLink, Target};
use crate::schedule::Scheduled;
use crate::world::{Role, Station, World, signer_name};

/// How long a process with a slow processor runs between two stops.
const TIME_SLICE: Duration = Duration::from_millis(5);

pub(super) fn link(
    world: &World,
    target: Target,
    link: SlowLink,
    draw: u64,
) -> Result<InjectedFault, InjectError> {
    let struck = find(world, target, draw)?;
    let is_affected = |host: &&str| {
        let mut targets = struck.stations(world).map(Station::host);
        targets.any(|target| {
            target == *host || (link.is_site && world.net.region(target) == world.net.region(host))
        })
    };
    let (inside, outside): (Vec<&str>, Vec<&str>) =
        world.net.hosts().iter().map(String::as_str).partition(is_affected);
    let (direction, ways) = match link.direction {
        Direction::Both => ("from and to", [ways(&outside, &inside), ways(&inside, &outside)].concat()),
        Direction::In => ("to", ways(&outside, &inside)),
        Direction::Out => ("from", ways(&inside, &outside)),
    };

    let number = world.net.shape(&world.lab, &ways, |from, to| {
        let usual = world.usual_line(from, to);
        LineSettings {
            delay: usual.delay + link.delay,
            rate: link.kbit_per_s.map(|rate| rate * 1_000),
            ..usual
        }
    })?;
    let rate = link.kbit_per_s.map(|rate| format!(", {rate} kbit/s")).unwrap_or_default();
    let what =
        format!("packets {direction} {}: {} ms later{rate}", inside.join(", "), link.delay.as_millis());
    Ok(InjectedFault::lasting(what, move |world| {
        drop(struck);
        world.net.unshape(&world.lab, &ways, number, |from, to| world.usual_line(from, to))
    }))
}

fn ways(senders: &[&str], receivers: &[&str]) -> Vec<(String, String)> {
    senders
        .iter()
        .flat_map(|from| receivers.iter().map(|to| ((*from).to_owned(), (*to).to_owned())))
        .collect()
}

/// Returns when the fault is over.
pub(super) fn processor(
    world: &World,
    target: Target,
    stop: Duration,
    scheduled: &Scheduled,
) -> Result<InjectedFault, InjectError> {
    let struck = find(world, target, scheduled.draw)?;
    let end = Instant::now() + scheduled.lasts;
    while Instant::now() < end && world.rest(TIME_SLICE) {
        if let Err(error) = struck.stations(world).try_for_each(Station::pause) {
            // One of these processes may have ended and be restarting. Resume the others.
            struck.stations(world).for_each(|station| drop(station.resume()));
            return Err(InjectError::busy(error));
        }
        world.rest(stop.min(end.saturating_duration_since(Instant::now())));
        struck.stations(world).try_for_each(Station::resume)?;
    }
    Ok(InjectedFault::act(format!("repeated stops of {} ms: {}", stop.as_millis(), struck.names), None))
}

pub(super) fn validator(world: &World, lag: Duration, draw: u64) -> Result<InjectedFault, InjectError> {
    if let Some(reason) = no_validators(world) {
        return Err(InjectError::Impossible(reason));
    }
    let signer = holder(world, draw)?;
    let names = format!("the validators beside {}", signer_name(signer));
    let claim = world.claim(&[Role::Validator(signer)]);
    let claim = claim.ok_or_else(|| InjectError::Busy(format!("{names} already have another fault")))?;

    world.clocks().for_each(|clock| clock.set_lag(signer, lag));
    Ok(InjectedFault::lasting(format!("{names} are {} ms late", lag.as_millis()), move |world| {
        world.clocks().for_each(|clock| clock.set_lag(signer, Duration::ZERO));
        drop(claim);
        Ok(())
    }))
}

/// Why no validator can be slow in this run.
pub(super) fn no_validators(world: &World) -> Option<String> {
    world.keys.iter().all(|key| key.is_generic).then(|| "your program replaces the validators".to_owned())
}
