//! The file in which a process keeps what it has learned: revocation lists, and a certificate with its key.
//!
//! The files of `[tls]` belong to the operator, and a service cannot write them. Without this file, a process has only
//! those, and learns the lists again. So a damaged file is reported, and stops nothing.

use interlock_disk::{
    Disk, DiskError, ReadFileError, RealDisk, Replace, checksummed, read_checked, replace_file,
    replace_shared_file,
};
use minicbor::{Decode, Encode};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use zeroize::{Zeroize as _, Zeroizing};

/// The name of the file in a state directory. It can contain private keys.
pub const KEPT_FILE: &str = "certificates";
/// Far above the lists of many CAs.
const BYTES_MAX: u64 = 64 * 1024 * 1024;

/// The texts are PEM. An empty one is absent.
#[derive(Clone, PartialEq, Default, Encode, Decode)]
pub(crate) struct Kept {
    /// In DER. Those of a CA that is no longer trusted stay, because an old file brings that CA back.
    #[n(0)]
    pub(crate) lists: Vec<Vec<u8>>,
    #[n(1)]
    pub(crate) certificate: String,
    #[n(2)]
    pub(crate) key: String,
    /// The key for which a certificate is requested.
    #[n(3)]
    pub(crate) next_key: String,
    /// Of the certificate that the files had when `certificate` arrived.
    #[n(4)]
    pub(crate) replaced_serial: String,
}

impl Drop for Kept {
    fn drop(&mut self) {
        self.key.zeroize();
        self.next_key.zeroize();
    }
}

#[derive(Debug, Clone)]
pub struct KeptFile {
    disk: Arc<dyn Disk>,
    path: PathBuf,
    replace: Replace,
}

impl KeptFile {
    /// The file of a guard node, a signer or an agent.
    pub fn of_service(state_dir: &Path) -> Self {
        Self { disk: Arc::new(RealDisk), path: state_dir.join(KEPT_FILE), replace: replace_file }
    }

    /// The file of an operator's configuration. It has only lists.
    pub fn beside(configuration: &Path) -> Self {
        Self {
            disk: Arc::new(RealDisk),
            path: configuration.with_added_extension("revoked"),
            replace: replace_shared_file,
        }
    }

    #[must_use]
    pub fn on(self, disk: Arc<dyn Disk>) -> Self {
        Self { disk, ..self }
    }

    pub(crate) fn read(&self) -> Result<Kept, String> {
        match read_checked(&*self.disk, &self.path, BYTES_MAX).map(Zeroizing::new) {
            Ok(bytes) => minicbor::decode(&bytes).map_err(|_| format!("{} is damaged", self.path.display())),
            Err(ReadFileError::Missing { .. }) => Ok(Kept::default()),
            Err(error) => Err(error.to_string()),
        }
    }

    pub(crate) fn write(&self, kept: &Kept) -> Result<(), DiskError> {
        let Ok(bytes) = minicbor::to_vec(kept) else { unreachable!("writing to memory cannot fail") };
        (self.replace)(&*self.disk, &self.path, &Zeroizing::new(checksummed(bytes)))
    }
}
