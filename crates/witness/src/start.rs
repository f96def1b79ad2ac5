//! Decides whether a key may begin to sign after it was added, unfrozen or restored. Pure.
//!
//! By default, a key waits only if the chain has a vote of it that the guard cluster did not approve. With
//! `wait_blocks`, it always waits. Invariant: a node that is behind ends no wait, and each vote of a copy extends it.
//! Beside a copy, no wrong clock ends the wait. If the chain needs the key, only votes of the key extend it.

use crate::reader::QUIET_BLOCKS;
use interlock_proto::v1;
use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;
use tokio::time::Instant;

/// While a node asks for one height, the newest final commit is this far below it.
const FINAL_BELOW_ASKED: u64 = 2;
/// After this time without a block, a chain stands still.
pub(crate) const STILL_AFTER: Duration = Duration::from_mins(1);

/// Whether a key may begin to sign. Each text says what the key waits for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Start {
    Now,
    /// The chain goes on without the key.
    Later(String),
    /// A refusal could stop a chain that needs this vote.
    Undecided(String),
    /// The chain stands still as soon as the copy stops, so the request must stay open.
    AfterCopy(String),
    /// The key looks stopped, and could not begin now.
    Stopped,
}

/// What the watched nodes show together.
pub(crate) struct Sight {
    /// A node was read up to the first request.
    pub(crate) has_looked: bool,
    /// Each node was read once. One that is stuck may answer first, and its validator node asks for an old height.
    pub(crate) has_read_all: bool,
    /// No node that answers has a recent block.
    pub(crate) stands_still: bool,
    /// The chain cannot make a block without the key. `None`: unknown.
    pub(crate) is_essential: Option<bool>,
    /// Why no node can be read.
    pub(crate) blindness: Option<String>,
}

#[derive(Debug, Default)]
pub(crate) struct StartWait {
    /// `None`: the default.
    wait_blocks: Option<usize>,
    /// The newest height with a vote of the key.
    signed_height: u64,
    /// The newest timestamp of such a vote, in seconds since 1970.
    signed_at: i64,
    /// From the first to the last time that a node was read since the vote at `signed_height` was seen.
    silence: Option<Range<Instant>>,
    /// The newest heights above `signed_height` that could have shown a vote.
    quiet: BTreeSet<u64>,
    /// The guard cluster has approved or imported a message at this height.
    pub(crate) approved_height: u64,
    /// The guard cluster approves no lower height. Unlike `approved_height`, this can be only the word of an operator.
    reach_height: u64,
    /// As the guard cluster says. `None`: it has not answered yet.
    pub(crate) is_starting: Option<bool>,
    /// A request was let through. With `wait_blocks`, the key's own signatures would start the wait again.
    has_begun: bool,
    /// The lowest one since the key may sign. So one wrong request cannot make a wait endless.
    pub(crate) first_asked_height: Option<u64>,
    /// The same without the requests that the guard cluster refuses anyway. A node that restarts can repeat an old one.
    first_signable_height: Option<u64>,
    /// When the first request came, in seconds since 1970.
    first_asked_at: Option<i64>,
    /// The height of the chain in the first look after that request.
    first_head: Option<u64>,
    /// A request has waited in vain for the nodes.
    pub(crate) has_look_ended: bool,
    /// An operator has skipped the wait of this start.
    is_skipped: bool,
}

impl StartWait {
    pub(crate) fn new(wait_blocks: Option<usize>) -> Self {
        Self { wait_blocks, ..Self::default() }
    }

    pub(crate) fn add_request(&mut self, height: u64, unix_seconds: i64) {
        self.first_asked_at.get_or_insert(unix_seconds);
        let lowest = |known: Option<u64>| Some(known.map_or(height, |known| known.min(height)));
        self.first_asked_height = lowest(self.first_asked_height);
        if self.is_signable(height) {
            self.first_signable_height = lowest(self.first_signable_height);
        }
    }

    fn is_signable(&self, height: u64) -> bool {
        height >= self.reach_height.max(self.approved_height)
    }

    /// The chain has reached this height, so a node below it lags. `None`: no request has come.
    pub(crate) fn present_height(&self) -> Option<u64> {
        self.first_signable_height.or(self.first_asked_height)
    }

    fn forget_requests(&mut self) {
        self.first_asked_height = None;
        self.first_signable_height = None;
        self.first_asked_at = None;
        self.first_head = None;
    }

    /// Notes the highest head, once no other node is awaited.
    pub(crate) fn add_head(&mut self, height: u64) {
        if self.first_asked_at.is_some() {
            self.first_head.get_or_insert(height);
        }
    }

    /// Notes that each vote was read that a node had at this time.
    pub(crate) fn add_look(&mut self, at: Instant) {
        let silence = self.silence.get_or_insert(at..at);
        silence.end = silence.end.max(at);
    }

    pub(crate) fn add_vote(&mut self, height: u64, unix_seconds: i64) {
        self.signed_at = self.signed_at.max(unix_seconds);
        if height > self.signed_height {
            self.signed_height = height;
            self.silence = None;
        }
        self.quiet.retain(|quiet| *quiet > self.signed_height);
    }

    /// Notes a block that could have shown a vote. Without `wait_blocks`, an earlier one counts too. So a stop that
    /// `key check-stopped` has seen costs no second wait.
    pub(crate) fn add_block(&mut self, height: u64, is_new: bool) {
        if height > self.signed_height && (is_new || self.wait_blocks.is_none()) {
            self.quiet.insert(height);
        }
        if self.quiet.len() > self.blocks_needed() {
            self.quiet.pop_first();
        }
    }

