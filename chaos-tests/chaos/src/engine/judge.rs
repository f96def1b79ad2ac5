//! The verdict of a run: the checker's result for the history, and checks that need information about the processes.

use std::collections::BTreeMap;

use interlock_checker::signbytes::message;
use interlock_checker::{Class, Report};

use super::run::{Observed, RunOptions};
use super::taps::Tapped;
use super::trail::{NodeTrail, Record};
use super::{duties, history, missed, witness};
use crate::health;
use crate::load::Reply;
use crate::outcome::{Outcome, Promise, Verdict, Violation};
use crate::scenario::Scenario;
use crate::world::{World, signer_name};

/// Exit code of a node that diverged.
const EXIT_DIVERGED: i32 = 70;

pub(super) struct Seen<'a> {
    pub(super) world: &'a World,
    pub(super) scenario: &'a Scenario,
    pub(super) options: &'a RunOptions,
    pub(super) observed: &'a Observed,
    pub(super) taps: &'a [Tapped],
    pub(super) trails: &'a [NodeTrail],
}

/// Adds every violation, and the verdict.
pub(super) fn judge(outcome: &mut Outcome, seen: &Seen<'_>, report: &Report) {
    let mut violations = Vec::new();
    checked(report, seen.world, &mut violations);
    match seen.scenario.program {
        Some(_) => unjudged(seen.world, &mut violations),
        None => hidden(seen, &mut violations),
    }
    trails(seen, &mut violations);
    ends(outcome, &mut violations);
    life(outcome, seen, &mut violations);
    let facts = health::Facts {
        looks: &seen.observed.looks,
        messages: seen.observed.messages.as_deref(),
        incidents: seen.observed.incidents.as_deref(),
        planned: &seen.observed.planned,
        faults: &outcome.faults,
        keys: &outcome.keys,
        judged_keys: &seen.world.judged_keys(),
        grants: &grants(seen),
        is_fleet: seen.scenario.load.fleet,
        promised_ms: u64::try_from(health::promised(&seen.scenario.load).as_millis()).unwrap_or(u64::MAX),
    };
    outcome.health = health::judge(&facts, &mut violations);
    evidence(outcome, seen, &mut violations);
    if let Some(budget) = seen.scenario.missed_blocks_budget {
        violations.extend(missed::judge(seen, budget, &mut outcome.faults));
    }
    violations.extend(witness::judge(&seen.world.key_names(), &seen.observed.unseen_keys, seen.trails));
    violations.extend(seen.observed.of_fleet.iter().cloned());
    outcome.verdict = Verdict::of(&violations);
    outcome.violations = violations;
}

/// Each grant of a lease, once for each node that applied it.
fn grants(seen: &Seen<'_>) -> Vec<health::Grant> {
    let grant = |record: &Record| {
        let at_ms = seen.world.ms_of_unix(record.applied_at_ms?);
        Some(health::Grant { signer: record.granted_to.clone()?, at_ms })
    };
    seen.trails.iter().flat_map(|trail| &trail.records).filter_map(grant).collect()
}

fn violation(promise: Promise, key: Option<&str>, text: String) -> Violation {
    Violation { promise, key: key.map(str::to_owned), text }
}

fn checked(report: &Report, world: &World, violations: &mut Vec<Violation>) {
    for found in &report.violations {
        let promise = match found.check.class() {
            Class::Safety => Promise::Safety,
            Class::Liveness => Promise::Liveness,
            Class::Evidence => Promise::Evidence,
        };
        let names = world.key_names();
        let key = found.key.as_ref().and_then(|found| names.iter().find(|(_, id)| id == found));
        violations.push(violation(promise, key.map(|(name, _)| *name), found.to_string()));
    }
}

/// Finds signatures that reached a validator but are missing in all taps, because then the taps prove nothing. Also
/// finds signatures that do not match the validator's request, because they are useless to it.
fn hidden(seen: &Seen<'_>, violations: &mut Vec<Violation>) {
    let signed = seen.taps.iter().map(|tapped| (tapped.signature.as_slice(), tapped.sign_bytes.as_slice()));
    let signed: BTreeMap<&[u8], &[u8]> = signed.collect();
    let (keys, names) = (history::keys(seen.world, seen.scenario), seen.world.key_names());
    for answer in seen.world.answers.all() {
        let Reply::Signature(signature) = &answer.reply else { continue };
        // If a vote is signed again, it keeps its first timestamp. `message` omits the timestamp.
        let of = |sign_bytes| message(&keys[answer.key], sign_bytes);
        let (promise, what) = match signed.get(signature.as_slice()) {
            None => (Promise::Evidence, "is in no tap"),
            Some(sign_bytes) if of(sign_bytes) != of(&answer.sign_bytes) => {
                (Promise::Liveness, "does not match a request")
            }
            Some(_) => continue,
        };
        let text = format!("a signature from {} at {:?} {what}", signer_name(answer.signer), answer.place);
        violations.push(violation(promise, Some(names[answer.key].0), text));
    }
}

