//! Runs openraft over gRPC, with message types of our own. Each peer has one long-lived channel for each purpose, and
//! every call has a time limit.

mod addresses;
mod admission;
mod announce;
pub(crate) mod append_in;
mod append_out;
mod ask;
mod conclude;
#[cfg(test)]
mod conclude_tests;
mod door;
mod lanes;
mod last_sender;
mod network;
mod peers;
#[cfg(test)]
mod peers_tests;
mod probe;
mod quorum_loss;
mod roles;
pub(crate) mod snapshot_in;
mod snapshot_out;
mod streams;
mod syncs;
mod tasks;
pub(crate) mod wire;

pub(crate) use addresses::Addresses;
pub(crate) use ask::PeerAsker;
pub(crate) use lanes::{Lane, Lanes};
pub(crate) use network::PeerNetwork;
pub(crate) use peers::{PeerHealth, Peers};
pub(crate) use quorum_loss::{pause_for_election, watch_quorum};
pub(crate) use roles::{Roles, watch_roles};
pub(crate) use syncs::SyncNotices;
pub(crate) use tasks::{follow_members, join, limit_log, save_marks};

use interlock_core::ClusterId;
use std::time::Duration;

/// Largest message between nodes, in bytes: a full append (see `MAX_PAYLOAD_ENTRIES`) or a snapshot chunk.
pub(crate) const MESSAGE_BYTES_MAX: usize = 64 * 1024 * 1024;
const SNAPSHOT_CHUNK_BYTES: usize = 1024 * 1024;
const CONNECT_TIMEOUT: Duration = Duration::from_millis(1000);

/// Describes the sender in every request between nodes.
#[derive(Debug, Clone, Copy)]
pub(crate) struct LocalNode {
    pub(crate) cluster: ClusterId,
    pub(crate) node_id: u64,
    pub(crate) incarnation: [u8; 16],
    /// Random ID of this process.
    pub(crate) run: u64,
    /// Digest of the founding members, or [`JOINED_LATER`].
    pub(crate) founders: u64,
}

/// Used instead of a digest by nodes that joined later. They are not founding members, so they cannot have founded a
/// second cluster with the same ID.
pub(crate) const JOINED_LATER: u64 = 0;

pub(crate) fn with_timeout<T>(message: T, timeout: Duration) -> tonic::Request<T> {
    let mut request = tonic::Request::new(message);
    request.set_timeout(timeout);
    request
}

/// Digest of the founding members' IDs (FNV-1a, 64 bit). It detects mistakes. It does not stop attackers, but TLS does.
pub fn founders_digest(ids: impl IntoIterator<Item = u64>) -> u64 {
    let bytes = ids.into_iter().flat_map(u64::to_be_bytes);
    bytes.fold(0xcbf2_9ce4_8422_2325, |hash, byte| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3))
}
