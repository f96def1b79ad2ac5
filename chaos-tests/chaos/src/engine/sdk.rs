//! What the real chain of a fleet says about our key.

use std::time::Duration;

use crate::error::ChaosError;
use crate::world::fleet::SdkChain;
use crate::world::{Supervisor, World};

const LOOK_EVERY: Duration = Duration::from_millis(500);

pub(super) struct Block {
    pub(super) height: i64,
    /// When its commit was final, which is a block after the votes.
    pub(super) seen_ms: u64,
    pub(super) has_our_vote: bool,
    pub(super) has_evidence: bool,
}

/// Reads each new block until the supervisor stops.
pub(super) fn watch(
    world: &World,
    sdk: &SdkChain,
    supervisor: &Supervisor,
) -> Result<Vec<Block>, ChaosError> {
    let mut blocks = Vec::new();
    let mut last = sdk.height(world)?;
    while !supervisor.is_over() {
        std::thread::sleep(LOOK_EVERY);
        let newest = sdk.height(world)?;
        for height in last + 1..=newest {
            blocks.push(Block {
                height: height.cast_signed(),
                seen_ms: world.now_ms(),
                has_our_vote: sdk.has_our_vote(world, height)?,
                has_evidence: !sdk.ask(world, |rpc| rpc.evidence(height))?.is_empty(),
            });
        }
        last = newest;
    }
    Ok(blocks)
}

/// The first height that was not final at this time.
pub(super) fn height_at(blocks: &[Block], ms: u64) -> i64 {
    let first = blocks.first().map_or(0, |block| block.height);
    first + blocks.partition_point(|block| block.seen_ms <= ms) as i64
}
