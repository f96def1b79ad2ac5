//! The owner of a data directory: cluster, node, format, and a random incarnation of the data itself.
//!
//! Invariants (S6): only `format` creates a directory, and it refuses one that is not empty. Opening never creates
//! state. The identity is written last, so a directory with an identity is complete.

use std::path::{Path, PathBuf};

use interlock_core::ClusterId;
use interlock_disk::{
    DirectoryLock, Disk, DiskError, LockError, ReadFileError, checksummed, read_checked, replace_file,
};
use minicbor::{Decode, Encode};
use thiserror::Error;

use crate::peers::PeerBook;
use crate::snapshot;
use crate::types::{GuardNode, LogId};
use crate::wal::{self, Owner, WalOptions, WalOptionsError};

/// Version of the data directory as a whole.
pub const FORMAT_VERSION: u32 = 1;
pub const MEMBERS_MAX: usize = 64;
const IDENTITY_BYTES_MAX: u64 = 64 * 1024;

const LOCK_FILE: &str = "lock";
/// A running node writes to this file to see whether its disk works. The content means nothing.
pub const PROBE_FILE: &str = "probe";
/// A new file system has this directory, for files that a repair finds.
const REPAIR_DIRECTORY: &str = "lost+found";
/// A directory with this file was restored while the old cluster ran. No node may start with it.
pub const TEST_RESTORE_FILE: &str = "test-restore";
const IDENTITY_FILE: &str = "identity";
pub(crate) const LOG_DIRECTORY: &str = "log";
pub(crate) const SNAPSHOT_DIRECTORY: &str = "snapshot";
pub(crate) const AUDIT_DIRECTORY: &str = "audit";

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct FoundingMember {
    /// Its id, never reused.
    #[n(0)]
    pub id: u64,
    /// Where other guard nodes reach it, `host:port`.
    #[n(1)]
    pub peer_address: String,
    /// Where signers and operators reach it, `host:port`.
    #[n(2)]
    pub client_address: String,
}

impl FoundingMember {
    /// The member as openraft's membership stores it. `ids_used_to` is the highest node ID that the cluster has used.
    pub fn node(&self, ids_used_to: u64) -> GuardNode {
        let FoundingMember { peer_address, client_address, .. } = self.clone();
        GuardNode { peer_address, client_address, ids_used_to }
    }
}

#[derive(Debug, Clone)]
pub struct FormatSpec {
    pub cluster_id: ClusterId,
    /// This node's id; one of the members'.
    pub node_id: u64,
    /// Random. It distinguishes this data from any other data of the same node.
    pub incarnation: u128,
    /// The founding members, including this node. Empty for a node that joins the cluster later.
    pub members: Vec<FoundingMember>,
}

/// The owner of a data directory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Identity {
    pub format_version: u32,
    pub cluster_id: ClusterId,
    pub node_id: u64,
    /// Random, made when the directory was formatted.
    pub incarnation: u128,
    /// The founding members of the cluster; empty if this node joined later. The current members are in the replicated
    /// state.
    pub founding_members: Vec<FoundingMember>,
    /// The rule version with which the new cluster begins. `None`: this node has joined later, or an older release has
    /// formatted it.
    pub first_rules: Option<u32>,
}

#[derive(Encode, Decode)]
struct IdentityRecord {
    #[n(0)]
    cluster_id: ClusterId,
    #[n(1)]
    node_id: u64,
    #[cbor(n(2), with = "minicbor::bytes")]
    incarnation: [u8; 16],
    #[n(3)]
    founding_members: Vec<FoundingMember>,
    /// Older releases skip it. `None` is not written.
    #[n(4)]
    first_rules: Option<u32>,
}

