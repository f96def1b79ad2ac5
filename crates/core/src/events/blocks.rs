//! Sums up the blocks of one key. The newest ones stay single, because witnesses still correct them.

use super::Account;
use crate::witness::{Block, Run, Standing};
use alloc::collections::VecDeque;
use alloc::vec::Vec;
use minicbor::{Decode, Encode};

/// More than a witness reads again when it starts.
const RECENT_BLOCKS: usize = 128;
/// So many runs become an event before the hour ends.
const RUNS_MAX: usize = 64;
/// A run has only the times of its ends. So it ends at a longer pause of the chain, and at each full hour.
const PAUSE_SECONDS_MAX: u64 = 60;

#[derive(Clone, PartialEq, Eq, Debug, Default, Encode, Decode)]
pub struct ChainRecord {
    /// In the order of [`Block::precedes`]. Without an account: in the order of arrival.
    #[n(0)]
    pub recent: VecDeque<Block>,
    /// Older blocks that are in no event yet.
    #[n(1)]
    runs: Vec<Run>,
    /// A block was added in this hour.
    #[n(2)]
    is_watched: bool,
    #[n(3)]
    pub standing: Option<Standing>,
    /// `None`: the key has had no block since rule version 9.
    #[n(4)]
    pub account: Option<Account>,
}

impl ChainRecord {
    pub(super) fn open_account(&mut self) {
        if self.account.is_none() {
            let account = self.account.insert(Account::default());
            self.recent.iter().for_each(|block| account.record(block.height));
        }
    }

    /// Returns runs that must become an event now.
    pub(super) fn add(&mut self, block: Block) -> Option<Vec<Run>> {
        self.is_watched = true;
        let mut index = self.recent.len();
        if let Some(account) = &mut self.account {
            account.record(block.height);
            index = self.recent.iter().position(|known| block.precedes(known)).unwrap_or(index);
        }

        match self.recent.iter_mut().rfind(|known| known.height == block.height) {
            Some(known) if block.replaces(known) => *known = block,
            Some(_) => {}
            None => self.recent.insert(index, block),
        }
        if self.recent.len() > RECENT_BLOCKS {
            extend(&mut self.runs, self.recent.pop_front()?);
        }
        self.take_full_runs()
    }

    /// Like [`Self::add`], but the block pushes out no recent one.
    pub(super) fn fill_gap(&mut self, block: Block) -> Option<Vec<Run>> {
        if self.account.as_mut()?.fill(block.height) {
            extend(&mut self.runs, block);
        }
        self.take_full_runs()
    }

    fn take_full_runs(&mut self) -> Option<Vec<Run>> {
        (self.runs.len() >= RUNS_MAX).then(|| core::mem::take(&mut self.runs))
    }

    /// All blocks that are in no event yet.
    pub(super) fn pending(&self) -> Vec<Run> {
        let mut runs = self.runs.clone();
        self.recent.iter().for_each(|block| extend(&mut runs, *block));
        runs
    }

    /// Returns the runs for the event of this hour.
    pub(super) fn end_hour(&mut self) -> Vec<Run> {
        if !core::mem::take(&mut self.is_watched) {
            self.runs = self.pending();
            self.recent.clear();
        }
        core::mem::take(&mut self.runs)
    }
}

fn extend(runs: &mut Vec<Run>, block: Block) {
    let is_continued = |run: &&mut Run| {
        run.first_height.checked_add(run.count.into()) == Some(block.height)
            && run.outcome == block.outcome
            && run.last_unix_seconds.abs_diff(block.unix_seconds) <= PAUSE_SECONDS_MAX
            && run.last_unix_seconds / 3600 == block.unix_seconds / 3600
    };
    match runs.iter_mut().rfind(is_continued) {
        Some(run) => {
            run.count = run.count.saturating_add(1);
            run.last_unix_seconds = block.unix_seconds;
        }
        None => runs.extend(Run::of(&[block])),
    }
}
