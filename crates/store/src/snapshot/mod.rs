//! Snapshots: the whole state at one log ID, as bytes, and the files with the newest one.
//!
//! Invariants: a snapshot is verified before it replaces anything (checksum, format, cluster, rule version). Before it
//! is announced, it is synced and renamed, and its directory is synced. A durable snapshot that cannot be read is an
//! error, and is never skipped.

mod data;
mod files;
mod inbox;

use interlock_core::book::RULES_NEWEST;
use interlock_core::{AuditChain, ClusterId, State};
use interlock_disk::{checksummed, verify_checksum};
use thiserror::Error;

use crate::canonical::{Compared, compare};
use crate::codec;
use crate::types::{LogId, SnapshotMeta, reach_text};
pub use data::SnapshotData;
pub use files::SnapshotOpenError;
pub(crate) use files::{SnapshotFiles, create};
pub use inbox::{SnapshotInbox, TransferError, TransferId};

/// First bytes of a snapshot.
const MAGIC: [u8; 8] = *b"INTLKSNP";
const FORMAT_VERSION: u32 = 1;
/// magic 8, version 4, length of the log id 4, length of the membership 4, cluster 16.
const HEADER_BYTES: usize = 36;
pub const SNAPSHOT_BYTES_MAX: u64 = 1024 * 1024 * 1024;
const SUFFIX: &str = ".snapshot";
const TEMPORARY_SUFFIX: &str = ".tmp";

#[derive(Debug, Error, PartialEq, Eq)]
pub enum SnapshotError {
    /// Checksum, lengths or encoding are wrong.
    #[error("the snapshot is damaged: {0}")]
    Damaged(String),
    #[error("the snapshot has format {found}, but this release reads {known}; upgrade it")]
    NewerVersion { found: u32, known: u32 },
    /// The snapshot needs rules that this program does not have. Its verdicts would differ.
    #[error("the snapshot has rule version {found}, but this release knows {known}; upgrade it")]
    NewerRules { found: u32, known: u32 },
    #[error("the snapshot belongs to cluster {found}, but this node to {ours}")]
    OtherCluster { found: ClusterId, ours: ClusterId },
    #[error(
        "the snapshot covers {}, but its sender announced {}",
        reach_text(found.as_ref()), reach_text(announced.as_ref())
    )]
    NotAsAnnounced { found: Option<LogId>, announced: Option<LogId> },
    #[error(
        "the snapshot has audit chain {found} at log index {log_index}, but this node has {ours}: one of the two nodes diverged"
    )]
    OtherChain { log_index: u64, ours: AuditChain, found: AuditChain },
    /// Installing the snapshot would remove applied entries (S4).
    #[error(
        "the snapshot covers {}, but this node has applied {}; the state never goes back",
        reach_text(found.as_ref()), reach_text(applied.as_ref())
    )]
    GoesBack { found: Option<LogId>, applied: Option<LogId> },
}

/// Encodes the state that `meta` describes. `size_hint` is the approximate size in bytes.
pub(crate) fn encode(meta: &SnapshotMeta, state: &State, size_hint: usize) -> Result<Vec<u8>, SnapshotError> {
    let log_id = codec::encode_log_id(meta.last_log_id.as_ref());
    let membership = codec::encode_stored_membership(&meta.last_membership);
    let mut bytes = Vec::with_capacity(size_hint.max(HEADER_BYTES + log_id.len() + membership.len()));
    bytes.extend_from_slice(&MAGIC);
    bytes.extend_from_slice(&FORMAT_VERSION.to_le_bytes());
    // Both have only a few bytes per member.
    bytes.extend_from_slice(&(log_id.len() as u32).to_le_bytes());
    bytes.extend_from_slice(&(membership.len() as u32).to_le_bytes());
    bytes.extend_from_slice(&state.cluster().0);
    bytes.extend_from_slice(&log_id);
    bytes.extend_from_slice(&membership);
    minicbor::encode(state, &mut bytes).map_err(|error| SnapshotError::Damaged(error.to_string()))?;
    Ok(checksummed(bytes))
}

pub(crate) fn decode(data: &SnapshotData, ours: ClusterId) -> Result<(SnapshotMeta, State), SnapshotError> {
    let bytes = data.read_all().map_err(|error| SnapshotError::Damaged(error.to_string()))?;
    let body = verify_checksum(&bytes).map_err(SnapshotError::Damaged)?;
    decode_body(body, ours)
}

fn decode_body(body: &[u8], ours: ClusterId) -> Result<(SnapshotMeta, State), SnapshotError> {
    let damaged = |reason: &str| SnapshotError::Damaged(reason.to_owned());
    let header = body.first_chunk::<HEADER_BYTES>().ok_or_else(|| damaged("it is too short"))?;
    if header[..8] != MAGIC {
        return Err(damaged("it does not begin as a snapshot"));
    }
    let number = |at: usize| u32::from_le_bytes([header[at], header[at + 1], header[at + 2], header[at + 3]]);
    if number(8) != FORMAT_VERSION {
        return Err(SnapshotError::NewerVersion { found: number(8), known: FORMAT_VERSION });
    }
    let mut cluster = ClusterId([0; 16]);
    cluster.0.copy_from_slice(&header[20..]);
    if cluster != ours {
        return Err(SnapshotError::OtherCluster { found: cluster, ours });
    }
    let rest = &body[HEADER_BYTES..];
    let (log_id, rest) = rest.split_at_checked(number(12) as usize).ok_or_else(|| damaged("cut short"))?;
    let (membership, rest) =
        rest.split_at_checked(number(16) as usize).ok_or_else(|| damaged("cut short"))?;
    let last_log_id = codec::decode_log_id(log_id).map_err(SnapshotError::Damaged)?;
    let last_membership = codec::decode_stored_membership(membership).map_err(SnapshotError::Damaged)?;
    let state: State = minicbor::decode(rest).map_err(|error| SnapshotError::Damaged(error.to_string()))?;
    if state.rule_version() > RULES_NEWEST {
        return Err(SnapshotError::NewerRules { found: state.rule_version(), known: RULES_NEWEST });
    }
    if state.cluster() != ours {
        return Err(SnapshotError::OtherCluster { found: state.cluster(), ours });
    }
    // Fields of a later release would be lost silently, because they decode too.
    if !compare(&state, rest).is_ok_and(|compared| compared == Compared::Same) {
        return Err(SnapshotError::Damaged("the state is not as this release writes it".to_owned()));
    }
    Ok((SnapshotMeta { last_log_id, last_membership }, state))
}
