//! CometBFT: positions, payloads, and the rules R8 to R12 that decide whether a message may be signed.
//!
//! Upstream rule: `FilePV` of CometBFT v0.38 (`CheckHRS`, then the branch for equal positions). It compares votes
//! without their timestamp, and repeats a vote with the recorded timestamp. We deviate deliberately: a proposal repeats
//! only if every byte is equal, because a node copies back only the signature. The floor and R12 are our additions.

use crate::denial::{Denial, Floor};
use crate::ids::{Digest, Epoch};
use crate::intent::{Judgement, Position as AnyPosition};
use crate::invariant::Invariant;
use crate::key::Policy;
use crate::rule_version::OldRules;
use crate::text::NodeName;
use core::fmt;
use minicbor::{Decode, Encode};

/// The message type within a round, in the order of signing.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Encode, Decode)]
#[cbor(index_only)]
pub enum Step {
    #[n(1)]
    Proposal,
    /// First vote of a round.
    #[n(2)]
    Prevote,
    /// Second vote of a round.
    #[n(3)]
    Precommit,
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Proposal => "proposal",
            Self::Prevote => "prevote",
            Self::Precommit => "precommit",
        })
    }
}

/// Height, round and step, compared in this order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Encode, Decode)]
pub struct Position {
    /// Block height, from 1.
    #[n(0)]
    pub height: u64,
    /// Round of the height, from 0.
    #[n(1)]
    pub round: u32,
    #[n(2)]
    pub step: Step,
}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "height {} round {} {}", self.height, self.round, self.step)
    }
}

/// Time inside a message. Data only: no rule compares it with a clock.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Encode, Decode)]
pub struct Timestamp {
    /// Seconds since the Unix epoch.
    #[n(0)]
    pub seconds: i64,
    /// Nanoseconds within the second.
    #[n(1)]
    pub nanos: i32,
}

/// A message that a validator node wants signed, reduced to what the rules compare.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Encode, Decode)]
pub struct CometbftIntent {
    #[n(0)]
    pub position: Position,
    /// Digest of the block ID; `None` for a nil vote. A proposal always has a block.
    #[n(1)]
    pub block: Option<Digest>,
    /// Digest of the bytes that must not differ at one position. For a vote, this is the sign bytes without the
    /// timestamp; for a proposal, all sign bytes.
    #[n(2)]
    pub payload: Digest,
    #[n(3)]
    pub timestamp: Timestamp,
    /// The validator node that requests the signature.
    #[n(4)]
    pub node: NodeName,
}

/// What was approved at a position.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Encode, Decode)]
pub struct Content {
    /// Digest for comparison.
    #[n(0)]
    pub payload: Digest,
    /// The timestamp that every repeat carries.
    #[n(1)]
    pub timestamp: Timestamp,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Encode, Decode)]
pub struct LastApproved {
    #[n(0)]
    pub position: Position,
    /// Its payload. `None` if it was imported without a payload: then everything at this position is refused.
    #[n(1)]
    pub content: Option<Content>,
    /// See [`ClaimedMessage::pending`]. This payload is the one exception to that refusal.
    #[n(2)]
    pub pending: Option<Digest>,
}

impl LastApproved {
    /// The only payload that can be approved at this position.
    pub fn payload(self) -> Option<Digest> {
        self.content.map(|content| content.payload).or(self.pending)
    }

    /// Adds what another source knows of the same position. If the payloads differ, neither can be signed.
    fn join(&mut self, other: Self) {
        let differs = self.content.zip(other.content).is_some_and(|(ours, theirs)| ours != theirs);
        if differs || self.payload() != other.payload() {
            (self.content, self.pending) = (None, None);
        }
    }
}

/// The lease and node that created the lock. Only this node under this lease may vote against it.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Encode, Decode)]
pub struct Locker {
    /// Lease epoch of the precommit's approval.
    #[n(0)]
    pub epoch: Epoch,
    /// The validator node that requested it. This node knows about the lock.
    #[n(1)]
    pub node: NodeName,
}

/// The newest approved precommit for a block: the key is locked on this block.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Encode, Decode)]
pub struct Lock {
    /// Height of the precommit.
    #[n(0)]
    pub height: u64,
    #[n(1)]
    pub block: Digest,
    /// Who created the lock; `None` if the lock was imported.
    #[n(2)]
    pub by: Option<Locker>,
}

/// The newest approved vote for a block.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Encode, Decode)]
pub struct BlockVote {
    #[n(0)]
    pub height: u64,
    #[n(1)]
    pub block: Digest,
}

/// What was approved for a CometBFT key.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Encode, Decode)]
pub struct CometbftRecord {
    /// Floor: no height up to this one may be signed. Heights start at 1, so 0 excludes nothing.
    #[n(0)]
    pub floor_height: u64,
    /// Newest approval; `None` if nothing was approved above the floor.
    #[n(1)]
    pub last: Option<LastApproved>,
    #[n(2)]
    pub lock: Option<Lock>,
    #[n(3)]
    pub vote: Option<BlockVote>,
}

