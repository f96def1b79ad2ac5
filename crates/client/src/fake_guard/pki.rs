//! Certificates for the fake guard nodes and their clients, in a temporary directory.

use crate::config::TlsFiles;
use interlock_proto::{Identity, Role};
use interlock_tls::test_ca::CaDirectory;

/// A CA. Its files exist as long as this value.
pub struct Pki {
    ca: CaDirectory,
    _directory: tempfile::TempDir,
}

impl Pki {
    #[allow(clippy::new_without_default)]
    pub fn new() -> Self {
        let directory = tempfile::tempdir().unwrap();
        Self { ca: CaDirectory::new(directory.path()), _directory: directory }
    }

    pub fn ca_pem(&self) -> String {
        self.ca.authority.issuer.pem()
    }

    /// Issues a certificate. Returns certificate and key as PEM.
    pub fn issue(&self, identity: &Identity) -> (String, String) {
        let issued = self.ca.authority.sign(&[&identity.dns_name()], |_| {});
        (issued.certificate.pem(), issued.key.serialize_pem())
    }

    /// Writes the files of a client.
    pub fn files(&self, name: &str, role: Role) -> TlsFiles {
        let issued = self.ca.authority.sign(&[&Identity::new(name, role).unwrap().dns_name()], |_| {});
        self.ca.write(&format!("{role}-{name}"), &issued)
    }
}
