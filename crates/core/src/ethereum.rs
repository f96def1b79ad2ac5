//! Ethereum: blocks and attestations, by the minimal rules of EIP-3076. They need one record per kind, not a history.
//!
//! A block must be above the newest slot. The target of an attestation must be above the newest target, and its source
//! must not be below the newest source. So an attestation can neither vote twice, nor surround another, nor be
//! surrounded. If the signing root is unknown (after an import), nothing repeats.

use crate::denial::{Denial, Floor};
use crate::ids::Digest;
use crate::intent::{Judgement, Position};
use crate::invariant::Invariant;
use minicbor::{Decode, Encode};

/// Most slots per epoch on any network; mainnet has this number. Used only to limit jumps and to show an epoch as a
/// height.
const SLOTS_PER_EPOCH: u64 = 32;

/// Fewest slots per epoch on any network; some test networks have this number. Gnosis has 16.
const SLOTS_PER_EPOCH_MIN: u64 = 8;

/// Lowest allowed `max_jump_heights`. A target can be one epoch above the newest, and one epoch may have been missed.
pub(crate) const MAX_JUMP_SLOTS_MIN: u64 = 2 * SLOTS_PER_EPOCH;

pub(crate) fn first_slot(epoch: u64) -> u64 {
    epoch.saturating_mul(SLOTS_PER_EPOCH)
}

/// A message that a validator client wants signed. Only message kinds that can cause slashing are listed.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Encode, Decode)]
pub enum EthereumIntent {
    #[n(0)]
    Block {
        #[n(0)]
        slot: u64,
        #[n(1)]
        signing_root: Digest,
    },
    #[n(1)]
    Attestation {
        #[n(0)]
        source_epoch: u64,
        #[n(1)]
        target_epoch: u64,
        #[n(2)]
        signing_root: Digest,
    },
}

/// Newest block.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Encode, Decode)]
pub struct BlockMark {
    #[n(0)]
    pub slot: u64,
    /// Its signing root. `None` if the block was imported: then every block at this slot is refused.
    #[n(1)]
    pub signing_root: Option<Digest>,
}

/// Newest attestation. After an import, it combines the highest source with the highest target.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Encode, Decode)]
pub struct AttestationMark {
    #[n(0)]
    pub source_epoch: u64,
    #[n(1)]
    pub target_epoch: u64,
    /// Signing root of the attestation with this target; `None` if it was imported.
    #[n(2)]
    pub signing_root: Option<Digest>,
}

/// What was approved for an Ethereum key.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default, Encode, Decode)]
pub struct EthereumRecord {
    /// Newest block; `None` if no block was approved or imported.
    #[n(0)]
    pub block: Option<BlockMark>,
    /// Newest attestation; `None` if no attestation was approved or imported.
    #[n(1)]
    pub attestation: Option<AttestationMark>,
}

/// What an Ethereum key may have signed elsewhere.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default, Encode, Decode)]
pub struct EthereumClaim {
    /// Highest slot of a signed block; `None` claims that the key never signed a block.
    #[n(0)]
    pub slot: Option<u64>,
    /// Highest source and highest target; `None` claims that the key never signed an attestation.
    #[n(1)]
    pub epochs: Option<ClaimedEpochs>,
}

/// Highest source and highest target. They may come from different attestations.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Encode, Decode)]
pub struct ClaimedEpochs {
    #[n(0)]
    pub source_epoch: u64,
    #[n(1)]
    pub target_epoch: u64,
}

impl EthereumIntent {
    pub fn position(&self) -> Position {
        match *self {
            Self::Block { slot, .. } => Position::EthereumBlock { slot },
            Self::Attestation { source_epoch, target_epoch, .. } => {
                Position::EthereumAttestation { source_epoch, target_epoch }
            }
        }
    }

    pub fn signing_root(&self) -> Digest {
        match *self {
            Self::Block { signing_root, .. } | Self::Attestation { signing_root, .. } => signing_root,
        }
    }
}

impl AttestationMark {
    fn position(self) -> Position {
        Position::EthereumAttestation { source_epoch: self.source_epoch, target_epoch: self.target_epoch }
    }
}

