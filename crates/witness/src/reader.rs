//! Answers the question of each command about a chain: what has this key signed, as of now?
//!
//! One address can lead to several nodes, and each can lag or fail. So an error or an old answer means "ask again".
//! Invariants: only a verified signature is proof of a vote. A block is new only if it was made after the reader.

use crate::Subject;
use crate::rpc::{CometNode, NewestBlock};
use crate::wire::CommitAnswer;
use futures::future::join_all;
use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::time::Duration;
use time::OffsetDateTime;
use tokio::time::{Instant, sleep, timeout};

/// A validator has stopped if this many new blocks lack its vote.
pub const QUIET_BLOCKS: u64 = 2;
/// If our clock is behind, the block after the newest one can look new, although it has a vote from before the stop.
const IN_FLIGHT_BLOCKS: u64 = 1;
/// A search for a vote reads this many blocks at each end.
const SEARCHED_BLOCKS: u64 = 16;
/// After the first answer about the newest block, this many further questions may reach a node that is ahead.
const FURTHER_QUESTIONS: usize = 5;
const FURTHER_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Debug, Clone, Copy)]
struct Patience {
    /// How long a question is repeated that only fails.
    for_errors: Duration,
    /// How long after its creation the reader waits for blocks.
    for_blocks: Duration,
    pause: Duration,
}

const PATIENCE: Patience = Patience {
    for_errors: Duration::from_secs(10),
    for_blocks: Duration::from_mins(1),
    pause: Duration::from_millis(200),
};

/// Why the chain does not show that a key has stopped.
#[derive(Debug, PartialEq, Eq)]
pub enum NotStopped {
    Signed {
        height: u64,
    },
    /// A key outside the set is missing from each commit, also while a signer has it.
    NoValidator {
        height: u64,
    },
    NoNewBlocks,
    /// The text is for people.
    Unclear(String),
}

impl From<String> for NotStopped {
    fn from(problem: String) -> Self {
        Self::Unclear(problem)
    }
}

/// Its text form omits the path of the address. Errors are text for people.
#[derive(Debug, derive_more::Display)]
#[display("{}", self.node)]
pub struct ChainReader {
    node: CometNode,
    created: OffsetDateTime,
    created_at: Instant,
    patience: Patience,
}

impl ChainReader {
    /// Create it after the stop that it must show.
    pub fn new(url: &str) -> Result<Self, String> {
        let node = CometNode::at(url)?;
        Ok(Self { node, created: OffsetDateTime::now_utc(), created_at: Instant::now(), patience: PATIENCE })
    }

    /// Waits this long for blocks, and repeats each failed question as long.
    #[must_use]
    pub fn waiting(self, wait: Duration) -> Self {
        Self { patience: Patience { for_errors: wait, for_blocks: wait, ..self.patience }, ..self }
    }

    /// The newest block of one node that has caught up. It can be old.
    pub async fn any_block(&self) -> Result<NewestBlock, String> {
        self.repeat(|| self.node.newest_block()).await
    }

    /// The highest block in several answers. It can still be old.
    pub async fn newest_block(&self) -> Result<NewestBlock, String> {
        let first = self.any_block().await?;
        let ask = |_| timeout(FURTHER_TIMEOUT, self.node.newest_block());
        let further = join_all((0..FURTHER_QUESTIONS).map(ask)).await.into_iter().flatten().flatten();
        Ok(further.fold(first, |best, other| std::cmp::max_by_key(best, other, |block| block.head.height)))
    }

    /// Like [`Self::newest_block`], if a file shows that the chain has reached `height`. A lower answer is then
    /// treated like an error, but is returned when the time is over.
    pub async fn newest_block_from(&self, height: u64) -> Result<NewestBlock, String> {
        let deadline = Instant::now() + self.patience.for_errors;
        let mut newest = self.newest_block().await?;
        while newest.head.height < height && Instant::now() < deadline {
            sleep(self.patience.pause).await;
            newest = self.any_block().await?;
        }
        Ok(newest)
    }

    /// A new block. So the chain was not above its height when this reader was created.
    pub async fn new_block(&self) -> Result<NewestBlock, String> {
        let ask = || async { self.node.newest_block().await?.unless_outdated() };
        let block = self.wait_for(ask, |block| block.time >= self.created).await?;
        block.ok_or_else(|| {
            let seconds = self.patience.for_blocks.as_secs();
            format!("it shows no new block within {seconds} s: it is behind, or the clock of this machine is ahead")
        })
    }

