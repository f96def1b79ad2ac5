//! Chooses the move of one lease after a trial, and remembers earlier moves, so that the lease does not flap. It is
//! pure, with time as data.

use super::key_times::KeyTimes;
use crate::failover::Cause;
use crate::failover::drain::DRAIN;
use interlock_core::{Holder, SignerId};
use std::time::{Duration, Instant};

/// How long a move counts. So all signers of a key are tried at most this often for votes that are not included.
const REMEMBERED: Duration = Duration::from_hours(6);
/// A signer that has lost the lease does not get it back for this long. Each further loss doubles the time.
const REST: Duration = Duration::from_mins(10);
/// The same while the present holder loses blocks.
const URGENT_REST: Duration = Duration::from_secs(5);
const DOUBLINGS_MAX: usize = 5;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Move {
    pub(super) to: Holder,
    pub(super) cause: Cause,
    /// The part and the figure.
    pub(super) detail: String,
    /// The holder loses blocks, and a drain would cost one more.
    pub(super) is_urgent: bool,
}

#[derive(Debug)]
struct Loss {
    signer: SignerId,
    cause: Cause,
    at: Instant,
}

/// The moves of one lease under this leader, oldest first.
#[derive(Debug, Default)]
pub(super) struct Moves(Vec<Loss>);

impl Moves {
    pub(super) fn record(&mut self, from: SignerId, cause: Cause, now: Instant) {
        self.0.push(Loss { signer: from, cause, at: now });
    }

    /// `not_included`: how many of how many commits lack a vote that this holder signed in time.
    pub(super) fn choose(
        &mut self,
        times: &KeyTimes,
        not_included: Option<(usize, usize)>,
        now: Instant,
    ) -> Option<Move> {
        self.0.retain(|loss| now < loss.at + REMEMBERED);
        self.faster_signer(times, now).or_else(|| self.untried_signer(times, not_included?, now))
    }

    fn faster_signer(&self, times: &KeyTimes, now: Instant) -> Option<Move> {
        let (to, part) = times.faster_standbys().find(|(to, part)| {
            let rest = if part.loses_blocks { URGENT_REST } else { REST };
            has_rested(self.0.iter().filter(|loss| loss.signer == to.signer), rest, now)
        })?;
        Some(Move {
            to: to.clone(),
            cause: Cause::Slow,
            detail: part.to_string(),
            is_urgent: part.loses_blocks && part.block_time.is_none_or(|block_time| block_time < DRAIN),
        })
    }

    /// Tries each standby once. If none helps, the lease returns to the first holder, and stays there.
    fn untried_signer(&self, times: &KeyTimes, (lacking, of): (usize, usize), now: Instant) -> Option<Move> {
        let holder = &times.holder.process.signer;
        let tried = || self.0.iter().filter(|loss| loss.cause == Cause::NotIncluded);
        let turn_of = |signer: &SignerId| tried().position(|loss| loss.signer == *signer);
        if turn_of(holder).is_some() {
            return None;
        }

        let was_not_slow = |to: &&Holder| {
            has_rested(
                self.0.iter().filter(|loss| loss.signer == to.signer && loss.cause == Cause::Slow),
                REST,
                now,
            )
        };
        let to = times.equal_standbys().filter(was_not_slow).min_by_key(|to| turn_of(&to.signer))?;
        let detail = format!("{lacking} of the last {of} commits lack a vote that {holder} signed in time");
        Some(Move { to: to.clone(), cause: Cause::NotIncluded, detail, is_urgent: false })
    }
}

fn has_rested<'a>(losses: impl Iterator<Item = &'a Loss>, rest: Duration, now: Instant) -> bool {
    losses.enumerate().all(|(earlier, loss)| now >= loss.at + rest * (1 << earlier.min(DOUBLINGS_MAX)))
}
