//! Opens all data of a guard node.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use interlock_disk::{Disk, DiskError};
use thiserror::Error;

use crate::audit::{AuditOptions, AuditOptionsError, AuditReader, AuditTrail, SyncedEnd};
use crate::divergence::DivergenceMark;
use crate::event_pages::EventPages;
use crate::fatal::{Fatal, FatalHook};
use crate::flushed::Flushed;
use crate::identity::{
    self, AUDIT_DIRECTORY, Expected, Identity, IdentityError, LOG_DIRECTORY, SNAPSHOT_DIRECTORY,
};
use crate::log_store::LogStore;
use crate::peers::{PeerBook, PeerBookError};
use crate::revocation_file::{RevocationFile, RevocationFileError};
use crate::snapshot::{SnapshotFiles, SnapshotInbox, SnapshotOpenError};
use crate::state_machine::{StateHandle, StateMachine};
use crate::types::{LogId, reach_text};
use crate::wal::{Owner, WalOpenError, WalOptions, WalOptionsError};

#[derive(Debug, Clone)]
pub struct StoreOptions {
    pub wal: WalOptions,
    pub audit: AuditOptions,
    /// Called if a write or a sync fails. In a real process, this is [`FatalHook::stop_process`].
    pub on_fatal: FatalHook,
}

impl StoreOptions {
    pub fn new(on_fatal: FatalHook) -> StoreOptions {
        StoreOptions { wal: WalOptions::default(), audit: AuditOptions::default(), on_fatal }
    }
}

/// An open data directory. It stays locked until all parts are dropped.
#[derive(Debug)]
pub struct Store {
    pub identity: Identity,
    /// For openraft.
    pub log: LogStore,
    /// For openraft.
    pub machine: StateMachine,
    pub state: StateHandle,
    pub audit: AuditReader,
    /// Checks the messages of peers.
    pub peers: PeerBook,
    /// The mark of this node's disk, to send to peers.
    pub flushed: Flushed,
    pub inbox: SnapshotInbox,
    pub divergence: DivergenceMark,
    pub revocations: Arc<RevocationFile>,
}

#[derive(Debug, Error)]
pub enum StoreOpenError {
    #[error(transparent)]
    Identity(#[from] IdentityError),
    #[error(
        "{} contains the data of a diverged node: {finding}. It cannot start again: replace it with a new node, and keep the directory for analysis",
        path.display()
    )]
    Diverged { path: PathBuf, finding: String },
    #[error(transparent)]
    Options(#[from] WalOptionsError),
    #[error(transparent)]
    AuditOptions(#[from] AuditOptionsError),
    #[error(transparent)]
    Log(#[from] WalOpenError),
    #[error(transparent)]
    Snapshot(#[from] SnapshotOpenError),
    /// The log was purged because of a snapshot that is now missing.
    #[error(
        "a snapshot is missing: the log of {} starts after {purged}, but the newest snapshot ends at {}. \
         Replace this node with a new one",
        path.display(), reach_text(snapshot.as_ref())
    )]
    SnapshotMissing { path: PathBuf, purged: LogId, snapshot: Option<LogId> },
    #[error(transparent)]
    Peers(#[from] PeerBookError),
    #[error(transparent)]
    Revocations(#[from] RevocationFileError),
    #[error("cannot start a thread: {0}")]
    Thread(std::io::Error),
    /// The audit trail or the device failed.
    #[error(transparent)]
    Disk(#[from] DiskError),
}

impl Store {
    /// Opens a formatted data directory, and locks it.
    ///
    /// # Errors
    /// If the directory is not formatted, is locked, belongs to another node or cluster, or has a newer format. Also if
    /// any durable data cannot be read. Missing files are never created.
    pub fn open(
        disk: Arc<dyn Disk>,
        path: &Path,
        expected: Expected,
        options: &StoreOptions,
    ) -> Result<Store, StoreOpenError> {
        options.wal.check()?;
        options.audit.check()?;
        let (identity, lock) = identity::open(disk.as_ref(), path, expected)?;
        let lock = Arc::new(lock);
        // A process may have died between a rename and its sync. A power cut could still undo that rename, but the code
        // below depends on the name. Log and snapshots sync their own directories.
        disk.sync_dir(path)?;
        if let Some(finding) = DivergenceMark::diverged(disk.as_ref(), path)? {
            return Err(StoreOpenError::Diverged { path: path.to_owned(), finding });
        }
        let peers = PeerBook::open(Arc::clone(&disk), path)?;
        let revocations = Arc::new(RevocationFile::open(Arc::clone(&disk), path)?);
        let fatal = Fatal::new(options.on_fatal.clone());
        let divergence = DivergenceMark::open(Arc::clone(&disk), path, fatal.clone())?;
        let (snapshots, state) =
            SnapshotFiles::open(Arc::clone(&disk), path.join(SNAPSHOT_DIRECTORY), identity.cluster_id)?;
        let log = LogStore::open(
            Arc::clone(&disk),
            path.join(LOG_DIRECTORY),
            Owner(identity.incarnation),
            &options.wal,
            fatal.clone(),
            Arc::clone(&lock),
        )?;
        let snapshot = snapshots.current().and_then(|current| current.meta.last_log_id);
        if let Some(purged) =
            log.purged().filter(|purged| Some(purged.index()) > snapshot.map(|id| id.index()))
        {
            return Err(StoreOpenError::SnapshotMissing { path: path.to_owned(), purged, snapshot });
        }
        let inbox = SnapshotInbox::new(Arc::clone(&disk), path.join(SNAPSHOT_DIRECTORY));
        let synced = snapshot.zip(state.as_ref());
        let synced =
            synced.map(|(id, state)| SyncedEnd { log_index: id.index(), chain: state.audit_chain() });
        let pages = Arc::new(EventPages::new(Arc::clone(&disk), path));
        let trail =
            AuditTrail::open(disk, path.join(AUDIT_DIRECTORY), &options.audit, synced, fatal.clone())?;
        let audited = trail.last_at_open.map(|last| last.log_index);
        if audited < snapshot.map(|id| id.index()) {
            tracing::info!(?audited, ?snapshot, "the audit trail may lack entries that came in a snapshot");
        }
        let audit = trail.reader();
        let timing = options.wal.timing.clone();
        let machine =
            StateMachine::new(identity.cluster_id, snapshots, state, (trail, pages), fatal, timing, lock)
                .map_err(StoreOpenError::Thread)?;
        let (flushed, state) = (log.flushed(), machine.handle());
        Ok(Store { identity, log, state, machine, audit, peers, flushed, inbox, divergence, revocations })
    }
}
