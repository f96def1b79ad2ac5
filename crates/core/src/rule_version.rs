//! Rule versions (ADR 0009). A running cluster has the newest one, or the one before it.

use crate::command::{Action, Command};
use crate::ids::{ClusterId, KeyId};
use alloc::vec::Vec;

/// The rule version of a new or restored cluster.
pub const RULES_NEWEST: u32 = 10;
/// The newest rule version of release 0.4.0. A leader of an older cluster first raises it to this one.
pub const RULES_PREVIOUS: u32 = 9;

/// How the rules of an old log entry differ from today's. `old/versions.rs` says which version has which difference.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct OldRules {
    /// A policy with a reserved window is refused.
    pub(crate) lacks_windows: bool,
    /// An imported vote is compared by its height alone.
    pub(crate) compares_only_heights: bool,
    /// No key is marked as unused, so none can be removed.
    pub(crate) lacks_removal: bool,
    /// A late copy of `AddKey` brings back a removed key.
    pub(crate) ignores_removals: bool,
    /// A key that leaves its identity lease is not frozen.
    pub(crate) ignores_identity_history: bool,
    /// R13 takes an Ethereum epoch for 32 slots.
    pub(crate) counts_epochs_as_slots: bool,
    /// A returned watermark may have new messages below the floor.
    pub(crate) ignores_floor_of_returns: bool,
    /// A Tezos key cannot be shared, and R13 also limits its first level.
    pub(crate) lacks_bakers: bool,
    /// No record is marked as starting.
    pub(crate) lacks_starts: bool,
    /// One public key can have two protocols on one chain.
    pub(crate) allows_two_protocols: bool,
    /// No record is marked for the default freeze.
    pub(crate) lacks_default_freeze: bool,
    /// The state has no account of blocks, no count of races, and no progress of keys.
    pub(crate) lacks_accounts: bool,
    /// The progress of a key begins with its first approval, and ignores imports.
    pub(crate) lacks_stated_progress: bool,
}

impl OldRules {
    /// Today's rules.
    pub(crate) fn none() -> Self {
        Self::default()
    }
}

/// The commands that raise a cluster from one rule version to another.
pub fn raise_commands(cluster: ClusterId, from: u32, to: u32) -> Vec<Command> {
    let key = KeyId::of_cluster(cluster);
    let steps =
        (from..to).map(|expected_rules| Action::RaiseRules { expected_rules, rules: expected_rules + 1 });
    steps.map(|action| Command { cluster, key, action }).collect()
}
