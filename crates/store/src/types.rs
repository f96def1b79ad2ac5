//! The types for openraft, and their names in the rest of the workspace.
//!
//! Invariant: nothing here defines a byte on disk or between nodes. `codec` has the disk encodings, and changes of
//! openraft's own serde code do not affect them.

use interlock_core::Verdict;

use crate::batch::Batch;

openraft::declare_raft_types!(
    /// openraft's configuration for a guard node.
    ///
    /// We use the advanced leader ID because upstream's fuzzer runs in that mode. With it, a log ID also names the node
    /// that proposed the entry.
    pub TypeConfig:
        D = Batch,
        R = Verdicts,
        NodeId = u64,
        Node = GuardNode,
        Term = u64,
        LeaderId = openraft::impls::leader_id_adv::LeaderId<u64, u64>,
);

/// The record of a member: its addresses, and which IDs were used. Addresses are `host:port`.
#[derive(Debug, Clone, Default, PartialEq, Eq, derive_more::Display)]
#[display("peers {} clients {}", self.peer_address, self.client_address)]
pub struct GuardNode {
    /// The address for other guard nodes (Raft).
    pub peer_address: String,
    /// The address for signers and operators.
    pub client_address: String,
    /// Highest ID of any current or former member when this record was written. Every record stores it, so that it
    /// survives the removal of any member: IDs are never reused.
    pub ids_used_to: u64,
}

/// The result of applying one log entry: one verdict for each command of its batch, in order. Empty for an entry
/// without commands (a blank entry or a membership change).
#[derive(Debug, Clone, Default, PartialEq, Eq, derive_more::Display)]
#[display("{} verdicts", self.0.len())]
pub struct Verdicts(pub Vec<Verdict>);

pub type Raft = openraft::Raft<TypeConfig, crate::StateMachine>;
/// Identity of a log entry: leader (term and node) and index.
pub type LogId = openraft::type_config::alias::LogIdOf<TypeConfig>;

pub(crate) fn reach_text(last: Option<&LogId>) -> String {
    last.map_or_else(|| "no entry".to_owned(), |last| format!("the log up to index {}", last.index))
}
/// The leader part of a [`LogId`] and of a [`Vote`].
pub type LeaderId = openraft::type_config::alias::LeaderIdOf<TypeConfig>;
/// A vote, or the leadership that a quorum granted.
pub type Vote = openraft::type_config::alias::VoteOf<TypeConfig>;
pub type Entry = openraft::type_config::alias::EntryOf<TypeConfig>;
/// What one log entry carries.
pub type Payload = openraft::type_config::alias::PayloadOf<TypeConfig>;
/// Voters, learners and their addresses.
pub type Membership = openraft::Membership<u64, GuardNode>;
pub type StoredMembership = openraft::type_config::alias::StoredMembershipOf<TypeConfig>;
/// What a snapshot covers.
pub type SnapshotMeta = openraft::type_config::alias::SnapshotMetaOf<TypeConfig>;
/// A snapshot in openraft's format.
pub type Snapshot = openraft::type_config::alias::SnapshotOf<TypeConfig, crate::snapshot::SnapshotData>;
