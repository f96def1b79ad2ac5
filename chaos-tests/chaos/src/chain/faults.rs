//! Faults of the holder and of the guard cluster. Each is measured until the signature that ends it.

use interlock_testkit::cometbft::PLAIN_NODES;
use interlock_testkit::history::Entry;

use super::outcome::Status;
use super::steps::Tried;
use super::world::{Healthy, World, blocks, node_of, now_unix_ns};
use crate::ChaosError;

/// Without a signature for this many block times, the chain stands still.
const STANDSTILL_BLOCKS: u32 = 4;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Fault {
    HolderKilled,
    HolderNodeKilled,
    LeaderKilled,
    HolderCutOff,
    LeaderAndHolderKilled,
    /// The guard node with this ID, and the signer with the same number.
    MachineKilled(u64),
    /// The chain stands still, and the validator node of the holder restarts. A split key then gives it a second,
    /// different signature for the same vote.
    VoteAskedTwice,
    /// All signers stop, and make new shares. Before that, this one loses its share and its state directory.
    NewShares {
        lost: Option<&'static str>,
    },
}

/// Injects the fault, and waits until the chain has our vote again. The fault still lasts then.
pub(super) fn run(fault: Fault, world: &mut World, healthy: &Healthy) -> Tried {
    let height = world.height()?;
    // This is before the first signal, so the measured time is never too short.
    let struck_ns = now_unix_ns();
    strike(fault, world, healthy)?;

    let signature = match fault {
        Fault::MachineKilled(id) if signer_on(world, id) == healthy.holder => {
            next_of_another(world, healthy, struck_ns)
        }
        Fault::MachineKilled(id) if id == healthy.leader => next_under_new_leader(world, healthy, struck_ns),
        Fault::MachineKilled(_) | Fault::VoteAskedTwice | Fault::NewShares { .. } => next_signature(world),
        Fault::LeaderKilled => next_under_new_leader(world, healthy, struck_ns),
        _ => next_of_another(world, healthy, struck_ns),
    }?;

    let voted = world.wait_for_vote(signature.signed.height.cast_unsigned())?;
    let missed = blocks(world.missed(height + 1..voted)?.len());
    let gap_ms = (signature.time_unix_ns - struck_ns).div_ceil(1_000_000);
    Ok((Status::Works, format!("{} signed {gap_ms} ms later; {missed} missed", signature.signer)))
}

pub(super) fn kill_each_machine(world: &mut World, _: &Healthy) -> Tried {
    let mut texts = Vec::new();
    for id in interlock_testkit::cluster::NODE_IDS {
        let healthy = world.recover()?;
        texts.push(format!("machine {id}: {}", run(Fault::MachineKilled(id), world, &healthy)?.1));
    }
    Ok((Status::Works, texts.join(". ")))
}

fn strike(fault: Fault, world: &mut World, healthy: &Healthy) -> Result<(), ChaosError> {
    let Healthy { holder, leader, .. } = healthy;
    match fault {
        Fault::HolderKilled => world.cluster.kill_signer(holder)?,
        Fault::HolderNodeKilled => world.network.kill(node_of(holder))?,
        Fault::LeaderKilled => world.cluster.kill_node(*leader)?,
        Fault::HolderCutOff => world.cluster.cut_off(holder)?,
        Fault::LeaderAndHolderKilled => {
            world.cluster.kill_node(*leader)?;
            world.cluster.kill_signer(holder)?;
        }
        Fault::MachineKilled(id) => {
            world.cluster.kill_node(id)?;
            world.cluster.kill_signer(&signer_on(world, id))?;
        }
        Fault::VoteAskedTwice => ask_twice(world, holder)?,
        Fault::NewShares { lost } => world.cluster.reshare(lost)?,
    }
    Ok(())
}

fn signer_on(world: &World, machine: u64) -> String {
    let mut signers = (1..).zip(world.cluster.signer_names());
    signers.find(|(id, _)| *id == machine).expect("each machine has a signer").1.clone()
}

/// Without two of the other validators, the chain stays in one round. A node that starts there repeats its votes.
fn ask_twice(world: &mut World, holder: &str) -> Result<(), ChaosError> {
    PLAIN_NODES[1..].iter().try_for_each(|name| world.network.kill(name))?;
    let standstill_ns = (world.block_time * STANDSTILL_BLOCKS).as_nanos();
    wait_for_signature(world, "a chain that stands still", |_, entries| {
        let is_old =
            |newest: &&Entry| u128::from(now_unix_ns().saturating_sub(newest.time_unix_ns)) > standstill_ns;
        entries.last().filter(is_old).cloned()
    })?;

    world.network.kill(node_of(holder))?;
    world.network.start(node_of(holder))?;
    let since = now_unix_ns();
    wait_for_signature(world, "a second signature for a vote", |_, entries| {
        let is_second = |new: &&Entry| {
            entries.iter().any(|old| old.sign_bytes == new.sign_bytes && old.signature != new.signature)
        };
        entries.iter().filter(|entry| entry.time_unix_ns > since).find(is_second).cloned()
    })?;
    Ok(world.network.start_stopped()?)
}

fn next_signature(world: &mut World) -> Result<Entry, ChaosError> {
    let since = now_unix_ns();
    wait_for_signature(world, "the next signature", |_, entries| {
        entries.iter().find(|entry| entry.time_unix_ns > since).cloned()
    })
}

/// The first signature of a signer that the fault did not affect. If the disk of a busy machine stalls, that signer may
/// be too slow, and the failure detector returns the lease. Then the next signature counts.
fn next_of_another(world: &mut World, before: &Healthy, struck_ns: u64) -> Result<Entry, ChaosError> {
    wait_for_signature(world, "a signature of the standby", |world, entries| {
        let mut after = entries.iter().filter(|entry| entry.time_unix_ns > struck_ns);
        let newest = after.clone().next_back()?;
        let of_another = after.find(|entry| entry.signer != before.holder);
        let has_returned = || world.cluster.key().is_ok_and(|key| key.epoch > before.epoch + 1);
        of_another.or_else(|| has_returned().then_some(newest)).cloned()
    })
}

/// The signature that ends the pause while the guard cluster elects a leader. Signatures that were approved before the
/// fault may still be sent after it, so the first one proves nothing. This collects all signatures from the fault until
/// the first one after a new leader is known. The one after the longest pause is the first that the new leader
/// approved.
fn next_under_new_leader(world: &mut World, before: &Healthy, struck_ns: u64) -> Result<Entry, ChaosError> {
    world.cluster.wait_for_leader(Some(before.leader))?;
    let last = next_signature(world)?;

    let mut previous_ns = struck_ns;
    let mut longest = (0, last.clone());
    for entry in world.signatures()? {
        if entry.time_unix_ns <= struck_ns || entry.time_unix_ns > last.time_unix_ns {
            continue;
        }
        let silence_ns = entry.time_unix_ns - previous_ns;
        previous_ns = entry.time_unix_ns;
        if silence_ns > longest.0 {
            longest = (silence_ns, entry);
        }
    }
    Ok(longest.1)
}

fn wait_for_signature(
    world: &mut World,
    what: &str,
    find: impl Fn(&World, &[Entry]) -> Option<Entry>,
) -> Result<Entry, ChaosError> {
    world.wait(what, |world| {
        let entries = world.signatures()?;
        let newest = entries.last().map_or(0, |entry| entry.signed.height);
        find(world, &entries)
            .ok_or_else(|| ChaosError::Other(format!("the last signature is for height {newest}")))
    })
}
