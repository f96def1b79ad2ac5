//! What a node remembers about one key: the history from the log, and what it has observed as the leader.

use super::history::{History, Loss};
use super::stall::{Blame, Unsigned, newest_approval};
use super::{Cause, Facts, Trial};
use crate::Failover;
use interlock_core::cometbft::Position;
use interlock_core::{Action, KeyState, MoveCause, SignerId, Verdict};
use interlock_health::SlowPart;
use std::time::Instant;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Memory {
    pub(super) history: History,
    /// The signer that has returned the lease. The next grant tells why.
    released_by: Option<SignerId>,
    pub(super) granted_at: Option<Instant>,
    /// The newest approval at the first look after that grant. `None`: there was no such look yet.
    granted_above: Option<Option<Position>>,

    hindrance: Option<Hindrance>,
    unfrozen_at: Option<Instant>,
    pub(super) unsigned: Option<Unsigned>,
    /// Since when the holder is connected without reporting on this key.
    pub(super) unreported_since: Option<Instant>,
    /// Since when a signer is ready for the first lease, but the preferred one is not.
    pub(super) first_awaited_since: Option<Instant>,
    /// Since when the primary is ready, and no trial has found it slow.
    pub(super) primary_well_since: Option<Instant>,
    /// What the newest such trial under this lease found.
    pub(super) primary_setback: Option<Box<SlowPart>>,
    /// The first trial under this lease that found votes which were not included.
    pub(super) not_included_since: Option<Instant>,
    pub(super) trial: Option<Box<Trial>>,
    /// The newest drain under this lease that led to no move, and the number of such drains.
    pub(super) failed_drains: Option<(Instant, usize)>,
}

/// An operator prevents signatures or failovers. What the holder did not sign in that time must not count later.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Hindrance {
    Stopped,
    Paused,
}

impl Memory {
    /// Records an applied command about this key. Call this on every node.
    pub fn apply(&mut self, settings: &Failover, action: &Action, verdict: &Verdict, now: Instant) {
        if let Action::Release { holder, .. } = action
            && matches!(verdict, Verdict::Released { .. })
        {
            self.released_by = Some(holder.signer.clone());
        }
        let Verdict::Granted(grant) = verdict else { return };

        self.granted_at = Some(now);
        self.granted_above = None;
        self.unreported_since = None;
        self.failed_drains = None;
        self.primary_setback = None;
        self.not_included_since = None;
        self.history.is_operators_choice = false;

        let mut loser = self.released_by.take();
        if let Some(previous) = &grant.previous {
            loser = Some(previous.signer.clone());
        }
        let cause = match action.move_cause() {
            Some(MoveCause::Automatic(cause)) => Some(cause),
            Some(MoveCause::Operator | MoveCause::Drill) => None,
            None => Some(Cause::NoHolder),
        };
        match (cause, loser) {
            (None, _) => self.history.record_choice(&grant.holder.signer),
            (Some(cause), Some(signer)) => {
                self.history.record_loss(settings, Loss { signer, cause, at: now })
            }
            (Some(_), None) => {}
        }
    }

    /// Records since when each condition holds. Call this on the leader, whenever the facts change.
    pub fn observe(&mut self, facts: &Facts<'_>) {
        self.observe_hindrance(facts);

        if self.granted_at.is_some() && self.granted_above.is_none() {
            self.granted_above = Some(newest_approval(facts.record));
        }
        let able_since = facts.cluster_failed_at.max(self.granted_at).unwrap_or(facts.watching_since);
        let blame = Blame {
            granted_above: self.granted_above.flatten(),
            since: able_since.max(facts.watching_since),
            unfrozen_at: self.unfrozen_at,
            signing_takes: self.trial.as_deref().map(Trial::holder_cost).unwrap_or_default(),
        };
        self.unsigned = blame.unsigned(facts, self.unsigned.take());

        let is_unreported =
            matches!(facts.holder(), Some(it) if it.closed_at.is_none() && it.health.is_none());
        track(&mut self.unreported_since, is_unreported, facts.now);
        track(&mut self.first_awaited_since, awaits_first(facts), facts.now);
        self.observe_primary(facts);
    }

    fn observe_primary(&mut self, facts: &Facts<'_>) {
        let ready = facts.primary.and_then(|primary| facts.ready_process(primary));
        track(&mut self.primary_well_since, ready.is_some(), facts.now);

        if let (Some(primary), Some(trial)) = (ready, &self.trial)
            && let Some(part) = trial.own_delay_of(primary.id)
        {
            self.primary_well_since = self.primary_well_since.max(Some(trial.ended));
            self.primary_setback = Some(Box::new(part));
        }
    }

    fn observe_hindrance(&mut self, facts: &Facts<'_>) {
        let hindrance = match facts.record.state {
            KeyState::Active if facts.is_paused => Some(Hindrance::Paused),
            KeyState::Active => None,
            _ => Some(Hindrance::Stopped),
        };

        let before = std::mem::replace(&mut self.hindrance, hindrance);
        if before.is_some() && before != hindrance {
            self.unsigned = None;
        }
        if before == Some(Hindrance::Stopped) && hindrance != before {
            self.unfrozen_at = Some(facts.now);
        }
    }

    pub fn record_trial(&mut self, trial: Trial) {
        if trial.not_included.is_some() && Some(trial.began) >= self.granted_at {
            self.not_included_since.get_or_insert(trial.ended);
        }
        self.trial = Some(Box::new(trial));
    }

    pub fn record_failed_drain(&mut self, now: Instant) {
        let (_, count) = self.failed_drains.unwrap_or((now, 0));
        self.failed_drains = Some((now, count + 1));
        self.trial = None;
    }

    /// Whether the last move may have had a slow part as its cause. Findings end with their leader, and an idle signer
    /// is never late. So a new leader must measure such a key.
    pub fn may_have_slow_signer(&self) -> bool {
        let cause = self.history.newest_loss().map(|loss| loss.cause);
        matches!(cause, Some(Cause::Slow | Cause::Stalled | Cause::Unfit))
    }

    /// Keeps only what the log says.
    pub fn stop_leading(&mut self) {
        let Self { history, released_by, granted_at, granted_above, .. } = std::mem::take(self);
        *self = Self { history, released_by, granted_at, granted_above, ..Self::default() };
    }

    /// Call this from time to time.
    pub fn forget_old(&mut self, now: Instant) {
        self.history.forget_old(now);
        self.trial.take_if(|trial| now > trial.ended + crate::times::REST);
    }

    /// Whether a new memory leads to the same decisions.
    pub fn is_empty(&self) -> bool {
        // A pause matters only for unsigned positions.
        self.hindrance != Some(Hindrance::Stopped)
            && *self == Self { hindrance: self.hindrance, ..Self::default() }
    }
}

fn track(since: &mut Option<Instant>, holds: bool, now: Instant) {
    if holds {
        since.get_or_insert(now);
    } else {
        *since = None;
    }
}

fn awaits_first(facts: &Facts<'_>) -> bool {
    let record = facts.record;
    if record.policy.shared || !record.epoch.is_before_first() {
        return false;
    }

    let Some(preferred) = facts.primary.or(record.signers.first()) else { return false };
    facts.ready_process(preferred).is_none()
        && record.signers.iter().any(|it| facts.ready_process(it).is_some())
}
