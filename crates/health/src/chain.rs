//! Judges a key by what its chain shows. The witnesses in the signers read that.

use crate::key::KeyFacts;
use crate::problem::{Kind, Problem, Subject};
use interlock_core::witness::{Block, Outcome};

/// Votes are missing if the newest block lacks one, and at least half of this many newest blocks.
const RECENT_BLOCKS: usize = 10;

/// The place of a validator on its chain.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Standing {
    InSet,
    NotInSet,
    /// For downtime.
    Jailed,
    /// For a double sign.
    Tombstoned,
}

impl Standing {
    /// The name in APIs and metrics.
    pub fn label(self) -> &'static str {
        match self {
            Self::InSet => "in_set",
            Self::NotInSet => "not_in_set",
            Self::Jailed => "jailed",
            Self::Tombstoned => "tombstoned",
        }
    }
}

/// What a witness does if a copy of the key signs. Among several witnesses, the greatest counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum CopyResponse {
    /// No operator chose it: the key is older than the present default.
    AlarmByDefault,
    Alarm,
    Freeze,
}

impl CopyResponse {
    /// The value of the setting `on_foreign`.
    pub fn label(self) -> &'static str {
        match self {
            Self::AlarmByDefault | Self::Alarm => "alarm",
            Self::Freeze => "freeze",
        }
    }
}

/// What the witnesses of one key have told the leader.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ChainFacts {
    /// The newest blocks, by rising height. A height that is absent is unknown.
    pub blocks: Vec<Block>,
    /// `None`: unknown.
    pub standing: Option<Standing>,
    /// A recent signature that the cluster did not allow.
    pub foreign: Option<String>,
    /// Why the key has not begun to sign.
    pub waiting: Option<String>,
    /// Why no witness can read the chain now.
    pub blind: Option<String>,
    /// `None`: no witness would see a copy now.
    pub response: Option<CopyResponse>,
}

impl ChainFacts {
    pub fn count(&self, outcome: Outcome) -> usize {
        self.blocks.iter().filter(|block| block.outcome == outcome).count()
    }

    fn misses_blocks(&self) -> bool {
        let is_missing = |block: &&Block| matches!(block.outcome, Outcome::Missed | Outcome::NotIncluded);
        let missing = self.blocks.iter().rev().take(RECENT_BLOCKS).filter(is_missing).count();
        self.blocks.last().filter(is_missing).is_some() && missing * 2 >= RECENT_BLOCKS
    }
}

/// `is_explained`: another problem stops the key, so missing votes are no news.
pub(crate) fn assess_chain(facts: &KeyFacts<'_>, key: &Subject, is_explained: bool) -> Vec<Problem> {
    let Some(chain) = facts.chain else { return Vec::new() };
    let waiting = chain.waiting.as_ref().filter(|_| facts.is_active() && facts.record.is_starting);
    let of_standing = match chain.standing {
        Some(Standing::Tombstoned) => {
            Some(Problem::critical(Kind::Jailed, key, "slashed for a double sign, permanently"))
        }
        Some(Standing::Jailed) => {
            Some(Problem::critical(Kind::Jailed, key, "jailed for downtime: unjail it"))
        }
        Some(Standing::NotInSet) => Some(Problem::warning(Kind::NotInSet, key, "not in the validator set")),
        Some(Standing::InSet) if !is_explained && waiting.is_none() && chain.misses_blocks() => {
            Some(Problem::critical(Kind::MissingBlocks, key, "most recent blocks lack its vote"))
        }
        Some(Standing::InSet) | None => None,
    };
    let problems = [
        chain.foreign.as_ref().map(|text| Problem::critical(Kind::ForeignSignature, key, text)),
        waiting.map(|text| Problem::critical(Kind::Waiting, key, text)),
        chain.blind.as_ref().map(|why| {
            Problem::warning(Kind::WitnessBlind, key, format!("no witness reads its chain: {why}"))
        }),
        of_standing,
        (chain.response == Some(CopyResponse::AlarmByDefault)).then(|| {
            let text = "it signs on if a copy signs: set on_foreign in [key.witness] to \"freeze\", or to \"alarm\" to keep this";
            Problem::advice(Kind::NoFreeze, key, text)
        }),
    ];
    problems.into_iter().flatten().collect()
}
