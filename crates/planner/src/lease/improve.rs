//! Moves a lease from a holder that works to a better place.
//!
//! Invariants: such a move needs a new trial of both places, except between agents, which take none. No fence is
//! lifted: an identity lease and a lease with a reserved window move only after a complete drain.

use super::{
    Cause, Decision, Drain, Evidence, Facts, Memory, Move, SignerTime, Stay, Trial, Wait, WaitReason, rank,
};
use crate::times::{
    ANSWER_MAX, DRAIN, MEASURE_AGAIN, PRIMARY_TRIAL_PAUSE, PROBATION, REST, SHORT_REST, doubled,
};
use interlock_core::{Holder, Protocol, SignerId};
use std::time::Instant;

/// A holder has helped if its votes were included for this many blocks.
const HELPS_FOR_BLOCKS: u32 = 15;

/// A move that a trial supports.
struct Offer {
    step: Move,
    /// The holder loses blocks.
    is_urgent: bool,
    rest_ends: Option<Instant>,
}

pub(super) fn improve(facts: &Facts<'_>, memory: &Memory) -> Decision {
    if facts.is_paused {
        return Decision::Keep(Stay::Paused);
    }

    let trial = memory.trial.as_deref().filter(|trial| trial.epoch == facts.record.epoch);
    let for_votes = match trial {
        Some(trial) => leave_bad_place(facts, memory, trial),
        None => Decision::Keep(Stay::HolderIsWell),
    };
    if matches!(for_votes, Decision::Move(_) | Decision::Measure { .. } | Decision::Wait { .. }) {
        return for_votes;
    }

    match (facts.primary, &facts.record.holder) {
        (Some(primary), Some(holder)) if holder.signer != *primary => {
            return_to(facts, memory, primary, trial)
        }
        _ if for_votes == Decision::Keep(Stay::HolderIsWell) && memory.history.is_operators_choice => {
            Decision::Keep(Stay::OperatorsChoice)
        }
        _ => for_votes,
    }
}

fn leave_bad_place(facts: &Facts<'_>, memory: &Memory, trial: &Trial) -> Decision {
    let Some(cause) = trial.complaint() else { return Decision::Keep(Stay::HolderIsWell) };
    if !facts.settings.replaces_slow_holders() {
        return Decision::Keep(Stay::TurnedOff(cause));
    }

    let mut offers = Vec::new();
    for standby in rank(facts, memory) {
        let Some(times) = trial.standby(standby.process) else { continue };
        offers.extend(for_speed(facts, memory, trial, times));
        offers.extend(for_inclusion(facts, memory, trial, times));
    }

    if memory.history.is_operators_choice && !offers.is_empty() {
        offers.retain(|offer| offer.is_urgent);
        if offers.is_empty() {
            return Decision::Keep(Stay::OperatorsChoice);
        }
    }

    // Of those that are possible now, this is the first in the ranking.
    match offers.into_iter().min_by_key(|offer| wait_before(facts, memory, offer)) {
        Some(offer) => accept(facts, memory, trial, offer),
        None => Decision::Keep(Stay::NoBetterStandby(cause)),
    }
}

fn for_speed(facts: &Facts<'_>, memory: &Memory, trial: &Trial, standby: &SignerTime) -> Option<Offer> {
    let (part, is_always_slow) = match trial.advantage_of(standby) {
        Some(part) => (part, true),
        None => (trial.steadiness_of(standby, memory.granted_at)?, false),
    };
    let is_urgent = part.loses_blocks;

    let has_window = facts.record.window_height.is_some() || facts.record.policy.window_heights > 0;
    let drain = if !is_urgent || !is_always_slow {
        Some(Drain { limit: facts.drain_limit(), must_finish: has_window })
    } else if has_window || part.block_time >= Some(DRAIN) {
        Some(Drain { limit: DRAIN, must_finish: has_window })
    } else {
        // A drain would cost one more block.
        None
    };

    let (history, to) = (&memory.history, &standby.process.signer);
    let rest_ends = match facts.settings.backoff_ms {
        0 => None,
        // The trial has shown that the standby makes the votes that the holder loses.
        _ if is_urgent && is_always_slow => None,
        _ if is_urgent => history.rest_ends(to, SHORT_REST),
        _ => history.rest_ends(to, REST).max(history.probation_ends(to)),
    };
    let evidence = if is_always_slow { Evidence::Slow(part) } else { Evidence::Stalls(part) };
    let step = Move { drain, ..gentle_move(facts, trial, standby, Cause::Slow, Some(evidence)) };
    Some(Offer { step, is_urgent, rest_ends })
}

/// A chain node can lie about commits. So its word moves a lease only in a way that costs no vote, and rarely.
fn for_inclusion(facts: &Facts<'_>, memory: &Memory, trial: &Trial, standby: &SignerTime) -> Option<Offer> {
    let (lacking, of) = trial.not_included?;
    if !trial.is_on_time(standby) {
        return None;
    }

    // If the move to this holder did not help, the first holder was not at fault. It needs no rest.
    let history = &memory.history;
    let holder = &trial.holder.process.signer;
    let to = &standby.process.signer;
    let is_acquitted =
        history.not_included().next() == Some(to) && history.not_included().all(|it| it != holder);

    // Only an attempt that has failed before needs the long rest. A sudden outage after a good time is a new case.
    let is_new_case =
        history.not_included().all(|it| it != to) || (lacking == of && has_helped(facts, memory));
    let rest = if is_new_case { SHORT_REST } else { REST };
    let rest_ends = if is_acquitted { None } else { history.rest_ends(to, rest) };

    let evidence = Evidence::NotIncluded { signer: holder.clone(), lacking, of };
    let step = gentle_move(facts, trial, standby, Cause::NotIncluded, Some(evidence));
    Some(Offer { step, is_urgent: true, rest_ends })
}

