//! Why certificates cannot be used.

use crate::damage::RESTORE;
use crate::owner::OwnerError;
use interlock_proto::{Identity, IdentityError};
use std::io;
use std::path::PathBuf;

/// Why the certificates cannot be used. Each error names the file, and `what` says which of the files it is.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    #[error("cannot read the {what} {}: {source}; create it with `interlock pki issue`, or correct [tls]", path.display())]
    Read { what: &'static str, path: PathBuf, source: io::Error },
    #[error("the {what} {} is not a PEM file with a {expected}: correct [tls], or issue a new one", path.display())]
    NotPem { what: &'static str, path: PathBuf, expected: &'static str },
    /// Users other than the owner and the group can access a private key.
    #[error(
        "the private key {} has permissions {mode:04o}, so other users can read or change it: run `chmod 600 {}`",
        path.display(), interlock_proto::word(path.display())
    )]
    Permissions { path: PathBuf, mode: u32 },
    /// A certificate or a revocation list cannot be parsed.
    #[error("malformed {what} {}: {reason}; {}", path.display(), remedy_for(what))]
    Malformed { what: &'static str, path: PathBuf, reason: String },
    #[error("the certificate {} has no identity: {source}; issue it with `interlock pki issue`", path.display())]
    Identity { path: PathBuf, source: IdentityError },
    #[error("{} belongs to {found}, but this is {expected}: use the certificate of {expected}", path.display())]
    WrongOwner { path: PathBuf, found: Identity, expected: Identity },
    /// Certificate, key and CA do not match.
    #[error("unusable certificate {}: {reason}; correct [tls], or issue a new one", path.display())]
    Unusable { path: PathBuf, reason: String },
    /// A test connection with itself failed, so other connections would fail too. `reason` also says what to do.
    #[error("the certificate {} does not work as a {role}: {reason}", path.display())]
    DoesNotConnect { path: PathBuf, role: &'static str, reason: String },
    #[error("no CA in {} signed the revocation list in this file; {}", path.display(), RESTORE)]
    ForeignList { path: PathBuf },
    #[error("cannot keep revocations and certificates for the next start: {0}; make the directory writable")]
    NotKept(interlock_disk::DiskError),
}

/// A new certificate does not repair the file of the CAs.
fn remedy_for(what: &str) -> &'static str {
    if what == "certificate" { "issue a new one" } else { RESTORE }
}

impl TlsError {
    pub(crate) fn of_owner(path: &std::path::Path, error: OwnerError) -> Self {
        let path = path.to_owned();
        match error {
            OwnerError::Malformed(reason) => Self::Malformed { what: "certificate", path, reason },
            OwnerError::NoName => {
                Self::Malformed { what: "certificate", path, reason: "it has no DNS name".to_owned() }
            }
            OwnerError::NotOurs(source) => Self::Identity { path, source },
        }
    }
}
