//! The outcome without its verdict: all data for a report.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use interlock_checker::Item;

use super::duties;
use super::run::{Observed, RunOptions};
use super::taps::{Makers, Tapped};
use super::trail::{NodeTrail, Record};
use crate::load::{Answer, Reply};
use crate::outcome::{
    FaultRecord, Gap, KeyOutcome, LeaseSpan, Outcome, ProcessEnd, RoundTrip, SignaturePoint, Totals, Verdict,
    WorldSize,
};
use crate::scenario::Scenario;
use crate::world::{BadEnd, GuardedKey, World, signer_name};

/// After this many steps without a signature, there is a gap.
const GAP_STEPS: u32 = 5;
/// Most reasons for refusals in a report.
const REFUSALS_TOLD: usize = 8;

pub(super) fn outcome(
    world: &World,
    scenario: &Scenario,
    options: &RunOptions,
    observed: &Observed,
    taps: &[Tapped],
    trails: &[NodeTrail],
) -> Outcome {
    let ended_ms = observed.ended_ms;
    let makers = Makers::of(taps);
    let answers: Vec<Answer> =
        world.answers.all().into_iter().filter(|answer| !makers.is_passed_on(answer)).collect();
    let of = |key: usize| signed(world, observed, key, &answers);
    let with_lease = |key| with_lease(world, scenario, key, of(key.index), trails, ended_ms);
    let ethereum = world.ethereum.keys.iter().map(|key| duties::add(world, key, of(key.index), &answers));
    let keys: Vec<KeyOutcome> = world.keys.iter().map(with_lease).chain(ethereum).collect();
    let ms = |time: Duration| time.as_secs_f64() * 1_000.0;
    Outcome {
        scenario: scenario.name.clone(),
        about: scenario.about.clone(),
        seed: options.seed,
        program: observed.program.clone(),
        own_program: scenario.program.clone(),
        began_unix_ms: world.began_unix_ms,
        duration_ms: u64::try_from(options.duration.as_millis()).unwrap_or(u64::MAX),
        healed_ms: world.ms_of(observed.healed),
        ended_ms,
        world: WorldSize { nodes: world.founders, signers: world.signers.len(), keys: keys.len() },
        rtt: RoundTrip { asked_ms: ms(scenario.cluster.rtt), measured_ms: observed.rtt.map(ms) },
        totals: totals(&keys, &observed.faults, taps, trails),
        faults: observed.faults.clone(),
        health: Vec::new(),
        not_possible: observed.not_possible.clone(),
        unexpected_ends: [observed.supervisor.ends(), bad_ends(world)].concat(),
        leaders: observed.supervisor.leaders(),
        keys,
        violations: Vec::new(),
        verdict: Verdict::Unproven,
        history: PathBuf::new(),
        kept: None,
    }
}

fn bad_ends(world: &World) -> Vec<ProcessEnd> {
    let ends = world.stations().flat_map(|station| {
        station.bad_ends().into_iter().map(|BadEnd { at, status, log }| {
            let (process, at_ms) = (station.name.clone(), world.ms_of(at));
            ProcessEnd { process, at_ms, code: status.code(), log }
        })
    });
    ends.collect()
}

/// The part of the outcome that all types of keys have.
fn signed(world: &World, observed: &Observed, key: usize, answers: &[Answer]) -> KeyOutcome {
    // Requests from before the start of the run do not count.
    let its = answers.iter().filter(|answer| answer.key == key && answer.heard_at >= world.began);
    let its: Vec<&Answer> = its.collect();
    let signed: Vec<&Answer> = its.iter().copied().filter(|answer| answer.is_signature()).collect();
    let refused = |answer: &&&Answer| matches!(answer.reply, Reply::Refused(_));
    let micros =
        |answer: &&Answer| u64::try_from((answer.heard_at - answer.asked_at).as_micros()).unwrap_or(u64::MAX);
    let first = observed.life.first[key].as_ref();
    KeyOutcome {
        name: world.key_names()[key].0.to_owned(),
        public_key: String::new(),
        gaps: Vec::new(),
        latencies_us: signed.iter().map(micros).collect(),
        refused: its.iter().filter(refused).count() as u64,
        refusals: refusals(&its),
        unanswered: its.iter().filter(|answer| matches!(answer.reply, Reply::Nothing(_))).count() as u64,
        failovers: 0,
        recovered_after_ms: first.map(|answer| {
            let after = answer.heard_at.saturating_duration_since(observed.healed);
            u64::try_from(after.as_millis()).unwrap_or(u64::MAX)
        }),
        leases: Vec::new(),
        signatures: signed.iter().map(|answer| point(world, answer)).collect(),
        duties: None,
    }
}

