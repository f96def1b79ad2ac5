//! What a witness has seen on a chain, and whether a signature there is ours (R29).
//!
//! No approval depends on this file. A judgement can lead to a freeze, and to nothing else. "Foreign" needs proof that
//! the cluster did not allow the signature. Without that proof, the answer is "unknown".

use crate::cometbft::{Content, Position, Step, Timestamp};
use crate::denial::Denial;
use crate::key::{KeyRecord, KeyState};
use crate::rule::Rule;
use crate::text::SignerId;
use crate::verdict::{Approval, Approved, Verdict};
use crate::{Position as AnyPosition, Watermark};
use alloc::collections::VecDeque;
use alloc::vec::Vec;
use minicbor::bytes::ByteVec;
use minicbor::{Decode, Encode};

/// The reason of a freeze for a foreign signature begins with this.
pub const REASON_PREFIX: &str = "witness: ";
/// Approvals that are remembered for one key: about 60 heights.
pub const APPROVALS_KEPT: usize = 128;
/// A witness reads the newest block first. It goes back by less than this.
const OUT_OF_ORDER_MAX: u64 = 2_000;

/// What the commit of one height has of a key. If witnesses disagree, the greatest value counts.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Encode, Decode)]
#[cbor(index_only)]
pub enum Outcome {
    /// Outside the set, and the chain did not say whether in jail. So it is unknown whether a vote was owed.
    #[n(6)]
    Unexplained,
    #[n(0)]
    NotInSet,
    /// Outside the set as a punishment. Only the event trail has this outcome.
    #[n(5)]
    Jailed,
    #[n(1)]
    Missed,
    /// A signer signed a precommit of this height, but the commit lacks it.
    #[n(2)]
    NotIncluded,
    /// A valid signature. A vote for nil counts too, as in the Cosmos SDK.
    #[n(3)]
    Signed,
    /// A valid signature of a copy of the key.
    #[n(4)]
    Foreign,
}

impl Outcome {
    /// The name in APIs and metrics.
    pub fn label(self) -> &'static str {
        match self {
            Self::NotInSet | Self::Unexplained => "not_in_set",
            Self::Jailed => "jailed",
            Self::Missed => "missed",
            Self::NotIncluded => "not_included",
            Self::Signed => "signed",
            Self::Foreign => "foreign",
        }
    }
}

/// The place of a validator on its chain.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum Standing {
    #[n(0)]
    InSet,
    #[n(1)]
    NotInSet,
    /// For downtime.
    #[n(2)]
    Jailed,
    /// For a double sign.
    #[n(3)]
    Tombstoned,
    /// The rest are those of Ethereum. A key without a deposit is pending too.
    #[n(4)]
    Pending,
    #[n(5)]
    Active,
    /// It has its duties until the epoch of its exit.
    #[n(6)]
    Exiting,
    #[n(7)]
    Exited,
    #[n(8)]
    Slashed,
}

impl Standing {
    /// The name in APIs and metrics.
    pub fn label(self) -> &'static str {
        match self {
            Self::InSet => "in_set",
            Self::NotInSet => "not_in_set",
            Self::Jailed => "jailed",
            Self::Tombstoned => "tombstoned",
            Self::Pending => "pending",
            Self::Active => "active",
            Self::Exiting => "exiting",
            Self::Exited => "exited",
            Self::Slashed => "slashed",
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Encode, Decode)]
pub struct Block {
    #[n(0)]
    pub height: u64,
    /// The time in its header.
    #[n(1)]
    pub unix_seconds: i64,
    #[n(2)]
    pub outcome: Outcome,
}

impl Block {
    /// Which of two reports about one height counts. A later time means that the chain was rolled back.
    pub fn replaces(&self, known: &Self) -> bool {
        (self.unix_seconds, self.outcome) > (known.unix_seconds, known.outcome)
    }

    /// Whether it belongs before a block that arrived earlier. False heights, and those that were rolled back, keep the
    /// order of their arrival. So new blocks push them out.
    pub fn precedes(&self, known: &Self) -> bool {
        (1..=OUT_OF_ORDER_MAX).contains(&known.height.saturating_sub(self.height))
            && self.unix_seconds <= known.unix_seconds
    }
}

/// Consecutive heights with the same outcome.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Encode, Decode)]
pub struct Run {
    #[n(0)]
    pub first_height: u64,
    #[n(1)]
    pub count: u32,
    #[n(2)]
    pub first_unix_seconds: i64,
    #[n(3)]
    pub last_unix_seconds: i64,
    #[n(4)]
    pub outcome: Outcome,
}

impl Run {
    pub fn first_ms(&self) -> u64 {
        u64::try_from(self.first_unix_seconds).unwrap_or(0).saturating_mul(1000)
    }

    pub fn last_ms(&self) -> u64 {
        u64::try_from(self.last_unix_seconds).unwrap_or(0).saturating_mul(1000).max(self.first_ms())
    }

    /// The runs of blocks that are sorted by height.
    pub fn of(blocks: &[Block]) -> Vec<Self> {
        let continues =
            |a: &Block, b: &Block| a.height.checked_add(1) == Some(b.height) && a.outcome == b.outcome;
        let run = |blocks: &[Block]| {
            Some(Self {
                first_height: blocks.first()?.height,
                count: blocks.len().try_into().ok()?,
                first_unix_seconds: blocks.first()?.unix_seconds,
                last_unix_seconds: blocks.last()?.unix_seconds,
                outcome: blocks.first()?.outcome,
            })
        };
        blocks.chunk_by(continues).filter_map(run).collect()
    }
}

