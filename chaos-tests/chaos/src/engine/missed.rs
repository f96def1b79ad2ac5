//! The budget of missed blocks: a fault may cost each CometBFT key a few blocks at its start, and then none.
//! In a fleet, no block may be missed between two faults.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::PoisonError;

use super::judge::Seen;
use super::sdk;
use crate::outcome::{FaultRecord, Promise, Violation};
use crate::world::World;
use crate::world::fleet::{GENERIC_KEY, SDK_KEY};

/// A fleet runs for longer than this after its last fault.
const AFTERWARDS_MS: u64 = 8_000;

/// The blocks that one key signed in time.
struct Votes<'a> {
    name: &'a str,
    signed: BTreeSet<i64>,
    /// The height of its chain at a time of the run.
    height_at: Box<dyn Fn(u64) -> i64 + 'a>,
    has_long_blocks: bool,
}

/// Returns the broken promises, and adds the counts to the remark of each fault.
pub(super) fn judge(seen: &Seen<'_>, budget: usize, faults: &mut [FaultRecord]) -> Vec<Violation> {
    let load = &seen.scenario.load;
    let keys = votes(seen);
    let mut violations = Vec::new();
    for (fault, planned) in faults.iter_mut().zip(&seen.observed.planned) {
        let Some((from_ms, to_ms)) = fault.from_ms.zip(fault.to_ms) else { continue };
        // The end of a fault or a task can cost blocks too.
        let to_ms = if load.fleet { to_ms + AFTERWARDS_MS } else { to_ms };
        let mut most = 0;

        for key in &keys {
            let missed = missed_blocks((key.height_at)(from_ms)..(key.height_at)(to_ms), &key.signed);
            most = most.max(missed.len());

            let budget = match load.fleet {
                true if planned.fault.is_planned() => 0,
                true if key.has_long_blocks => budget.min(1),
                _ => budget,
            };
            let is_allowed = if load.fleet { missed.len() <= budget } else { is_within(&missed, budget) };
            if !is_allowed {
                let text = format!(
                    "fault {} ({}) cost its blocks {missed:?}; its budget is {budget}",
                    fault.number, fault.what
                );
                violations.push(Violation {
                    promise: Promise::Liveness,
                    key: Some(key.name.to_owned()),
                    text,
                });
            }
        }
        let earlier = fault.remark.take().map(|remark| remark + "; ").unwrap_or_default();
        fault.remark = Some(format!("{earlier}most missed blocks of a key: {most}"));
    }

    if load.fleet {
        let spans: Vec<_> = faults.iter().filter_map(|fault| Some(fault.from_ms?..fault.to_ms?)).collect();
        violations.extend(without_fault(&keys, &spans, seen.world.ms_of(seen.observed.healed)));
    }
    violations
}

/// One violation for each pause after a fault in which a key missed a block. `spans` has the times of the faults.
fn without_fault(keys: &[Votes<'_>], spans: &[Range<u64>], end_ms: u64) -> Vec<Violation> {
    let mut violations = Vec::new();
    let mut from_ms: u64 = 0;
    for (index, span) in spans.iter().enumerate() {
        from_ms = from_ms.max(span.end + AFTERWARDS_MS);
        let to_ms = spans.get(index + 1).map_or(end_ms, |next| next.start);

        let count = |key: &Votes<'_>| {
            missed_blocks((key.height_at)(from_ms)..(key.height_at)(to_ms), &key.signed).len()
        };
        let missed: usize = keys.iter().map(count).sum();
        if missed > 0 {
            let text =
                format!("there was no fault from {from_ms} to {to_ms} ms, but keys missed {missed} blocks");
            violations.push(Violation { promise: Promise::Liveness, key: None, text });
        }
    }
    violations
}

fn votes<'a>(seen: &Seen<'a>) -> Vec<Votes<'a>> {
    let (world, load) = (seen.world, &seen.scenario.load);
    let mut all = Vec::new();
    for (key, signed) in world.keys.iter().zip(signed_in_time(world)) {
        let first = signed.first().copied().filter(|_| key.is_late).unwrap_or_default();
        let height_at = Box::new(move |ms| world.height_at_ms(key, ms).max(first));
        let has_long_blocks = load.height_of(key.index) > load.height;
        all.push(Votes { name: &key.name, signed, height_at, has_long_blocks });
    }
    if load.fleet {
        let signed =
            world.fleet.permits.lock().unwrap_or_else(PoisonError::into_inner).iter().copied().collect();
        let height_at = Box::new(|ms| world.height_at_ms(&world.keys[0], ms));
        all.push(Votes { name: GENERIC_KEY, signed, height_at, has_long_blocks: false });

        let blocks = &seen.observed.sdk_blocks;
        let signed = blocks.iter().filter(|block| block.has_our_vote).map(|block| block.height).collect();
        let height_at = Box::new(|ms| sdk::height_at(blocks, ms));
        all.push(Votes { name: SDK_KEY, signed, height_at, has_long_blocks: false });
    }
    all
}

/// For each key, the heights whose precommit came before the height ended.
fn signed_in_time(world: &World) -> Vec<BTreeSet<i64>> {
    let mut signed = vec![BTreeSet::new(); world.keys.len()];
    for answer in world.answers.all() {
        let is_vote = answer.is_signature() && answer.place.step == "precommit";
        if is_vote && world.height_at(&world.keys[answer.key], answer.heard_at) == answer.place.height {
            signed[answer.key].insert(answer.place.height);
        }
    }
    signed
}

/// The blocks without our precommit in time. The first of `heights` has the number 1.
fn missed_blocks(heights: Range<i64>, signed: &BTreeSet<i64>) -> Vec<usize> {
    (1..).zip(heights).filter(|(_, height)| !signed.contains(height)).map(|(number, _)| number).collect()
}

/// A slow part still delivers some votes, so the missed blocks may be spread over twice their number.
fn is_within(missed: &[usize], budget: usize) -> bool {
    missed.len() <= budget && missed.iter().all(|number| *number <= budget * 2)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fault_may_cost_a_few_blocks_at_its_start_and_then_none() {
        let passes = |lost: &[i64]| {
            let signed = (90..130).filter(|height| !lost.contains(height)).collect();
            is_within(&missed_blocks(101..121, &signed), 5)
        };
        assert!(passes(&[]));
        assert!(passes(&[100, 101, 103, 105, 107, 110, 121]));
        assert!(!passes(&[101, 102, 103, 104, 105, 106]));
        assert!(!passes(&[111]));
        assert!(!passes(&[120]));
        assert!(!is_within(&missed_blocks(101..121, &BTreeSet::new()), 5));
    }

    #[test]
    fn each_block_after_the_first_fault_counts_for_a_fault_or_for_a_pause() {
        let spans = [10_000..40_000, 15_000..20_000, 60_000..61_000];
        for lost in 0..100 {
            let key = Votes {
                name: "val",
                signed: (0..100).filter(|height| *height != lost).collect(),
                height_at: Box::new(|ms| (ms / 1_000).cast_signed()),
                has_long_blocks: false,
            };
            let is_in_pause = (48..60).contains(&lost) || (69..90).contains(&lost);
            assert_eq!(without_fault(&[key], &spans, 90_000).len(), usize::from(is_in_pause), "{lost}");
        }
    }
}
