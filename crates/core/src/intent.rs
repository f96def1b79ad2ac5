//! For each protocol: what a signer wants to sign, its position, and the record of approvals.
//!
//! An enum, not a trait: the set of protocols is closed. Each protocol has its own rules in its own module; this module
//! only selects the protocol. *Height* means the first number of a position in every protocol: a CometBFT height, an
//! Ethereum slot, a Tezos level, the first number of a generic position.

use crate::cometbft::{self, CometbftClaim, CometbftIntent, CometbftRecord, Timestamp};
use crate::denial::Denial;
use crate::ethereum::{self, EthereumClaim, EthereumIntent, EthereumRecord};
use crate::generic::{GenericClaim, GenericIntent, GenericRecord};
use crate::ids::{Digest, Epoch};
use crate::invariant::Invariant;
use crate::key::{ChainIdentity, Policy, Protocol};
use crate::rule_version::OldRules;
use crate::tezos::{self, TezosClaim, TezosIntent, TezosRecord};
use core::fmt;
use minicbor::{Decode, Encode};

/// Highest height that a claim may name. CometBFT sends heights as signed integers, and no chain gets near this value.
const HEIGHT_MAX: u64 = i64::MAX as u64;
/// Most rounds that one step may advance within a height. Live chains stay below a hundred rounds.
const ROUND_JUMP_MAX: u32 = 10_000;