/// What a CometBFT key may have signed elsewhere.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Encode, Decode)]
pub struct CometbftClaim {
    /// No height up to this one may be signed.
    #[n(0)]
    pub floor_height: u64,
    /// The newest message, if it is known from a signer's state file or the record of another cluster.
    #[n(1)]
    pub signed: Option<ClaimedMessage>,
}

/// The newest message that a key may have signed elsewhere.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Encode, Decode)]
pub struct ClaimedMessage {
    #[n(0)]
    pub position: Position,
    /// Its payload, if known. With a payload, the message can repeat.
    #[n(1)]
    pub content: Option<Content>,
    /// The block of a precommit, if known. The key is then locked on this block.
    #[n(2)]
    pub block: Option<Digest>,
    /// The payload in a local watermark, which has no timestamp. The chain may wait for this message. It can be
    /// approved once more, and that request sets the timestamp. Only without `content`.
    #[n(3)]
    pub pending: Option<Digest>,
}

impl ClaimedMessage {
    /// A message with an unknown payload.
    pub fn at(position: Position) -> Self {
        Self { position, content: None, block: None, pending: None }
    }

    fn last(self) -> LastApproved {
        LastApproved { position: self.position, content: self.content, pending: self.pending }
    }
}

impl CometbftClaim {
    /// The claim that covers both claims.
    pub(crate) fn joined(&self, other: &Self) -> Self {
        let floor_height = self.floor_height.max(other.floor_height);
        let signed = match (self.signed, other.signed) {
            (Some(ours), Some(theirs)) if ours.position == theirs.position => {
                let mut last = ours.last();
                last.join(theirs.last());
                Some(ClaimedMessage { content: last.content, pending: last.pending, ..ours })
            }
            (ours, theirs) => ours.into_iter().chain(theirs).max_by_key(|message| message.position),
        };
        Self { floor_height, signed: signed.filter(|message| message.position.height > floor_height) }
    }

    /// Claims that nothing above this height was signed.
    pub fn floor(floor_height: u64) -> Self {
        Self { floor_height, signed: None }
    }
}

/// Whether a claimed precommit replaces the lock at its height: it is newer, or equally new for another block. The
/// record does not store the round of a lock. So this assumes the highest round in which the lock can have been
/// approved, given `newest`, the position of the newest approval.
fn replaces_lock(lock: &Lock, newest: Position, claimed: Position, block: Digest) -> bool {
    let latest = match newest {
        Position { step: Step::Precommit, .. } | Position { round: 0, .. } => newest,
        Position { height, round, .. } => Position { height, round: round - 1, step: Step::Precommit },
    };
    claimed > latest || (claimed == latest && block != lock.block)
}

impl CometbftRecord {
    /// The record of a key without approvals.
    pub fn new(floor_height: u64) -> Self {
        Self { floor_height, last: None, lock: None, vote: None }
    }

    /// Highest height that was approved or is excluded by the floor.
    pub fn height(&self) -> u64 {
        self.last.map_or(self.floor_height, |last| last.position.height.max(self.floor_height))
    }

    /// Round of the newest approval at a height, or 0 if there is none.
    pub(crate) fn newest_round(&self, height: u64) -> u32 {
        self.last.filter(|last| last.position.height == height).map_or(0, |last| last.position.round)
    }

    /// Position of the newest approval, with its payload if known.
    pub(crate) fn mark(&self) -> Option<(AnyPosition, Option<Digest>)> {
        self.last.map(|last| (AnyPosition::Cometbft(last.position), last.payload()))
    }

    /// Checks R8 to R12 in order. Changes nothing.
    pub(crate) fn judge(
        &self,
        intent: &CometbftIntent,
        epoch: Epoch,
        policy: Policy,
    ) -> Result<Judgement, Denial> {
        let position = intent.position;
        let asked = AnyPosition::Cometbft(position);
        if let Some(LastApproved { position: newest, content: Some(content), .. }) = self.last
            && newest == position
            && content.payload == intent.payload
        {
            return Ok(Judgement::Repeat(Some(content.timestamp)));
        }
        if position.height <= self.floor_height {
            return Err(Denial::BelowFloor { floor: Floor::Height(self.floor_height), asked });
        }
        if let Some(last) = self.last {
            let newest = AnyPosition::Cometbft(last.position);
            if position < last.position {
                return Err(Denial::Regression { last: newest, asked });
            }
            if position == last.position && last.pending != Some(intent.payload) {
                return Err(match last.payload() {
                    Some(recorded) => Denial::Conflict { at: asked, recorded, asked: intent.payload },
                    None => Denial::BelowFloor { floor: Floor::At(newest), asked },
                });
            }
        }
        if policy.lock_rule {
            self.judge_lock(intent, epoch)?;
        }
        Ok(Judgement::Advance)
    }