fn with_lease(
    world: &World,
    scenario: &Scenario,
    key: &GuardedKey,
    signed: KeyOutcome,
    trails: &[NodeTrail],
    ended_ms: u64,
) -> KeyOutcome {
    let leases = leases(world, key, trails, ended_ms);
    let load = &scenario.load;
    let usual_max = if load.fleet { load.height_of(key.index) * 3 / 2 } else { load.step * GAP_STEPS };
    let mut gaps = gaps(&signed.signatures, usual_max, ended_ms);
    // The time before a key is added is no outage.
    gaps.retain(|gap| gap.from_ms > 0 || !key.is_late);
    KeyOutcome {
        public_key: key.public_text(),
        gaps,
        failovers: (leases.len() as u64).saturating_sub(1),
        leases,
        ..signed
    }
}

fn point(world: &World, answer: &Answer) -> SignaturePoint {
    SignaturePoint {
        at_ms: world.ms_of(answer.heard_at),
        signer: signer_name(answer.signer).to_owned(),
        height: answer.place.height,
        round: answer.place.round,
        step: answer.place.step.to_owned(),
    }
}

/// Periods without a signature, from the start to the end.
fn gaps(signatures: &[SignaturePoint], longer_than: Duration, ended_ms: u64) -> Vec<Gap> {
    let longer_than = u64::try_from(longer_than.as_millis()).unwrap_or(u64::MAX);
    let mut times: Vec<u64> = std::iter::once(0).chain(signatures.iter().map(|point| point.at_ms)).collect();
    times.push(ended_ms);
    let pairs = times.windows(2).filter(|pair| pair[1].saturating_sub(pair[0]) > longer_than);
    pairs.map(|pair| Gap { from_ms: pair[0], to_ms: pair[1] }).collect()
}

/// The most frequent refusals, by rule or by their first words.
fn refusals(answers: &[&Answer]) -> Vec<(String, u64)> {
    let mut counts: BTreeMap<String, u64> = BTreeMap::new();
    for answer in answers {
        if let Reply::Refused(reason) = &answer.reply {
            let words: Vec<&str> = reason.split_whitespace().take(3).collect();
            *counts.entry(words.join(" ").trim_end_matches([':', ',']).to_owned()).or_default() += 1;
        }
    }
    let mut counts: Vec<(String, u64)> = counts.into_iter().collect();
    counts.sort_by_key(|(_, count)| std::cmp::Reverse(*count));
    counts.truncate(REFUSALS_TOLD);
    counts
}

/// Every grant of the key, with the time at which the first node applied it.
fn leases(world: &World, key: &GuardedKey, trails: &[NodeTrail], ended_ms: u64) -> Vec<LeaseSpan> {
    let mut grants: BTreeMap<(u64, u32), (u64, String)> = BTreeMap::new();
    let of_key = |record: &&Record| record.applied.key.as_ref() == Some(&key.id);
    for record in trails.iter().flat_map(|trail| &trail.records).filter(of_key) {
        let Item::Granted { holder, .. } = &record.applied.what else { continue };
        let at = record.applied_at_ms.map_or(ended_ms, |at| world.ms_of_unix(at));
        let grant = grants
            .entry((record.applied.log_index, record.applied.item))
            .or_insert_with(|| (at, holder.clone()));
        grant.0 = grant.0.min(at);
    }
    let grants: Vec<(u64, String)> = grants.into_values().collect();
    let ends = grants.iter().skip(1).map(|(at, _)| *at).chain([ended_ms]);
    let numbered = (1..).zip(grants.iter().zip(ends));
    numbered
        .map(|(number, ((from_ms, holder), to_ms))| LeaseSpan {
            signer: holder.split('/').next().unwrap_or_default().to_owned(),
            holder: holder.clone(),
            number,
            from_ms: *from_ms,
            to_ms: to_ms.max(*from_ms),
        })
        .collect()
}

fn totals(keys: &[KeyOutcome], faults: &[FaultRecord], taps: &[Tapped], trails: &[NodeTrail]) -> Totals {
    let mut by_kind: BTreeMap<&str, u64> = BTreeMap::new();
    for fault in faults.iter().filter(|fault| fault.from_ms.is_some()) {
        *by_kind.entry(&fault.kind).or_default() += 1;
    }
    Totals {
        tapped: taps.len() as u64,
        signatures: keys.iter().map(|key| key.signatures.len() as u64).sum(),
        refusals: keys.iter().map(|key| key.refused).sum(),
        failovers: keys.iter().map(|key| key.failovers).sum(),
        audit_records: trails.iter().map(|trail| trail.records.len() as u64).sum(),
        faults: by_kind.into_iter().map(|(kind, count)| (kind.to_owned(), count)).collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gaps_reach_from_the_beginning_to_the_end() {
        let at =
            |at_ms| SignaturePoint { at_ms, signer: String::new(), height: 1, round: 0, step: String::new() };
        let found = gaps(&[at(10), at(900), at(1_000)], Duration::from_millis(100), 1_300);
        assert_eq!(found, [Gap { from_ms: 10, to_ms: 900 }, Gap { from_ms: 1_000, to_ms: 1_300 }]);
        assert_eq!(gaps(&[], Duration::from_millis(100), 500), [Gap { from_ms: 0, to_ms: 500 }]);
    }
}