/// Finds reports of a user's program that the checker did not get.
fn unjudged(world: &World, violations: &mut Vec<Violation>) {
    for pipes in world.programs.pipes().iter() {
        if let Some(problem) = &pipes.lines().problem {
            violations.push(violation(
                Promise::Evidence,
                None,
                format!("the program beside {}: {problem}", pipes.signer),
            ));
        }
    }
}

fn trails(seen: &Seen<'_>, violations: &mut Vec<Violation>) {
    for trail in seen.trails {
        for problem in &trail.problems {
            let text = format!("the audit trail of node {}: {problem}", trail.node);
            violations.push(violation(Promise::Safety, None, text));
        }
    }
}

/// If a process ends without an order or a fault, that is a bug. The worst case is a node that diverged.
fn ends(outcome: &Outcome, violations: &mut Vec<Violation>) {
    for end in &outcome.unexpected_ends {
        let promise = if end.code == Some(EXIT_DIVERGED) { Promise::Safety } else { Promise::Liveness };
        let how = end.code.map_or_else(|| "by a signal".to_owned(), |code| format!("with code {code}"));
        let log: String = end.log.lines().rev().take(3).collect::<Vec<_>>().join(" | ");
        let text = format!("{} stopped unexpectedly {how} at {} ms: {log}", end.process, end.at_ms);
        violations.push(violation(promise, None, text));
    }
}

fn life(outcome: &Outcome, seen: &Seen<'_>, violations: &mut Vec<Violation>) {
    let budget = seen.scenario.liveness_budget;
    for key in outcome.keys.iter().filter(|key| key.recovered_after_ms.is_none()) {
        let text =
            format!("no validator got a signature within {} ms after the faults ended", budget.as_millis());
        violations.push(violation(Promise::Liveness, Some(&key.name), text));
    }
    for signer in &seen.observed.life.silent {
        let text = format!("{signer} signed nothing within {} ms after the faults ended", budget.as_millis());
        violations.push(violation(Promise::Liveness, None, text));
    }
    if let Some(missing) = &seen.observed.life.missing {
        violations.push(violation(
            Promise::Liveness,
            None,
            format!("the guard cluster did not recover: {missing}"),
        ));
    }
}

fn evidence(outcome: &Outcome, seen: &Seen<'_>, violations: &mut Vec<Violation>) {
    let mut add = |text: String| violations.push(violation(Promise::Evidence, None, text));
    for fault in outcome.faults.iter().filter(|fault| fault.failed) {
        add(format!(
            "fault {} ({}): {}",
            fault.number,
            fault.what,
            fault.remark.as_deref().unwrap_or_default()
        ));
    }
    for problem in seen.observed.supervisor.problems() {
        add(format!("test program: {problem}"));
    }
    if !outcome.faults.is_empty() && outcome.faults.iter().all(|fault| fault.from_ms.is_none()) {
        add("no fault was injected".to_owned());
    }
    let struck: u64 = outcome.totals.faults.iter().map(|(_, count)| count).sum();
    let floors = seen.scenario.floors.for_duration(seen.options.duration);
    // Faults that are impossible here are reported as such. All others must strike.
    let possible =
        outcome.faults.iter().filter(|fault| !outcome.not_possible.iter().any(|no| no.kind == fault.kind));
    let floor = floors.faults.min(possible.count() as u64);
    if struck < floor {
        add(format!("{struck} faults were injected, but {floor} are needed"));
    }
    let duties = outcome.keys.iter().filter_map(|key| key.duties);
    let fulfilled: u64 = duties.map(|duties| duties.due - duties.missed).sum();
    if fulfilled < floors.duties {
        add(format!("{fulfilled} duties of Ethereum keys were fulfilled, but {} are needed", floors.duties));
    }
    if floors.duties > 0 && duties::lack_blocks(&seen.world.answers.all(), seen.world.began) {
        add("no block of an Ethereum key was signed".to_owned());
    }
    if outcome.totals.signatures < floors.signatures {
        let (found, floor) = (outcome.totals.signatures, floors.signatures);
        add(format!("{found} signatures reached validators, but {floor} are needed"));
    }
}
