//! `cargo xtask ethereum`: a real validator client signs through the guard cluster while parts of it are killed. Then
//! two clients use the same keys at the same time, with beacon nodes that disagree.
//!
//! The beacon nodes are ours. They judge everything that the clients publish.

mod prysm;
mod report;
mod world;

use std::path::Path;

use interlock_testkit::cluster::ClusterError;
use interlock_testkit::program::{self, Profile};

use crate::{Format, Outcome, workspace_root};
use report::{Fault, Report};
use world::{Layout, World};

/// Slots between two faults.
const QUIET_SLOTS: u64 = 3;
/// Slots with two clients: three epochs.
const TOGETHER_SLOTS: u64 = 24;

/// How it is run.
#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// Form of the answer: one line for each run
    #[arg(long, value_enum, default_value = "table")]
    pub(crate) output: Format,
}

/// Runs everything from scratch. The directory with all logs is removed on success and named on failure.
pub(crate) fn run(options: &Options) -> Outcome<()> {
    let target = workspace_root().join("target");
    eprintln!("building interlock, and Prysm {} (minutes the first time)", prysm::VERSION);
    let interlock = program::build("interlock", Profile::Dev)?;
    let client = prysm::build(&target.join("chains"))?;
    let directory = target.join("ethereum").join(std::process::id().to_string());
    for (name, layout, story) in [
        ("failover", Layout::OneClient, failover as fn(&mut World) -> Outcome<Vec<Fault>>),
        ("together", Layout::TwoClients, together),
    ] {
        let directory = directory.join(name);
        let told = tell(&interlock, &client, &directory, layout, story, options.output);
        told.map_err(|error| format!("{error}\nlogs and state are kept in {}", directory.display()))?;
    }
    Ok(std::fs::remove_dir_all(&directory)?)
}

fn tell(
    interlock: &Path,
    client: &Path,
    directory: &Path,
    layout: Layout,
    story: fn(&mut World) -> Outcome<Vec<Fault>>,
    output: Format,
) -> Outcome<()> {
    let mut world = World::start(interlock, client, directory, layout)?;
    // What a client does in its first slots depends on when it was ready.
    let first = world.pass_slots(2)?;
    let published = world.published();
    let faults = story(&mut world)?;
    let last = world.pass_slots(1)?;
    let verdict = world.judge.verdict(first..last);
    let published = world.published().into_iter().zip(published).map(|(now, before)| now - before);
    let report = Report::new(published.collect(), last - first, &verdict, faults);
    match output {
        Format::Json => println!("{}", serde_json::to_string(&report)?),
        Format::Table => println!("{report}"),
    }
    report.check(&verdict)
}

/// A signer, the leader and then both are killed, each time as a slot begins: its proposer asks for signatures then.
fn failover(world: &mut World) -> Outcome<Vec<Fault>> {
    let mut faults = Vec::new();
    for (cause, signer, kills_leader) in [
        ("signer killed", Some("alpha"), false),
        ("guard leader killed", None, true),
        ("guard leader and signer killed", Some("beta"), true),
    ] {
        let leader = world.cluster.wait_for_leader(None)?;
        let slot = world.pass_slots(QUIET_SLOTS)?;
        eprintln!("slot {slot}: {cause}");
        if kills_leader {
            world.cluster.kill_node(leader)?;
        }
        signer.map_or(Ok::<_, ClusterError>(()), |signer| world.cluster.kill_signer(signer))?;
        faults.push(Fault { cause, slot, ends_requests: signer.is_some() });
        world.pass_slots(QUIET_SLOTS)?;
        if kills_leader {
            world.cluster.start_node(leader)?;
        }
        signer.map_or(Ok::<_, ClusterError>(()), |signer| world.cluster.start_signer(signer))?;
    }
    world.pass_slots(QUIET_SLOTS)?;
    Ok(faults)
}

/// Nothing is killed: the clients are each other's fault.
fn together(world: &mut World) -> Outcome<Vec<Fault>> {
    let slot = world.pass_slots(1)?;
    world.pass_slots(TOGETHER_SLOTS)?;
    let cause = "two clients whose beacon nodes disagree";
    Ok(vec![Fault { cause, slot, ends_requests: false }])
}
