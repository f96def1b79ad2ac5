//! Remembers when a holder that is usually fast needed long for a signature. It is pure, with time as data.
//!
//! A trial comes after such a stall, and finds nothing. So the leader gets this record with each trial.

use interlock_health::times::STALLS_APART;
use interlock_health::{STALLS_KEPT, STALLS_MIN, stall_after};
use interlock_proto::{short_millis, v1};
use std::collections::VecDeque;
use std::time::Duration;
use tokio::time::Instant;

/// The time that one request has spent in the parts of this process.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct OwnTimes {
    pub(super) sync: Duration,
    pub(super) signature: Duration,
}

/// A request that this process has signed.
#[derive(Debug, Clone, Copy)]
pub(super) struct Signing {
    pub(super) ended: Instant,
    pub(super) took: Duration,
    pub(super) own: OwnTimes,
    pub(super) is_block_late: bool,
}

#[derive(Debug)]
struct Stall {
    first_at: Instant,
    longest: Signing,
    is_late: bool,
}

#[derive(Debug, Default)]
pub(super) struct Stalls {
    /// The newest one first.
    all: VecDeque<Stall>,
    /// A part that is slow all the time has one stall.
    is_stalled: bool,
    is_untold: bool,
}

impl Stalls {
    pub(super) fn record(&mut self, signing: Signing, block_time: Option<Duration>) {
        let was_stalled = std::mem::replace(&mut self.is_stalled, signing.took > stall_after(block_time));
        let continues = match self.all.front() {
            Some(newest) => was_stalled || signing.ended < newest.first_at + STALLS_APART,
            None => false,
        };
        if !continues {
            if !self.is_stalled {
                return;
            }
            self.all.truncate(STALLS_KEPT - 1);
            self.all.push_front(Stall { first_at: signing.ended, longest: signing, is_late: false });
            self.is_untold = true;
        }

        let stall = &mut self.all[0];
        if signing.took > stall.longest.took {
            stall.longest = signing;
        }
        if signing.is_block_late && !stall.is_late {
            stall.is_late = true;
            self.is_untold = true;
        }
    }

    /// Whether the leader lacks a stall that can move the lease.
    pub(super) fn need_trial(&self) -> bool {
        self.is_untold && self.all.len() >= STALLS_MIN && self.all.iter().any(|stall| stall.is_late)
    }

    pub(super) fn report(&mut self, now: Instant) -> Vec<v1::Stall> {
        self.is_untold = false;
        let stalls = self.all.iter().map(|Stall { longest, is_late, .. }| v1::Stall {
            ago_ms: short_millis(now - longest.ended),
            took_ms: short_millis(longest.took),
            sync_ms: short_millis(longest.own.sync),
            signature_ms: short_millis(longest.own.signature),
            late: *is_late,
        });
        stalls.collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each character is one second with one request: fast, slow, or slow with a late block.
    #[test]
    fn three_separate_stalls_and_one_late_block_ask_for_one_trial() {
        for (requests, count, needs_trial) in [
            ("..........", 0, false),
            ("LLLLLLLLLL", 1, false),
            ("L.L...L...", 2, false),
            ("s...s...s.", 3, false),
            ("sL..s...s.", 3, true),
            (&"L..".repeat(40), STALLS_KEPT, true),
        ] {
            let mut stalls = Stalls::default();
            let mut ended = Instant::now();
            for request in requests.chars() {
                ended += Duration::from_secs(1);
                let took = Duration::from_millis(if request == '.' { 250 } else { 260 });
                let signing =
                    Signing { ended, took, own: OwnTimes::default(), is_block_late: request == 'L' };
                stalls.record(signing, Some(Duration::from_secs(1)));
            }

            assert_eq!((stalls.need_trial(), stalls.report(ended).len()), (needs_trial, count), "{requests}");
            assert!(!stalls.need_trial());
        }
    }
}
