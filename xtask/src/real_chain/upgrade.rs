//! `--upgrade`: a rolling upgrade from the last release and the way back, in which the key misses no block. Then the
//! upgrade again, with one fault after each step. Old and new guard nodes elect, and old and new signers take over.

use std::path::Path;

use interlock_chaos::chain::{self, Plan, Step, World};
use interlock_testkit::cluster::{KEY_NAME, NODE_IDS};
use interlock_testkit::files::RAISE_RULES;
use interlock_testkit::program::Profile;

use super::Progress;
use crate::Outcome;

const FAULTS: [&str; 6] =
    ["leader-killed", "both-killed", "holder-killed", "proposals", "holder-cut-off", "restart"];
/// After a restart, the cluster needs some heights to notice it.
const QUIET_BLOCKS: u64 = 4;

pub(super) fn story(progress: &Progress, plan: &Plan) -> Outcome<()> {
    let older = Plan { interlock: crate::upgrade::older(Profile::Dev)?, ..plan.clone() };
    let mut world = super::start(progress, &older, chain::create_homes(&older)?)?;

    let first = world.wait_until_healthy()?.height;
    replace_all(&mut world, &plan.interlock)?;
    progress.say("all processes are upgraded");
    replace_all(&mut world, &older.interlock)?;
    progress.say("all processes run the last release again");
    let last = world.wait_for_blocks(QUIET_BLOCKS)?;
    let missed = world.missed(first..last)?;
    if !missed.is_empty() {
        return Err(format!("the upgrade and the way back missed the heights {missed:?}").into());
    }

    for (number, fault) in FAULTS.into_iter().enumerate() {
        progress.say(&upgrade(&mut world, number, &plan.interlock)?);
        world.wait_for_blocks(QUIET_BLOCKS)?;
        let healthy = world.wait_until_healthy()?;
        let step = Step::named(fault).ok_or_else(|| format!("no step is called {fault}"))?;
        progress.require(&step.run(&mut world, &healthy))?;
    }
    progress.require(&chain::judge(&world))
}

/// Gives each process this program, as the guide does: a signer only while it is a standby.
fn replace_all(world: &mut World, program: &Path) -> Outcome<()> {
    for id in NODE_IDS {
        world.cluster.upgrade_node(id, program)?;
        world.wait_for_blocks(QUIET_BLOCKS)?;
        world.wait_until_healthy()?;
    }
    for _ in 0..world.cluster.signer_names().len() {
        let standby = world.wait_until_healthy()?.candidate;
        world.cluster.upgrade_signer(&standby, program)?;
        world.wait_for_blocks(QUIET_BLOCKS)?;
        world.wait_until_healthy()?;
        world.cluster.operate(&["failover", KEY_NAME, "--reason", "upgrade"])?;
    }
    Ok(())
}

/// Does one step of the upgrade, counted from zero, and says which: guard nodes, signers, rule version.
fn upgrade(world: &mut World, number: usize, program: &Path) -> Outcome<String> {
    let cluster = &mut world.cluster;
    if let Some(id) = NODE_IDS.get(number) {
        cluster.upgrade_node(*id, program)?;
        return Ok(format!("guard node {id} is upgraded"));
    }
    if let Some(name) = cluster.signer_names().get(number - NODE_IDS.len()).cloned() {
        cluster.upgrade_signer(&name, program)?;
        return Ok(format!("signer {name} is upgraded"));
    }
    cluster.operate_with(program);
    cluster.operate(&RAISE_RULES)?;
    Ok("the rule version is the newest".to_owned())
}
