//! Steps of the witness. The commits of the chain say what it should report.

use interlock_testkit::cluster::KEY_NAME;
use interlock_testkit::cometbft::GUARDED_NODES;
use interlock_testkit::json;
use serde_json::Value;

use super::outcome::Status;
use super::steps::Tried;
use super::world::{Healthy, World, blocks, require};
use crate::ChaosError;

/// After this many blocks, the other nodes ignore votes for the heights before them.
const OUTAGE_BLOCKS: u64 = 3;

fn show_key(world: &World) -> Result<Value, ChaosError> {
    Ok(world.cluster.operate_json(&["key", "show", KEY_NAME, "--output", "json"])?)
}

pub(super) fn reads_the_chain(world: &mut World, healthy: &Healthy) -> Tried {
    world.wait("commits and live votes from each watched node", |world| {
        let key = show_key(world)?;
        let chain = &key["activity"]["chain"];
        let nodes = json::array(chain, "/nodes")?;
        for node in nodes {
            let is_read = node["live_votes"] == true && node["height"].as_u64() >= Some(healthy.height);
            require(is_read, || node.to_string())?;
        }

        let has_seen_votes = json::number(chain, "/signed")? > 0 && chain["standing"] == "in_set";
        require(has_seen_votes && !nodes.is_empty(), || chain.to_string())?;
        Ok((
            Status::Works,
            "it reads commits and live votes, and finds the key in the validator set".to_owned(),
        ))
    })
}

/// After an outage, the distance must be what the genesis and the commits give.
pub(super) fn distance_to_jail(world: &mut World, _: &Healthy) -> Tried {
    let genesis = world.network.layout().genesis()?;
    let Some(slashing) = genesis.pointer("/app_state/slashing/params") else {
        return Ok((Status::Absent, "the genesis has no slashing module".to_owned()));
    };
    let window = json::number(slashing, "/signed_blocks_window")?;
    let minimum = json::text(slashing, "/min_signed_per_window")?;
    let allowance = allowance(window, minimum)
        .ok_or_else(|| ChaosError::Other(format!("min_signed_per_window is {minimum}")))?;

    stop_validator(world)?;
    world.recover()?;
    world.wait("the distance to jail", |world| {
        let shown = show_key(world)?["activity"]["chain"]["blocks_to_jail"].as_u64();
        let newest = world.height()?;
        let missed = world.missed(newest.saturating_sub(window).max(1)..newest)?.len();
        let left = allowance.saturating_sub(missed as u64);

        let shown_text = shown.map_or_else(|| "unknown".to_owned(), |shown| shown.to_string());
        require(shown == Some(left), || {
            format!("`key show` says {shown_text}, and the commits give {left}")
        })?;
        Ok((
            Status::Works,
            format!("{missed} of {allowance} blocks missed, {left} left, as the commits show"),
        ))
    })
}

/// How many blocks of a window a validator may miss. `minimum` is a decimal share, such as `0.05`.
fn allowance(window: u64, minimum: &str) -> Option<u64> {
    let (whole, fraction) = minimum.split_once('.').unwrap_or((minimum, ""));
    let unit = 10_u128.checked_pow(u32::try_from(fraction.len()).ok()?)?;
    let share: u128 = format!("{whole}{fraction}").parse().ok()?;
    let required = (u128::from(window).checked_mul(share)? + unit / 2) / unit;
    window.checked_sub(u64::try_from(required).ok()?)
}

/// A node starts with the key file and without a signer. The nodes of the signers are down, so that the result does not
/// depend on a race with the copy.
pub(super) fn copy(world: &mut World, _: &Healthy) -> Tried {
    let node = GUARDED_NODES[1];
    let first = stop_validator(world)?;
    world.network.layout_mut().set_signer(node, None)?;
    world.network.layout().give_key_to(node)?;
    world.network.start(node)?;
    let frozen = wait_until_frozen(world, first);

    world.network.kill(node)?;
    world.copy_heights = first..world.wait_for_blocks(OUTAGE_BLOCKS)?;
    world.connect_nodes()?;
    let text = frozen?;
    world.cluster.operate(&["key", "unfreeze", KEY_NAME, "--reason", "the copy is gone"])?;
    Ok((Status::Works, text))
}

fn wait_until_frozen(world: &mut World, first: u64) -> Result<String, ChaosError> {
    let newest = world.wait("a frozen key", |world| {
        let key = show_key(world)?;
        require(key["state"] == "frozen", || format!("the witness sees {}", key["activity"]["chain"]))?;
        world.height()
    })?;
    // A key can also be frozen by mistake.
    let voted = world.wait_for_vote(first)?;
    let delay = usize::try_from((newest + 1).saturating_sub(voted)).unwrap_or(usize::MAX);
    Ok(format!("the witness froze the key within {} of the copy's first vote", blocks(delay.max(1))))
}

/// Kills both nodes of the validator. Returns a height that has begun without them.
fn stop_validator(world: &mut World) -> Result<u64, ChaosError> {
    for node in GUARDED_NODES {
        world.network.kill(node)?;
    }
    world.wait_for_blocks(OUTAGE_BLOCKS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_allowance_is_the_window_without_its_rounded_minimum() {
        assert_eq!(allowance(10_000, "0.050000000000000000"), Some(9_500));
        assert_eq!(allowance(99, "0.8"), Some(20));
        assert_eq!([allowance(100, "1"), allowance(100, "0")], [Some(0), Some(100)]);
        assert_eq!([allowance(100, "1.5"), allowance(100, "half")], [None, None]);
    }
}
