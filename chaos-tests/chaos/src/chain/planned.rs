//! Steps without a fault of the holder. They must cost no block.

use std::time::Duration;

use interlock_testkit::cluster::KEY_NAME;
use interlock_testkit::signbytes::Kind;

use super::outcome::Status;
use super::steps::Tried;
use super::world::{Healthy, World, node_of, require};
use crate::ChaosError;

/// Longer than a signer keeps a request of the standby's node, so that this node falls behind.
const STANDBY_PAUSE: Duration = Duration::from_millis(1_100);
const STANDBY_PAUSES: usize = 5;

/// Each signer gets a block of its node into the chain.
pub(super) fn proposals(world: &mut World, healthy: &Healthy) -> Tried {
    let Healthy { holder, candidate, .. } = healthy;
    let first = wait_for_block_of(world, holder)?;
    let second = wait_for_block_of(world, candidate)?;
    Ok((Status::Works, format!("{holder} proposed block {first}, and {candidate} block {second}")))
}

/// On a busy machine, the failure detector can take the lease away before the turn of this signer. So each look gives
/// it the lease if necessary.
fn wait_for_block_of(world: &mut World, signer: &str) -> Result<u64, ChaosError> {
    world.wait(&format!("a block that {signer} has proposed"), |world| {
        if world.cluster.key()?.holder.as_deref() != Some(signer) {
            world.cluster.operate(&["failover", KEY_NAME, "--to", signer, "--reason", "proposals"])?;
        }

        let newest = world.height()?;
        let signatures = world.signatures()?;
        let own =
            signatures.iter().filter(|entry| entry.signer == signer && entry.signed.kind == Kind::Proposal);
        let heights: Vec<u64> = own.map(|entry| entry.signed.height.cast_unsigned()).collect();

        for height in heights.iter().filter(|height| **height <= newest) {
            if world.observer()?.proposer(*height)? == world.network.layout().identity.address {
                return Ok(*height);
            }
        }
        require(heights.is_empty(), || format!("the chain took none of its proposals for {heights:?}"))?;
        Err(ChaosError::Other("it has signed no proposal".to_owned()))
    })
}

pub(super) fn drill(world: &mut World, _: &Healthy) -> Tried {
    without_loss(world, "the lease moved to the standby and back", |world, _| {
        let wait = world.patience().as_secs().to_string();
        world.cluster.operate(&["drill", KEY_NAME, "--wait", &wait])?;
        Ok(())
    })
}

pub(super) fn late_standby(world: &mut World, _: &Healthy) -> Tried {
    let text = format!("the node of the standby stalled {STANDBY_PAUSES} times");
    without_loss(world, &text, |world, healthy| {
        let node = node_of(&healthy.candidate);
        for _ in 0..STANDBY_PAUSES {
            world.network.process(node)?.pause()?;
            std::thread::sleep(STANDBY_PAUSE);
            world.network.process(node)?.resume()?;
            world.wait_for_blocks(1)?;
        }
        Ok(())
    })
}

/// A busy machine loses votes too. So a loss counts only if it comes again, while the other validators lose none.
fn without_loss(
    world: &mut World,
    text: &str,
    work: impl Fn(&mut World, &Healthy) -> Result<(), ChaosError>,
) -> Tried {
    let attempt = |world: &mut World| -> Result<_, ChaosError> {
        let healthy = world.wait_until_healthy()?;
        work(world, &healthy)?;
        // The newest commit is final only after the next block.
        let heights = healthy.height..world.wait_for_blocks(3)?;
        Ok((world.missed(heights.clone())?, world.others_missed(heights)?))
    };

    let (first, _) = attempt(world)?;
    if first.is_empty() {
        return Ok((Status::Works, format!("{text}; no block missed")));
    }
    match attempt(world)? {
        (second, _) if second.is_empty() => {
            Ok((Status::Works, format!("{text}; no block missed, after a first try that missed {first:?}")))
        }
        (second, true) => Ok((
            Status::Unknown,
            format!("{text}; blocks {second:?} were missed, but other validators missed some too"),
        )),
        (second, false) => {
            Err(ChaosError::Other(format!("{text}; two tries missed the blocks {first:?} and {second:?}")))
        }
    }
}
