//! The rule of each refusal.

use crate::denial::Denial;
use crate::rule::Rule;

impl Denial {
    pub fn rule(&self) -> Rule {
        match self {
            Self::UnknownKey { .. } => Rule::KeyKnown,
            Self::WrongCluster { .. } => Rule::ClusterMatches,
            Self::NotActive { .. } => Rule::KeyActive,
            Self::NotHolder { .. } => Rule::HolderMatches,
            Self::StaleEpoch { .. } => Rule::EpochCurrent,
            Self::BelowFloor { .. } | Self::HeightBelowFloor { .. } => Rule::AboveFloor,
            Self::Regression { .. } => Rule::NoRegression,
            Self::Conflict { .. } => Rule::NoConflict,
            Self::Locked { .. } => Rule::LockRespected,
            Self::Jump { .. } | Self::TooFast { .. } | Self::RoundJump { .. } | Self::EpochJump { .. } => {
                Rule::JumpBounded
            }
            Self::NotRegistered { .. } => Rule::SignerRegistered,
            Self::EpochMoved { .. } => Rule::EpochExpected,
            Self::LeaseHeld { .. } => Rule::LeaseFree,
            Self::NotReleasable { .. } => Rule::ReleasedByHolder,
            Self::KeyExists { .. } | Self::TwoProtocols { .. } | Self::KeyIdMismatch { .. } => Rule::KeyNew,
            Self::AddedWithoutRun { .. } | Self::HasRuns { .. } | Self::RunNotRetired { .. } => Rule::KeyNew,
            Self::NameTaken { .. } => Rule::NameFree,
            Self::UnsoundSigners { .. } => Rule::SignersSound,
            Self::VersionMoved { .. } | Self::KeyRemoved { .. } => Rule::VersionExpected,
            Self::WindowOpen { .. } | Self::BeyondWindow { .. } => Rule::WindowRespected,
            Self::OtherProtocol { .. } | Self::SourceAfterTarget { .. } => Rule::IntentSound,
            Self::WindowsOff | Self::WindowUnsound { .. } => Rule::WindowAllowed,
            Self::WindowBelow { .. } => Rule::NoRegression,
            Self::GiveBackUnsound { .. } | Self::GiveBackBelowFloor { .. } => Rule::GiveBackSound,
            Self::SplitHasNoWindows | Self::ShareNeeded { .. } => Rule::SplitKept,
            Self::UnsoundPolicy { .. } | Self::UnsoundLease { .. } | Self::UnsoundShared { .. } => {
                Rule::PolicySound
            }
            Self::StateUnfit { .. } | Self::IdentityHeld { .. } => Rule::StateFits,
            Self::KeyUsed { .. } => Rule::KeyUnused,
            Self::OldHistoryMissing { .. }
            | Self::WasInOldCluster { .. }
            | Self::ReportsMissing { .. }
            | Self::JumpUnconfirmed { .. }
            | Self::ReportUnconfirmed { .. }
            | Self::SeenInOldCluster { .. } => Rule::HistoryStated,
            Self::LeaseOnly { .. } => Rule::LeaseOnly,
            Self::Shared => Rule::NoLease,
            Self::AutomationPaused { .. } => Rule::AutomationRuns,
            Self::OtherClaim { .. } | Self::ClaimUnsound { .. } | Self::ClaimTooHigh { .. } => {
                Rule::ClaimSound
            }
            Self::RulesMoved { .. } => Rule::RulesExpected,
            Self::RulesTooOld { .. } => Rule::RulesInForce,
            Self::Broken { .. } => Rule::InvariantKept,
        }
    }
}
