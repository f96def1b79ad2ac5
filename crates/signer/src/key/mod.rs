//! Keys: where private keys are, and how they sign with a permit.
//!
//! Invariant: to sign a guarded payload, a key consumes a permit for exactly that payload. The bytes to sign are
//! compared with the permit here, next to the key. Code outside this folder cannot sign bytes.
//!
//! A key in memory signs on the thread of its caller, because this takes less time than waking another thread. A
//! split key asks other signers ([`share`]). Any other key has a [`KeyStore`] with its own thread ([`worker`]). To add
//! a key store, add a file to this folder and a line to [`place`].

mod aws;
mod bls;
mod client_list;
mod cloud;
mod credential;
#[cfg(test)]
mod example;
mod file;
mod folder;
mod in_use;
mod keystore;
mod keystore_files;
mod managed;
mod named;
mod octez;
mod parallel;
mod pkcs11;
mod pkcs8;
mod place;
mod repeat;
mod scheme;
mod server;
mod share;
#[cfg(test)]
mod stand_in;
mod tezos;
mod vault;
mod vault_secret;
mod web3signer;
mod worker;
mod yubihsm;

pub(crate) use cloud::{
    AwsLogin, AwsSecrets, AzureLogin, AzureSecrets, CloudSecrets, CloudStore, GoogleLogin, GoogleSecrets,
};
pub(crate) use file::{KeyFile, Secret, public_half, secret_in};
pub(crate) use folder::{KeyFailure, KeyFolder, LoadedKeys, Passwords, ValidatorKey};
pub(crate) use keystore::Keystores;
pub(crate) use managed::{add_keystore, has_other_configuration, is_managed, keystore_file, remove_keystore};
pub(crate) use named::NamedKeys;
pub(crate) use octez::OctezKey;
pub(crate) use place::{KeyPlace, Token};
pub(crate) use scheme::{SchemeKey, SecretKey};

pub(crate) use share::{
    Cosigner, Dealing, Given, Link, Service, ShareFile, SplitKey, deal, serve as serve_cosigners, try_with,
};
pub(crate) use worker::Known;

pub use file::KeyFileError;
pub use named::KeystoreFolder;
pub use pkcs8::{EncryptedKey, encrypt_key_file, open_encrypted_key_file};
pub use share::{
    DealingError, NewKeyFiles, NewShare, SharesError, TrialError, Wanted, check_share_files,
    join_share_files, split_key_file,
};
pub use web3signer::Hidden;

use interlock_client::Permit;
use interlock_core::cometbft::Timestamp;
use interlock_core::{ChainId, ChainIdentity, Digest, Intent, KeyId, Position};
use interlock_messages::cometbft::{ExtensionSignBytes, RawSignBytes};
use interlock_messages::ethereum::HarmlessMessage;
use sha2::{Digest as _, Sha256};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use worker::Worker;

/// One private key outside this process. Only its own thread waits for it, so its methods may block. It connects at the
/// first request, and again whenever that helps.
pub(crate) trait KeyStore: Send {
    /// The public key that the store has now.
    fn public_key(&mut self) -> Result<SchemeKey, StoreError>;

    /// Signs a message with the scheme of the key, in the form that [`scheme`] describes. A store that signs digests
    /// uses [`SchemeKey::digest`] and [`SchemeKey::ecdsa_signature`]. The caller verifies the signature.
    fn sign(&mut self, message: &[u8]) -> Result<Vec<u8>, StoreError>;

    /// The longest message that the store signs. Called after [`KeyStore::public_key`].
    fn message_max_bytes(&self) -> usize {
        usize::MAX
    }
}

/// Why a key store did not sign.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum StoreError {
    /// A failure that may pass: the store is unreachable, slow, or was restarted. The key is not healthy until the
    /// store signs again. Interlock tries this every second.
    #[error("{0}")]
    Unavailable(String),
    /// A failure that often passes in moments: an overloaded service, or a lost connection. The same request is
    /// repeated while there is time. After that, it is [`StoreError::Unavailable`], so no caller outside this folder
    /// gets this.
    #[error("{0}")]
    Interrupted(String),
    /// A failure that an operator must correct: a wrong PIN, a missing key, another type of key. The store is not used
    /// again until this signer restarts.
    #[error("{0}; correct it, then restart this signer")]
    Refused(String),
    /// The other signers of a split key refuse this message. The key stays healthy, because they refuse standbys too.
    #[error("{0}")]
    Declined(String),
    /// The store cannot sign a message of this length. The key stays healthy.
    #[error("it signs at most {most} bytes, but this message has {length}")]
    TooLong { length: usize, most: usize },
}