impl EthereumClaim {
    /// The claim that covers both claims: the maximum of each part.
    #[must_use]
    pub fn joined(self, other: Self) -> Self {
        let epochs = match (self.epochs, other.epochs) {
            (Some(one), Some(other)) => Some(ClaimedEpochs {
                source_epoch: one.source_epoch.max(other.source_epoch),
                target_epoch: one.target_epoch.max(other.target_epoch),
            }),
            (one, other) => one.or(other),
        };
        Self { slot: self.slot.max(other.slot), epochs }
    }
}

impl EthereumRecord {
    /// The positions of this record, without signing roots.
    pub fn claim(&self) -> EthereumClaim {
        let epochs = self.attestation.map(|newest| ClaimedEpochs {
            source_epoch: newest.source_epoch,
            target_epoch: newest.target_epoch,
        });
        EthereumClaim { slot: self.block.map(|block| block.slot), epochs }
    }

    /// Highest slot of a block or a target.
    pub fn height(&self) -> u64 {
        let block = self.block.map_or(0, |block| block.slot);
        block.max(self.attestation.map_or(0, |attestation| first_slot(attestation.target_epoch)))
    }

    pub(crate) fn target_epoch(&self) -> Option<u64> {
        self.attestation.map(|newest| newest.target_epoch)
    }

    /// R13: compares epochs with epochs, because the number of slots per epoch is unknown here. Two values are known
    /// only in slots: the limit, and the newest block if there is no attestation. They are converted with the shortest
    /// epoch. A limit that is too wide does no harm, but one that is too narrow would stop the key.
    pub(crate) fn judge_epoch_jump(&self, asked_epoch: u64, max_jump_heights: u64) -> Result<(), Denial> {
        let of_block = self.block.map_or(0, |block| block.slot / SLOTS_PER_EPOCH_MIN);
        let settled_epoch = self.target_epoch().unwrap_or(of_block);
        let max_jump_epochs = max_jump_heights / SLOTS_PER_EPOCH_MIN;
        if asked_epoch.saturating_sub(settled_epoch) > max_jump_epochs {
            return Err(Denial::EpochJump { settled_epoch, asked_epoch, max_jump_epochs });
        }
        Ok(())
    }

    /// Whether this record excludes everything in the claim.
    pub fn covers(&self, claim: &EthereumClaim) -> bool {
        let has_epochs = claim.epochs.is_none_or(|claimed| {
            self.attestation.is_some_and(|newest| {
                claimed.source_epoch <= newest.source_epoch && claimed.target_epoch <= newest.target_epoch
            })
        });
        claim.slot <= self.block.map(|block| block.slot) && has_epochs
    }

    pub(crate) fn marks(&self) -> [Option<(Position, Option<Digest>)>; 2] {
        let block =
            self.block.map(|block| (Position::EthereumBlock { slot: block.slot }, block.signing_root));
        [block, self.attestation.map(|newest| (newest.position(), newest.signing_root))]
    }

    /// Decides R7 to R11.
    pub(crate) fn judge(&self, intent: &EthereumIntent) -> Result<Judgement, Denial> {
        match *intent {
            EthereumIntent::Block { slot, signing_root } => {
                self.block.map_or(Ok(Judgement::Advance), |newest| judge_block(newest, slot, signing_root))
            }
            EthereumIntent::Attestation { source_epoch, target_epoch, signing_root } => {
                if source_epoch > target_epoch {
                    return Err(Denial::SourceAfterTarget { source_epoch, target_epoch });
                }
                let asked = AttestationMark { source_epoch, target_epoch, signing_root: Some(signing_root) };
                self.attestation
                    .map_or(Ok(Judgement::Advance), |newest| judge_attestation(newest, asked, signing_root))
            }
        }
    }

