//! What each old rule version does differently, and which commands it does not know (R41).

use crate::command::{Action, AddKey, OldCluster};
use crate::denial::Denial;
use crate::generic::GenericClaim;
use crate::intent::Claim;
use crate::key::Policy;
use crate::rule_version::OldRules;

/// Each log begins with this version.
pub(crate) const FIRST_VERSION: u32 = 1;

pub(crate) fn rules_of(version: u32) -> OldRules {
    OldRules {
        lacks_windows: version < 2,
        compares_only_heights: version < 4,
        lacks_removal: version < 4,
        ignores_removals: version < 5,
        ignores_identity_history: version < 5,
        counts_epochs_as_slots: version < 6,
        ignores_floor_of_returns: version < 7,
        lacks_bakers: version < 7,
        lacks_starts: version < 7,
        allows_two_protocols: version < 8,
        lacks_default_freeze: version < 8,
        lacks_accounts: version < 9,
        lacks_stated_progress: version < 10,
    }
}

/// Refuses a command that this version does not know. No release has written one into its log: each leader refused it
/// before. So the place of this check among the others changes no stored verdict.
pub(crate) fn check_known(action: &Action, current: u32) -> Result<(), Denial> {
    let needed = first_version_of(action);
    if current < needed {
        return Err(Denial::RulesTooOld { current, needed });
    }
    Ok(())
}

fn first_version_of(action: &Action) -> u32 {
    match action {
        _ if action.has_types() => 10,
        Action::Fleet(_) | Action::SetTeam { .. } | Action::SkipWait { .. } => 10,
        Action::Announce { announcement, .. } if announcement.ends_at_first_signature => 10,
        Action::AddKey(add) => first_version_of_add(add),
        Action::SetPolicy { policy, .. } => first_version_of_policy(*policy),
        Action::SetAutomation { .. } | Action::Handover { grounds: Some(_), .. } => 3,
        Action::Remove { .. } => 4,
        Action::LiftQuarantine { lost_signers, .. } if !lost_signers.is_empty() => 7,
        Action::LiftQuarantine { never_in_old_cluster: true, .. } => 6,
        Action::Report { clusters, .. } if !clusters.is_empty() => 8,
        Action::Report { claim: Some(Claim::Generic(GenericClaim { pending: Some(_), .. })), .. } => 8,
        Action::Report { .. }
        | Action::SetMaintenance { .. }
        | Action::SetShare { .. }
        | Action::Witness { .. } => 7,
        Action::CheckHistory | Action::DiscardJump { .. } => 8,
        Action::SetPrimary { .. } | Action::Announce { .. } | Action::ExplainHeight { .. } => 9,
        _ => FIRST_VERSION,
    }
}

fn first_version_of_add(add: &AddKey) -> u32 {
    if add.old_cluster == Some(OldCluster::NeverNamed) || add.chain.testnet_run().is_some() {
        7
    } else if add.old_cluster.is_some() {
        6
    } else if add.removed_version.is_some() {
        5
    } else {
        first_version_of_policy(add.policy)
    }
}

/// A window did reach logs of version 1, and was refused there. So it has its own check: [`OldRules::lacks_windows`].
fn first_version_of_policy(policy: Policy) -> u32 {
    if policy.shared {
        5
    } else if policy.lease_ttl_ms.is_some() {
        3
    } else {
        FIRST_VERSION
    }
}