impl StoreError {
    /// Makes a failure [`Self::Interrupted`], so that the request is repeated. For files that another program renews.
    fn into_interrupted(self) -> Self {
        match self {
            Self::Unavailable(problem) | Self::Refused(problem) => Self::Interrupted(problem),
            other => other,
        }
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

/// Why a key cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum KeyError {
    #[error(transparent)]
    File(#[from] KeyFileError),
    #[error("{place} is unusable: {source}")]
    Store { place: String, source: StoreError },
}

/// A message from an adapter. It needs a permit to be signed.
pub(crate) trait ToSign: fmt::Debug + Send + Sync {
    /// The bytes to sign, with the timestamp of the approval. If a request is repeated, this is not the requested
    /// timestamp. Only CometBFT votes use it.
    fn sign_bytes(&self, timestamp: Timestamp) -> Vec<u8>;

    /// A harmless message that is signed together with this one.
    fn extension(&self) -> Option<Harmless> {
        None
    }
}

/// A message that needs no permit, because it cannot cause slashing. Only the parsers of `interlock_messages` create its
/// contents.
#[derive(Debug)]
pub(crate) enum Harmless {
    /// A vote extension of CometBFT.
    Extension(ExtensionSignBytes),
    /// Raw bytes of a Celestia node, with their prefix.
    RawBytes(RawSignBytes),
    /// Any message of an Ethereum validator except a block or an attestation.
    Ethereum(HarmlessMessage),
}

impl Harmless {
    pub(crate) fn as_bytes(&self) -> &[u8] {
        match self {
            Self::Extension(extension) => extension.as_bytes(),
            Self::RawBytes(raw_bytes) => raw_bytes.as_bytes(),
            Self::Ethereum(message) => message.signing_root().as_bytes(),
        }
    }

    /// The type name in the signature log.
    pub(crate) fn kind(&self) -> &'static str {
        match self {
            Self::Extension(_) => "extension",
            Self::RawBytes(_) => "raw_bytes",
            Self::Ethereum(message) => message.type_name(),
        }
    }
}

/// A payload is the digest of the bytes with this timestamp, so the real time does not change the payload.
const NO_TIME: Timestamp = Timestamp { seconds: 0, nanos: 0 };

/// Computes the payload again, from the bytes to sign.
fn payload_of(message: &dyn ToSign, position: Position) -> Digest {
    let bytes = message.sign_bytes(NO_TIME);
    match (position, bytes.as_slice().try_into()) {
        // An Ethereum key signs the digest itself.
        (Position::EthereumBlock { .. } | Position::EthereumAttestation { .. }, Ok(root)) => Digest(root),
        _ => Digest(Sha256::digest(bytes).into()),
    }
}

/// Why a permit gave no signature.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum SignError {
    #[error("the approval is for key {permitted}, but this is key {ours}")]
    Key { permitted: KeyId, ours: KeyId },
    #[error("the approval is for {permitted}, but the message is at {asked}")]
    Position { permitted: Position, asked: Position },
    #[error("the approval is for payload {permitted}, but the bytes to sign have payload {computed}")]
    Payload { permitted: Digest, computed: Digest },
    #[error("the approval for {asked} has no timestamp")]
    NoTimestamp { asked: Position },
    /// The only error that is not a defect of this program.
    #[error("the key store did not sign: {0}")]
    Store(#[from] StoreError),
}

/// A signature, and what it signs.
#[derive(Debug)]
pub(crate) struct Signed {
    pub(crate) sign_bytes: Vec<u8>,
    pub(crate) signature: Vec<u8>,
    pub(crate) timestamp: Timestamp,
    /// The message that was signed together with it, and its signature.
    pub(crate) along: Option<(Harmless, Vec<u8>)>,
}

/// The key of one validator on one chain.
#[derive(Debug)]
pub(crate) struct Key {
    id: KeyId,
    public_key: SchemeKey,
    private: Private,
}

enum Private {
    Memory(SecretKey),
    Outside(Worker),
    Split(Arc<SplitKey>),
}

impl fmt::Debug for Private {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Memory(_) => "in memory",
            Self::Outside(_) => "in a store",
            Self::Split(..) => "split",
        })
    }
}

impl Key {
    /// Opens a key, as a start does. A store outside this process must sign a trial message. Blocks. If the store is
    /// unreachable but its public key is `known`, this is not an error: the key is not healthy until the store signs.
    ///
    /// # Errors
    /// If the key cannot sign.
    pub(crate) fn open(
        place: &KeyPlace,
        chain: &ChainIdentity,
        timeout: Duration,
        known: Option<Known>,
    ) -> Result<Self, KeyError> {
        let failed = |source| KeyError::Store { place: place.to_string(), source };
        match tezos::fit(place.fields().open()?, chain).map_err(failed)? {
            Opened::Memory(key) => Ok(Self::in_memory(key, chain)),
            Opened::Outside(store) => {
                let (worker, public_key) = Worker::start(store, timeout, known).map_err(failed)?;
                let id = KeyId::of(chain, &public_key.to_core());
                Ok(Self { id, public_key, private: Private::Outside(worker) })
            }
            Opened::Split(split) => Ok(Self::of_share(split, chain)),
        }
    }

