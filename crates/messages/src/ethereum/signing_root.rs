//! Signing roots: what a key signs for a message. Each one depends on the message, its purpose, its fork and its
//! network.
//!
//! Invariant: a [`SigningRoot`] comes from a message that was parsed completely. It never comes from bytes, or from the
//! root that a request states.

use super::ssz::{Chunk, hash};
use interlock_core::Digest;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ForkVersion(pub(super) [u8; 4]);

/// The 32 bytes that a validator key signs. Only a parsed request has one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, derive_more::Display)]
#[display("0x{}", self.0)]
pub struct SigningRoot(Digest);

/// The purpose of a signature, as the first bytes of its domain. A signature for one purpose is not valid for another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Purpose(pub(super) [u8; 4]);

impl Purpose {
    pub(super) const BEACON_PROPOSER: Self = Self([0, 0, 0, 0]);
    pub(super) const BEACON_ATTESTER: Self = Self([1, 0, 0, 0]);
    pub(super) const RANDAO: Self = Self([2, 0, 0, 0]);
    pub(super) const DEPOSIT: Self = Self([3, 0, 0, 0]);
    pub(super) const VOLUNTARY_EXIT: Self = Self([4, 0, 0, 0]);
    pub(super) const SELECTION_PROOF: Self = Self([5, 0, 0, 0]);
    pub(super) const AGGREGATE_AND_PROOF: Self = Self([6, 0, 0, 0]);
    pub(super) const SYNC_COMMITTEE: Self = Self([7, 0, 0, 0]);
    pub(super) const SYNC_COMMITTEE_SELECTION_PROOF: Self = Self([8, 0, 0, 0]);
    pub(super) const CONTRIBUTION_AND_PROOF: Self = Self([9, 0, 0, 0]);
    pub(super) const BEACON_BUILDER: Self = Self([0x0b, 0, 0, 0]);
    pub(super) const PAYLOAD_ATTESTER: Self = Self([0x0c, 0, 0, 0]);
    pub(super) const PROPOSER_PREFERENCES: Self = Self([0x0d, 0, 0, 0]);
    pub(super) const APPLICATION_BUILDER: Self = Self([0, 0, 0, 1]);
    pub(super) const BUILDER_REQUEST_AUTH: Self = Self([0x0b, 0, 0, 1]);
}

/// Binds a signature to its purpose, its fork and its network. For messages that are valid on every fork and network,
/// the validators root is zero.
pub(super) fn domain(purpose: Purpose, version: ForkVersion, genesis_validators_root: Digest) -> Chunk {
    let mut padded = [0; 32];
    padded[..4].copy_from_slice(&version.0);
    let fork = hash(&padded, &genesis_validators_root.0);
    let mut domain = [0; 32];
    domain[..4].copy_from_slice(&purpose.0);
    domain[4..].copy_from_slice(&fork[..28]);
    domain
}

impl SigningRoot {
    pub(super) fn new(object: &Chunk, domain: &Chunk) -> Self {
        Self(Digest(hash(object, domain)))
    }

    /// The payload of an intent.
    pub fn digest(self) -> Digest {
        self.0
    }

    pub fn as_bytes(&self) -> &[u8; 32] {
        &self.0.0
    }
}
