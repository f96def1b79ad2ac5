//! Key stores: where private keys are. Files, HSMs, signing services, secrets in clouds, folders of validator clients,
//! and shares of split keys.
//!
//! This crate reads secrets and credentials, so it must be trusted not to use them itself. Invariant: it gives a key
//! only to the gate. Its callers get an [`interlock_gate::Key`], and never a secret key or a connection to a store.
//!
//! A key outside this process has a `KeyStore` with its own thread (`worker.rs`). A split key asks other signers
//! (`share/`). To add a key store, add a file to this crate and a line to `place.rs`.

mod aws;
mod client_list;
mod cloud;
mod credential;
#[cfg(test)]
#[path = "testing/example.rs"]
mod example;
mod file;
mod folder;
#[doc(hidden)]
pub mod fuzzing;
mod in_use;
mod keystore;
mod keystore_files;
mod managed;
mod named;
mod octez;
mod open;
mod parallel;
mod pkcs11;
mod pkcs8;
mod place;
mod repeat;
mod server;
mod share;
#[cfg(test)]
#[path = "testing/stand_in.rs"]
mod stand_in;
mod tezos;
mod token;
mod vault;
mod web3signer;
mod worker;
mod yubihsm;

pub use cloud::{AwsSecrets, AzureSecrets, CloudSecrets, CloudStore, GoogleSecrets};
pub use file::{KeyFile, KeyFileError, Secret, public_half, secret_in, share_in};
pub use folder::{KeyFailure, KeyFolder, LoadedKeys, Origin, Passwords, ValidatorKey};
pub use interlock_shares::{Description, PublicShare, check_threshold, sets_of};
pub use keystore::{KeystoreError, Keystores};
pub use managed::{add_keystore, has_other_configuration, is_managed, note_added, remove_keystore};
pub use named::{KeystoreFolder, NamedKeys};
pub use octez::OctezKey;
pub use open::StoredKey;
pub use pkcs8::{EncryptedKey, encrypt_key_file, open_encrypted_key_file};
pub use place::{KeyPlace, ProgramKey, Token};
pub use share::ask::{TrialError, try_with};
pub use share::cosigner::Cosigner;
pub use share::deal::{Dealing, DealingError, NewShare, Wanted, deal};
pub use share::deal_files::old_shares;
pub use share::describe::{KnownSplit, keep_describing};
pub use share::give::{Link, SplitKey};
pub use share::offline::{NewKeyFiles, SharesError, check_share_files, join_share_files, split_key_file};
pub use share::place::ShareFile;
pub use share::serve::{Given, Service, serve as serve_cosigners};
pub use token::{WARN_BEFORE, expiry_text, keep_token};
pub use web3signer::Hidden;
pub use worker::Known;

use interlock_gate::{SchemeKey, SecretKey, StoreError};
use std::sync::Arc;

/// One private key outside this process. Only its own thread waits for it, so its methods may block. It connects at the
/// first request, and again whenever that helps.
pub(crate) trait KeyStore: Send {
    /// The public key that the store has now.
    fn public_key(&mut self) -> Result<SchemeKey, StoreError>;

    /// Signs a message with the scheme of the key, in the form that [`SchemeKey`] describes. A store that signs digests
    /// uses [`SchemeKey::digest`] and [`SchemeKey::ecdsa_signature`]. The caller verifies the signature.
    fn sign(&mut self, message: &[u8]) -> Result<Vec<u8>, StoreError>;

    /// The longest message that the store signs. Called after [`KeyStore::public_key`].
    fn message_max_bytes(&self) -> usize {
        usize::MAX
    }
}

/// The result of opening a [`KeyPlace`].
#[allow(clippy::large_enum_variant, reason = "it lives for a moment")]
pub(crate) enum Opened {
    Memory(SecretKey),
    Outside(Box<dyn KeyStore>),
    /// A share of the key. Other signers have the others.
    Split(Arc<SplitKey>),
}

#[derive(Debug, thiserror::Error)]
pub enum KeyError {
    #[error(transparent)]
    File(#[from] KeyFileError),
    #[error("{place} is unusable: {source}")]
    Store { place: String, source: StoreError },
}

#[cfg(test)]
mod tests;
