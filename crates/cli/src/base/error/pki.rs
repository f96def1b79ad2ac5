//! Why a certificate cannot be read, issued or revoked.

use crate::base::new_files::NewFileError;
use interlock_command::error::codes::{self, Code};
use interlock_proto::IdentityError;
use interlock_tls::{RenewalError, RequestError};
use std::io;
use std::path::{Path, PathBuf};

#[derive(Debug, thiserror::Error)]
pub enum PkiError {
    #[error(transparent)]
    Identity(#[from] IdentityError),
    #[error("{0:?} is not a node ID: use the number in node_id of its node.toml")]
    NodeId(String),
    #[error("cannot read {}: {source}", path.display())]
    Read { path: PathBuf, source: io::Error },
    #[error("{}: not usable as a CA: {problem}", path.display())]
    Authority { path: PathBuf, problem: &'static str },
    #[error("{} contains no certificate {what}", directory.display())]
    NoSuchCertificate { directory: PathBuf, what: String },
    #[error("{}: not readable as certificates: {reason}", path.display())]
    Unreadable { path: PathBuf, reason: String },
    #[error("{} contains {count} CAs: revoke with the tools of the CA that issued the certificate",
        path.display())]
    ManyAuthorities { path: PathBuf, count: usize },
    #[error("{} is the certificate of a CA: remove it from every ca.pem instead", path.display())]
    IsAuthority { path: PathBuf },
    #[error("{0:?} is not a serial number: use the hex digits that `pki show` prints")]
    Serial(String),
    #[error("{}: {source}", path.display())]
    Request { path: PathBuf, source: Box<RequestError> },
    #[error(transparent)]
    NewRequest(Box<RenewalError>),
    #[error("the program {} has not signed: {reason}", path.display())]
    Program { path: PathBuf, reason: String },
    #[error("cannot create a certificate: {0}")]
    Make(#[from] rcgen::Error),
    #[error("the operating system gives no random bytes: {0}")]
    Random(String),
    #[error("cannot create the directory {}: {source}", path.display())]
    Directory { path: PathBuf, source: io::Error },
    #[error(transparent)]
    Write(#[from] NewFileError),
}

impl PkiError {
    pub(crate) fn new_request(error: impl Into<RenewalError>) -> Self {
        Self::NewRequest(Box::new(error.into()))
    }

    pub(crate) fn unreadable(path: &Path, reason: impl ToString) -> Self {
        Self::Unreadable { path: path.to_owned(), reason: reason.to_string() }
    }

    pub(crate) fn code(&self) -> &'static Code {
        match self {
            Self::Identity(_) | Self::NodeId(_) | Self::Serial(_) => &codes::BAD_ARGUMENT,
            Self::NoSuchCertificate { .. } | Self::IsAuthority { .. } => &codes::NO_SUCH_CERTIFICATE,
            Self::Read { .. }
            | Self::Authority { .. }
            | Self::Unreadable { .. }
            | Self::ManyAuthorities { .. } => &codes::PKI_UNUSABLE,
            Self::Request { .. } => &codes::INPUT_FILE_WRONG,
            Self::NewRequest(_) => &codes::CERTIFICATES_UNUSABLE,
            Self::Program { .. } => &codes::CERTIFICATES_PENDING,
            Self::Write(NewFileError::Exists { .. }) => &codes::PKI_EXISTS,
            Self::Make(_) | Self::Random(_) | Self::Directory { .. } | Self::Write(_) => &codes::WRITE_FAILED,
        }
    }
}
