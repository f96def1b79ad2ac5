//! Decides which signer has the lease of one key.
//!
//! [`Facts`] are the present, and [`Memory`] is the past. [`plan`] reads both, and changes neither. So an operator can
//! read each decision.

mod decision;
mod facts;
mod failure;
mod health;
mod history;
mod improve;
mod memory;
mod obstacle;
mod rank;
mod record;
mod stall;
mod trial;

pub use decision::{Decision, Drain, Evidence, Move, Plan, Stay, Wait, WaitReason};
pub use facts::{Facts, Process};
pub use health::{KeyHealth, KeyReport, Rhythm};
pub use interlock_core::Cause;
pub use memory::Memory;
pub use obstacle::{ClusterFailure, Obstacle};
pub use rank::{Flaw, Standby, needs_force, rank};
pub use record::{ClusterDelays, Stall};
pub(crate) use trial::loses_blocks;
pub use trial::{Measured, NodeLead, SignerTime, Trial};

use crate::times::FIRST_SIGNER_WAIT;
use failure::{Failure, Signals};
use interlock_core::{Holder, KeyState};

/// Decides what happens with a lease now. Call [`Memory::observe`] with each change of the facts.
pub fn plan(facts: &Facts<'_>, memory: &Memory) -> Plan {
    if facts.record.state != KeyState::Active {
        return Plan { decision: Decision::Keep(Stay::Stopped), again_at: None };
    }

    // A failure comes first, because it needs no trial and no drain.
    let signals = Signals::of(facts, memory);
    let decision = match signals.failure {
        Some(failure) => replace(facts, memory, failure),
        None if facts.record.policy.shared => Decision::Keep(Stay::Shared),
        None => improve::improve(facts, memory),
    };
    let decision = obstacle::check(facts, decision);

    let again_at = signals.again_at.into_iter().chain(decision.ends_at(facts.now)).min();
    Plan { decision, again_at }
}

/// Replaces a holder that has failed. Even the worst standby is better than that.
fn replace(facts: &Facts<'_>, memory: &Memory, Failure { cause, since }: Failure) -> Decision {
    let mut standbys = rank(facts, memory);
    if cause == Cause::Stalled
        && let Some(unsigned) = &memory.unsigned
    {
        standbys = rank::rank_among(facts, memory, unsigned.rescuers(facts));
    }

    // A standby that was lost together with the holder becomes unreachable a little later.
    if cause == Cause::HeartbeatsMissed {
        standbys.sort_by_key(|standby| facts.is_overdue(standby.process));
    }

    let Some(best) = standbys.first() else {
        // A baker connects only for its duties. If no signer has requests, the key is idle.
        if cause == Cause::NodeGone && facts.record.chain.protocol().defaults().connects_per_request {
            return Decision::Keep(Stay::HolderIsWell);
        }
        return Decision::NoCandidate { cause };
    };

    let wait_of = |standby: &Standby<'_>| {
        wait_before(facts, memory, standby.process, cause).filter(|wait| wait.until > facts.now)
    };
    let next = standbys.iter().find(|standby| wait_of(standby).is_none()).unwrap_or(best);
    match wait_of(next) {
        Some(wait) => Decision::Wait { cause, to: next.process.signer.clone(), wait },
        None => Decision::Move(Move { to: next.process.clone(), cause, since, evidence: None, drain: None }),
    }
}

/// A wait only delays a move that gains nothing.
fn wait_before(facts: &Facts<'_>, memory: &Memory, to: &Holder, cause: Cause) -> Option<Wait> {
    if let Some(since) = memory.first_awaited_since {
        return WaitReason::FirstSigner.until(Some(since + FIRST_SIGNER_WAIT));
    }

    // A backoff is for a lease that moves back and forth. A process that has ended or restarted does not return.
    let is_restart = facts.record.holder.as_ref()?.signer == to.signer;
    if is_restart || cause.holder_ended() {
        return None;
    }

    // The validator of an identity lease shows no requests, so each moment may cost a vote.
    if facts.has_identity_lease() {
        return None;
    }

    let backoff_ends = |is_urgent| memory.history.backoff_ends(facts.settings, is_urgent, facts.now);
    let mut rescuers = memory.unsigned.iter().flat_map(|unsigned| unsigned.rescuers(facts));
    if !rescuers.any(|rescuer| rescuer.id == to) {
        return WaitReason::Backoff.until(backoff_ends(cause.stops_signing()));
    }

    // If the guard cluster or the key store refuses all signers, the lease would move in each block.
    let signed_at = facts.processes.iter().filter_map(|process| process.health?.signed_at).max();
    let is_in_vain = memory.history.has_stalled_since(&to.signer, signed_at.unwrap_or(facts.watching_since));
    WaitReason::Tried.until(backoff_ends(true).filter(|_| is_in_vain))
}
