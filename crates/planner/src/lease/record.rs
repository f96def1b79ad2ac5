//! Judges a signer by its recent votes. A part that stalls now and then is fast in most trials.

use crate::times::{DELAY_MIN, REST, SAME_STALL};
use interlock_health::{Part, STALLS_MIN};
use std::collections::VecDeque;
use std::time::{Duration, Instant};

/// A time in which a holder that is usually fast needed long for a signature.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Stall {
    /// The end of its longest request.
    pub at: Instant,
    pub takes: Duration,
    /// [`Part::RoundTrip`] is the wait for the approval.
    pub part: Part,
    /// It made a block late.
    pub is_late: bool,
}

/// The newest stall of a part that has stalled again and again, and has made a block late.
pub(super) fn habit(stalls: &[Stall], now: Instant) -> Option<Stall> {
    let mut habitual: Vec<&Stall> = Vec::new();
    for part in [Part::Disk, Part::KeyStore, Part::RoundTrip] {
        let of_part: Vec<&Stall> = stalls.iter().filter(|it| it.part == part && now < it.at + REST).collect();
        if of_part.len() >= STALLS_MIN && of_part.iter().any(|stall| stall.is_late) {
            habitual.extend(of_part);
        }
    }
    habitual.into_iter().max_by_key(|stall| stall.at).copied()
}

/// When the guard cluster kept requests waiting. A signer cannot tell that from a stall of its own link.
#[derive(Debug, Default)]
pub struct ClusterDelays(VecDeque<Delay>);

#[derive(Debug)]
struct Delay {
    began: Instant,
    ended: Instant,
    longest: Duration,
}

impl ClusterDelays {
    /// Records a wait that ends now.
    pub fn record(&mut self, waited: Duration, now: Instant) {
        if waited < DELAY_MIN {
            return;
        }
        while matches!(self.0.front(), Some(oldest) if now > oldest.ended + REST) {
            self.0.pop_front();
        }

        // Waits that are close together share an entry, so that the list stays short.
        let began = now.checked_sub(waited).unwrap_or(now);
        match self.0.back_mut() {
            Some(newest) if began < newest.began + SAME_STALL => {
                newest.began = newest.began.min(began);
                newest.ended = now;
                newest.longest = newest.longest.max(waited);
            }
            _ => self.0.push_back(Delay { began, ended: now, longest: waited }),
        }
    }

    /// Whether the guard cluster may have caused half of a stall. A leader knows only the time since its election.
    pub fn explain(&self, stall: &Stall, elected_at: Instant) -> bool {
        if stall.part != Part::RoundTrip {
            return false;
        }
        if stall.at < elected_at + stall.takes + SAME_STALL {
            return true;
        }

        self.0.iter().any(|delay| {
            let overlaps =
                delay.began < stall.at + SAME_STALL && stall.at < delay.ended + stall.takes + SAME_STALL;
            overlaps && delay.longest * 2 >= stall.takes
        })
    }
}
