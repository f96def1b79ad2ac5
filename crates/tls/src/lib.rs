//! The current certificates: loaded as a complete set, renewed while the process runs, and revoked by lists.
//!
//! This crate handles the files of a `[tls]` section, decides what is trusted, and opens both ends of a connection. It
//! does not decide what a role may do (`interlock-node` does), and does not create certificates (the command line
//! does). Invariants: a new set of files is used completely, after a test connection with itself, or not at all. In
//! that case, the old set stays in use. Nothing takes back a revocation. A connection with a revoked certificate
//! is closed in the same check that finds the revocation.
//!
//! An expired certificate closes no open connection, and `nextUpdate` of a revocation list is not enforced. Otherwise,
//! a signer would miss blocks, and no guarantee depends on recent certificates. Sessions are never resumed: a resumed
//! session shows no certificate, so a revoked client could return.

mod address;
mod check_in;
mod connector;
mod current;
mod damage;
mod error;
mod expiry;
mod files;
mod guarded;
mod handshake;
mod kept;
mod material;
mod owner;
mod refusal;
mod renew;
mod request;
#[cfg(any(test, feature = "test-ca"))]
#[path = "testing/test_ca.rs"]
pub mod test_ca;
mod trust;
mod verifier;
mod watched;

pub use address::{DialAddress, host_and_port};
pub use check_in::{CHECK_IN_EVERY, CheckIn};
pub use connector::Connector;
pub use error::TlsError;
pub use expiry::{Expiry, Of, Urgency, unix_seconds};
pub use files::TlsFiles;
pub use guarded::{Guarded, Open};
pub use interlock_host::credentials;
pub use kept::{KEPT_FILE, KeptFile};
pub use material::{Look, RenewalError, Speaks, TlsMaterial, TlsStatus, crypto_provider};
pub use owner::{CertificateFacts, OwnerError, certificates_in, facts_of, is_issued_by, owner_of};
pub use renew::LOOK_EVERY;
pub use request::{Csr, RequestError, Vouched, key_digest_of, new_key};
pub use trust::{AuthorityList, RevokedSerial, SignedList, Trust, list_id, revoked_in};
pub use watched::{Watch, Watched};

#[cfg(all(test, target_os = "linux"))]
mod connector_tests;
#[cfg(test)]
mod damage_tests;
#[cfg(test)]
mod fleet_tests;
#[cfg(test)]
mod revocation_tests;
#[cfg(test)]
mod tests;
