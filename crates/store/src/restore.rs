//! Creates the data directory for the first node of a restored cluster, and reads the directory of a dead node.
//!
//! Invariants (S4, S6):
//! - A restored directory belongs to a new cluster.
//! - It starts with one voter and a snapshot, so it neither creates an empty cluster nor waits for another node.
//! - A dead node's directory is only read. Everything in its log counts, even if the node did not know that it was
//!   committed: the other nodes may have acknowledged an approval there.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use interlock_core::State;
use interlock_core::book::NotUnderstood;
use interlock_disk::{DirectoryLock, Disk, DiskError, LockError, read_all};
use openraft::RaftLogReader as _;
use openraft::storage::RaftLogStorage as _;
use thiserror::Error;

use crate::divergence::DivergenceMark;
use crate::event_pages::EventPages;
use crate::fatal::{Fatal, FatalHook};
use crate::identity::{
    self, Expected, FirstSnapshot, FormatError, FormatSpec, FoundingMember, Identity, IdentityError,
    LOG_DIRECTORY, SNAPSHOT_DIRECTORY,
};
use crate::log_store::LogStore;
use crate::revocation_file::{RevocationFile, RevocationFileError};
use crate::roster::Roster;
use crate::snapshot::{self, SnapshotError, SnapshotFiles, SnapshotOpenError};
use crate::state_machine::apply_batch;
use crate::types::{LeaderId, LogId, Membership, Payload, SnapshotMeta, StoredMembership};
use crate::wal::{Owner, WalOpenError, WalOptions};

/// Log index of a restored cluster's first snapshot. Not 0, where a new cluster starts.
pub const FIRST_INDEX: u64 = 1;
/// Largest file that is copied from a data directory.
const FILE_BYTES_MAX: u64 = snapshot::SNAPSHOT_BYTES_MAX;

