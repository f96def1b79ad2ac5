//! What the planner decides about a lease, and how an operator reads that.

use super::{Facts, Obstacle};
use derive_more::Display;
use interlock_core::Cause;
use interlock_core::text_forms::AUTOMATIC;
use interlock_core::{Holder, Protocol, Reason, SignerId};
use interlock_health::SlowPart;
use std::time::{Duration, Instant};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Plan {
    pub decision: Decision,
    /// When time alone can change the decision. `None`: only new facts can.
    pub again_at: Option<Instant>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Decision {
    Keep(Stay),
    /// The lease should move, but not yet. Invariant: no standby is known to make a vote that is lost meanwhile.
    Wait {
        cause: Cause,
        to: SignerId,
        wait: Wait,
    },
    /// The lease returns at `until`, if the primary stays well.
    Probation {
        to: SignerId,
        until: Instant,
        again_at: Instant,
        /// Why the wait last began again.
        setback: Option<Box<SlowPart>>,
    },
    /// The lease moves if a new trial agrees.
    Measure {
        cause: Cause,
    },
    Move(Move),
    /// The holder has failed, but its lease may not move now.
    Blocked {
        by: Obstacle,
        cause: Cause,
        /// `None`: no standby is ready either.
        to: Option<Holder>,
    },
    /// The holder has failed, but no standby is ready.
    NoCandidate {
        cause: Cause,
    },
}

/// Of two waits, the greater one ends later.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Wait {
    pub until: Instant,
    pub reason: WaitReason,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Display)]
pub enum WaitReason {
    #[display("the preferred signer may still connect")]
    FirstSigner,
    #[display("the lease has moved lately, and no vote is known to be lost")]
    Backoff,
    #[display("that signer has just had the lease, and signed nothing")]
    Tried,
    #[display("that signer must first be well for a while")]
    Rest,
    #[display("the holder did not finish its last drain")]
    FailedDrain,
}

impl WaitReason {
    pub(super) fn until(self, until: Option<Instant>) -> Option<Wait> {
        Some(Wait { until: until?, reason: self })
    }
}

/// Why a lease stays.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Display)]
pub enum Stay {
    #[display("the holder has no known problem")]
    HolderIsWell,
    #[display("the key is stopped")]
    Stopped,
    #[display("all signers share the key")]
    Shared,
    #[display("automatic failover is paused")]
    Paused,
    #[display("{_0}, but the settings keep slow holders")]
    TurnedOff(Cause),
    #[display("an operator chose the holder")]
    OperatorsChoice,
    #[display("{_0}, but no standby is clearly better")]
    NoBetterStandby(Cause),
    #[display("the primary is not ready")]
    PrimaryNotReady,
    #[display("a trial did not find the primary on time")]
    PrimaryNotOnTime { again_at: Instant },
    #[display("the validator node of the primary asks too late")]
    PrimaryNodeLate { again_at: Instant },
    #[display("the holder or the primary takes no trials")]
    NoTrials,
    #[display("the holder takes no order to stop")]
    NoStopOrders,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Move {
    pub to: Holder,
    pub cause: Cause,
    /// When the signal or the trial began.
    pub since: Instant,
    pub evidence: Option<Evidence>,
    /// `None`: the lease moves immediately.
    pub drain: Option<Drain>,
}

/// The holder finishes its height before the lease moves. An agent stops its validator, and returns the lease.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Drain {
    pub limit: Duration,
    /// If the holder does not finish, the lease stays.
    pub must_finish: bool,
}

/// What was measured against a holder.
#[derive(Debug, Clone, PartialEq, Eq, Display)]
pub enum Evidence {
    Slow(SlowPart),
    #[display("now and then, {_0}")]
    Stalls(SlowPart),
    #[display("{lacking} of the last {of} commits lack a vote that {signer} signed in time")]
    NotIncluded {
        signer: SignerId,
        lacking: usize,
        of: usize,
    },
}

impl Move {
    /// Whether the move still takes place. Ask this before and after its drain, because a drain takes time.
    pub fn is_still_possible(&self, facts: &Facts<'_>) -> bool {
        !facts.is_paused && facts.is_ready(&self.to)
    }

    /// The reason in the log.
    pub fn reason(&self, protocol: Protocol) -> Reason {
        let cause = self.cause.text(protocol);
        match &self.evidence {
            Some(evidence) => Reason::lossy(&format!("{AUTOMATIC}{cause}: {evidence}")),
            None => Reason::lossy(&format!("{AUTOMATIC}{cause}")),
        }
    }
}

impl Decision {
    pub(super) fn ends_at(&self, now: Instant) -> Option<Instant> {
        match self {
            Self::Wait { wait, .. } => Some(wait.until),
            Self::Blocked { by, .. } => Some(now + by.pause()),
            Self::Probation { again_at, .. }
            | Self::Keep(Stay::PrimaryNotOnTime { again_at } | Stay::PrimaryNodeLate { again_at }) => {
                Some(*again_at)
            }
            _ => None,
        }
    }

    /// Continues the words "the lease".
    pub fn explain(&self, facts: &Facts<'_>) -> String {
        let protocol = facts.record.chain.protocol();
        let later = |cause: Cause, to: &SignerId, until: Instant| {
            let seconds = (until - facts.now).as_millis().div_ceil(1_000);
            let from = facts.record.holder.as_ref().map(|holder| format!(" from {}", holder.signer));
            format!("moves{} to {to} in {seconds} s: {}", from.unwrap_or_default(), cause.text(protocol))
        };
        match self {
            Self::Keep(stay) => format!("stays: {stay}"),
            Self::NoCandidate { cause } | Self::Blocked { cause, to: None, .. } => {
                format!("stays: {}", cause.without_candidate(protocol))
            }
            _ if facts.is_paused => format!("stays: {}", Stay::Paused),
            Self::Wait { cause, to, wait } => {
                format!("{}; it waits because {}", later(*cause, to, wait.until), wait.reason)
            }
            Self::Probation { to, until, setback: None, .. } => later(Cause::Primary, to, *until),
            Self::Probation { to, until, setback: Some(part), .. } => {
                format!("{}; the wait began again: {part}", later(Cause::Primary, to, *until))
            }
            Self::Measure { cause } => format!("moves if a trial agrees: {cause}"),
            Self::Blocked { by: Obstacle::Paused, .. } => format!("stays: {}", Stay::Paused),
            Self::Blocked { by: Obstacle::LeaderSuspected, cause, .. } => {
                format!("stays: {}, but the leader may be the one that is disconnected", cause.text(protocol))
            }
            Self::Blocked { by: Obstacle::NotExpired, cause, to: Some(to) } => {
                format!("moves to {} once it has expired: {}", to.signer, cause.text(protocol))
            }
            Self::Move(Move { to, cause, .. }) => format!("moves to {}: {}", to.signer, cause.text(protocol)),
        }
    }
}
