//! The lock that prevents a second process from using a data directory.

use std::fmt::Debug;
use std::path::PathBuf;

use thiserror::Error;

use crate::DiskError;

/// A lock. Dropping it releases it. The system also releases it when the process dies.
#[derive(Debug)]
pub struct DirectoryLock {
    /// The locked file, or its counterpart in a simulation.
    pub(crate) _held: Box<dyn Debug + Send + Sync>,
}

#[derive(Debug, Error)]
pub enum LockError {
    /// Another process uses the directory, or this process locks it twice.
    #[error(
        "{} is locked by {holder}: only one process may use a data directory; stop the other one first",
        path.display()
    )]
    Held {
        path: PathBuf,
        /// The text that the holder wrote into the lock file.
        holder: String,
    },
    #[error(transparent)]
    Disk(#[from] DiskError),
}
