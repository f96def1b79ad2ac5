//! Where the private key of a `[[key]]` is, as configured: `key_file`, or the table `[key.store]`.
//!
//! To add a key store, add a file to this crate and a line to `stores!` below.

use super::file::KeyFile;
use super::{KeyError, Opened};
use interlock_gate::{SchemeKey, StoreError};
use interlock_host::credentials;
use serde::Deserialize;
use std::fmt;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The settings of one type of key store. They are parsed when the configuration is read. Their text names the store in
/// errors: "the key store pkcs11, token validators, key val".
pub(crate) trait StoreFields: fmt::Debug + fmt::Display {
    /// Each setting that names a file.
    fn paths(&mut self) -> Vec<&mut PathBuf>;

    fn resolve_paths(&mut self, directory: &Path) {
        for path in self.paths() {
            *path = credentials::resolve(directory, path);
        }
    }

    /// Reads a private key into memory, or prepares its key store. Waits only for files: a [`super::KeyStore`] connects
    /// at the first request.
    fn open(&self) -> Result<Opened, KeyError>;

    fn warning(&self) -> Option<String> {
        None
    }

    fn message_max_bytes(&self) -> usize {
        usize::MAX
    }

    fn token(&self, _renews: bool) -> Option<Result<Token, StoreError>> {
        None
    }
}

/// The token with which a signer uses a key store.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Token {
    /// When an operator must have replaced it. `None`: renewals keep it valid, or another program replaces it.
    pub ends_in: Option<Duration>,
    /// When to renew it, and to look again.
    pub look_again: Duration,
}

/// `public_key` of a `[[key]]`: a generic key. Its program keeps it, so there is nothing to open.
#[derive(Debug, Clone, derive_more::Display)]
#[display("the key in your program")]
pub struct ProgramKey(pub SchemeKey);

impl StoreFields for ProgramKey {
    fn paths(&mut self) -> Vec<&mut PathBuf> {
        Vec::new()
    }

    fn open(&self) -> Result<Opened, KeyError> {
        let source = StoreError::Declined("only that program signs with it".to_owned());
        Err(KeyError::Store { place: self.to_string(), source })
    }
}

macro_rules! stores {
    ($($(#[$attribute:meta])* $kind:ident($fields:ty),)*) => {
        #[derive(Debug, Clone, Deserialize, derive_more::Display)]
        #[serde(tag = "kind", rename_all = "snake_case")]
        pub enum KeyPlace {
            /// `key_file`, without a `[key.store]` table.
            #[serde(skip)]
            File(KeyFile),
            /// `public_key`: a generic key, which its program keeps.
            #[serde(skip)]
            Program(ProgramKey),
            $($(#[$attribute])* $kind($fields),)*
        }

        impl KeyPlace {
            pub(crate) fn fields(&self) -> &dyn StoreFields {
                match self {
                    Self::File(fields) => fields,
                    Self::Program(fields) => fields,
                    $($(#[$attribute])* Self::$kind(fields) => fields,)*
                }
            }

            fn fields_mut(&mut self) -> &mut dyn StoreFields {
                match self {
                    Self::File(fields) => fields,
                    Self::Program(fields) => fields,
                    $($(#[$attribute])* Self::$kind(fields) => fields,)*
                }
            }
        }
    };
}

// `kind` is the name of the variant in snake case. The type has the other fields, and refuses unknown ones.
stores! {
    Vault(super::vault::VaultKey),
    AwsKms(super::aws::AwsKey),
    Pkcs8(super::pkcs8::Pkcs8Key),
    Pkcs11(super::pkcs11::Pkcs11Key),
    Yubihsm(super::yubihsm::YubihsmKey),
    Octez(super::octez::OctezKey),
    Share(super::ShareFile),
    #[cfg(test)]
    Example(super::example::Example),
}

impl KeyPlace {
    /// Makes relative paths start in `directory`, the folder of the configuration file.
    pub fn resolve_paths(&mut self, directory: &Path) {
        self.fields_mut().resolve_paths(directory);
    }

    /// The files that these settings name.
    pub fn files(&self) -> Vec<PathBuf> {
        self.clone().fields_mut().paths().into_iter().map(std::mem::take).collect()
    }

    /// What will stop the key later, if these settings stay.
    pub fn warning(&self) -> Option<String> {
        self.fields().warning()
    }

    /// The longest message that this type of store signs with an Ed25519 key, as far as its settings show.
    pub fn message_max_bytes(&self) -> usize {
        self.fields().message_max_bytes()
    }

    /// Finds out when the token for the key store ends. With `renews`, renews it first. Blocks. `None`: the store needs
    /// no token, or another program is responsible for it.
    pub fn token(&self, renews: bool) -> Option<Result<Token, StoreError>> {
        self.fields().token(renews)
    }
}
