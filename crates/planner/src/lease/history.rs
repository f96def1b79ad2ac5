//! Who lost the lease of a key, when and why. Every node derives this from the log, so it outlasts an election.
//!
//! Three waits follow from it. The *backoff* belongs to the key, and delays each automatic move that gains no vote. The
//! *rest* belongs to a signer whose disk failed, or whose votes were late or missing. It keeps the lease from returning
//! while the holder works. The shorter *probation* does that after any loss.

use super::Cause;
use crate::Failover;
use crate::times::{DOUBLINGS_MAX, PROBATION, REMEMBERED, doubled};
use interlock_core::SignerId;
use std::time::{Duration, Instant};

/// With any settings, this many doublings reach the limit of the backoff.
const LEVEL_MAX: u32 = 20;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Loss {
    pub(super) signer: SignerId,
    pub(super) cause: Cause,
    pub(super) at: Instant,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct History {
    /// The oldest one first.
    losses: Vec<Loss>,
    /// The newest failover, and how many counted at that time.
    backoff: Option<(Instant, u32)>,
    /// An operator gave the lease to its holder.
    pub(super) is_operators_choice: bool,
}

impl History {
    pub(super) fn record_loss(&mut self, settings: &Failover, loss: Loss) {
        // The holder did nothing wrong.
        if loss.cause == Cause::Primary {
            return;
        }
        if loss.cause != Cause::NoHolder {
            self.backoff = Some((loss.at, LEVEL_MAX.min(self.level(settings, loss.at) + 1)));
        }

        // More losses of one kind change no wait. So a signer in a crash loop cannot fill the memory.
        if self.losses_of(&loss.signer).filter(|old| old.cause == loss.cause).count() > DOUBLINGS_MAX
            && let Some(oldest) =
                self.losses.iter().position(|old| old.signer == loss.signer && old.cause == loss.cause)
        {
            self.losses.remove(oldest);
        }
        self.losses.push(loss);
    }

    /// The operator vouches for the new holder, and the next automatic move needs no backoff.
    pub(super) fn record_choice(&mut self, to: &SignerId) {
        self.losses.retain(|loss| loss.signer != *to);
        self.backoff = None;
        self.is_operators_choice = true;
    }

    pub(super) fn forget_old(&mut self, now: Instant) {
        self.losses.retain(|loss| now < loss.at + REMEMBERED);
    }

    pub(super) fn losses_of(&self, signer: &SignerId) -> impl Iterator<Item = &Loss> {
        self.losses.iter().filter(move |loss| loss.signer == *signer)
    }

    pub(super) fn newest_loss(&self) -> Option<&Loss> {
        self.losses.last()
    }

    /// Whether the signer has got the lease after this time, and lost it because it signed nothing.
    pub(super) fn has_stalled_since(&self, signer: &SignerId, since: Instant) -> bool {
        self.losses.array_windows().any(|[before, loss]| {
            before.at >= since && loss.signer == *signer && loss.cause == Cause::Stalled
        })
    }

    /// The signers that lost the lease because their votes were not included, in this order.
    pub(super) fn not_included(&self) -> impl Iterator<Item = &SignerId> {
        self.losses.iter().filter(|loss| loss.cause == Cause::NotIncluded).map(|loss| &loss.signer)
    }

    /// When a signer has rested. `None`: it never lost the lease for its votes or its disk.
    ///
    /// An idle signer has no votes that could show a repair. Other failures show in its session, and need a probation.
    pub(super) fn rest_ends(&self, signer: &SignerId, rest: Duration) -> Option<Instant> {
        let needs_rest = |loss: &&Loss| loss.cause.is_about_votes() || loss.cause == Cause::Unfit;
        let (earlier, newest) = self.losses_of(signer).filter(needs_rest).enumerate().last()?;
        Some(newest.at + doubled(rest, earlier + 1))
    }

    /// A signer that fails again and again looks well in between. So each loss doubles this time.
    pub(super) fn probation_of(&self, signer: &SignerId) -> Duration {
        doubled(PROBATION, self.losses_of(signer).count())
    }

    /// Counted from its newest loss. `None`: it never lost the lease.
    pub(super) fn probation_ends(&self, signer: &SignerId) -> Option<Instant> {
        Some(self.losses_of(signer).last()?.at + self.probation_of(signer))
    }

    /// The first failover never waits. The wait doubles with each further one, and has a lower limit if it is urgent.
    pub(super) fn backoff_ends(&self, settings: &Failover, is_urgent: bool, now: Instant) -> Option<Instant> {
        let (moved_at, _) = self.backoff?;
        let doublings = self.level(settings, now).checked_sub(1)?;

        let limit_ms = if is_urgent { settings.backoff_dead_max_ms } else { settings.backoff_max_ms };
        let wait_ms = settings.backoff_ms.saturating_mul(1 << doublings).min(limit_ms);
        Some(moved_at + Duration::from_millis(wait_ms))
    }

    /// The number of failovers that still count. Each quiet `backoff_max_ms` removes one.
    fn level(&self, settings: &Failover, now: Instant) -> u32 {
        let Some((moved_at, level)) = self.backoff else { return 0 };
        match (now - moved_at).as_millis().checked_div(settings.backoff_max_ms.into()) {
            Some(spans) => level.saturating_sub(u32::try_from(spans).unwrap_or(u32::MAX)),
            None => 0,
        }
    }
}