    /// Opens a key only if it is on this machine. `None`: it is in a key store, which is not contacted.
    pub(crate) fn open_here(place: &KeyPlace, chain: &ChainIdentity) -> Result<Option<Self>, KeyError> {
        let failed = |source| KeyError::Store { place: place.to_string(), source };
        match tezos::fit(place.fields().open()?, chain).map_err(failed)? {
            Opened::Memory(key) => Ok(Some(Self::in_memory(key, chain))),
            Opened::Split(split) => Ok(Some(Self::of_share(split, chain))),
            Opened::Outside(_) => Ok(None),
        }
    }

    /// Takes the public key from the share file. So it does not wait for other signers, which may wait for this one.
    fn of_share(split: Arc<SplitKey>, chain: &ChainIdentity) -> Self {
        let public_key = SchemeKey::Ed25519(split.public_key());
        Self { id: KeyId::of(chain, &public_key.to_core()), public_key, private: Private::Split(split) }
    }

    pub(crate) fn in_memory(key: SecretKey, chain: &ChainIdentity) -> Self {
        let public_key = key.public_key();
        Self::of_validator(key, public_key, chain)
    }

    /// Like [`Self::in_memory`], but does not compute the public key: tens of thousands of keys are opened at once.
    pub(crate) fn of_validator(key: SecretKey, public_key: SchemeKey, chain: &ChainIdentity) -> Self {
        Self { id: KeyId::of(chain, &public_key.to_core()), public_key, private: Private::Memory(key) }
    }

    pub(crate) fn id(&self) -> KeyId {
        self.id
    }

    /// The ID that the key would have on this CometBFT chain.
    pub(crate) fn id_on(&self, chain_id: &ChainId) -> KeyId {
        KeyId::of(&ChainIdentity::Cometbft(chain_id.clone()), &self.public_key.to_core())
    }

    pub(crate) fn public_key(&self) -> &SchemeKey {
        &self.public_key
    }

    /// Whether the key store signs, now and after each change. `None`: the key is in memory.
    pub(crate) fn store_works(&self) -> Option<watch::Receiver<bool>> {
        match &self.private {
            Private::Memory(_) => None,
            Private::Outside(worker) => Some(worker.works()),
            Private::Split(split) => Some(split.works.subscribe()),
        }
    }

    /// The share of this signer, if the key is split.
    pub(crate) fn split(&self) -> Option<&Arc<SplitKey>> {
        match &self.private {
            Private::Split(split) => Some(split),
            Private::Memory(_) | Private::Outside(_) => None,
        }
    }

    pub(crate) fn is_in_memory(&self) -> bool {
        matches!(self.private, Private::Memory(_))
    }

    /// Signs the approved payload, with the timestamp of the permit, and the harmless message that belongs to it.
    pub(crate) async fn sign(
        &self,
        permit: Permit,
        intent: &Intent,
        message: &dyn ToSign,
    ) -> Result<Signed, SignError> {
        if permit.key() != self.id {
            return Err(SignError::Key { permitted: permit.key(), ours: self.id });
        }
        let asked = intent.position();
        if permit.position() != asked {
            return Err(SignError::Position { permitted: permit.position(), asked });
        }
        let computed = payload_of(message, asked);
        if permit.payload() != computed {
            return Err(SignError::Payload { permitted: permit.payload(), computed });
        }
        let without_time = intent.timestamp().is_none().then_some(NO_TIME);
        let timestamp = permit.timestamp().or(without_time).ok_or(SignError::NoTimestamp { asked })?;
        let sign_bytes = message.sign_bytes(timestamp);
        let Some(along) = message.extension() else {
            let signature = self.sign_bytes(&sign_bytes).await?;
            return Ok(Signed { sign_bytes, signature, timestamp, along: None });
        };
        let [signature, other] = self.sign_together([&sign_bytes, along.as_bytes()]).await?;
        Ok(Signed { sign_bytes, signature, timestamp, along: Some((along, other)) })
    }

    pub(crate) async fn sign_harmless(&self, harmless: &Harmless) -> Result<Vec<u8>, StoreError> {
        self.sign_bytes(harmless.as_bytes()).await
    }

    /// The proof of possession of a tz4 key. `None`: the key has none, or is not in memory.
    pub(crate) fn prove_possession(&self) -> Option<Vec<u8>> {
        match &self.private {
            Private::Memory(SecretKey::Tezos(key)) => key.prove_possession(),
            _ => None,
        }
    }

    async fn sign_bytes(&self, bytes: &[u8]) -> Result<Vec<u8>, StoreError> {
        self.sign_together([bytes]).await.map(|[signature]| signature)
    }

    /// If the key is in memory, this does not wait.
    async fn sign_together<const N: usize>(&self, messages: [&[u8]; N]) -> Result<[Vec<u8>; N], StoreError> {
        match &self.private {
            Private::Memory(key) => Ok(messages.map(|message| key.sign(message))),
            Private::Outside(worker) => worker.sign(messages.map(<[u8]>::to_vec)).await,
            // On the heap, so that the future of a whole key stays small.
            Private::Split(split) => Box::pin(split.sign(messages.map(<[u8]>::to_vec))).await,
        }
    }
}

#[cfg(test)]
mod tests;
