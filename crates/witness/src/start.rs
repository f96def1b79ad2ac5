//! Decides whether a key may begin to sign after it was added, unfrozen or restored. Pure.
//!
//! By default, a key waits only if the chain has a vote of it that the guard cluster did not approve. With
//! `wait_blocks`, it always waits. Invariant: a node that is behind ends no wait, and each vote of a copy extends it.

use crate::reader::QUIET_BLOCKS;
use interlock_proto::v1;
use std::collections::BTreeSet;

/// While a node asks for one height, the newest final commit is this far below it.
const FINAL_BELOW_ASKED: u64 = 2;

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
    /// The newest heights above it that could have shown a vote.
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
    /// A request has waited in vain for the nodes.
    pub(crate) has_look_ended: bool,
    /// An operator has skipped the wait of this start.
    is_skipped: bool,
}

impl StartWait {
    pub(crate) fn new(wait_blocks: Option<usize>) -> Self {
        Self { wait_blocks, ..Self::default() }
    }

    pub(crate) fn add_vote(&mut self, height: u64) {
        self.signed_height = self.signed_height.max(height);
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
            self.first_asked_height = None;
        }
        self.is_skipped = answer.skips_wait;
        if answer.starting && answer.active {
            return;
        }

        self.has_begun = false;
        self.first_asked_height = None;
        self.has_look_ended = false;
        if self.wait_blocks.is_some() {
            self.quiet.clear();
        }
    }

    pub(crate) fn begin(&mut self) {
        self.has_begun |= self.is_looking() && self.wait_blocks.is_some();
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
    /// explains no vote that came after the first request.
    fn has_copy(&self) -> bool {
        let explained = self.reach_height.min(self.first_asked_height.unwrap_or(u64::MAX));
        self.signed_height > self.approved_height.max(explained)
    }

    /// `asked_height` is that of the newest request.
    pub(crate) fn decide(&self, asked_height: u64, sight: &Sight) -> Start {
        // Only this signer knows of that vote, so the approval rules would allow another one at its height.
        let is_at_copy = self.first_asked_height.is_some() && asked_height <= self.signed_height;
        if self.may_start() && self.is_starting.is_some() && self.has_copy() && is_at_copy {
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
        let present = self.first_asked_height.unwrap_or(0).saturating_sub(FINAL_BELOW_ASKED);
        if is_quiet && self.quiet.last() >= Some(&present) {
            return Start::Now;
        }

        // Beside a copy, a node without new blocks may only be stuck. But if the chain needs the key, the copy has
        // stopped.
        let is_essential = sight.is_essential == Some(true);
        let is_needed = if self.has_copy() {
            is_essential && sight.stands_still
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
mod tests {
    use super::*;
    use proptest::prelude::*;

    /// The guard cluster has approved this height, and the key was then frozen.
    const APPROVED: u64 = 100;

    fn unfrozen(wait_blocks: Option<usize>) -> StartWait {
        let mut wait = StartWait { approved_height: APPROVED, ..StartWait::new(wait_blocks) };
        let reach_height = APPROVED;
        wait.follow(&v1::WitnessResponse {
            active: true,
            starting: true,
            reach_height,
            ..Default::default()
        });
        wait
    }

    fn sight(is_essential: bool, stands_still: bool) -> Sight {
        Sight {
            has_looked: true,
            has_read_all: true,
            stands_still,
            is_essential: Some(is_essential),
            blindness: None,
        }
    }

    impl StartWait {
        fn read(&mut self, height: u64, is_signed: bool) {
            if is_signed {
                self.add_vote(height);
            }
            self.add_block(height, true);
        }

        fn ask(&mut self, height: u64, sight: &Sight) -> Start {
            self.first_asked_height.get_or_insert(height);
            self.decide(height, sight)
        }
    }

    proptest! {
        /// Bug: by default, a key began beside a copy. With `wait_blocks`, old blocks of a lagging node ended the wait.
        ///
        /// The copy has signed since the freeze, with pauses. At the unfreeze, it has been back for two blocks.
        #[test]
        fn no_key_begins_beside_a_copy_and_each_begins_after_its_stop(
            pauses in prop::collection::btree_set(APPROVED + 2..146, 0..40),
            lag in 0..15_u64,
            wait_blocks in prop::option::of(1..5_usize),
            stop in 150..180_u64,
        ) {
            let is_signed = |height| height <= stop && !pauses.contains(&height);
            let mut wait = unfrozen(wait_blocks);
            (APPROVED..148 - lag).for_each(|height| wait.read(height, is_signed(height)));

            let mut began = None;
            for asked in 150..300 {
                let shown = asked - FINAL_BELOW_ASKED - lag;
                wait.read(shown, is_signed(shown));
                if wait.ask(asked, &sight(false, false)) == Start::Now {
                    began = Some(asked);
                    break;
                }
            }
            let needed = wait_blocks.map_or(QUIET_BLOCKS, |blocks| blocks as u64);
            prop_assert_eq!(began, Some(stop + needed + FINAL_BELOW_ASKED + lag));
        }
    }

    #[test]
    fn by_default_only_a_vote_without_an_approval_costs_a_block() {
        let mut wait = unfrozen(None);
        wait.read(APPROVED, true);
        let lagging = Sight { has_looked: false, ..sight(false, false) };
        let blind = Sight { has_looked: false, blindness: Some("down".to_owned()), ..sight(false, false) };
        assert!(matches!(wait.ask(APPROVED + 1, &blind), Start::Undecided(_)));
        assert_eq!(wait.ask(APPROVED + 1, &sight(false, false)), Start::Now);

        let partial = Sight { has_read_all: false, ..sight(false, true) };
        assert!(
            matches!(wait.ask(APPROVED + 1, &partial), Start::Undecided(_)),
            "another node may show a copy"
        );

        wait.has_look_ended = true;
        assert_eq!(wait.ask(APPROVED + 1, &partial), Start::Now);
        assert_eq!(wait.ask(APPROVED + 1, &blind), Start::Now);
        assert!(
            matches!(wait.ask(APPROVED + 1, &lagging), Start::Undecided(_)),
            "its next block may show a copy"
        );
    }

    #[test]
    fn a_skip_ends_each_wait_but_allows_no_height_of_a_copy() {
        for wait_blocks in [None, Some(3)] {
            let mut wait = unfrozen(wait_blocks);
            wait.read(120, true);
            assert!(matches!(wait.ask(121, &sight(false, false)), Start::Later(_)));

            let (active, starting, reach_height) = (true, true, APPROVED);
            wait.follow(&v1::WitnessResponse {
                active,
                starting,
                reach_height,
                skips_wait: true,
                ..Default::default()
            });
            assert_eq!(wait.ask(121, &sight(false, false)), Start::Now);
            assert!(matches!(wait.ask(120, &sight(false, false)), Start::Later(_)));
        }
    }

    #[test]
    fn a_node_that_stands_still_ends_no_wait_for_a_copy_unless_the_chain_needs_the_key() {
        let mut wait = unfrozen(None);
        wait.read(120, true);
        assert!(matches!(wait.ask(121, &sight(false, true)), Start::Later(_)));
        assert!(matches!(wait.ask(121, &sight(true, false)), Start::AfterCopy(_)));
        assert_eq!(wait.ask(121, &sight(true, true)), Start::Now);

        // An operator has imported the history of the copy.
        wait.reach_height = 120;
        assert_eq!(wait.ask(121, &sight(false, true)), Start::Now);
        assert_eq!(wait.ask(121, &sight(true, false)), Start::Now);
    }

    #[test]
    fn a_key_that_its_chain_needs_does_not_begin_beside_a_copy_below_its_floor() {
        let mut wait = unfrozen(None);
        wait.reach_height = 130;
        for asked in 110..=131 {
            wait.read(asked - 1, true);
            let start = wait.ask(asked, &sight(true, false));
            assert!(start != Start::Now || asked <= wait.reach_height, "{asked}");
        }
    }

    /// A validator node that restarts can ask for an old height.
    #[test]
    fn no_height_of_a_copy_is_signed_before_the_first_approval() {
        let mut wait = unfrozen(None);
        (110..130).for_each(|height| wait.read(height, height <= 120));
        assert_eq!(wait.ask(130, &sight(false, false)), Start::Now);
        wait.begin();
        assert!(matches!(wait.ask(120, &sight(true, true)), Start::Later(_)));
    }
}
