//! The budget of missed blocks: a fault may cost each CometBFT key a few blocks at its start, and then none.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::{Duration, Instant};

use crate::outcome::{FaultRecord, Promise, Violation};
use crate::world::World;

/// Returns the broken promises, and adds the counts to the remark of each fault.
pub(super) fn judge(world: &World, budget: usize, faults: &mut [FaultRecord]) -> Vec<Violation> {
    let answers = world.answers.all();
    let mut violations = Vec::new();
    for key in &world.keys {
        let chain = &world.chains[key.index];
        let height_at = |at: Instant| chain.step(chain.at(at)).height;
        let height_at_ms = |ms| height_at(world.began + Duration::from_millis(ms));
        let signed: BTreeSet<i64> = (answers.iter())
            .filter(|answer| {
                answer.key == key.index && answer.is_signature() && answer.place.step == "precommit"
            })
            .filter(|answer| height_at(answer.heard_at) == answer.place.height)
            .map(|answer| answer.place.height)
            .collect();

        for fault in &mut *faults {
            let Some((from_ms, to_ms)) = fault.from_ms.zip(fault.to_ms) else { continue };
            let heights = height_at_ms(from_ms)..height_at_ms(to_ms);
            let missed = missed_blocks(heights.clone(), &signed);
            let earlier = fault.remark.take().map(|remark| remark + "; ").unwrap_or_default();
            fault.remark =
                Some(format!("{earlier}{} missed {} of {} blocks", key.name, missed.len(), heights.count()));

            if !is_within(&missed, budget) {
                let text = format!(
                    "fault {} ({}) cost its blocks {missed:?}; allowed: {budget} of the first {}",
                    fault.number,
                    fault.what,
                    budget * 2
                );
                violations.push(Violation { promise: Promise::Liveness, key: Some(key.name.clone()), text });
            }
        }
    }
    violations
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
}
