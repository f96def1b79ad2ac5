//! Plain words for damaged files. The errors of the libraries have names of Rust types and lists of bytes.

use tokio_rustls::rustls::Error;
use tokio_rustls::rustls::pki_types::pem;

/// The remedy for any damaged file.
pub(crate) const RESTORE: &str = "restore the file from a good copy";
pub(crate) const CERTIFICATE: &str = "the content of a certificate is damaged";
pub(crate) const LIST: &str = "the content of a revocation list is damaged";

pub(crate) fn of_pem(error: &pem::Error) -> String {
    match error {
        pem::Error::MissingSectionEnd { .. } => "a block has no END line, so the file is incomplete",
        pem::Error::IllegalSectionStart { .. } => "a BEGIN line is damaged",
        pem::Error::Base64Decode(_) => "the text between a BEGIN line and its END line is damaged",
        pem::Error::NoItemsFound => "it has no complete certificate",
        _ => "it is not a PEM file",
    }
    .to_owned()
}

pub(crate) fn of_pair(error: &Error) -> &'static str {
    match error {
        Error::InconsistentKeys(_) => "the private key does not belong to it",
        Error::InvalidCertificate(_) => "it is damaged, or its format is not supported",
        _ => "its private key is damaged, or of a type that is not supported",
    }
}
