//! The file `revocations` in a data directory: the revocations that the node has loaded.
//!
//! The node refuses certificates by signed lists alone. These serial numbers are for backups, and for a restore from
//! this directory.
//! Invariant: a missing file means "unknown", because older releases wrote none. A damaged file is an error.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use interlock_disk::{Disk, DiskError, ReadFileError, checksummed, read_checked, replace_file};
use interlock_host::Mutex;
use thiserror::Error;

use crate::roster::Revocations;

const FILE: &str = "revocations";
const FORMAT_VERSION: u32 = 1;
/// Far above the lists of many CA files.
const FILE_BYTES_MAX: u64 = 64 * 1024 * 1024;

#[derive(Debug, Error)]
pub enum RevocationFileError {
    #[error("{problem}. Check that ca.pem has the newest revocation list, then remove {}", path.display())]
    Unusable { path: PathBuf, problem: String },
    #[error(transparent)]
    Disk(#[from] DiskError),
}

#[derive(Debug)]
pub struct RevocationFile {
    disk: Arc<dyn Disk>,
    path: PathBuf,
    stored: Mutex<Option<Revocations>>,
}

impl RevocationFile {
    /// Reads the file of this data directory, if it has one.
    pub fn open(disk: Arc<dyn Disk>, directory: &Path) -> Result<RevocationFile, RevocationFileError> {
        let path = directory.join(FILE);
        let unusable = |problem| RevocationFileError::Unusable { path: path.clone(), problem };
        let stored = match read_checked(disk.as_ref(), &path, FILE_BYTES_MAX) {
            Ok(body) => Some(decode(&body).map_err(unusable)?),
            Err(ReadFileError::Missing { .. }) => None,
            Err(ReadFileError::Disk(error)) => return Err(error.into()),
            Err(error) => return Err(unusable(error.to_string())),
        };
        Ok(RevocationFile { disk, path, stored: Mutex::new(stored) })
    }

    /// The content of the file. `None`: there is no file.
    pub fn stored(&self) -> Option<Revocations> {
        self.stored.lock().clone()
    }

    /// Adds these lists to the file. It is durable when this returns. Only one task may call this.
    /// After an error, the file has its old or its new content.
    pub fn record(&self, loaded: &Revocations) -> Result<(), DiskError> {
        let before = self.stored();
        let after = before.clone().unwrap_or_default().after_loading(loaded);
        if before.as_ref() != Some(&after) {
            let mut body = FORMAT_VERSION.to_le_bytes().to_vec();
            minicbor::encode(&after, &mut body).expect("integers and strings encode into memory");
            // Without the lock: a disk that hangs must not block the status of the node.
            replace_file(self.disk.as_ref(), &self.path, &checksummed(body))?;
            *self.stored.lock() = Some(after);
        }
        Ok(())
    }
}

fn decode(body: &[u8]) -> Result<Revocations, String> {
    let rest = body.strip_prefix(&FORMAT_VERSION.to_le_bytes());
    let rest = rest.ok_or("the stored revocations have the format of a newer release")?;
    minicbor::decode(rest).map_err(|error| format!("the stored revocations are damaged: {error}"))
}
