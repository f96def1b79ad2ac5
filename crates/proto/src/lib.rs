//! The API types generated from `proto/`, their checked conversions to the types of `core`, and the mapping of outcomes
//! to gRPC statuses.
//!
//! Only this crate knows the format of messages. A message is converted to `core` types once, when it arrives. Any
//! error is a [`ConversionError`] that names the field.

mod claims;
mod convert;
mod counted;
mod health;
mod holder_signature;
mod identity;
mod outcome;
mod positions;
mod refusal;
mod reports;
mod request_id;
mod windows;
mod witness;

/// The public API.
#[allow(clippy::all, clippy::pedantic, unreachable_pub)]
pub mod v1 {
    include!("../generated/interlock.v1.rs");
}

/// Consensus between nodes.
#[allow(clippy::all, clippy::pedantic, unreachable_pub)]
pub mod raft {
    include!("../generated/interlock.raft.v1.rs");
}

/// What the signers of a split key ask each other.
#[allow(clippy::all, clippy::pedantic, unreachable_pub)]
pub mod cosigner {
    include!("../generated/interlock.cosigner.v1.rs");
}

/// The descriptors of the public API, an encoded `FileDescriptorSet` for gRPC reflection.
pub const PUBLIC_DESCRIPTORS: &[u8] = include_bytes!("../generated/public.bin");

pub use claims::{claim_from_wire, claim_to_wire, policy_from_wire, policy_to_wire};
pub use convert::{
    ConversionError, approved_alike_from_wire, approved_from_wire, approved_to_wire, automation_to_wire,
    cluster_id, denied_to_wire, encoded_bytes, ethereum_record_from_wire, holder_from_wire, holder_to_wire,
    incarnation, key_id, key_to_wire, lease_to_wire, position_from_wire, position_to_wire, share_from_wire,
    share_to_wire, timestamp_from_wire, timestamp_to_wire,
};
pub use counted::{CountingCodec, CountingDecoder};
pub use health::{millis, problem_to_wire, short_millis, signer_report_from_wire, signer_report_to_wire};
pub use holder_signature::{HOLDER_SIGNATURES_MAX, HolderSignature, HolderSignatures};
pub use identity::{Identity, IdentityError, Role};
pub use interlock_core::text::word;
pub use outcome::{NotCommitted, exhausted, not_committed, not_committed_of};
pub use positions::{any_position_from_wire, any_position_to_wire, intent_from_wire, intent_to_wire};
pub use refusal::MembersRefusal;
pub use reports::{history_to_wire, report_commands, report_to_wire};
pub use request_id::{RequestId, RequestIdError};
pub use windows::{reserved_from_wire, reserved_to_wire, watermark_from_wire, watermark_to_wire};
pub use witness::{
    WITNESSED_MAX, block_from_wire, content_to_wire, epoch_from_wire, epoch_to_wire, sighting_from_wire,
    standing_from_wire, validator_standing_from_wire, validator_standing_to_wire, watched_node_from_wire,
    watched_node_to_wire,
};

/// Most keys of one `AddKeys` or `ImportClaims`.
pub const CHANGES_MAX: usize = 1000;

/// Most keys of one `ApproveBatch`.
pub const APPROVE_BATCH_MAX: usize = 4096;

pub const SESSION_KEYS_MAX: usize = 100_000;

/// Most keys that one heartbeat adds to its session, and most that it removes.
pub const KEY_CHANGES_MAX: usize = 1000;

/// For a message inside another message, or inside the log.
pub fn encode(message: &impl prost::Message) -> Vec<u8> {
    message.encode_to_vec()
}

/// `None`: the bytes are not such a message.
pub fn decode<T: prost::Message + Default>(bytes: &[u8]) -> Option<T> {
    T::decode(bytes).ok()
}
