//! One run: inject a fault, wait for the signature that ends it, and restore everything.

use std::time::{Duration, Instant};

use rustix::process::{Pid, Resource, Rlimit, prlimit};

use super::fault::{Awaited, Fault};
use super::files::KEY_NAME;
use super::signatures::Answer;
use super::world::{SIGNERS, Steady, World};
use crate::Outcome;
use crate::bench::slow_syncs;

/// After this time, a failover counts as failed. It is far above every budget.
const FAILOVER_TIMEOUT: Duration = Duration::from_secs(30);
/// Additional time for an answer that was already on its way when the fault happened.
const ON_ITS_WAY: Duration = Duration::from_millis(20);
/// Faults happen at a random time within a step, a heartbeat interval and a check of the failure detector.
const PHASE_MAX_US: u64 = 100_000;
/// What a slow part adds. It is below the timeouts that detect a dead part.
const SLOW_BY: Duration = Duration::from_millis(400);

/// What a fault cost.
#[derive(Debug, Clone, Copy)]
pub(super) struct Run {
    /// Time from the fault to the awaited signature.
    pub(super) took: Duration,
    /// Heights without a signature between the last one before the fault and the awaited one.
    pub(super) heights_lost: u64,
}

/// Injects the fault, waits, and restores everything.
pub(super) fn run(world: &mut World, fault: Fault, steady: &Steady) -> Outcome<Run> {
    std::thread::sleep(phase());
    let known = world.answers.count();
    let struck_at = Instant::now();
    strike(world, fault, steady)?;
    let standby = steady.standby();
    // Approvals of the lost leader may still arrive. They do not end the measurement.
    let after_all_of_the_past = struck_at + world.rtt + ON_ITS_WAY;
    let counts = |answer: &Answer| match fault.awaited() {
        Awaited::Standby => answer.signer == standby && answer.is_signature() && answer.heard_at > struck_at,
        Awaited::Anybody => {
            let is_new = answer.asked_at > struck_at || answer.heard_at > after_all_of_the_past;
            answer.is_signature() && is_new
        }
        Awaited::Undelayed => {
            let is_fast = answer.heard_at - answer.asked_at < SLOW_BY;
            answer.is_signature() && is_fast && answer.asked_at > after_all_of_the_past
        }
    };
    let first = world.answers.first(known, struck_at + FAILOVER_TIMEOUT, counts);
    let first = first.ok_or_else(|| {
        let said = world.answers.since(struck_at);
        let last = said.iter().rev().find(|answer| answer.signer == standby);
        format!("no signature within {} s; the standby last said {last:?}", FAILOVER_TIMEOUT.as_secs())
    })?;
    mend(world, fault, steady)?;
    world.mended();
    let signed =
        (0..SIGNERS.len()).filter_map(|signer| world.answers.last_height_before(signer, first.heard_at));
    let last = signed.max().ok_or("nobody had signed anything")?;
    let heights_lost = u64::try_from(first.position.height - last - 1).unwrap_or(0);
    Ok(Run { took: first.heard_at - struck_at, heights_lost })
}

fn strike(world: &mut World, fault: Fault, steady: &Steady) -> Outcome<()> {
    let Steady { holder, leader } = *steady;
    match fault {
        Fault::SignerKilled => world.signers[holder].kill(),
        Fault::SignerPaused => Ok(world.signers[holder].running()?.pause()?),
        Fault::SignerCutOff => Ok(world.lab.cut(world.signers[holder].host)?),
        Fault::ValidatorNodeKilled => {
            world.asker(holder).kill();
            Ok(())
        }
        Fault::SignerDiskDead => fail_writes(world, holder),
        Fault::LeaderKilled => world.nodes[leader].kill(),
        Fault::LeaderCutOff => Ok(world.lab.cut(world.nodes[leader].host)?),
        Fault::LeaderAndSignerKilled => {
            world.nodes[leader].kill()?;
            world.signers[holder].kill()
        }
        Fault::PlannedFailover => {
            let (to, _) = SIGNERS[steady.standby()];
            world.operate(&["failover", KEY_NAME, "--to", to, "--reason", "benchmark"]).map(drop)
        }
        Fault::SignerLinkSlow => world.delay_signer(holder, SLOW_BY),
        Fault::SignerDiskSlow => {
            let log = world.signers[holder].log().with_extension("strace");
            world.tracer = Some(slow_syncs(world.signers[holder].running()?, SLOW_BY, &log)?);
            Ok(())
        }
        Fault::LeaderSiteSlow => world.delay_site(leader, SLOW_BY),
    }
}

/// Restores the state before the fault, except that the lease does not move back.
fn mend(world: &mut World, fault: Fault, steady: &Steady) -> Outcome<()> {
    let Steady { holder, leader } = *steady;
    let World { lab, nodes, signers, .. } = world;
    match fault {
        Fault::SignerKilled => signers[holder].start(lab),
        Fault::SignerPaused => Ok(signers[holder].running()?.resume()?),
        Fault::SignerCutOff => Ok(lab.heal(signers[holder].host)?),
        Fault::ValidatorNodeKilled => {
            world.asker(holder).revive();
            Ok(())
        }
        // The signer ends when it cannot write its watermark. Only a new process signs again.
        Fault::SignerDiskDead => {
            signers[holder].put_down()?;
            signers[holder].start(lab)
        }
        Fault::LeaderKilled => nodes[leader].start(lab),
        Fault::LeaderCutOff => Ok(lab.heal(nodes[leader].host)?),
        Fault::LeaderAndSignerKilled => {
            nodes[leader].start(lab)?;
            signers[holder].start(lab)
        }
        Fault::PlannedFailover => Ok(()),
        Fault::SignerLinkSlow => world.delay_signer(holder, Duration::ZERO),
        Fault::SignerDiskSlow => {
            world.tracer = None;
            Ok(())
        }
        Fault::LeaderSiteSlow => world.delay_site(leader, Duration::ZERO),
    }
}

/// From now on, every write of this signer to a file fails, as on a full disk. No signal ends the process.
fn fail_writes(world: &mut World, signer: usize) -> Outcome<()> {
    let id = i32::try_from(world.signers[signer].running()?.id())?;
    let nothing = Rlimit { current: Some(0), maximum: Some(0) };
    prlimit(Pid::from_raw(id), Resource::Fsize, nothing)?;
    Ok(())
}

/// A pause with a varying length, so that faults do not always happen at the same point of an interval.
fn phase() -> Duration {
    let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap_or_default();
    Duration::from_micros(u64::from(now.subsec_nanos()).wrapping_mul(2_654_435_761) % PHASE_MAX_US)
}
