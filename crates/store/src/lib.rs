//! The data of a guard node: write-ahead log, snapshots, audit segments with their index, and event pages.
//!
//! Only this crate and `node` use openraft, and only this crate uses sled. Every durable byte goes through
//! `interlock-disk`. Invariant (S5): nothing is acknowledged before it is synced. A failed write is never retried: it
//! stops the process.
//!
//! After a crash, a file can look complete although a power cut would still remove it. So each start syncs the data
//! directory before it uses a name in it. It also rewrites the log and audit records after the newest snapshot. Audit
//! records are synced before another node's snapshot removes their log entries.

pub mod audit;
pub mod backup;
pub mod batch;
mod canonical;
mod chain_history;
pub mod codec;
mod divergence;
mod event_pages;
pub mod fatal;
pub mod flushed;
pub mod identity;
mod log_store;
mod log_view;
pub mod pause;
pub mod peers;
mod peers_format;
mod reading;
mod restore;
mod revocation_file;
mod roster;
mod shadow;
pub mod snapshot;
pub mod state_machine;
mod store;
mod subscription;
mod timing;
pub mod types;
pub mod wal;

#[cfg(test)]
mod tests;

pub use audit::{
    AuditOptions, AuditOptionsError, AuditPage, AuditReader, AuditRecord, AuditSummary, Break, ChainCheck,
    ChainReport, Gap, IndexStatus, StoredRecord,
};
pub use backup::{Backup, BackupError, BackupFile, BackupLabel, BackupOrigin, BackupWriter};
pub use batch::{Batch, BatchError};
pub use chain_history::{CHAIN_HISTORY_ENTRIES, ChainHistory};
pub use divergence::DivergenceMark;
pub use event_pages::{EventCoverage, EventPages};
pub use fatal::{EXIT_DIVERGED, EXIT_STORAGE_FAILED, EXIT_TOO_OLD, FatalError, FatalHook};
pub use flushed::{Flushed, Mark};
pub use identity::{Expected, FormatError, FormatSpec, FoundingMember, Identity, IdentityError, format};
pub use interlock_disk::{Disk, DiskError, RealDisk};
pub use log_store::{LogReader, LogStore};
pub use peers::{PeerBook, PeerBookError, PeerMark, PeerRefused, Presence};
pub use reading::assert_no_state_is_read;
pub use restore::{
    FIRST_INDEX, RestoreError, RestorePurpose, Survivor, SurvivorError, read_survivor, restore,
};
pub use revocation_file::{RevocationFile, RevocationFileError};
pub use roster::{RevocationList, Revocations, Roster, RosterMember};
pub use snapshot::{SnapshotData, SnapshotError, SnapshotInbox, TransferError, TransferId};
pub use state_machine::{Applied, AppliedEntry, SnapshotBuilder, StateHandle, StateMachine};
pub use store::{Store, StoreOpenError, StoreOptions};
pub use subscription::Subscription;
pub use timing::{Timing, TimingHook};
pub use types::{
    Entry, GuardNode, LeaderId, LogId, Membership, Payload, Raft, Snapshot, SnapshotMeta, StoredMembership,
    TypeConfig, Verdicts, Vote,
};
pub use wal::WalOptions;
