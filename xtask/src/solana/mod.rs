//! `cargo xtask solana`: real Agave validators share one identity with the shipped hooks, through moves and faults.
//!
//! After each fault, the other host must vote, and the chain must count its votes. No slot may have votes of both
//! hosts.

mod agave;
mod chain;
mod votes;
mod world;

use std::time::SystemTime;

use interlock_testkit::lab::{Standing, standing};
use interlock_testkit::program::{self, Profile};
use rustix::process::{Signal, kill_process};

use crate::identity::{HOSTS, Operator};
use crate::{Outcome, workspace_root};
use chain::BOOT;
use world::World;

/// With 1 s, a validator that starts again does not catch up on two processors.
const SLOT_MS: u64 = 2_000;

#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// Length of a slot. Solana has 400 ms, which needs more than two processors
    #[arg(long, value_name = "MS", default_value_t = SLOT_MS, value_parser = clap::value_parser!(u64).range(200..=2_000))]
    slot_ms: u64,
}

#[derive(Debug, Clone, Copy)]
enum Fault {
    Planned,
    ValidatorKilled,
    CutOff,
    MachineCrashed,
}

/// The host that crashes does not return, so that fault is the last one.
const FAULTS: [Fault; 5] =
    [Fault::Planned, Fault::Planned, Fault::ValidatorKilled, Fault::CutOff, Fault::MachineCrashed];

/// Returns what is missing on this machine, if the test cannot run.
pub(crate) fn run(options: &Options) -> Outcome<Option<String>> {
    if standing() == Standing::Anybody {
        return Ok(Some("root, for the network of the validators".to_owned()));
    }
    let agave = match agave::programs()? {
        Ok(programs) => programs,
        Err(missing) => return Ok(Some(missing)),
    };
    let interlock = program::build("interlock", Profile::Dev)?;
    let home = workspace_root().join("target/solana");
    if home.exists() {
        std::fs::remove_dir_all(&home)?;
    }
    let tried = World::start(&interlock, &agave, &home, options.slot_ms)
        .and_then(|(world, first)| try_faults(world, first, options));
    tried.map_err(|error| format!("{error}\nlogs are in {}", home.display()))?;
    Ok(None)
}

fn try_faults(mut world: World, first: &str, options: &Options) -> Outcome<()> {
    println!("Agave {}, slots of {} ms", agave::VERSION, options.slot_ms);
    let [mut active, mut standby] = if first == HOSTS[0] { HOSTS } else { [HOSTS[1], HOSTS[0]] };
    wait_until_counted(&mut world, active, SystemTime::UNIX_EPOCH)?;
    drill(&mut world, active, standby)?;
    for fault in FAULTS {
        wait_until_ready(&mut world, standby)?;
        let struck = SystemTime::now();
        strike(&mut world, fault, active, standby)?;
        let first = wait_until_counted(&mut world, standby, struck)?;
        let last = world.votes(active).pop().ok_or("the active host never voted")?;
        let pause =
            first.at.duration_since(last.at).map_err(|_| format!("{fault:?}: both hosts voted at once"))?;
        let (seconds, slots) = (pause.as_secs_f64(), (last.slot, first.slot));
        println!(
            "{fault:?}: no vote for {seconds:.1} s; {active} until slot {}, {standby} from {}",
            slots.0, slots.1
        );
        world.lab.heal(active)?;
        (active, standby) = (standby, active);
    }
    let votes = HOSTS.map(|host| world.votes(host));
    let shared = votes::shared_slots(&votes);
    println!(
        "{} and {} votes; {} slots with votes of both hosts",
        votes[0].len(),
        votes[1].len(),
        shared.len()
    );
    if !shared.is_empty() {
        return Err(format!("both hosts voted for the slots {shared:?}").into());
    }
    match world.chain.read_log(BOOT).lines().find(|line| line.contains("banned sender=")) {
        Some(ban) => Err(format!("the other validator refused a vote: {ban}").into()),
        None => Ok(()),
    }
}

fn wait_until_ready(world: &mut World, standby: &str) -> Outcome<()> {
    world.wait_for_health(standby)?;
    world.wait(&format!("{standby} to be ready"), |world| world.require_ready(standby))
}

/// The standby may have the identity for less than a slot, so only the first host must vote afterwards.
fn drill(world: &mut World, active: &str, standby: &str) -> Outcome<()> {
    wait_until_ready(world, standby)?;
    print!("{}", world.drill()?);
    wait_until_counted(world, active, SystemTime::now())?;
    Ok(())
}

fn strike(world: &mut World, fault: Fault, host: &str, standby: &str) -> Outcome<()> {
    match fault {
        Fault::Planned => print!("{}", world.fail_over_to(standby)?),
        Fault::ValidatorKilled => kill_process(world.validator_process(host)?, Signal::KILL)?,
        Fault::CutOff => world.lab.cut(host)?,
        Fault::MachineCrashed => {
            world.kill_agent(host)?;
            std::fs::remove_file(world.mark(host))?;
        }
    }
    Ok(())
}

/// Waits until the chain has counted a vote that `host` made after `since`. Returns its first vote after `since`.
fn wait_until_counted(world: &mut World, host: &str, since: SystemTime) -> Outcome<votes::Vote> {
    world.wait(&format!("the chain to count a vote of {host}"), |world| {
        let mut new = world.votes(host);
        new.retain(|vote| vote.at > since);
        let counted = world.last_counted_slot()?;
        match new.first() {
            Some(first) if new.iter().any(|vote| vote.slot == counted) => Ok(*first),
            _ => Err(format!("{} votes, none counted", new.len()).into()),
        }
    })
}
