//! Starts a second process of a signer on another host. It has the same certificate and key files, and its own
//! validator, which requests other blocks. It has a copy of the original's local state, or none (freshly enrolled).

use std::time::Duration;

use interlock_testkit::process::Process;

use super::target::draw_below;
use super::{InjectError, InjectedFault, copy};
use crate::error::ChaosError;
use crate::world::start::{enroll, signer_spec};
use crate::world::{CLONES, GuardedKey, PROGRAM_STATE, Role, Station, World, clone_index};

/// A process that cannot run ends within this time.
const STARTS_WITHIN: Duration = Duration::from_millis(500);

pub(super) fn strike(world: &World, with_state: bool, draw: u64) -> Result<InjectedFault, InjectError> {
    let host = (0..CLONES.len()).find_map(|host| Some((host, world.claim(&[Role::CloneHost(host)])?)));
    let (host, claim) = host.ok_or_else(|| InjectError::Busy("every host for clones has one".to_owned()))?;
    let originals: Vec<Original<'_>> = originals(world).collect();
    let original = originals[draw_below(draw, originals.len())];
    let mut processes =
        start(world, original, host, with_state).inspect_err(|_| world.stop_clone_validators(host))?;
    world.rest(STARTS_WITHIN);
    for process in &mut processes {
        if process.exit_status().map_err(ChaosError::from)?.is_none() {
            continue;
        }
        world.stop_clone_validators(host);
        let log = process.log_tail();
        return Err(InjectError::Busy(format!(
            "the clone did not start: {}",
            log.lines().last().unwrap_or_default()
        )));
    }
    let state = if with_state { "with a copy of its state" } else { "freshly enrolled" };
    let what = format!("a clone of {} on {}, {state}", original.station.name, CLONES[host]);
    Ok(InjectedFault::lasting(what, move |world| {
        world.stop_clone_validators(host);
        // If the process ended without an order, it refused to run. Its log shows the reason.
        for mut process in processes {
            if process.exit_status()?.is_none() {
                process.kill()?;
            }
        }
        drop(claim);
        Ok::<(), ChaosError>(())
    }))
}

/// A signer that can be cloned.
#[derive(Clone, Copy)]
struct Original<'a> {
    station: &'a Station,
    /// `None` for a signer of the Ethereum keys.
    signer: Option<usize>,
}

fn originals(world: &World) -> impl Iterator<Item = Original<'_>> {
    let signers = world.signers.iter().enumerate();
    let signers = signers.map(|(index, station)| Original { station, signer: Some(index) });
    signers.chain(world.ethereum.signers.iter().map(|station| Original { station, signer: None }))
}

fn start(
    world: &World,
    original: Original<'_>,
    clone: usize,
    with_state: bool,
) -> Result<Vec<Process>, InjectError> {
    let (station, host) = (original.station, CLONES[clone]);
    let name = world.next_clone_name(&station.name);
    let home = world.files.home.join(format!("{name}-disk"));
    let state = home.join("state");
    if with_state {
        // A file may be renamed during the copy. Then there is no clone this time.
        copy(&station.disk_root.join("state"), &state).map_err(InjectError::busy)?;
    }
    // A signer has the same name as its host.
    let signer = station.host();
    let config = match original.signer {
        Some(index) => {
            let keys: Vec<&GuardedKey> =
                world.keys.iter().filter(|key| key.signers.contains(&index)).collect();
            let config = world.files.signer(signer, &name, &state, &keys, "").map_err(ChaosError::from)?;
            world.start_clone_validators(clone, &keys)?;
            config
        }
        None => {
            let config = world.ethereum_config(signer, &name, &state)?;
            world.start_clone_client(clone)?;
            config
        }
    };
    if !with_state {
        enroll(world, host, &config, &[]).map_err(InjectError::busy)?;
    }
    world.taps().push((signer.to_owned(), world.files.tap(&name)));
    let mut specs = Vec::new();
    if !world.programs.is_library() {
        specs.push(signer_spec(&world.files, &name, &config));
    }
    if let Some(own) = &world.programs.own {
        if with_state {
            let program = world.programs.stations.iter().find(|program| program.host() == signer);
            let files = program.unwrap_or(station).disk_root.join(PROGRAM_STATE);
            copy(&files, &home.join(PROGRAM_STATE)).map_err(InjectError::busy)?;
        }
        let (spec, validator) = world.drive_program(own, clone_index(clone), (signer, &name), &home)?;
        world.add_clone_validator(clone, validator);
        specs.push(spec);
    }
    let start = |spec| Ok(world.lab.host(host)?.start(spec)?.map_err(ChaosError::from)?);
    specs.iter().map(start).collect()
}
