//! Measures how long the validator node waits for the signatures of each block. It is pure, with time as data.
//!
//! A standby measures this too. It waits for the holder, so its figure includes the holder's validator node.

use super::stalls::{OwnTimes, Signing, Stalls};
use interlock_core::Epoch;
use interlock_core::cometbft::Position;
use interlock_health::allowed_wait;
use interlock_health::times::{CURRENT_FOR, LATE_AFTER, REQUEST_MAX};
use std::collections::VecDeque;
use std::time::Duration;
use tokio::time::Instant;

/// Enough to know the block time from before a slow part.
const BLOCKS_KEPT: usize = 16;
const NEWEST_BLOCKS: u32 = 4;
/// A proposal and two votes. If a program asks for more at one height, these count as further blocks.
const REQUESTS_PER_BLOCK: u8 = 3;

/// One request.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Wait {
    pub(crate) asked: interlock_core::Position,
    /// The same, in the form of heartbeats.
    pub(crate) position: Position,
    /// The lease epoch when the request arrived.
    pub(crate) epoch: Epoch,
    pub(crate) began: Instant,
    /// Until it is answered, this is its start.
    pub(crate) ended: Instant,
}

impl Wait {
    fn is_same_request(&self, other: &Self) -> bool {
        self.asked == other.asked && self.epoch == other.epoch
    }
}

#[derive(Debug)]
struct Block {
    first: Wait,
    requests: u8,
    waited: Duration,
}

#[derive(Debug, Default)]
pub(super) struct Pace {
    /// The newest one first. It may get further requests.
    blocks: VecDeque<Block>,
    newest: Option<Wait>,
    /// The first attempt of the request that has no answer yet.
    open: Option<Wait>,
    pub(super) block_time: Option<Duration>,
    on_time_since: Option<u64>,
    /// Of the open request.
    pub(super) own: OwnTimes,
    pub(super) stalls: Stalls,
}

impl Pace {
    pub(super) fn begin(&mut self, wait: Wait) {
        if !self.is_repeat(&wait) && !self.open.is_some_and(|open| open.is_same_request(&wait)) {
            self.open = Some(wait);
            self.own = OwnTimes::default();
        }
    }

    /// A second validator node repeats the requests of the first one.
    fn is_repeat(&self, wait: &Wait) -> bool {
        self.newest
            .is_some_and(|newest| wait.asked <= newest.asked && wait.ended < newest.ended + CURRENT_FOR)
    }

    pub(super) fn record(&mut self, mut wait: Wait) {
        if let Some(open) = self.open.take_if(|open| open.asked <= wait.asked)
            && open.is_same_request(&wait)
        {
            wait.began = open.began;
        }
        if self.is_repeat(&wait) {
            return;
        }
        if self.newest.replace(wait).is_some_and(|before| before.epoch != wait.epoch) {
            self.on_time_since = None;
        }

        let id = |wait: &Wait| (wait.position.height, wait.position.round);
        let continues = |block: &Block| id(&block.first) == id(&wait) && block.requests < REQUESTS_PER_BLOCK;
        if !self.blocks.front().is_some_and(continues) {
            self.blocks.truncate(BLOCKS_KEPT - 1);
            self.blocks.push_front(Block { first: wait, requests: 0, waited: Duration::ZERO });
            self.block_time = self.median_interval();
            self.on_time_since.get_or_insert(wait.position.height);
        }

        let block = &mut self.blocks[0];
        block.requests += 1;
        block.waited += wait.ended - wait.began;
        if block.waited > allowed_wait(self.block_time) {
            self.on_time_since = None;
        }
    }

    /// Like [`Self::record`], for a request that this process has signed without a wait for the lease.
    pub(super) fn record_own(&mut self, wait: Wait) {
        let is_repeat = self.is_repeat(&wait);
        self.record(wait);
        if is_repeat {
            return;
        }

        let is_block_late = self.blocks[0].waited > allowed_wait(self.block_time);
        let signing =
            Signing { ended: wait.ended, took: wait.ended - wait.began, own: self.own, is_block_late };
        self.stalls.record(signing, self.block_time);
    }

    fn median_interval(&self) -> Option<Duration> {
        let interval = |(newer, older): (&Block, &Block)| {
            // A node that waits too long skips a few heights. The positions of a program can jump by any number.
            let heights = match newer.first.position.height.saturating_sub(older.first.position.height) {
                few @ 1..=4 => few as u32,
                _ => 1,
            };
            (newer.first.began - older.first.began) / heights
        };
        let mut intervals: Vec<Duration> =
            self.blocks.iter().zip(self.blocks.iter().skip(1)).map(interval).collect();
        intervals.sort_unstable();
        intervals.get(intervals.len() / 2).copied()
    }

    /// The wait of the newest late block. `None`: the key is not late under this lease.
    pub(super) fn late_wait(&self, epoch: Epoch, now: Instant) -> Option<Duration> {
        let newest = self.newest.filter(|newest| now < newest.ended + CURRENT_FOR)?;
        let allowed = allowed_wait(self.block_time);
        let wait_of = |age: usize| {
            self.blocks.get(age).filter(|block| block.first.epoch == epoch).map(|block| block.waited)
        };

        // The newest block may still become late.
        let first = (0..2).find(|age| wait_of(*age) > Some(allowed))?;
        // A long wait reaches into the next block, whose own wait is then short. That does not end the run.
        let in_run = |age: usize| {
            let before = wait_of(age + 1).unwrap_or_default();
            wait_of(age).filter(|waited| *waited > allowed || *waited + before > allowed * 2)
        };
        let waits = (first..).map_while(in_run);
        let has_lasted =
            waits.clone().sum::<Duration>() >= LATE_AFTER || newest.ended - newest.began > REQUEST_MAX;
        waits.take(2).max().filter(|_| has_lasted)
    }

    /// Of the newest blocks, and of the open request.
    ///
    /// After a long wait, a node catches up in a burst of blocks. That wait still explains its lag, so it counts for as
    /// long as it would at the pace of the chain.
    pub(super) fn longest_wait(&self, now: Instant) -> Duration {
        let counts_for = self.block_time.unwrap_or_default() * NEWEST_BLOCKS;
        let mut longest = self.open.map(|open| now - open.began).unwrap_or_default();
        for (age, block) in (0..).zip(&self.blocks) {
            if age < NEWEST_BLOCKS || now < block.first.began + block.waited + counts_for {
                longest = longest.max(block.waited);
            }
        }
        longest
    }

    /// The height from which no block under this lease was late.
    pub(super) fn on_time_since(&self, epoch: Epoch) -> Option<u64> {
        self.on_time_since.filter(|_| self.newest.is_some_and(|newest| newest.epoch == epoch))
    }
}

#[cfg(test)]
#[path = "pace_tests.rs"]
mod tests;
