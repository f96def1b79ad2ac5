//! A guard node: Raft, services, sessions, and the failure detector.
//!
//! This crate turns the approval rules and the store into a server. It must not decide what may be signed
//! (`interlock-core` does), write durable data (`interlock-store` does) or contain private keys (guard nodes have
//! none). It enforces the server half of S2: an approval is answered only after it was committed and applied.

mod alarms;
mod api;
mod common;
pub mod config;
mod consensus;
mod data;
mod placement;
mod run;
mod sessions;
#[cfg(test)]
mod test_nodes;
#[cfg(test)]
mod test_services;
mod web;

pub use alarms::health::certificate as certificate_to_renew;
pub use alarms::leaderless::alarms_of_lost_cluster;
pub use alarms::webhook::{TestWebhookError, test_webhook};
pub use common::audit_wire::{
    audit_record_to_wire, describe_event, stored_record_from_wire, stored_record_to_wire,
};
pub use common::revocations::{RevocationCheck, RevocationError, check_revocations, inherit_revocations};
pub use config::NodeConfig;
pub use consensus::raft::founders_digest;
pub use data::{FormatError, format, format_on, format_to_join, format_to_join_on};
pub use interlock_telemetry::http::TokenError;
pub use run::{RunningNode, StartError, StopError, check_data, check_restart, check_start, start, start_on};
pub use web::http::set_help_pages;

/// Errors of a data directory. The command line reports each of them differently.
pub use interlock_store::identity::TEST_RESTORE_FILE;
pub use interlock_store::{
    Backup, BackupError, BackupFile, BackupLabel, BackupOrigin, BackupWriter, EventCoverage,
    FormatError as DirectoryError, IdentityError, RestoreError as RestoreDirectoryError, RestorePurpose,
    StoreOpenError, Survivor, SurvivorError,
};

/// The members and revocations in a backup, or in the data of a surviving node.
pub use interlock_store::{RevocationList, Revocations, Roster, RosterMember};

pub use data::{OpenAuditError, open_audit};
/// Reads the audit trail of a data directory without a running node. The command line checks and exports it.
pub use interlock_store::{AuditReader, AuditRecord, ChainCheck, ChainReport, EventPages, StoredRecord};
