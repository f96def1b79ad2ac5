//! What the leader remembers of the reports of witnesses. The log has the blocks and the findings for the next leader.

use crate::common::wall_clock::unix_ms;
use interlock_core::cometbft::{Position, Step, Timestamp};
use interlock_core::events::{ChainRecord, TrailHead};
use interlock_core::witness::{Approvals, Block, Judgement, Outcome, Sighting};
use interlock_core::{KeyId, KeyRecord, SignerId};
use interlock_health::uptime::Losses;
use interlock_health::{ChainFacts, CopyResponse, Downtime, Standing, WatchedNode};
use interlock_host::Mutex;
use interlock_store::StateHandle;
use std::collections::{BTreeMap, HashMap, VecDeque};
use std::time::{Duration, Instant};
use tokio::sync::broadcast::error::RecvError;

/// 10 minutes of the fastest chains, for [`Losses`].
const BLOCKS_KEPT: usize = 1_500;
/// Most blocks of a key that the recorder takes at once. Witnesses send the others again.
const NOTE_BLOCKS_MAX: usize = 256;
/// The heights that are shown come from this many blocks. So a false height does not stay long.
const NEWEST_BLOCKS: usize = 256;
const HEIGHTS_SHOWN: u64 = 100;
/// The times of blocks are in seconds, so fewer give no block time.
const TIMED_HEIGHTS_MIN: u64 = 10;
/// A witness reports at least every 3 s. After this time, what it said about the present no longer counts.
const VIEW_LASTS: Duration = Duration::from_secs(10);
/// How long a foreign signature is a problem, and a key without reports is remembered.
const MEMORY_LASTS: Duration = Duration::from_secs(600);

/// Votes keep missing the commits if they miss this many of so many newest ones.
const NOT_INCLUDED_MIN: [(usize, usize); 2] = [(3, 3), (6, 40)];

/// Lock it after the state.
pub(crate) type Witnesses = Mutex<HashMap<KeyId, WitnessedKey>>;

/// What one witness says about the present.
#[derive(Debug)]
pub(crate) struct ChainView {
    pub(crate) at: Instant,
    pub(crate) height: u64,
    pub(crate) standing: Option<Standing>,
    pub(crate) waiting: Option<String>,
    pub(crate) blind: Option<String>,
    /// `None`: it would not see a copy.
    pub(crate) response: Option<CopyResponse>,
    pub(crate) is_unwatched: bool,
    pub(crate) downtime: Option<Downtime>,
    pub(crate) nodes: Vec<WatchedNode>,
}

#[derive(Debug)]
struct Finding {
    text: String,
    /// When the last foreign signature was seen.
    at: Instant,
    /// A later version is the answer of an operator, and ends the finding.
    version: u64,
}

#[derive(Debug, Default)]
pub(crate) struct WitnessedKey {
    pub(crate) views: BTreeMap<SignerId, ChainView>,
    approvals: Option<Approvals>,
    /// The highest vote that a witness has verified, except its own.
    highest_vote: Option<Position>,
    /// Each with whether the audit trail has it. In the order of [`Block::precedes`].
    blocks: VecDeque<(Block, bool)>,
    losses: Option<Losses>,
    /// They wait for the recorder, so that no report waits for them.
    gap_blocks: BTreeMap<u64, Block>,
    finding: Option<Finding>,
}

impl WitnessedKey {
    /// Judges each vote. `record` must be the applied one: call this inside [`StateHandle::read`].
    pub(crate) fn judge(
        &mut self,
        record: &KeyRecord,
        logged: Option<&ChainRecord>,
        votes: &[Sighting],
    ) -> Vec<Judgement> {
        self.approvals.take_if(|approvals| !approvals.fits(record));
        let approvals = self.approvals.get_or_insert_with(|| {
            let copied = logged.iter().flat_map(|it| &it.recent).filter(|it| it.outcome == Outcome::Foreign);
            let copied =
                copied.map(|it| Position { height: it.height, round: u32::MAX, step: Step::Precommit });
            Approvals::new(record, now()).after(copied.max().max(self.highest_vote.take()))
        });
        self.highest_vote = votes.iter().map(|vote| vote.position).max().max(self.highest_vote);
        votes.iter().map(|vote| approvals.judge(record, vote)).collect()
    }

