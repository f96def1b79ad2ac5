//! Creates and reads data directories without a running node.

mod disk_probe;
mod format;

pub(crate) use disk_probe::DiskProbe;
pub use format::{FormatError, format, format_on, format_to_join, format_to_join_on};

use interlock_disk::{DiskError, RealDisk};
use interlock_store::{AuditReader, IdentityError, identity};
use std::path::Path;
use std::sync::Arc;

#[derive(Debug, thiserror::Error)]
pub enum OpenAuditError {
    #[error(transparent)]
    Identity(#[from] IdentityError),
    #[error(transparent)]
    Disk(#[from] DiskError),
}

/// Opens the audit trail of a data directory. It locks and changes nothing, so a node may run on the directory.
pub fn open_audit(data: &Path) -> Result<AuditReader, OpenAuditError> {
    identity::read(&RealDisk, data)?;
    Ok(AuditReader::of_directory(Arc::new(RealDisk), data)?)
}
