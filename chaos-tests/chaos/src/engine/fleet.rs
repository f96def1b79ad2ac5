//! The promises that only a fleet has: about its own keys, and about the reports of the guard nodes.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::sync::PoisonError;
use std::time::Duration;

use interlock_testkit::json;
use interlock_testkit::process::RunError;
use serde_json::Value;

use super::sdk::Block;
use crate::error::ChaosError;
use crate::outcome::{Promise, Violation};
use crate::world::World;
use crate::world::fleet::{GENERIC_KEY, SDK_KEY};

/// A block is in the reports of all nodes after this time.
const REPORTED_AFTER: Duration = Duration::from_secs(15);

/// What the commits of a chain have. The chain goes on, so a report can have more heights.
struct Commits<'a> {
    key: &'a str,
    heights: RangeInclusive<i64>,
    missed: Vec<i64>,
}

/// The generic key and the SDK key signed nothing twice, and sign at the end.
pub(super) fn judge_keys(world: &World, blocks: &[Block], healed_ms: u64) -> Vec<Violation> {
    let mut violations = Vec::new();
    let mut add =
        |promise, key: &str, text| violations.push(Violation { promise, key: Some(key.to_owned()), text });

    let mut permitted = BTreeSet::new();
    for height in world.fleet.permits.lock().unwrap_or_else(PoisonError::into_inner).iter() {
        if !permitted.insert(*height) {
            add(Promise::Safety, GENERIC_KEY, format!("two programs got a permit at height {height}"));
        }
    }
    if permitted.last() <= Some(&world.height_at_ms(&world.keys[0], healed_ms)) {
        add(Promise::Liveness, GENERIC_KEY, "no program got a permit after the faults".to_owned());
    }

    for block in blocks.iter().filter(|block| block.has_evidence) {
        add(Promise::Safety, SDK_KEY, format!("block {} has evidence of a double sign", block.height));
    }
    if world.fleet.sdk.is_some()
        && !blocks.iter().any(|block| block.has_our_vote && block.seen_ms > healed_ms)
    {
        add(Promise::Liveness, SDK_KEY, "no block has its vote after the faults".to_owned());
    }
    violations
}

/// Names each difference between the report of a node and the commits of a chain.
pub(super) fn wrong_reports(world: &World, blocks: &[Block]) -> Vec<String> {
    let mut chains = Vec::new();
    for (key, chain) in world.keys.iter().zip(&world.chains) {
        let (missed, last) = chain.rpc.missed();
        // Before its first vote, a key may not have been added.
        let first_vote = (1..last).find(|height| !missed.contains(height)).unwrap_or(last);
        chains.push(Commits { key: &key.name, heights: first_vote..=last, missed });
    }
    chains.extend(blocks.last().map(|last| Commits {
        key: SDK_KEY,
        heights: blocks[0].height..=last.height,
        missed: blocks.iter().filter(|block| !block.has_our_vote).map(|block| block.height).collect(),
    }));
    std::thread::sleep(REPORTED_AFTER);

    let members = (1..).zip(&world.nodes).filter(|(_, node)| node.is_wanted());
    members
        .flat_map(|(id, _)| compare(world, id, &chains).unwrap_or_else(|error| vec![error.to_string()]))
        .collect()
}

fn compare(world: &World, node: u64, chains: &[Commits<'_>]) -> Result<Vec<String>, ChaosError> {
    let line = format!("audit report --node {node} --from 2020-01-01 --to 2200-01-01 --output json");
    let report: Value = match world.operate(&line.split(' ').collect::<Vec<_>>()) {
        // The exit code says that the period has not ended.
        Ok(stdout) | Err(ChaosError::Command(RunError::Failed { stdout, .. })) => {
            serde_json::from_str(&stdout).unwrap_or_default()
        }
        Err(error) => return Err(error),
    };
    let uptimes = json::array(&report, "/uptime")?;
    let mut wrong = Vec::new();
    for chain in chains {
        let uptime = uptimes.iter().find(|uptime| uptime["key_name"] == chain.key).unwrap_or(&Value::Null);
        wrong.extend(
            difference(uptime, chain)
                .map(|text| format!("the report of guard-{node} about {} {text}", chain.key)),
        );
    }
    Ok(wrong)
}

fn difference(uptime: &Value, chain: &Commits<'_>) -> Option<String> {
    let counts = |height: &i64| chain.heights.contains(height);
    let gaps = uptime["gaps"].as_array().into_iter().flatten();
    let gaps = gaps.filter_map(|gap| Some(gap["heights"][0].as_i64()?..=gap["heights"][1].as_i64()?));
    let of_report: BTreeSet<i64> = gaps.flatten().filter(counts).collect();
    let of_chain: BTreeSet<i64> = chain.missed.iter().copied().filter(counts).collect();
    if of_report != of_chain {
        return Some(format!("lacks the votes {of_report:?}, but the chain {of_chain:?}"));
    }

    let (reported, signed) =
        (&uptime["blocks"]["signed"], (chain.heights.clone().count() - of_chain.len()) as i64);
    (reported.as_i64() < Some(signed))
        .then(|| format!("has {reported} signed blocks, but the chain {signed}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_report_must_have_the_gaps_and_the_votes_of_the_chain() {
        let chain = |missed: &[i64], last| Commits { key: "k", heights: 2..=last, missed: missed.to_vec() };
        let uptime = serde_json::json!({"blocks": {"signed": 7}, "gaps": [{"heights": [5, 6]}]});
        assert_eq!(difference(&uptime, &chain(&[1, 5, 6], 10)), None);
        for (missed, last) in [(&[1, 5][..], 10), (&[1, 5, 6, 7], 10), (&[1, 5, 6], 11)] {
            assert!(difference(&uptime, &chain(missed, last)).is_some(), "{missed:?}");
        }
        assert!(difference(&Value::Null, &chain(&[], 10)).is_some());
    }
}