/// Why a directory was not formatted. Nothing in it changed.
#[derive(Debug, Error)]
pub enum FormatError {
    /// The directory is not empty. It may contain the state of a node.
    #[error(
        "{} is not empty (it contains {found}): format needs a new directory. If this node was formatted before, start it; if it lost its data, \
            replace it under a new ID",
        path.display()
    )]
    NotEmpty { path: PathBuf, found: String },
    #[error("node {node_id} is not in the members {members:?}; add a [[member]] section for it")]
    NotAMember { node_id: u64, members: Vec<u64> },
    /// Two members have the same ID, or there are too many.
    #[error("{count} members: each needs its own ID; the limit is {limit}")]
    UnsoundMembers { count: usize, limit: usize },
    #[error(transparent)]
    Options(#[from] WalOptionsError),
    #[error(transparent)]
    Lock(#[from] LockError),
    #[error(transparent)]
    Disk(#[from] DiskError),
}

/// Why a data directory does not open. Nothing in it changed.
#[derive(Debug, Error)]
pub enum IdentityError {
    #[error(
        "{} has no data of a node: if this node is new, run `interlock node format`. If it ran before, its data is lost: never format it under \
            its old ID, replace it with a new node",
        path.display()
    )]
    NotFormatted { path: PathBuf },
    #[error(
        "{} contains {found}, but no identity: an interrupted format, or a lost file. If this node never ran, delete everything in the directory and \
            format again; otherwise replace it with a new node",
        path.display()
    )]
    Incomplete { path: PathBuf, found: String },
    #[error("{source}. Replace this node with a new one")]
    Unreadable { source: ReadFileError },
    /// The identity file can be read, but its content is invalid.
    #[error("{} is damaged: {reason}. Replace this node with a new one", path.display())]
    Malformed { path: PathBuf, reason: String },
    #[error("{} has format {found}, but this release reads up to {known}; upgrade it", path.display())]
    NewerFormat { path: PathBuf, found: u32, known: u32 },
    #[error("{} contains the data of node {found}, but the configuration is for node {expected}", path.display())]
    OtherNode { path: PathBuf, found: u64, expected: u64 },
    #[error("{} contains the data of cluster {found}, but the configuration is for cluster {expected}", path.display())]
    OtherCluster { path: PathBuf, found: ClusterId, expected: ClusterId },
    #[error(transparent)]
    Lock(#[from] LockError),
    #[error(transparent)]
    Disk(#[from] DiskError),
}

/// The data directory that the configuration expects.
#[derive(Debug, Clone, Copy)]
pub struct Expected {
    pub node_id: u64,
    /// The cluster, if the configuration names it.
    pub cluster_id: Option<ClusterId>,
}

/// Creates a data directory. Its parent must exist. It is durable when this returns.
///
/// # Errors
/// If the directory is not empty, the members are invalid, or the device fails.
pub fn format(
    disk: &dyn Disk,
    path: &Path,
    spec: &FormatSpec,
    options: &WalOptions,
) -> Result<Identity, FormatError> {
    format_with(disk, path, spec, options, None, None)
}

/// Like [`format()`], with [`Identity::first_rules`].
pub fn format_with_rules(
    disk: &dyn Disk,
    path: &Path,
    spec: &FormatSpec,
    options: &WalOptions,
    first_rules: Option<u32>,
) -> Result<Identity, FormatError> {
    format_with(disk, path, spec, options, None, first_rules)
}

pub(crate) struct FirstSnapshot {
    pub(crate) last_log_id: LogId,
    pub(crate) encoded: Vec<u8>,
    /// Whether the directory gets a [`TEST_RESTORE_FILE`].
    pub(crate) is_test: bool,
}

/// Like [`format()`], but starts with a snapshot.
pub(crate) fn format_with(
    disk: &dyn Disk,
    path: &Path,
    spec: &FormatSpec,
    options: &WalOptions,
    first: Option<&FirstSnapshot>,
    first_rules: Option<u32>,
) -> Result<Identity, FormatError> {
    options.check()?;
    check_members(spec)?;
    match disk.create_dir(path) {
        Ok(()) => {}
        Err(error) if error.is_already_exists() => {}
        Err(error) => return Err(error.into()),
    }
    disk.sync_dir(interlock_disk::directory_of(path))?;
    let _lock = disk.lock(&path.join(LOCK_FILE))?;
    if let Some(found) = disk.list(path)?.into_iter().find(|name| may_be_node_data(disk, path, name)) {
        return Err(FormatError::NotEmpty { path: path.to_owned(), found });
    }
    for directory in [LOG_DIRECTORY, SNAPSHOT_DIRECTORY, AUDIT_DIRECTORY] {
        disk.create_dir(&path.join(directory))?;
    }
    disk.sync_dir(path)?;
    PeerBook::create(disk, path)?;
    wal::create_first_segment(disk, &path.join(LOG_DIRECTORY), Owner(spec.incarnation), options)?;
    if let Some(first) = first {
        let directory = path.join(SNAPSHOT_DIRECTORY);
        snapshot::create(disk, &directory, Some(&first.last_log_id), &first.encoded)?;
        // Before the identity, so that a crash leaves no directory that can start.
        if first.is_test {
            let text =
                b"Restored while the old cluster ran. A node that starts here can approve a double sign.\n";
            replace_file(disk, &path.join(TEST_RESTORE_FILE), text)?;
        }
    }
    let identity = Identity {
        format_version: FORMAT_VERSION,
        cluster_id: spec.cluster_id,
        node_id: spec.node_id,
        incarnation: spec.incarnation,
        founding_members: spec.members.clone(),
        first_rules,
    };
    replace_file(disk, &path.join(IDENTITY_FILE), &encode(&identity))?;
    Ok(identity)
}

/// Whether this directory entry may be the data of a node. `lost+found` counts only if it can be listed and has files:
/// most users may not read it.
fn may_be_node_data(disk: &dyn Disk, path: &Path, name: &str) -> bool {
    match name {
        LOCK_FILE | PROBE_FILE => false,
        REPAIR_DIRECTORY => disk.list(&path.join(name)).is_ok_and(|found| !found.is_empty()),
        _ => true,
    }
}

fn check_members(spec: &FormatSpec) -> Result<(), FormatError> {
    if spec.members.is_empty() {
        return Ok(());
    }
    let mut ids: Vec<u64> = spec.members.iter().map(|member| member.id).collect();
    ids.sort_unstable();
    if !ids.contains(&spec.node_id) {
        return Err(FormatError::NotAMember { node_id: spec.node_id, members: ids });
    }
    ids.dedup();
    if ids.len() != spec.members.len() || ids.len() > MEMBERS_MAX {
        return Err(FormatError::UnsoundMembers { count: spec.members.len(), limit: MEMBERS_MAX });
    }
    Ok(())
}

/// Locks a data directory and reads its identity.
pub(crate) fn open(
    disk: &dyn Disk,
    path: &Path,
    expected: Expected,
) -> Result<(Identity, DirectoryLock), IdentityError> {
    let names = match disk.list(path) {
        Ok(names) => names,
        Err(error) if error.is_not_found() => {
            return Err(IdentityError::NotFormatted { path: path.to_owned() });
        }
        Err(error) => return Err(error.into()),
    };
    if !names.iter().any(|name| name == IDENTITY_FILE) {
        return Err(match names.into_iter().find(|name| may_be_node_data(disk, path, name)) {
            Some(found) => IdentityError::Incomplete { path: path.to_owned(), found },
            None => IdentityError::NotFormatted { path: path.to_owned() },
        });
    }
    let lock = disk.lock(&path.join(LOCK_FILE))?;
    Ok((read_expected(disk, path, expected)?, lock))
}

/// Reads the identity of a directory without locking it, and compares it with the configuration.
///
/// # Errors
/// As [`read`], or if it is the directory of another node or cluster.
pub fn read_expected(disk: &dyn Disk, path: &Path, expected: Expected) -> Result<Identity, IdentityError> {
    let identity = read(disk, path)?;
    if identity.node_id != expected.node_id {
        let (found, expected) = (identity.node_id, expected.node_id);
        return Err(IdentityError::OtherNode { path: path.to_owned(), found, expected });
    }
    if let Some(expected) = expected.cluster_id.filter(|expected| *expected != identity.cluster_id) {
        let found = identity.cluster_id;
        return Err(IdentityError::OtherCluster { path: path.to_owned(), found, expected });
    }
    Ok(identity)
}

/// Reads the identity of a directory without locking it.
///
/// # Errors
/// If the directory is not formatted, damaged, or has a newer format.
pub fn read(disk: &dyn Disk, path: &Path) -> Result<Identity, IdentityError> {
    let file = path.join(IDENTITY_FILE);
    let body = match read_checked(disk, &file, IDENTITY_BYTES_MAX) {
        Ok(body) => body,
        Err(ReadFileError::Missing { .. }) => {
            return Err(IdentityError::NotFormatted { path: path.to_owned() });
        }
        Err(source) => return Err(IdentityError::Unreadable { source }),
    };
    let malformed = |reason: String| IdentityError::Malformed { path: file.clone(), reason };
    let (version, record) = body
        .split_first_chunk::<4>()
        .ok_or_else(|| malformed(format!("{} bytes are too few", body.len())))?;
    let format_version = u32::from_le_bytes(*version);
    if format_version > FORMAT_VERSION {
        return Err(IdentityError::NewerFormat {
            path: path.to_owned(),
            found: format_version,
            known: FORMAT_VERSION,
        });
    }
    let record: IdentityRecord = minicbor::decode(record).map_err(|error| malformed(error.to_string()))?;
    Ok(Identity {
        format_version,
        cluster_id: record.cluster_id,
        node_id: record.node_id,
        incarnation: u128::from_be_bytes(record.incarnation),
        founding_members: record.founding_members,
        first_rules: record.first_rules,
    })
}

fn encode(identity: &Identity) -> Vec<u8> {
    let record = IdentityRecord {
        cluster_id: identity.cluster_id,
        node_id: identity.node_id,
        incarnation: identity.incarnation.to_be_bytes(),
        founding_members: identity.founding_members.clone(),
        first_rules: identity.first_rules,
    };
    let mut bytes = identity.format_version.to_le_bytes().to_vec();
    minicbor::encode(&record, &mut bytes).expect("encoding integers and strings into memory cannot fail");
    checksummed(bytes)
}