    /// Returns the blocks that the audit trail lacks, each with the greatest outcome that is known.
    pub(crate) fn add_blocks(&mut self, blocks: &[Block]) -> Vec<Block> {
        let mut unrecorded = Vec::new();
        for block in blocks {
            // After a deep rollback, a block is new. So it pushes the old heights out of the view.
            let same = self.blocks.iter_mut().rev().enumerate().find(|(age, (known, _))| {
                known.height == block.height
                    && (*age < NEWEST_BLOCKS || known.unix_seconds == block.unix_seconds)
            });
            match same {
                Some((_, (known, is_recorded))) => {
                    if block.replaces(known) {
                        (*known, *is_recorded) = (*block, false);
                    }
                    unrecorded.extend((!*is_recorded).then_some(*known));
                }
                None => {
                    let later =
                        self.blocks.iter().rev().take_while(|(known, _)| block.precedes(known)).count();
                    self.blocks.insert(self.blocks.len() - later, (*block, false));
                    unrecorded.push(*block);
                }
            }
        }

        self.blocks.drain(..self.blocks.len().saturating_sub(BLOCKS_KEPT));
        if !unrecorded.is_empty() {
            let blocks: Vec<Block> = self.blocks.iter().map(|(block, _)| *block).collect();
            self.losses = Losses::of_fast_chain(&blocks);
        }
        unrecorded
    }

    pub(crate) fn add_gap_blocks(&mut self, blocks: impl Iterator<Item = Block>) {
        for block in blocks {
            let known = self.gap_blocks.entry(block.height).or_insert(block);
            known.outcome = known.outcome.max(block.outcome);
            if self.gap_blocks.len() > NOTE_BLOCKS_MAX {
                self.gap_blocks.pop_last();
            }
        }
    }

    /// If they do not reach the log, their gap stays, and a witness reads them again.
    pub(crate) fn take_gap_blocks(&mut self) -> Vec<Block> {
        std::mem::take(&mut self.gap_blocks).into_values().collect()
    }

    /// How many of how many newest commits from this height on lack a vote that was signed. `None`: only few do, or
    /// the newest one has it.
    pub(crate) fn not_included(&self, from_height: u64) -> Option<(usize, usize)> {
        let newest =
            self.blocks.iter().rev().map(|(block, _)| block).take_while(|block| block.height >= from_height);
        let lacks_vote = |block: &&Block| block.outcome == Outcome::NotIncluded;
        // The witness of a standby may report a block first. It does not know that the vote was signed.
        let newest = newest.skip_while(|block| block.outcome == Outcome::Missed);
        newest.clone().next().filter(lacks_vote)?;

        NOT_INCLUDED_MIN.into_iter().find_map(|(least, of)| {
            let lacking = newest.clone().take(of).filter(lacks_vote).count();
            (lacking >= least).then(|| (lacking, newest.clone().take(of).count()))
        })
    }

    /// The mean block time of the newest reported blocks.
    pub(crate) fn block_ms(&self) -> Option<u64> {
        let (newest, _) = self.blocks.back()?;
        let (oldest, _) = self.blocks.get(self.blocks.len().saturating_sub(NEWEST_BLOCKS))?;
        let heights =
            newest.height.checked_sub(oldest.height).filter(|heights| *heights >= TIMED_HEIGHTS_MIN)?;
        let seconds = u64::try_from(newest.unix_seconds.checked_sub(oldest.unix_seconds)?).ok()?;
        Some(seconds.saturating_mul(1_000) / heights)
    }

    pub(crate) fn unrecorded(&self) -> Vec<Block> {
        self.blocks
            .iter()
            .filter(|(_, is_recorded)| !is_recorded)
            .map(|(block, _)| *block)
            .take(NOTE_BLOCKS_MAX)
            .collect()
    }

    /// Call this while another node leads. Else old blocks would later be joined to new ones.
    pub(crate) fn forget_chain(&mut self) {
        self.blocks.clear();
        self.losses = None;
        self.finding = None;
    }

    pub(crate) fn set_recorded(&mut self, blocks: &[Block]) {
        for (known, is_recorded) in &mut self.blocks {
            *is_recorded = *is_recorded || blocks.contains(known);
        }
    }

    /// Keeps the first text while the finding lasts, because each new text is a new message of the webhook. `version`
    /// is that of the record after the freeze, if there is one.
    pub(crate) fn add_finding(&mut self, record: &KeyRecord, text: String, version: u64, at: Instant) {
        let text = self.finding(record, at).unwrap_or(text);
        self.finding = Some(Finding { text, at, version });
    }

    pub(crate) fn finding(&self, record: &KeyRecord, now: Instant) -> Option<String> {
        let lasts = |it: &&Finding| record.version <= it.version && now.duration_since(it.at) < MEMORY_LASTS;
        self.finding.as_ref().filter(lasts).map(|finding| finding.text.clone())
    }