    pub(crate) fn advance(&mut self, intent: &EthereumIntent) -> Result<(), Invariant> {
        match *intent {
            EthereumIntent::Block { slot, signing_root } => {
                if self.block.is_some_and(|newest| slot <= newest.slot) {
                    return Err(Invariant::WatermarkRises);
                }
                self.block = Some(BlockMark { slot, signing_root: Some(signing_root) });
            }
            EthereumIntent::Attestation { source_epoch, target_epoch, signing_root } => {
                let newest = self.attestation;
                if newest.is_some_and(|newest| {
                    target_epoch <= newest.target_epoch || source_epoch < newest.source_epoch
                }) {
                    return Err(Invariant::WatermarkRises);
                }
                let signing_root = Some(signing_root);
                self.attestation = Some(AttestationMark { source_epoch, target_epoch, signing_root });
            }
        }
        Ok(())
    }

    /// Takes the maximum of each part. A signing root is kept only if the claim does not reach that slot or target. If
    /// it does, the key may have signed another root there, so nothing repeats.
    pub(crate) fn raise(&mut self, claim: &EthereumClaim) -> Result<(), Denial> {
        if let Some(ClaimedEpochs { source_epoch, target_epoch }) = claim.epochs
            && source_epoch > target_epoch
        {
            return Err(Denial::ClaimUnsound { source_epoch, target_epoch });
        }
        if let Some(slot) = claim.slot
            && self.block.is_none_or(|newest| slot >= newest.slot)
        {
            self.block = Some(BlockMark { slot, signing_root: None });
        }
        if let Some(ClaimedEpochs { source_epoch, target_epoch }) = claim.epochs {
            let claimed = AttestationMark { source_epoch, target_epoch, signing_root: None };
            let Some(newest) = &mut self.attestation else {
                self.attestation = Some(claimed);
                return Ok(());
            };
            if target_epoch >= newest.target_epoch {
                newest.target_epoch = target_epoch;
                newest.signing_root = None;
            }
            newest.source_epoch = newest.source_epoch.max(source_epoch);
        }
        Ok(())
    }

    pub(crate) fn is_at_least(&self, earlier: &Self) -> bool {
        let block = earlier.block.is_none_or(|before| {
            self.block.is_some_and(|now| {
                let same = now.signing_root.is_none() || now.signing_root == before.signing_root;
                now.slot > before.slot || (now.slot == before.slot && same)
            })
        });
        let attestation = earlier.attestation.is_none_or(|before| {
            self.attestation.is_some_and(|now| {
                let same = now.signing_root.is_none() || now.signing_root == before.signing_root;
                let target = now.target_epoch > before.target_epoch
                    || (now.target_epoch == before.target_epoch && same);
                now.source_epoch >= before.source_epoch && target
            })
        });
        block && attestation
    }
}

/// Upstream: EIP-3076 conditions 1 and 2.
fn judge_block(newest: BlockMark, slot: u64, signing_root: Digest) -> Result<Judgement, Denial> {
    let asked = Position::EthereumBlock { slot };
    let last = Position::EthereumBlock { slot: newest.slot };
    if slot > newest.slot {
        return Ok(Judgement::Advance);
    }
    if slot < newest.slot {
        return Err(Denial::Regression { last, asked });
    }
    match newest.signing_root {
        Some(recorded) if recorded == signing_root => Ok(Judgement::Repeat(None)),
        Some(recorded) => Err(Denial::Conflict { at: asked, recorded, asked: signing_root }),
        None => Err(Denial::BelowFloor { floor: Floor::At(last), asked }),
    }
}

/// Upstream: EIP-3076 conditions 3 to 5. The source is also compared for a repeat, because an import may have raised
/// it.
fn judge_attestation(
    newest: AttestationMark,
    asked: AttestationMark,
    signing_root: Digest,
) -> Result<Judgement, Denial> {
    let (last, at) = (newest.position(), asked.position());
    if asked == newest {
        return Ok(Judgement::Repeat(None));
    }
    if asked.source_epoch < newest.source_epoch || asked.target_epoch < newest.target_epoch {
        return Err(Denial::Regression { last, asked: at });
    }
    if asked.target_epoch > newest.target_epoch {
        return Ok(Judgement::Advance);
    }
    match newest.signing_root {
        Some(recorded) => Err(Denial::Conflict { at, recorded, asked: signing_root }),
        None => Err(Denial::BelowFloor { floor: Floor::At(last), asked: at }),
    }
}