fn has_helped(facts: &Facts<'_>, memory: &Memory) -> bool {
    let Some(block_time) = facts.block_time() else { return false };
    let watched_since = facts.watching_since.max(memory.granted_at.unwrap_or(facts.watching_since));
    memory.not_included_since > Some(watched_since + block_time * HELPS_FOR_BLOCKS)
}

fn return_to(facts: &Facts<'_>, memory: &Memory, primary: &SignerId, trial: Option<&Trial>) -> Decision {
    let cause = Cause::Primary;
    let (Some(process), Some(well_since)) = (facts.ready_process(primary), memory.primary_well_since) else {
        return Decision::Keep(Stay::PrimaryNotReady);
    };

    // The primary must have been well for a while, and longer after each relapse.
    let probation_ends = well_since + memory.history.probation_of(primary);
    if facts.has_identity_lease() {
        return return_to_agent(facts, memory, process.id, probation_ends);
    }
    let until = probation_ends.max(memory.history.rest_ends(primary, REST).unwrap_or(facts.now));

    let holder_takes_trials = matches!(facts.holder(), Some(holder) if holder.takes_trials);
    if !process.takes_trials || !holder_takes_trials {
        return Decision::Keep(Stay::NoTrials);
    }
    if until > facts.now {
        return probation(facts, memory, primary, until);
    }

    let trial = match trial {
        Some(trial) if trial.ended >= probation_ends && facts.now < trial.ended + MEASURE_AGAIN => trial,
        _ => return Decision::Measure { cause },
    };
    // The program of a generic key may wait for the lease before its first request.
    let is_generic = facts.record.chain.protocol() == Protocol::Generic;
    let again_at = trial.ended + MEASURE_AGAIN;
    match trial.standby(process.id) {
        Some(times) if trial.is_on_time(times) || (is_generic && trial.is_fast(times)) => {
            let step = gentle_move(facts, trial, times, cause, None);
            accept(facts, memory, trial, Offer { step, is_urgent: false, rest_ends: None })
        }
        Some(times) if trial.is_fast(times) => Decision::Keep(Stay::PrimaryNodeLate { again_at }),
        _ => Decision::Keep(Stay::PrimaryNotOnTime { again_at }),
    }
}

/// An agent takes no trials. It is ready only while its own checks succeed, so the probation is its record.
fn return_to_agent(facts: &Facts<'_>, memory: &Memory, primary: &Holder, until: Instant) -> Decision {
    if !facts.can_stop_holder() {
        return Decision::Keep(Stay::NoStopOrders);
    }

    let cause = Cause::Primary;
    let drain = Some(Drain { limit: facts.drain_limit(), must_finish: true });
    let step = Move { to: primary.clone(), cause, since: facts.now, evidence: None, drain };
    let offer = Offer { step, is_urgent: false, rest_ends: Some(until) };
    match wait_before(facts, memory, &offer) {
        Some(wait) => Decision::Wait { cause, to: primary.signer.clone(), wait },
        None => Decision::Move(offer.step),
    }
}

/// A disk that stalls now and then passes one trial. So the last part of the wait is a series of trials.
fn probation(facts: &Facts<'_>, memory: &Memory, primary: &SignerId, until: Instant) -> Decision {
    let mut again_at = facts.now + (until - facts.now).saturating_sub(PROBATION);
    if let Some(trial) = &memory.trial {
        again_at = again_at.max(trial.ended + PRIMARY_TRIAL_PAUSE);
    }

    if again_at <= facts.now {
        return Decision::Measure { cause: Cause::Primary };
    }
    let setback = memory.primary_setback.clone();
    Decision::Probation { to: primary.clone(), until, again_at: again_at.min(until), setback }
}

/// A move that costs no vote.
fn gentle_move(
    facts: &Facts<'_>,
    trial: &Trial,
    to: &SignerTime,
    cause: Cause,
    evidence: Option<Evidence>,
) -> Move {
    let drain = Drain { limit: facts.drain_limit(), must_finish: true };
    Move { to: to.process.clone(), cause, since: trial.began, evidence, drain: Some(drain) }
}

fn accept(facts: &Facts<'_>, memory: &Memory, trial: &Trial, offer: Offer) -> Decision {
    let cause = offer.step.cause;
    if let Some(wait) = wait_before(facts, memory, &offer) {
        return Decision::Wait { cause, to: offer.step.to.signer, wait };
    }
    if facts.now > trial.ended + ANSWER_MAX {
        return Decision::Measure { cause };
    }
    Decision::Move(offer.step)
}

/// The longest wait that has not ended.
fn wait_before(facts: &Facts<'_>, memory: &Memory, offer: &Offer) -> Option<Wait> {
    let backoff_ends =
        memory.history.backoff_ends(facts.settings, false, facts.now).filter(|_| !offer.is_urgent);

    // A holder that is on time must not be drained without end. A slow one has little to lose.
    let failed_drains = memory.failed_drains.filter(|_| offer.step.cause != Cause::Slow);
    let pause_ends = failed_drains.map(|(failed_at, count)| failed_at + doubled(SHORT_REST, count));

    let waits = [
        WaitReason::Backoff.until(backoff_ends),
        WaitReason::Rest.until(offer.rest_ends),
        WaitReason::FailedDrain.until(pause_ends),
    ];
    waits.into_iter().flatten().max().filter(|wait| wait.until > facts.now)
}
