//! The three files of a `[tls]` section.

use crate::error::TlsError;
use crate::kept::KeptFile;
use crate::material::TlsMaterial;
use crate::trust::Trust;
use interlock_document as document;
use interlock_host::credentials;
use serde::Deserialize;
use std::io::ErrorKind;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use zeroize::Zeroizing;

/// Largest file that is read, in bytes. A bundle with a revocation list of several thousand entries fits.
const PEM_FILE_MAX_BYTES: u64 = 1024 * 1024;
/// Permission bits that a private key's file must not have: any access for others, or more than reading for the group.
const KEY_MODE_FORBIDDEN: u32 = 0o037;

/// Section `[tls]`: the paths of the certificates.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TlsFiles {
    /// Everything that is trusted: the CAs that sign the certificates of this installation, and their revocation lists.
    pub ca: PathBuf,
    /// Our certificate, followed by any intermediate certificates.
    pub cert: PathBuf,
    pub key: PathBuf,
}

/// The content of the files, all read at the same time.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Contents {
    pub(crate) ca: Vec<u8>,
    pub(crate) cert: Vec<u8>,
    pub(crate) key: Zeroizing<String>,
}

impl TlsFiles {
    /// The same files with resolved paths. Relative paths start in `directory`, where the configuration file is.
    /// Credentials of systemd have their own directory.
    pub fn relative_to(&self, directory: &Path) -> Self {
        let resolve = |path| credentials::resolve(directory, path);
        Self { ca: resolve(&self.ca), cert: resolve(&self.cert), key: resolve(&self.key) }
    }

    /// Reads and checks the three files.
    pub fn load(&self) -> Result<TlsMaterial, TlsError> {
        TlsMaterial::load(self.clone(), None)
    }

    /// Like [`Self::load`], with the revocations and the renewed certificate that this file keeps. It writes nothing.
    pub fn load_with(&self, kept: KeptFile) -> Result<TlsMaterial, TlsError> {
        TlsMaterial::load(self.clone(), Some(kept))
    }

    /// Reads only the CA file, and adds these lists in DER.
    pub fn trust(&self, lists: &[Vec<u8>]) -> Result<Trust, TlsError> {
        Trust::parse(&self.ca, &self.read_ca()?, lists)
    }

    pub(crate) fn read_ca(&self) -> Result<Vec<u8>, TlsError> {
        let (ca, _) = read_pem("CA certificate", &self.ca, "CERTIFICATE")?;
        Ok(ca.as_bytes().to_vec())
    }

    pub(crate) fn read(&self) -> Result<Contents, TlsError> {
        let ca = self.read_ca()?;
        let (cert, _) = read_pem("certificate", &self.cert, "CERTIFICATE")?;
        let (key, mode) = read_pem("private key", &self.key, "PRIVATE KEY")?;
        if mode & KEY_MODE_FORBIDDEN != 0 {
            return Err(TlsError::Permissions { path: self.key.clone(), mode });
        }
        Ok(Contents { ca, cert: cert.as_bytes().to_vec(), key })
    }
}

/// The text of a file, and its permission bits.
fn read_pem(
    what: &'static str,
    path: &Path,
    label: &'static str,
) -> Result<(Zeroizing<String>, u32), TlsError> {
    let failed = |source| TlsError::Read { what, path: path.to_owned(), source };
    let file = document::open(path).map_err(failed)?;
    let mode = file.metadata().map_err(failed)?.permissions().mode() & 0o777;
    let text = document::read_opened(&file, PEM_FILE_MAX_BYTES).map_err(|source| match source.kind() {
        // A file that is being copied can have zero bytes. So this is no lasting error of the configuration.
        ErrorKind::InvalidData => {
            TlsError::Malformed { what, path: path.to_owned(), reason: format!("it is not PEM: {source}") }
        }
        _ => failed(source),
    })?;

    // The label of a private key may start with its type, as in "EC PRIVATE KEY".
    let found = text.lines().any(|line| {
        let inner = line.trim_ascii().strip_prefix("-----BEGIN ");
        let inner = inner.and_then(|rest| rest.strip_suffix("-----"));
        inner.is_some_and(|inner| inner.ends_with(label))
    });
    if found {
        Ok((text, mode))
    } else {
        Err(TlsError::NotPem { what, path: path.to_owned(), expected: label })
    }
}
