//! The budget of missed blocks: a fault may cost each CometBFT key a few blocks at its start, and then none.
//! In a fleet, no block may be missed between two faults.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::PoisonError;

use super::judge::Seen;
use super::sdk;
use crate::outcome::{FaultRecord, Promise, Violation};
use crate::scenario::Fault;
use crate::world::fleet::{GENERIC_KEY, SDK_KEY};
use crate::world::{SIGNER_NAMES, World};

/// A fleet runs for longer than this after its last fault.
const AFTERWARDS_MS: u64 = 8_000;
/// A part that stalls again and again may cost blocks this many times.
const STALLS_MAX: u32 = 5;

/// The blocks that one key signed in time.
struct Votes<'a> {
    name: &'a str,
    signed: BTreeSet<i64>,
    /// The height of its chain at a time of the run.
    height_at: Box<dyn Fn(u64) -> i64 + 'a>,
    /// The blocks that one fault may cost.
    budget: usize,
    signers: Vec<&'static str>,
}

/// A fault that happened.
struct Struck<'a> {
    planned: &'a Fault,
    record: FaultRecord,
    span: Range<u64>,
}

/// Returns the broken promises, and adds the counts to the remark of each fault.
pub(super) fn judge(seen: &Seen<'_>, budget: usize, faults: &mut [FaultRecord]) -> Vec<Violation> {
    let is_fleet = seen.scenario.load.fleet;
    let keys = votes(seen, budget);
    let struck = faults.iter().zip(&seen.observed.planned).filter_map(|(record, planned)| {
        Some(Struck { planned: &planned.fault, record: record.clone(), span: record.span_ms()? })
    });
    let struck: Vec<Struck<'_>> = struck.collect();

    let mut violations = Vec::new();
    for fault in faults {
        let Some(span) = fault.span_ms() else { continue };
        // The end of a fault or a task can cost blocks too.
        let to_ms = if is_fleet { span.end + AFTERWARDS_MS } else { span.end };
        let is_together = |other: &&Struck<'_>| {
            other.record.number == fault.number || (is_fleet && !overlap(&other.span, &span).is_empty())
        };
        let together: Vec<&Struck<'_>> = struck.iter().filter(is_together).collect();
        let mut most = 0;

        for key in &keys {
            let heights = (key.height_at)(span.start)..(key.height_at)(to_ms);
            most = most.max(missed_blocks(heights.clone(), &key.signed).len());

            let (budget, excused) = allowance(key, &together, is_fleet, seen.scenario.cluster.nodes);
            let missed = missed_blocks(heights, &(&key.signed | &excused));
            let is_allowed = if is_fleet { missed.len() <= budget } else { is_within(&missed, budget) };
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

    if is_fleet {
        let spans: Vec<_> = struck.into_iter().map(|fault| fault.span).collect();
        violations.extend(without_fault(&keys, &spans, seen.world.ms_of(seen.observed.healed)));
    }
    violations
}

/// How many blocks these faults may cost a key together, and the heights that do not count.
fn allowance(
    key: &Votes<'_>,
    faults: &[&Struck<'_>],
    is_fleet: bool,
    nodes: usize,
) -> (usize, BTreeSet<i64>) {
    let heights = |span: Range<u64>| (key.height_at)(span.start)..=(key.height_at)(span.end);
    let (mut budget, mut excused) = (0, BTreeSet::new());

    for (index, fault) in faults.iter().enumerate() {
        match fault.planned {
            planned if is_fleet && planned.is_planned() => {}
            Fault::StallingDisk(_, stalls) => {
                let lasts_ms = u64::try_from((stalls.every * STALLS_MAX).as_millis()).unwrap_or(u64::MAX);
                let own = heights(fault.span.start..fault.span.start + lasts_ms);
                excused.extend(*own.start()..*own.end());
            }
            _ => budget += key.budget,
        }

        for earlier in &faults[..index] {
            let ends_quorum = nodes == 3 && hit_two(earlier, fault, |name| name.starts_with("guard-"));
            let both_last = overlap(&earlier.span, &fault.span);
            if !both_last.is_empty()
                && (ends_quorum || hit_two(earlier, fault, |name| key.signers.contains(&name)))
            {
                excused.extend(heights(both_last));
            }
        }
    }
    (budget, excused)
}

/// Whether two unplanned faults affect two different ones of these parts.
fn hit_two(one: &Struck<'_>, other: &Struck<'_>, is_part: impl Fn(&str) -> bool) -> bool {
    let has_another = |first: &str| other.record.words().any(|second| is_part(second) && second != first);
    let is_planned = one.planned.is_planned() || other.planned.is_planned();
    !is_planned && one.record.words().any(|first| is_part(first) && has_another(first))
}

fn overlap(one: &Range<u64>, other: &Range<u64>) -> Range<u64> {
    one.start.max(other.start)..one.end.min(other.end)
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

/// `budget` is for heights of `load.height`. Other heights get the same time, but at least one block.
fn votes<'a>(seen: &Seen<'a>, budget: usize) -> Vec<Votes<'a>> {
    let (world, load) = (seen.world, &seen.scenario.load);
    let mut all = Vec::new();
    for (key, signed) in world.keys.iter().zip(signed_in_time(world)) {
        let first = signed.first().copied().filter(|_| key.is_late).unwrap_or_default();
        let height_at = Box::new(move |ms| world.height_at_ms(key, ms).max(first));
        let scaled = budget as u128 * load.height.as_millis() / load.height_of(key.index).as_millis();
        let budget = usize::try_from(scaled).unwrap_or(usize::MAX).max(budget.min(1));
        all.push(Votes { name: &key.name, signed, height_at, budget, signers: key.signer_names() });
    }
    if load.fleet {
        let signed =
            world.fleet.permits.lock().unwrap_or_else(PoisonError::into_inner).iter().copied().collect();
        let height_at = Box::new(|ms| world.height_at_ms(&world.keys[0], ms));
        all.push(Votes { name: GENERIC_KEY, signed, height_at, budget, signers: SIGNER_NAMES[..2].into() });

        let blocks = &seen.observed.sdk_blocks;
        let signed = blocks.iter().filter(|block| block.has_our_vote).map(|block| block.height).collect();
        let height_at = Box::new(|ms| sdk::height_at(blocks, ms));
        all.push(Votes { name: SDK_KEY, signed, height_at, budget, signers: SIGNER_NAMES[..2].into() });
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
    use crate::scenario::{Stalls, Target};
    use std::time::Duration;

    /// It has one block each second.
    fn key() -> Votes<'static> {
        let height_at = Box::new(|ms: u64| (ms / 1_000).cast_signed());
        Votes { name: "val", signed: BTreeSet::new(), height_at, budget: 5, signers: vec!["alpha", "beta"] }
    }

    fn struck<'a>(planned: &'a Fault, what: &str, seconds: Range<u64>) -> Struck<'a> {
        let (kind, what) = (planned.kind().to_owned(), what.to_owned());
        let record = FaultRecord {
            number: 1,
            kind,
            what,
            planned_ms: 0,
            from_ms: None,
            to_ms: None,
            remark: None,
            failed: false,
        };
        Struck { planned, record, span: seconds.start * 1_000..seconds.end * 1_000 }
    }

    #[test]
    fn two_faults_cost_more_only_while_they_leave_no_quorum_or_no_signer() {
        let kill = Fault::Kill(Target::Node);
        for (planned, second, nodes, expected) in [
            (&kill, "kill -9: guard-2", 3, (10, 11)),
            (&kill, "kill -9: beta", 3, (10, 11)),
            (&kill, "kill -9: guard-2", 5, (10, 0)),
            (&kill, "packets from and to guard-1: later", 3, (10, 0)),
            (&kill, "kill -9: gamma", 3, (10, 0)),
            (&Fault::RollingRestart, "rolling restart: guard-2, guard-3", 3, (5, 0)),
        ] {
            let faults =
                [&struck(&kill, "kill -9: guard-1, alpha", 10..60), &struck(planned, second, 20..30)];
            let (budget, excused) = allowance(&key(), &faults, true, nodes);
            assert_eq!((budget, excused.len()), expected, "{second}");
            assert!(excused.iter().all(|height| (20..=30).contains(height)));
        }
    }

    #[test]
    fn a_stalling_part_may_cost_blocks_until_its_sixth_stall() {
        let stalls = Stalls { delay: Duration::from_secs(1), every: Duration::from_secs(6) };
        let fault = Fault::StallingDisk(Target::Holder, stalls);
        assert_eq!(allowance(&key(), &[&struck(&fault, "alpha", 10..60)], true, 3), (0, (10..40).collect()));
    }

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
            let key = Votes { signed: (0..100).filter(|height| *height != lost).collect(), ..key() };
            let is_in_pause = (48..60).contains(&lost) || (69..90).contains(&lost);
            assert_eq!(without_fault(&[key], &spans, 90_000).len(), usize::from(is_in_pause), "{lost}");
        }
    }
}