/// What the audit trail keeps of the reports of witnesses.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Encode, Decode)]
pub enum Witnessed {
    /// Records can overlap, and can come out of order.
    #[n(0)]
    Blocks(#[n(0)] Vec<Run>),
    /// The proof of a copy. Anyone can verify it with the public key.
    #[n(1)]
    ForeignVote {
        #[n(0)]
        position: Position,
        #[n(1)]
        sign_bytes: ByteVec,
        #[n(2)]
        signature: ByteVec,
    },
    /// A beacon node calls an Ethereum validator live in an epoch without an approval.
    #[n(2)]
    Live {
        #[n(0)]
        epoch: u64,
    },
}

/// R29: the record stays as it is. So a witness cannot make the command of an operator fail with R36.
pub(crate) fn accept(record: &KeyRecord, signer: &SignerId) -> Result<Verdict, Denial> {
    if !record.is_registered(signer) {
        return Err(Denial::NotRegistered { signer: signer.clone() });
    }
    Ok(Verdict::AlreadyDone { rule: Rule::Witnessed, epoch: record.epoch, version: record.version })
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Judgement {
    Ours,
    Foreign,
    Unknown,
}

/// A vote whose signature a witness has verified with the public key and the chain ID of the key.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Sighting {
    pub position: Position,
    pub content: Content,
    /// What the signer of the witness has signed at this position. Only it knows this inside a reserved window.
    pub own: Option<Content>,
}

/// The newest approvals of a CometBFT key, since the last change by an operator.
#[derive(Clone, Debug)]
pub struct Approvals {
    version: u64,
    /// A vote with an older timestamp may be from before the key came here, if its signing history was stated too low.
    since: Timestamp,
    /// The watermark at the start. Up to there, the key may have signed elsewhere.
    start: Position,
    /// Invariant: `list` has everything that was allowed above this position, up to the end of `list`.
    complete_above: Position,
    list: VecDeque<(Position, Content)>,
}

impl Approvals {
    /// Starts with the present record. The caller must then pass each later verdict of the key to [`Self::follow`], in
    /// order. It may do so late, and may begin with older verdicts.
    pub fn new(record: &KeyRecord, now: Timestamp) -> Self {
        let (start, complete_above) = (newest(&record.watermark), reach(record));
        Self { version: record.version, since: now, start, complete_above, list: VecDeque::new() }
    }

    /// Votes up to this position were seen before the last change, so the operator has dealt with them. Unlike their
    /// timestamps, this depends on no clock.
    #[must_use]
    pub fn after(self, seen: Option<Position>) -> Self {
        Self { start: seen.map_or(self.start, |seen| seen.max(self.start)), ..self }
    }

    /// `false`: an operator has changed the key, such as with an import. Start again with [`Self::new`].
    pub fn fits(&self, record: &KeyRecord) -> bool {
        self.version == record.version
    }

    pub fn follow(&mut self, verdict: &Verdict) {
        match *verdict {
            Verdict::Approved(Approved {
                approval: Approval::Fresh,
                position: AnyPosition::Cometbft(position),
                payload,
                timestamp: Some(timestamp),
                ..
            }) => self.list.push_back((position, Content { payload, timestamp })),
            Verdict::Reserved(ref window) => self.give_up(end_of(window.up_to_height)),
            _ => {}
        }
        if self.list.len() > APPROVALS_KEPT
            && let Some((oldest, _)) = self.list.pop_front()
        {
            self.give_up(oldest);
        }
    }

    fn give_up(&mut self, up_to: Position) {
        self.complete_above = self.complete_above.max(up_to);
    }

    /// "Foreign" is true only if `record` was read after the vote was seen, and a majority confirmed that read.
    pub fn judge(&self, record: &KeyRecord, vote: &Sighting) -> Judgement {
        let Sighting { position, content, own } = *vote;
        if own == Some(content) || self.list.contains(&(position, content)) {
            return Judgement::Ours;
        }
        let is_since_start = self.fits(record) && position > self.start && content.timestamp > self.since;
        let is_listed =
            position > self.complete_above && self.list.back().is_some_and(|(last, _)| position <= *last);
        // A position has only one content, so our own signature there disproves any other.
        let is_disproved = own.is_some() || is_listed || position > reach(record);
        if is_complete(record) && is_since_start && is_disproved {
            Judgement::Foreign
        } else {
            Judgement::Unknown
        }
    }
}

/// Whether an Ethereum key has no approval in or after the epoch that begins with `first_slot`.
pub fn was_idle_in(record: &KeyRecord, epoch: u64, first_slot: u64) -> bool {
    let Watermark::Ethereum(marks) = &record.watermark else { return false };
    let has_block = marks.block.is_some_and(|block| block.slot >= first_slot);
    is_complete(record) && marks.target_epoch() < Some(epoch) && !has_block
}

/// A quarantined record can lack what the old cluster approved. A retired key may have moved to another signer.
fn is_complete(record: &KeyRecord) -> bool {
    matches!(record.state, KeyState::Active | KeyState::Frozen { .. })
}

fn end_of(height: u64) -> Position {
    Position { height, round: u32::MAX, step: Step::Precommit }
}

/// The highest position that was approved or imported, or that the floor excludes.
fn newest(watermark: &Watermark) -> Position {
    let Some(marks) = watermark.cometbft() else { return end_of(u64::MAX) };
    let floor = end_of(marks.floor_height);
    marks.last.map_or(floor, |last| last.position.max(floor))
}

/// The highest position that a signer of the cluster may have signed.
fn reach(record: &KeyRecord) -> Position {
    newest(&record.watermark).max(end_of(record.window_height.unwrap_or(0)))
}