/// Why no data directory was created.
#[derive(Debug, Error)]
pub enum RestoreError {
    #[error(transparent)]
    Format(#[from] FormatError),
    #[error(transparent)]
    Snapshot(#[from] SnapshotError),
}

/// What a restored data directory is good for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RestorePurpose {
    Recovery,
    /// It only proves that the old data can be restored. It is marked, so that no node starts with it.
    Test,
}

/// Creates the data directory for the first node of a restored cluster, its only voter. It is durable when this
/// returns.
///
/// # Errors
/// If the directory is not empty, or the device fails.
pub fn restore(
    purpose: RestorePurpose,
    disk: &dyn Disk,
    path: &Path,
    node: FoundingMember,
    incarnation: u128,
    state: &State,
    options: &WalOptions,
) -> Result<Identity, RestoreError> {
    let node_id = node.id;
    let log_id = LogId::new(LeaderId { term: 0, node_id }, FIRST_INDEX);
    let nodes = BTreeMap::from([(node_id, node.node(node_id))]);
    let membership = Membership::new(vec![BTreeSet::from([node_id])], nodes)
        .expect("a membership of one voter whose address is known is sound");
    let last_membership = StoredMembership::new(Some(log_id), membership);
    let meta = SnapshotMeta { last_log_id: Some(log_id), last_membership };
    let encoded = snapshot::encode(&meta, state, 0)?;
    let spec = FormatSpec { cluster_id: state.cluster(), node_id, incarnation, members: vec![node] };
    let first = FirstSnapshot { last_log_id: log_id, encoded, is_test: purpose == RestorePurpose::Test };
    Ok(identity::format_with(disk, path, &spec, options, Some(&first), None)?)
}

/// The data of a dead node.
#[derive(Debug)]
pub struct Survivor {
    pub identity: Identity,
    /// The state after applying the whole log.
    pub state: State,
    /// The newest log entry. If the log is empty, the newest entry in the snapshot.
    pub last: Option<LogId>,
    /// Why its state is unconfirmed: nodes had different states, and no majority decided which was right.
    pub doubt: Option<String>,
    /// The newest members in its log, and the revocations that it has loaded.
    pub roster: Roster,
    /// Those of its directory, and those that its log has filled. Only for reading.
    pub event_pages: EventPages,
}

/// Why a dead node's directory was not read. Nothing in it changed.
#[derive(Debug, Error)]
pub enum SurvivorError {
    #[error(transparent)]
    Identity(#[from] IdentityError),
    /// Another process uses the directory, so the node is still running.
    #[error(transparent)]
    Lock(#[from] LockError),
    #[error(transparent)]
    Snapshot(#[from] SnapshotOpenError),
    #[error(transparent)]
    Log(#[from] WalOpenError),
    #[error(transparent)]
    Revocations(#[from] RevocationFileError),
    #[error("cannot read the log: {0}")]
    Entry(std::io::Error),
    #[error(
        "entries are missing: the log starts at entry {first}, but the snapshot ends at entry {}",
        needed.unwrap_or(0)
    )]
    Gap { first: u64, needed: Option<u64> },
    /// The log has a command of a later release.
    #[error(transparent)]
    NotUnderstood(#[from] NotUnderstood),
    #[error("this node diverged, so its data is wrong: {finding}. Use the data of another node, or a backup")]
    Diverged { finding: String },
    /// The device failed, or the directory for the copy already exists.
    #[error(transparent)]
    Disk(#[from] DiskError),
}

/// Reads the data of a dead node from a copy at `copy`. This path must not exist yet, and the caller removes it. The
/// original directory stays locked while it is copied.
///
/// # Errors
/// If the node is still running, or durable data cannot be read.
pub async fn read_survivor(disk: Arc<dyn Disk>, path: &Path, copy: &Path) -> Result<Survivor, SurvivorError> {
    let found = identity::read(disk.as_ref(), path)?;
    let expected = Expected { node_id: found.node_id, cluster_id: Some(found.cluster_id) };
    let (identity, lock) = identity::open(disk.as_ref(), path, expected)?;
    if let Some(finding) = DivergenceMark::diverged(disk.as_ref(), path)? {
        return Err(SurvivorError::Diverged { finding });
    }
    let doubt = DivergenceMark::doubted(disk.as_ref(), path)?;
    let revocations = RevocationFile::open(Arc::clone(&disk), path)?.stored();
    copy_data(disk.as_ref(), path, copy)?;
    let (snapshots, state) =
        SnapshotFiles::open(Arc::clone(&disk), copy.join(SNAPSHOT_DIRECTORY), identity.cluster_id)?;
    let covered = snapshots.current().and_then(|current| current.meta.last_log_id);
    let members = snapshots.current().map(|current| current.meta.last_membership.membership().clone());
    let mut members = members.unwrap_or_default();
    let state = state.unwrap_or_else(|| State::genesis(identity.cluster_id));
    let pages = EventPages::new(Arc::clone(&disk), path);
    let mut log = open_log(disk, &identity, copy.join(LOG_DIRECTORY), lock)?;
    let (state, last) = replay(&mut log, state, &mut members, covered, &pages).await?;
    Ok(Survivor {
        identity,
        state,
        last,
        doubt,
        roster: Roster::of(&members, revocations),
        event_pages: pages,
    })
}

fn copy_data(disk: &dyn Disk, from: &Path, to: &Path) -> Result<(), DiskError> {
    disk.create_dir(to)?;
    for directory in [LOG_DIRECTORY, SNAPSHOT_DIRECTORY] {
        disk.create_dir(&to.join(directory))?;
        for name in disk.list(&from.join(directory))? {
            let bytes = read_all(disk, &from.join(directory).join(&name), FILE_BYTES_MAX)?;
            disk.create(&to.join(directory).join(&name))?.write_at(0, &bytes)?;
        }
    }
    Ok(())
}

fn open_log(
    disk: Arc<dyn Disk>,
    identity: &Identity,
    directory: PathBuf,
    lock: DirectoryLock,
) -> Result<LogStore, SurvivorError> {
    // This is a copy, so a failed write is only an error of this command. It must not stop the process.
    let fatal = Fatal::new(FatalHook::new(|_| {}));
    let options = WalOptions { prepare_ahead: false, ..WalOptions::default() };
    let owner = Owner(identity.incarnation);
    Ok(LogStore::open(disk, directory, owner, &options, fatal, Arc::new(lock))?)
}

/// Applies all entries after `covered`, whether committed or not.
async fn replay(
    log: &mut LogStore,
    mut state: State,
    members: &mut Membership,
    covered: Option<LogId>,
    pages: &EventPages,
) -> Result<(State, Option<LogId>), SurvivorError> {
    let held = log.get_log_state().await.map_err(SurvivorError::Entry)?;
    let purged = held.last_purged_log_id;
    if purged.map(|id| id.index()) > covered.map(|id| id.index()) {
        let first = purged.map_or(0, |id| id.index() + 1);
        return Err(SurvivorError::Gap { first, needed: covered.map(|id| id.index()) });
    }
    let first = covered.map_or(0, |id| id.index() + 1);
    let mut reader = log.get_log_reader().await;
    let entries = reader.try_get_log_entries(first..).await.map_err(SurvivorError::Entry)?;
    let mut last = covered;
    for entry in entries {
        last = Some(entry.log_id);
        if let Payload::Membership(changed) = &entry.payload {
            members.clone_from(changed);
        }
        let Payload::Normal(batch) = entry.payload else { continue };
        apply_batch(&mut state, entry.log_id, batch, pages)?;
    }
    Ok((state, last))
}