    pub(crate) fn is_stale(&self, now: Instant) -> bool {
        let mut times = self.views.values().map(|view| view.at).chain(self.finding.as_ref().map(|it| it.at));
        times.all(|at| now.duration_since(at) >= MEMORY_LASTS)
    }

    fn present_views(&self, now: Instant) -> impl Iterator<Item = &ChainView> {
        self.views.values().filter(move |view| now.duration_since(view.at) < VIEW_LASTS)
    }

    pub(crate) fn standing(&self, now: Instant) -> Option<Standing> {
        self.present_views(now)
            .filter(|view| view.standing.is_some())
            .max_by_key(|view| view.height)?
            .standing
    }
}

/// `witnessed` is absent on a follower. `None`: nothing is known about the chain.
pub(crate) fn chain_facts(
    record: &KeyRecord,
    witnessed: Option<&WitnessedKey>,
    logged: Option<&ChainRecord>,
    now: Instant,
) -> Option<ChainFacts> {
    let reported =
        witnessed.iter().flat_map(|it| it.blocks.iter().rev().take(NEWEST_BLOCKS)).map(|(block, _)| block);
    let mut blocks: Vec<Block> = logged.iter().flat_map(|it| &it.recent).chain(reported).copied().collect();
    blocks.sort_by_key(|block| block.height);
    blocks.dedup_by(|block, kept| {
        if block.height == kept.height && block.replaces(kept) {
            *kept = *block;
        }
        block.height == kept.height
    });
    let newest = blocks.last().map_or(0, |block| block.height);
    blocks.retain(|block| newest - block.height < HEIGHTS_SHOWN);
    for block in blocks.iter_mut().filter(|block| block.outcome == Outcome::Unexplained) {
        block.outcome = Outcome::NotInSet;
    }

    let Some(witnessed) = witnessed else {
        return (!blocks.is_empty()).then(|| ChainFacts { blocks, ..ChainFacts::default() });
    };
    let views = || witnessed.present_views(now);
    let is_read = views().any(|view| view.response.is_some());
    Some(ChainFacts {
        blocks,
        losses: witnessed.losses,
        standing: witnessed.standing(now),
        foreign: witnessed.finding(record, now),
        waiting: views().find_map(|view| view.waiting.clone()),
        blind: views().find_map(|view| view.blind.clone()).filter(|_| !is_read),
        response: views().filter_map(|view| view.response).max(),
        is_unwatched: views().any(|view| view.is_unwatched),
        downtime: views()
            .filter(|view| view.downtime.is_some())
            .max_by_key(|view| view.height)
            .and_then(|view| view.downtime),
        nodes: views().flat_map(|view| view.nodes.clone()).collect(),
        missed_epochs: 0..0,
        height_by_time: None,
        own_key_file: None,
    })
}

/// Adds what the log has about an Ethereum validator. Its standing changes seldom, so the last known one counts.
pub(crate) fn validator_facts(
    trail: Option<&TrailHead>,
    key: KeyId,
    chain: Option<ChainFacts>,
) -> Option<ChainFacts> {
    let Some(standing) = trail.and_then(|trail| trail.chains.get(&key)?.standing) else { return chain };
    let missed_epochs = trail?.validators.get(&key).map_or(0..0, |account| account.missed_epochs());
    Some(ChainFacts { standing: Some(standing), missed_epochs, ..chain.unwrap_or_default() })
}

/// A clock that is ahead only makes votes unknown. One that is behind leaves the judgement to the signing history.
fn now() -> Timestamp {
    let ms = unix_ms().and_then(|ms| i64::try_from(ms).ok()).unwrap_or(i64::MAX);
    Timestamp { seconds: ms / 1000, nanos: i32::try_from(ms % 1000).unwrap_or(0) * 1_000_000 }
}

/// Passes each verdict to the approvals of its key, while the node runs.
pub(crate) async fn follow_approvals(state: &StateHandle, witnesses: &Witnesses) {
    let (mut applied, mut chain) = (state.subscribe(), None);
    loop {
        let entry = match applied.recv().await {
            Ok(entry) => entry,
            Err(RecvError::Lagged(_)) => continue,
            Err(RecvError::Closed) => return,
        };
        let mut keys = witnesses.lock();
        // The audit chain shows each gap: after a lag, and after a snapshot of another node.
        if chain != Some(entry.chain_before) {
            keys.values_mut().for_each(|key| key.approvals = None);
        }
        chain = entry.chain.last().copied().or(Some(entry.chain_before));
        for (command, verdict) in entry.batch.commands().iter().zip(&entry.verdicts.0) {
            if let Some(approvals) = keys.get_mut(&command.key).and_then(|key| key.approvals.as_mut()) {
                approvals.follow(verdict);
            }
        }
    }
}