    pub(crate) fn follow(&mut self, answer: &v1::WitnessResponse) {
        let was_answered = self.is_starting.replace(answer.starting).is_some();
        // An import can cover the votes since the first request.
        if std::mem::replace(&mut self.reach_height, answer.reach_height) < answer.reach_height
            && was_answered
        {
            self.forget_requests();
        }
        self.is_skipped = answer.skips_wait;
        if answer.starting && answer.active {
            return;
        }

        self.has_begun = false;
        self.forget_requests();
        self.has_look_ended = false;
        if self.wait_blocks.is_some() {
            self.quiet.clear();
        }
    }

    pub(crate) fn begin(&mut self, asked_height: u64) {
        self.has_begun |= self.is_looking() && self.wait_blocks.is_some() && self.is_signable(asked_height);
    }

    pub(crate) fn is_looking(&self) -> bool {
        self.may_start() && !self.has_begun && !self.is_skipped
    }

    fn may_start(&self) -> bool {
        self.wait_blocks != Some(0) && self.is_starting != Some(false)
    }

    /// Whether the key needs blocks without its vote, unless its chain needs the key.
    pub(crate) fn needs_blocks(&self) -> bool {
        self.is_looking() && (self.wait_blocks.is_some() || self.signed_height > self.approved_height)
    }

    /// Whether the chain has a vote above this height, and above each known approval, that could cause a wait.
    pub(crate) fn has_vote_above(&self, height: u64) -> bool {
        self.wait_blocks != Some(0) && self.signed_height > self.approved_height.max(height)
    }

    fn blocks_needed(&self) -> usize {
        self.wait_blocks.unwrap_or(QUIET_BLOCKS as usize)
    }

    /// The chain has a vote that no signing history explains. The floor of a restore can be above the chain, so it
    /// explains no vote that was made after the first request.
    fn has_copy(&self) -> bool {
        let is_explained = self.signed_height <= self.reach_height && !self.has_new_vote();
        self.signed_height > self.approved_height && !is_explained
    }

    /// The asked height cannot decide this, because a node that lags asks for heights that the key has signed long ago.
    /// The time shows a new vote first. If our clock is ahead, the head of the chain shows it a few blocks later.
    fn has_new_vote(&self) -> bool {
        let is_later = self.first_asked_at.is_some_and(|asked_at| self.signed_at > asked_at);
        let is_higher =
            self.first_head.is_some_and(|head| self.signed_height > head.saturating_add(FINAL_BELOW_ASKED));
        is_later || is_higher
    }

    fn is_silent(&self) -> bool {
        self.silence.as_ref().is_some_and(|silence| silence.end - silence.start >= STILL_AFTER)
    }

    /// The newest height with a vote of a copy, while the guard cluster says that the key starts.
    pub(crate) fn copy_height(&self) -> Option<u64> {
        (self.may_start() && self.is_starting.is_some() && self.has_copy()).then_some(self.signed_height)
    }

    /// `asked_height` is that of the newest request.
    pub(crate) fn decide(&self, asked_height: u64, sight: &Sight) -> Start {
        // Only this signer knows of that vote, so the approval rules would allow another one at its height.
        if self.first_asked_height.is_some() && Some(asked_height) <= self.copy_height() {
            return Start::Later(self.text());
        }

        if !self.is_looking() {
            return Start::Now;
        }
        // A node that lags will show the present soon. One that fails or is stuck may never do that.
        let is_lagging = sight.blindness.is_none() && !sight.stands_still && sight.is_essential != Some(true);
        let is_complete = sight.has_looked && sight.has_read_all;
        if !sight.has_looked && is_lagging || !is_complete && !self.has_look_ended {
            return Start::Undecided("waits for a first look at the chain".to_owned());
        }
        if !self.needs_blocks() {
            return Start::Now;
        }
        self.wait(sight)
    }

    fn wait(&self, sight: &Sight) -> Start {
        let is_quiet = self.quiet.len() >= self.blocks_needed();
        let present = self.present_height().unwrap_or(0).saturating_sub(FINAL_BELOW_ASKED);
        if is_quiet && self.quiet.last() >= Some(&present) {
            return Start::Now;
        }

        // Beside a copy, a node without new votes may only be stuck. But if the chain needs the key, the copy has
        // stopped. The times of blocks cannot show that: our clock can be ahead, and a node can invent them.
        let is_essential = sight.is_essential == Some(true);
        let is_needed = if self.has_copy() {
            is_essential && self.is_silent()
        } else {
            is_essential || sight.stands_still
        };
        if is_needed {
            return Start::Now;
        }

        let text = self.text();
        match &sight.blindness {
            _ if self.is_starting.is_none() => {
                Start::Undecided("the guard cluster has not answered".to_owned())
            }
            Some(problem) => Start::Undecided(format!("{text}, but reads no chain node: {problem}")),
            None if is_essential => Start::AfterCopy(text),
            None if is_quiet || sight.is_essential.is_none() => Start::Undecided(text),
            None => Start::Later(text),
        }
    }

    fn text(&self) -> String {
        let text = format!("waits for {} blocks without a signature of this key", self.blocks_needed());
        if self.has_copy() { format!("{text}: a copy signs it, so find that copy and stop it") } else { text }
    }
}

#[cfg(test)]
#[path = "start_tests.rs"]
mod tests;
