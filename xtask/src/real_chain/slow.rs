//! `--slow`: the holder keeps signing, but its votes miss the commits. The lease must move, with the right reason.
//!
//! Each node has its own vote extensions. Otherwise, the standby's node would also send the holder's precommits.

use std::time::Duration;

use interlock_chaos::chain::{self, Plan, World, node_of};
use interlock_testkit::cluster::KEY_NAME;
use interlock_testkit::cometbft::{NodeHome, set_value};
use serde::Serialize;
use serde_json::json;

use super::Progress;
use crate::Outcome;
use crate::bench::slow_syncs;

const SYNC_DELAY: Duration = Duration::from_millis(550);
/// A node pauses this long whenever it has nothing to send to a peer. It still receives everything in time.
const GOSSIP_PAUSE: &str = "peer_gossip_sleep_duration";
const HEIGHTS_UNTIL_MOVED: u64 = 20;
/// After the failover, this many commits must all have our vote, while the fault lasts.
const HEIGHTS_AFTER: u64 = 15;
/// A restarted node needs some heights to settle.
const QUIET_BLOCKS: u64 = 8;

#[derive(Debug, Serialize)]
struct Failover {
    reason: String,
    missed_heights: usize,
}

pub(super) fn story(progress: &Progress, plan: &Plan) -> Outcome<()> {
    let layout = chain::create_homes(plan)?;
    for home in layout.homes() {
        // Blocks of about one second.
        set_time(home, "timeout_commit", "700ms")?;
    }
    let mut world = super::start(progress, plan, layout)?;
    let failovers = [votes_not_included(progress, &mut world)?, slow_disk(progress, &mut world)?];

    println!("{}", json!({"failovers": failovers}));
    progress.require(&chain::judge(&world))
}

/// The restart of the holder's node would move the lease. So the standby's node gets the fault, and then the lease.
fn votes_not_included(progress: &Progress, world: &mut World) -> Outcome<Failover> {
    let signer = world.wait_until_healthy()?.candidate;
    restart_node(world, &signer, "30s")?;
    let healthy = world.wait_until_healthy()?;
    progress.say(&format!("{healthy}; next: {signer} gets the lease, but its node sends votes late"));
    world.cluster.operate(&["failover", KEY_NAME, "--to", &signer, "--reason", "test"])?;

    let failover =
        await_failover(world, healthy.height, healthy.epoch + 2, "automatic: votes not included: ")?;
    progress.say(&format!("{failover:?}"));
    restart_node(world, &signer, "25ms")?;
    Ok(failover)
}

fn slow_disk(progress: &Progress, world: &mut World) -> Outcome<Failover> {
    let healthy = world.wait_until_healthy()?;
    progress.say(&format!("{healthy}; next: each sync of the holder takes {SYNC_DELAY:?}"));
    let log = world.cluster.log("strace");
    let _tracer = slow_syncs(world.cluster.signer_process(&healthy.holder)?, SYNC_DELAY, &log)?;

    let reason = format!("automatic: holder slow: a sync on {} takes ", healthy.holder);
    await_failover(world, healthy.height, healthy.epoch + 1, &reason)
}

/// Waits for the lease of `epoch`, whose reason must start with `expected`. It must then stay, and miss no block.
fn await_failover(world: &mut World, fault_height: u64, epoch: u64, expected: &str) -> Outcome<Failover> {
    let mut height = fault_height;
    while world.cluster.key()?.epoch < epoch && height < fault_height + HEIGHTS_UNTIL_MOVED {
        height = world.wait_for_blocks(1)?;
    }
    // The height after the newest block may have begun under the old holder.
    let moved_height = height + 1;
    let end = world.wait_for_blocks(HEIGHTS_AFTER + 2)?;

    let missed = world.missed(fault_height..end)?;
    let reason = world.cluster.automatic_reasons()?.pop().unwrap_or_default();
    let found = world.cluster.key()?.epoch;
    if found != epoch || !reason.starts_with(expected) {
        return Err(format!(
            "expected lease epoch {epoch} for {expected:?}, found {found} for {reason:?}; missed: {missed:?}"
        )
        .into());
    }
    if missed.iter().any(|height| *height > moved_height) {
        return Err(format!("the lease moved at height {moved_height}, but {missed:?} lack our vote").into());
    }
    Ok(Failover { reason, missed_heights: missed.len() })
}

fn restart_node(world: &mut World, signer: &str, gossip_pause: &str) -> Outcome<()> {
    let node = node_of(signer);
    world.network.kill(node)?;
    set_time(world.network.layout().home(node)?, GOSSIP_PAUSE, gossip_pause)?;
    world.network.start(node)?;
    world.wait_until_healthy()?;
    world.wait_for_blocks(QUIET_BLOCKS)?;
    Ok(())
}

fn set_time(home: &NodeHome, setting: &str, time: &str) -> Outcome<()> {
    let path = home.directory.join("config/config.toml");
    let text = set_value(&std::fs::read_to_string(&path)?, "consensus", setting, &format!("{time:?}"))?;
    Ok(std::fs::write(path, text)?)
}
