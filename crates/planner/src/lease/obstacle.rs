//! Keeps a lease in place although its holder has failed, and excuses a holder if the guard cluster has failed.
//!
//! No obstacle is needed for safety. The approval rules (R27) and the proposer refuse the same moves.

use super::{Cause, Decision, Facts};
use crate::Failover;
use crate::times::{BLOCKED_AGAIN, TICK};
use std::time::{Duration, Instant};

/// If one commit takes more than a third of the time after which a holder counts as stalled, the holder is not blamed.
const COMMITS_PER_STALL: u32 = 3;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Obstacle {
    /// The holder may be well, and only this leader does not reach it.
    LeaderSuspected,
    /// An operator has paused automatic failover.
    Paused,
    /// The holder may still run under its identity lease.
    NotExpired,
}

impl Obstacle {
    /// An obstacle can end without a message. So the key is checked again after this time.
    pub(super) fn pause(self) -> Duration {
        match self {
            Self::LeaderSuspected => TICK,
            Self::Paused | Self::NotExpired => BLOCKED_AGAIN,
        }
    }

    fn of(facts: &Facts<'_>, cause: Cause, is_drained: bool) -> Option<Self> {
        if facts.is_leader_suspected && cause.may_be_leader_fault() {
            return Some(Self::LeaderSuspected);
        }
        // A shared key has no lease, so a pause must not hide that none of its signers is ready.
        if facts.record.policy.shared {
            return None;
        }
        if facts.is_paused {
            return Some(Self::Paused);
        }

        // After its drain, an identity lease is free. So it need not expire.
        let may_run = facts.has_identity_lease() && facts.record.holder.is_some() && !facts.is_lease_expired;
        (may_run && !is_drained).then_some(Self::NotExpired)
    }
}

/// Replaces a move, or the lack of a standby, with its obstacle.
pub(super) fn check(facts: &Facts<'_>, decision: Decision) -> Decision {
    let (cause, to, is_drained) = match &decision {
        Decision::Move(step) => (step.cause, Some(&step.to), step.drain.is_some()),
        Decision::NoCandidate { cause } => (*cause, None, false),
        _ => return decision,
    };
    match Obstacle::of(facts, cause, is_drained) {
        Some(by) => Decision::Blocked { by, cause, to: to.cloned() },
        None => decision,
    }
}

/// When the guard cluster last gave approvals too late, or not at all.
#[derive(Debug, Default)]
pub struct ClusterFailure {
    pub at: Option<Instant>,
}

impl ClusterFailure {
    /// Call this on the leader before it plans. `commit_wait`: how long an entry has waited for its commit so far.
    pub fn observe(&mut self, settings: &Failover, has_majority: bool, commit_wait: Duration, now: Instant) {
        let is_late = commit_wait * COMMITS_PER_STALL > Duration::from_millis(settings.stalled_ms);
        if is_late || !has_majority {
            self.at = Some(now);
        }
    }
}