    /// The voting power of one validator, and that of all.
    pub async fn voting_power(&self, height: u64, address: [u8; 20]) -> Result<(u64, u64), String> {
        self.repeat(|| self.node.voting_power(Some(height), address)).await
    }

    /// Waits for [`QUIET_BLOCKS`] new blocks without a vote of the key, and returns their heights. `before` is from
    /// [`Self::any_block`], because the times of the blocks decide.
    pub async fn check_stopped(
        &self,
        key: &Subject,
        before: &NewestBlock,
    ) -> Result<RangeInclusive<u64>, NotStopped> {
        let ask = || async { self.node.newest_block().await?.of_chain(key.chain_id.as_str()) };
        let mut first = before.head.height;
        if before.time < self.created {
            let new = self.wait_for(ask, |block| block.time >= self.created).await?;
            first = new.ok_or(NotStopped::NoNewBlocks)?.head.height;
        }

        let first = first.max(before.head.height.saturating_add(IN_FLIGHT_BLOCKS + 1));
        let last = first.saturating_add(QUIET_BLOCKS - 1);
        self.wait_for(ask, |block| block.head.height >= last).await?.ok_or(NotStopped::NoNewBlocks)?;
        self.check_absent(key, first..=last).await?;
        Ok(first..=last)
    }

    /// Checks that the key was a validator at each of these heights, and signed none of them.
    pub async fn check_absent(&self, key: &Subject, heights: RangeInclusive<u64>) -> Result<(), NotStopped> {
        let mut checked_sets = BTreeSet::new();
        for height in heights.rev() {
            let (has_vote, validators_hash) = self.commit(key, height).await?;
            if has_vote {
                return Err(NotStopped::Signed { height });
            }
            if checked_sets.insert(validators_hash) && self.voting_power(height, key.address).await?.0 == 0 {
                return Err(NotStopped::NoValidator { height });
            }
        }
        Ok(())
    }

    /// The height of a vote of the key above `known`.
    ///
    /// A signer that still runs shows in the newest blocks. One that has stopped since shows in those after `known`.
    pub async fn vote_above(
        &self,
        key: &Subject,
        known: u64,
        newest: &NewestBlock,
    ) -> Result<Option<u64>, String> {
        let lowest = known.saturating_add(1).max(newest.earliest_height);
        let recent = lowest.max(newest.head.height.saturating_sub(SEARCHED_BLOCKS - 1));
        if let Some(height) = self.newest_vote(key, recent..=newest.head.height).await? {
            return Ok(Some(height));
        }

        // Many providers have deleted blocks that their status promises. So an error here is no failure.
        let old = lowest..=known.saturating_add(SEARCHED_BLOCKS).min(recent - 1);
        Ok(self.newest_vote(key, old).await.unwrap_or_default())
    }

    async fn newest_vote(&self, key: &Subject, heights: RangeInclusive<u64>) -> Result<Option<u64>, String> {
        for height in heights.rev() {
            let (has_vote, _) = self.commit(key, height).await?;
            if has_vote {
                return Ok(Some(height));
            }
        }
        Ok(None)
    }

    /// Whether the commit has a vote of the key, and the hash of its validators.
    async fn commit(&self, key: &Subject, height: u64) -> Result<(bool, String), String> {
        let ask = || async {
            let answer: CommitAnswer = self.node.result(&format!("/commit?height={height}")).await?;
            answer.check_complete()?;
            let validators_hash = answer.validators_hash().to_owned();
            Ok((answer.vote(key, height)?.is_some(), validators_hash))
        };
        self.repeat(ask).await.map_err(|problem| format!("height {height}: {problem}"))
    }

    /// `None`: the time is over.
    async fn wait_for<Answer: Future<Output = Result<NewestBlock, String>>>(
        &self,
        ask: impl Fn() -> Answer,
        is_enough: impl Fn(&NewestBlock) -> bool,
    ) -> Result<Option<NewestBlock>, String> {
        loop {
            let block = self.repeat(&ask).await?;
            if is_enough(&block) {
                return Ok(Some(block));
            }
            if self.created_at.elapsed() >= self.patience.for_blocks {
                return Ok(None);
            }
            sleep(self.patience.pause).await;
        }
    }

    async fn repeat<T, Answer: Future<Output = Result<T, String>>>(
        &self,
        ask: impl Fn() -> Answer,
    ) -> Result<T, String> {
        let deadline = Instant::now() + self.patience.for_errors;
        loop {
            match ask().await {
                Err(_) if Instant::now() < deadline => sleep(self.patience.pause).await,
                answer => return answer,
            }
        }
    }
}

#[cfg(test)]
#[path = "reader_tests.rs"]
mod tests;