    /// R12: after the lease or the validator node has changed, a prevote at the height of the lock must be for the
    /// locked block, for the block of the newest approved vote, or for nil. An imported lock counts as such a change.
    ///
    /// A validator node knows its own locks, so only a request under another lease or from another node can violate
    /// one. Precommits are not restricted: they follow prevotes of more than two thirds. Nil is always safe.
    fn judge_lock(&self, intent: &CometbftIntent, epoch: Epoch) -> Result<(), Denial> {
        let (Some(lock), Some(block)) = (&self.lock, intent.block) else { return Ok(()) };
        let same_asker = lock.by.as_ref().is_some_and(|by| by.epoch == epoch && by.node == intent.node);
        let lock_applies = intent.position.step == Step::Prevote && intent.position.height == lock.height;
        if same_asker || !lock_applies || block == lock.block {
            return Ok(());
        }
        match self.vote {
            Some(vote) if vote.height == lock.height && vote.block == block => Ok(()),
            _ => {
                let at = AnyPosition::Cometbft(intent.position);
                Err(Denial::Locked { at, locked: lock.block, asked: block })
            }
        }
    }

    /// Records an approval. [`Self::judge`] must have returned that it advances the watermark.
    pub(crate) fn advance(&mut self, intent: &CometbftIntent, epoch: Epoch) -> Result<(), Invariant> {
        let position = intent.position;
        let is_pending =
            |last: LastApproved| last.position == position && last.pending == Some(intent.payload);
        let rises = self.last.is_none_or(|last| last.position < position || is_pending(last));
        if !rises || position.height <= self.floor_height {
            return Err(Invariant::WatermarkRises);
        }
        let content = Some(Content { payload: intent.payload, timestamp: intent.timestamp });
        self.last = Some(LastApproved { position, content, pending: None });
        let Some(block) = intent.block else { return Ok(()) };
        let height = position.height;
        if position.step != Step::Proposal {
            self.vote = Some(BlockVote { height, block });
        }
        if position.step == Step::Precommit {
            let by = Some(Locker { epoch, node: intent.node.clone() });
            self.lock = Some(Lock { height, block, by });
        }
        Ok(())
    }

    /// Takes the maximum of each part. If the claim reaches the newest approval and has a different or unknown payload,
    /// nothing can repeat there: the key may have signed something else.
    pub(crate) fn raise(&mut self, claim: &CometbftClaim, old: OldRules) {
        let newest = self.last.map(|last| last.position);
        self.floor_height = self.floor_height.max(claim.floor_height);
        if let Some(last) = &mut self.last
            && last.position.height <= claim.floor_height
        {
            (last.content, last.pending) = (None, None);
        }
        let Some(message) = claim.signed else { return };
        match &mut self.last {
            Some(last) if message.position < last.position => {}
            Some(last) if message.position == last.position => last.join(message.last()),
            _ => self.last = Some(message.last()),
        }
        self.raise_votes(message, newest.filter(|_| !old.compares_only_heights));
    }

    /// Records a claimed vote that is newer than ours, like an approved one. A precommit also sets the lock. At equal
    /// heights, `newest` decides: the position of the newest approval before the claim. It is `None` before rule
    /// version 4, which compared only heights.
    fn raise_votes(&mut self, message: ClaimedMessage, newest: Option<Position>) {
        let Position { height, step, .. } = message.position;
        let Some(block) = message.block.filter(|_| step != Step::Proposal) else { return };
        let sets_lock = step == Step::Precommit
            && self.lock.as_ref().is_none_or(|lock| {
                let replaces = |newest| replaces_lock(lock, newest, message.position, block);
                lock.height < height || (lock.height == height && newest.is_some_and(replaces))
            });
        let sets_vote = self.vote.is_none_or(|vote| {
            let reaches = |newest| message.position >= newest;
            vote.height < height || (vote.height == height && newest.is_some_and(reaches))
        });
        // A precommit counts as a vote too, but never replaces a vote at a later height.
        let is_latest = newest.is_some() && self.vote.is_none_or(|vote| vote.height <= height);
        if sets_vote || (sets_lock && is_latest) {
            self.vote = Some(BlockVote { height, block });
        }
        if sets_lock {
            self.lock = Some(Lock { height, block, by: None });
        }
    }

    /// Whether the parts are consistent: neither the lock nor the vote is newer than the newest approval.
    pub(crate) fn is_consistent(&self) -> bool {
        let newest = self.last.map(|last| last.position.height);
        self.lock.as_ref().map(|lock| lock.height) <= newest && self.vote.map(|vote| vote.height) <= newest
    }

    pub(crate) fn is_at_least(&self, earlier: &Self) -> bool {
        let last = |record: &Self| record.last.map(|last| last.position);
        let lock = |record: &Self| record.lock.as_ref().map(|lock| lock.height);
        let vote = |record: &Self| record.vote.map(|vote| vote.height);
        let same_content = match (self.last, earlier.last) {
            (Some(now), Some(before)) if now.position == before.position => {
                let is_timed_now = before.pending.is_some() && now.payload() == before.pending;
                now.payload().is_none() || now == before || is_timed_now
            }
            _ => true,
        };
        self.floor_height >= earlier.floor_height
            && last(self) >= last(earlier)
            && lock(self) >= lock(earlier)
            && vote(self) >= vote(earlier)
            && same_content
    }
}
