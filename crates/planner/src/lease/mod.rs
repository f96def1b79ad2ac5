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

pub use decision::{Decision, Drain, Evidence, Move, Plan, Stay};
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
use std::time::Instant;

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

    if let Some(until) = delayed_until(facts, memory, best.process, cause)
        && until > facts.now
    {
        return Decision::Wait { cause, until };
    }

    Decision::Move(Move { to: best.process.clone(), cause, since, evidence: None, drain: None })
}

fn delayed_until(facts: &Facts<'_>, memory: &Memory, to: &Holder, cause: Cause) -> Option<Instant> {
    if let Some(since) = memory.first_awaited_since {
        return Some(since + FIRST_SIGNER_WAIT);
    }

    // A backoff is for a lease that moves back and forth. A process that has ended or restarted does not return.
    let is_restart = facts.record.holder.as_ref()?.signer == to.signer;
    if is_restart || cause.holder_ended() {
        return None;
    }
    memory.history.backoff_ends(facts.settings, cause.stops_signing(), facts.now)
}
