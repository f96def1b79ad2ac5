//! The position of a message in its protocol.

use serde::{Deserialize, Serialize};
use std::fmt;

/// The position of a message that can cause slashing. Only positions in the same lane are compared.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Position {
    /// A CometBFT proposal, prevote or precommit: height, then round, then step.
    Cometbft {
        /// Block height, from 1.
        height: u64,
        /// Round of the height, from 0.
        round: u32,
        step: Step,
    },
    /// An Ethereum block.
    Block { slot: u64 },
    /// An Ethereum attestation.
    Attestation { target_epoch: u64, source_epoch: u64 },
    /// A message of any other chain. The numbers are compared in order.
    Generic { first: u64, second: u64, third: u64 },
}

/// A step of a CometBFT round, in the order of the protocol.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Step {
    Proposal,
    /// First vote of a round.
    Prevote,
    /// Second vote of a round.
    Precommit,
}

/// The lanes of a key. Signatures are ordered within a lane. An Ethereum key has two independent lanes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Lane {
    Cometbft,
    Blocks,
    Attestations,
    Generic,
}

impl Position {
    pub(crate) fn lane(self) -> Lane {
        match self {
            Self::Cometbft { .. } => Lane::Cometbft,
            Self::Block { .. } => Lane::Blocks,
            Self::Attestation { .. } => Lane::Attestations,
            Self::Generic { .. } => Lane::Generic,
        }
    }

    /// The number for windows and floors: a CometBFT height, an Ethereum slot or target epoch.
    #[must_use]
    pub fn height(self) -> u64 {
        match self {
            Self::Cometbft { height, .. } => height,
            Self::Block { slot } => slot,
            Self::Attestation { target_epoch, .. } => target_epoch,
            Self::Generic { first, .. } => first,
        }
    }

    /// Whether a message at this position may follow one at `newest` in the same lane.
    pub(crate) fn follows(self, newest: Self) -> bool {
        match (self, newest) {
            (
                Self::Attestation { target_epoch, source_epoch },
                Self::Attestation { target_epoch: newest_target, source_epoch: newest_source },
            ) => target_epoch > newest_target && source_epoch >= newest_source,
            _ => self > newest,
        }
    }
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

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Cometbft { height, round, step } => write!(f, "height {height} round {round} {step}"),
            Self::Generic { first, second, third } => write!(f, "position {first}/{second}/{third}"),
            Self::Block { slot } => write!(f, "block slot {slot}"),
            Self::Attestation { target_epoch, source_epoch } => {
                write!(f, "attestation source epoch {source_epoch} target epoch {target_epoch}")
            }
        }
    }
}