/// One payload for which a signer requests an approval.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Encode, Decode)]
pub enum Intent {
    #[n(0)]
    Cometbft(#[n(0)] CometbftIntent),
    #[n(1)]
    Ethereum(#[n(0)] EthereumIntent),
    #[n(2)]
    Tezos(#[n(0)] TezosIntent),
    #[n(3)]
    Generic(#[n(0)] GenericIntent),
}

/// The position of a payload in its protocol. Compare it only with positions of the same protocol, by its rules.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Encode, Decode)]
pub enum Position {
    #[n(0)]
    Cometbft(#[n(0)] cometbft::Position),
    #[n(1)]
    EthereumBlock {
        #[n(0)]
        slot: u64,
    },
    #[n(2)]
    EthereumAttestation {
        #[n(0)]
        source_epoch: u64,
        #[n(1)]
        target_epoch: u64,
    },
    #[n(3)]
    Tezos(#[n(0)] tezos::Position),
    /// Three numbers. Unused numbers are zero.
    #[n(4)]
    Generic(#[n(0)] [u64; 3]),
}

/// The newest approvals of a key. Invariant: it never decreases (S4).
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Encode, Decode)]
pub enum Watermark {
    #[n(0)]
    Cometbft(#[n(0)] CometbftRecord),
    #[n(1)]
    Ethereum(#[n(0)] EthereumRecord),
    #[n(2)]
    Tezos(#[n(0)] TezosRecord),
    #[n(3)]
    Generic(#[n(0)] GenericRecord),
}

/// What a key may have signed already, according to an operator, an imported file or a restored backup. A claim can
/// only raise a watermark.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Encode, Decode)]
pub enum Claim {
    #[n(0)]
    Cometbft(#[n(0)] CometbftClaim),
    #[n(1)]
    Ethereum(#[n(0)] EthereumClaim),
    #[n(2)]
    Tezos(#[n(0)] TezosClaim),
    #[n(3)]
    Generic(#[n(0)] GenericClaim),
}

impl Claim {
    /// Adds another claim about the same key, so that this one covers both. A claim of another protocol adds nothing.
    pub fn join(&mut self, other: &Self) {
        match (self, other) {
            (Self::Cometbft(ours), Self::Cometbft(theirs)) => *ours = ours.joined(theirs),
            (Self::Ethereum(ours), Self::Ethereum(theirs)) => *ours = ours.joined(*theirs),
            (Self::Tezos(ours), Self::Tezos(theirs)) => {
                ours.floor_level = ours.floor_level.max(theirs.floor_level);
                ours.block = ours.block.max(theirs.block);
                ours.preattestation = ours.preattestation.max(theirs.preattestation);
                ours.attestation = ours.attestation.max(theirs.attestation);
            }
            (Self::Generic(ours), Self::Generic(theirs)) => *ours = ours.joined(*theirs),
            _ => {}
        }
    }

    /// Its highest height, or for Ethereum its target epoch. A restore compares positions by this number.
    pub fn duty(&self) -> u64 {
        match self {
            Self::Ethereum(claim) => claim.epochs.map_or(0, |epochs| epochs.target_epoch),
            Self::Cometbft(_) | Self::Tezos(_) | Self::Generic(_) => self.reach_height(),
        }
    }

    /// The highest height in the claim.
    pub fn reach_height(&self) -> u64 {
        match self {
            Self::Cometbft(CometbftClaim { floor_height, signed }) => {
                signed.map_or(0, |message| message.position.height).max(*floor_height)
            }
            Self::Ethereum(EthereumClaim { slot, epochs }) => {
                slot.unwrap_or(0).max(epochs.map_or(0, |epochs| ethereum::first_slot(epochs.target_epoch)))
            }
            Self::Tezos(TezosClaim { floor_level, block, preattestation, attestation }) => {
                let levels = [*block, *preattestation, *attestation].map(|at| at.map(|at| at.level));
                u64::from(levels.into_iter().max().flatten().max(*floor_level).unwrap_or(0))
            }
            Self::Generic(GenericClaim { floor_height, newest, .. }) => {
                newest.map(|newest| newest[0]).max(*floor_height).unwrap_or(0)
            }
        }
    }
}

/// How the watermark allows an approval.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Judgement {
    /// The intent is newer: advance the watermark to it.
    Advance,
    /// The payload is already approved: sign it again with this timestamp, if the protocol has one.
    Repeat(Option<Timestamp>),
}

impl Intent {
    pub fn position(&self) -> Position {
        match self {
            Self::Cometbft(intent) => Position::Cometbft(intent.position),
            Self::Ethereum(intent) => intent.position(),
            Self::Tezos(intent) => Position::Tezos(intent.position),
            Self::Generic(intent) => Position::Generic(intent.position),
        }
    }

    /// The digest that must not differ at one position.
    pub fn payload(&self) -> Digest {
        match self {
            Self::Cometbft(intent) => intent.payload,
            Self::Ethereum(intent) => intent.signing_root(),
            Self::Tezos(intent) => intent.payload,
            Self::Generic(intent) => intent.payload,
        }
    }

    /// The timestamp to sign with; `None` if the protocol compares every byte.
    pub fn timestamp(&self) -> Option<Timestamp> {
        match self {
            Self::Cometbft(intent) => Some(intent.timestamp),
            Self::Ethereum(_) | Self::Tezos(_) | Self::Generic(_) => None,
        }
    }
}

impl fmt::Display for Intent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.position().fmt(f)
    }
}

impl Position {
    /// The first number of the position. For an attestation, this is the first slot of its target epoch.
    pub fn height(self) -> u64 {
        match self {
            Self::Cometbft(position) => position.height,
            Self::EthereumBlock { slot } => slot,
            Self::EthereumAttestation { target_epoch, .. } => crate::ethereum::first_slot(target_epoch),
            Self::Tezos(position) => u64::from(position.level),
            Self::Generic([first, ..]) => first,
        }
    }
}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Cometbft(position) => position.fmt(f),
            Self::EthereumBlock { slot } => write!(f, "block slot {slot}"),
            Self::EthereumAttestation { source_epoch, target_epoch } => {
                write!(f, "attestation source epoch {source_epoch} target epoch {target_epoch}")
            }
            Self::Tezos(position) => position.fmt(f),
            Self::Generic([first, second, third]) => write!(f, "position {first}/{second}/{third}"),
        }
    }
}

impl Watermark {
    /// The watermark of a key that has signed nothing.
    pub(crate) fn empty(chain: &ChainIdentity) -> Self {
        match chain {
            ChainIdentity::Cometbft(_) | ChainIdentity::Testnet { .. } => {
                Self::Cometbft(CometbftRecord::new(0))
            }
            ChainIdentity::Ethereum { .. } => Self::Ethereum(EthereumRecord::default()),
            ChainIdentity::Tezos(_) => Self::Tezos(TezosRecord::default()),
            ChainIdentity::Generic(_) => Self::Generic(GenericRecord::default()),
        }
    }

    pub fn protocol(&self) -> Protocol {
        match self {
            Self::Cometbft(_) => Protocol::Cometbft,
            Self::Ethereum(_) => Protocol::Ethereum,
            Self::Tezos(_) => Protocol::Tezos,
            Self::Generic(_) => Protocol::Generic,
        }
    }

    /// Highest height that was approved or is excluded by a floor.
    pub fn height(&self) -> u64 {
        match self {
            Self::Cometbft(record) => record.height(),
            Self::Ethereum(record) => record.height(),
            Self::Tezos(record) => record.height(),
            Self::Generic(record) => record.height(),
        }
    }

    /// Highest height that is excluded completely. `None` if there is none, and always for Ethereum, whose keys have no
    /// windows.
    pub fn floor_height(&self) -> Option<u64> {
        match self {
            Self::Cometbft(record) => Some(record.floor_height),
            Self::Ethereum(_) => None,
            Self::Tezos(record) => record.floor_level.map(u64::from),
            Self::Generic(record) => record.floor_height,
        }
    }

    pub fn cometbft(&self) -> Option<&CometbftRecord> {
        match self {
            Self::Cometbft(record) => Some(record),
            Self::Ethereum(_) | Self::Tezos(_) | Self::Generic(_) => None,
        }
    }

    /// Newest position of each message kind, with its payload if known.
    pub fn marks(&self) -> impl Iterator<Item = (Position, Option<Digest>)> {
        let marks: [Option<(Position, Option<Digest>)>; 3] = match self {
            Self::Cometbft(record) => [record.mark(), None, None],
            Self::Ethereum(record) => {
                let [block, attestation] = record.marks();
                [block, attestation, None]
            }
            Self::Tezos(record) => record.positions(),
            Self::Generic(record) => [record.mark(), None, None],
        };
        marks.into_iter().flatten()
    }

    /// Highest height that the protocol can express.
    pub(crate) fn height_max(&self) -> u64 {
        match self {
            Self::Tezos(_) => u64::from(u32::MAX),
            Self::Cometbft(_) | Self::Ethereum(_) | Self::Generic(_) => u64::MAX,
        }
    }

    /// Checks R7 to R14 in order. Changes nothing.
    pub(crate) fn judge(
        &self,
        intent: &Intent,
        epoch: Epoch,
        policy: Policy,
        old: OldRules,
    ) -> Result<Judgement, Denial> {
        let judgement = match (self, intent) {
            (Self::Cometbft(record), Intent::Cometbft(intent)) => record.judge(intent, epoch, policy)?,
            (Self::Ethereum(record), Intent::Ethereum(intent)) => record.judge(intent)?,
            (Self::Tezos(record), Intent::Tezos(intent)) => record.judge(intent)?,
            (Self::Generic(record), Intent::Generic(intent)) => record.judge(intent)?,
            _ => return Err(Denial::OtherProtocol { key: self.protocol(), asked: intent.position() }),
        };
        if judgement == Judgement::Advance {
            // A new baker key starts on a running chain, and there is no level to compare its first message with.
            let is_first = !old.lacks_bakers && *self == Self::Tezos(TezosRecord::default());
            if !is_first {
                self.judge_jump(intent.position(), policy, old)?;
            }
            self.judge_round(intent.position())?;
        }
        Ok(judgement)
    }

    /// R13: limits how far one approval may raise the height.
    fn judge_jump(&self, asked: Position, policy: Policy, old: OldRules) -> Result<(), Denial> {
        let (settled_height, max_jump_heights) = (self.height(), policy.max_jump_heights);
        if let (Self::Ethereum(record), Position::EthereumAttestation { target_epoch, .. }) = (self, asked)
            && !old.counts_epochs_as_slots
        {
            return record.judge_epoch_jump(target_epoch, max_jump_heights);
        }
        if asked.height().saturating_sub(settled_height) > max_jump_heights {
            return Err(Denial::Jump { settled_height, asked_height: asked.height(), max_jump_heights });
        }
        Ok(())
    }

    /// R13 for an import: limits how far it may raise heights, rounds and epochs. `reach_height` is the highest height
    /// that may have been signed.
    pub(crate) fn judge_import_jump(
        &self,
        raised: &Self,
        reach_height: u64,
        policy: Policy,
        old: OldRules,
    ) -> Result<(), Denial> {
        if matches!(self, Self::Ethereum(_)) && !old.counts_epochs_as_slots {
            return raised.marks().try_for_each(|(position, _)| self.judge_jump(position, policy, old));
        }
        let (asked_height, max_jump_heights) = (raised.height(), policy.max_jump_heights);
        if asked_height.saturating_sub(reach_height) > max_jump_heights {
            return Err(Denial::Jump { settled_height: reach_height, asked_height, max_jump_heights });
        }
        raised.marks().try_for_each(|(position, _)| self.judge_round(position))
    }

    /// R13: also limits the round.
    fn judge_round(&self, asked: Position) -> Result<(), Denial> {
        let (round, newest_round) = match (self, asked) {
            (Self::Cometbft(record), Position::Cometbft(at)) => (at.round, record.newest_round(at.height)),
            (Self::Tezos(record), Position::Tezos(at)) => (at.round, record.newest_round(at.kind, at.level)),
            _ => return Ok(()),
        };
        if round.saturating_sub(newest_round) > ROUND_JUMP_MAX {
            return Err(Denial::RoundJump { newest_round, asked, max_jump_rounds: ROUND_JUMP_MAX });
        }
        Ok(())
    }

    pub(crate) fn is_consistent(&self) -> bool {
        match self {
            Self::Cometbft(record) => record.is_consistent(),
            Self::Ethereum(_) | Self::Tezos(_) | Self::Generic(_) => true,
        }
    }

    /// Records an approval. [`Self::judge`] must have returned that it advances the watermark.
    ///
    /// # Errors
    /// If the intent is not above the record, because the watermark would decrease (S4). Then nothing changes.
    pub(crate) fn advance(&mut self, intent: &Intent, epoch: Epoch) -> Result<(), Invariant> {
        match (self, intent) {
            (Self::Cometbft(record), Intent::Cometbft(intent)) => record.advance(intent, epoch),
            (Self::Ethereum(record), Intent::Ethereum(intent)) => record.advance(intent),
            (Self::Tezos(record), Intent::Tezos(intent)) => record.advance(intent),
            (Self::Generic(record), Intent::Generic(intent)) => record.advance(intent),
            _ => Err(Invariant::ProtocolFixed),
        }
    }

    /// How far the record excludes the messages that the key signs regularly: a height, an attestation's target epoch,
    /// or an attestation's level. A block alone says nothing about attestations.
    pub(crate) fn newest_duty(&self) -> Option<u64> {
        match self {
            Self::Ethereum(record) => record.target_epoch(),
            Self::Tezos(record) => record.attested_level().map(u64::from),
            Self::Cometbft(_) | Self::Generic(_) => Some(self.height()),
        }
    }

    /// The duty of the newest request. An imported position has no payload, and signers may not know it.
    pub(crate) fn approved_duty(&self) -> u64 {
        let approved = self.marks().filter(|(_, payload)| payload.is_some());
        let duties = approved.map(|(position, _)| match position {
            // A validator proposes a block once in months, so its last block does not show the age of a file.
            Position::EthereumBlock { .. } => 0,
            Position::EthereumAttestation { target_epoch, .. } => target_epoch,
            other => other.height(),
        });
        duties.max().unwrap_or(0)
    }

    /// Whether this watermark already refuses everything that conflicts with the claim.
    pub(crate) fn excludes(&self, claim: &Claim) -> bool {
        let mut raised = self.clone();
        if raised.raise(claim).is_err() {
            return false;
        }

        // A Tezos mark excludes only lower messages of its own kind.
        let is_floor_passed =
            self.protocol() != Protocol::Tezos && raised.floor_height() < Some(self.height());
        let has_floor = is_floor_passed || raised.floor_height() == self.floor_height();
        Some(claim.reach_height()) <= self.floor_height() || has_floor && raised.marks().eq(self.marks())
    }

    /// Whether any message could be approved again.
    pub(crate) fn may_repeat(&self) -> bool {
        self.marks().any(|(_, payload)| payload.is_some())
    }

    /// Raises the watermark to the maximum of itself and the claim.
    ///
    /// # Errors
    /// If the claim is for another protocol, is inconsistent, or is higher than any chain can be.
    pub(crate) fn raise(&mut self, claim: &Claim) -> Result<(), Denial> {
        self.raise_under(claim, OldRules::none())
    }

    /// The same for a command that can be from an old log.
    pub(crate) fn raise_under(&mut self, claim: &Claim, old: OldRules) -> Result<(), Denial> {
        let before = self.height();
        self.raise_to(claim, old)?;
        let height = self.height();
        if height > HEIGHT_MAX && height > before {
            return Err(Denial::ClaimTooHigh { height, height_max: HEIGHT_MAX });
        }
        Ok(())
    }

    fn raise_to(&mut self, claim: &Claim, old: OldRules) -> Result<(), Denial> {
        match (&mut *self, claim) {
            (Self::Cometbft(record), Claim::Cometbft(claim)) => record.raise(claim, old),
            (Self::Ethereum(record), Claim::Ethereum(claim)) => record.raise(claim)?,
            (Self::Tezos(record), Claim::Tezos(claim)) => record.raise(claim),
            (Self::Generic(record), Claim::Generic(claim)) => record.raise(claim),
            _ => return Err(Denial::OtherClaim { key: self.protocol() }),
        }
        Ok(())
    }

    /// Excludes every height up to this one, because the messages signed there in a window are unknown.
    pub(crate) fn raise_floor(&mut self, height: u64) {
        match self {
            Self::Cometbft(record) => record.floor_height = record.floor_height.max(height),
            Self::Ethereum(_) => {}
            Self::Tezos(record) => {
                let level = u32::try_from(height).unwrap_or(u32::MAX);
                record.floor_level = record.floor_level.max(Some(level));
            }
            Self::Generic(record) => record.floor_height = record.floor_height.max(Some(height)),
        }
    }

    /// Whether no part of this watermark is lower than in `earlier` (S4).
    pub fn is_at_least(&self, earlier: &Self) -> bool {
        match (self, earlier) {
            (Self::Cometbft(now), Self::Cometbft(before)) => now.is_at_least(before),
            (Self::Ethereum(now), Self::Ethereum(before)) => now.is_at_least(before),
            (Self::Tezos(now), Self::Tezos(before)) => now.is_at_least(before),
            (Self::Generic(now), Self::Generic(before)) => now.is_at_least(before),
            _ => false,
        }
    }
}
