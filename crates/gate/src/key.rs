//! A key, and the only functions that sign with it.
//!
//! Invariant: to sign a slashable message, a key consumes a permit for exactly that payload, and the proof that its
//! mark is on disk. The bytes to sign are compared with the permit here, next to the key.

use crate::outside::{Authorized, OutsideKey, Prepared, StoreError};
use crate::pending::Pending;
use crate::scheme::{SchemeKey, SecretKey};
use interlock_core::cometbft::Timestamp;
use interlock_core::{ChainId, ChainIdentity, Digest, KeyId, Position, Protocol};
use interlock_messages::cometbft::ExtensionSignBytes;
use interlock_messages::{BftMessage, Slashable, Unslashable};
use interlock_permit::Permit;
use sha2::{Digest as _, Sha256};
use std::fmt;
use std::num::NonZeroU32;
use std::sync::Arc;

/// A payload is the digest of the bytes with this timestamp, so the real time does not change the payload.
const NO_TIME: Timestamp = Timestamp { seconds: 0, nanos: 0 };

/// Why a key did not sign.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SignError {
    #[error("the approval is for key {permitted}, but this is key {ours}")]
    Key { permitted: KeyId, ours: KeyId },
    #[error("the local watermark is of key {marked}, but this is key {ours}")]
    Watermark { marked: KeyId, ours: KeyId },
    #[error("the message is for another chain than this key")]
    Chain,
    #[error("the message is for {asked}, but this is a key for {ours}")]
    Protocol { asked: Protocol, ours: Protocol },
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
pub struct Signed {
    pub sign_bytes: Vec<u8>,
    pub signature: Vec<u8>,
    pub timestamp: Timestamp,
    /// The vote extensions, each with its signature.
    pub extensions: Vec<(ExtensionSignBytes, Vec<u8>)>,
    /// That of its [`Pending`].
    pub(crate) serial: u64,
}

/// The key of one validator on one chain. It never returns its secret.
#[derive(Debug, Clone)]
pub struct Key {
    id: KeyId,
    protocol: Protocol,
    testnet_run: Option<NonZeroU32>,
    public_key: SchemeKey,
    private: Private,
}

#[derive(Clone)]
enum Private {
    Memory(Arc<SecretKey>),
    Outside(Arc<dyn OutsideKey>),
    InProgram,
}

impl fmt::Debug for Private {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Memory(_) => "in memory",
            Self::Outside(_) => "outside",
            Self::InProgram => "in a program",
        })
    }
}

impl Key {
    fn new(private: Private, public_key: SchemeKey, chain: &ChainIdentity) -> Self {
        let id = KeyId::of(chain, &public_key.to_core());
        Self { id, protocol: chain.protocol(), testnet_run: chain.testnet_run(), public_key, private }
    }

    /// It signs on the thread of its caller, because this takes less time than waking another thread.
    pub fn in_memory(key: SecretKey, chain: &ChainIdentity) -> Self {
        let public_key = key.public_key();
        Self::with_public_key(key, public_key, chain)
    }

    /// Like [`Self::in_memory`], but does not compute the public key: tens of thousands of keys are opened at once.
    pub fn with_public_key(key: SecretKey, public_key: SchemeKey, chain: &ChainIdentity) -> Self {
        Self::new(Private::Memory(Arc::new(key)), public_key, chain)
    }

    pub fn outside(key: Arc<dyn OutsideKey>, public_key: SchemeKey, chain: &ChainIdentity) -> Self {
        Self::new(Private::Outside(key), public_key, chain)
    }

    /// A generic key, which another program keeps. [`Self::sign`] makes all its checks, and returns an empty signature.
    /// Only then may that program sign.
    pub fn in_program(public_key: SchemeKey, chain_id: ChainId) -> Self {
        Self::new(Private::InProgram, public_key, &ChainIdentity::Generic(chain_id))
    }

    pub fn protocol(&self) -> Protocol {
        self.protocol
    }

    pub fn id(&self) -> KeyId {
        self.id
    }

    /// The ID that the key would have on this CometBFT chain, without a testnet run.
    pub fn id_on(&self, chain_id: &ChainId) -> KeyId {
        KeyId::of(&ChainIdentity::Cometbft(chain_id.clone()), &self.public_key.to_core())
    }

    pub fn public_key(&self) -> &SchemeKey {
        &self.public_key
    }

    #[must_use]
    pub fn is_in_memory(&self) -> bool {
        matches!(self.private, Private::Memory(_))
    }

    /// Lets a key store prepare while the guard cluster decides. Keep the result until [`Self::sign`] has returned.
    pub fn prepare(&self, message: &BftMessage) -> Option<Prepared> {
        let Private::Outside(key) = &self.private else { return None };
        let mut messages = vec![message.sign_bytes(message.intent().timestamp()?)];
        messages.extend(message.extensions().iter().map(|extension| extension.as_bytes().to_vec()));
        key.prepare(messages)
    }

    /// Signs the pending message with the timestamp of the permit, and its vote extensions.
    ///
    /// # Errors
    /// If the permit or the mark is for another key or message, or if a key store fails. The mark stays.
    pub async fn sign(&self, pending: Pending, permit: Permit) -> Result<Signed, SignError> {
        let Pending { key: marked, message, serial } = pending;
        if permit.key() != self.id {
            return Err(SignError::Key { permitted: permit.key(), ours: self.id });
        }
        if marked != self.id {
            return Err(SignError::Watermark { marked, ours: self.id });
        }
        if KeyId::of(&message.chain(), &self.public_key.to_core()).in_run(self.testnet_run) != self.id {
            return Err(SignError::Chain);
        }
        let intent = message.intent();
        let asked = intent.position();
        if permit.position() != asked {
            return Err(SignError::Position { permitted: permit.position(), asked });
        }
        let computed = payload_of(&message);
        if permit.payload() != computed {
            return Err(SignError::Payload { permitted: permit.payload(), computed });
        }
        let without_time = intent.timestamp().is_none().then_some(NO_TIME);
        let timestamp = permit.timestamp().or(without_time).ok_or(SignError::NoTimestamp { asked })?;
        let sign_bytes = message.sign_bytes(timestamp);
        let extensions = match &message {
            Slashable::Bft(message) => message.extensions(),
            Slashable::Ethereum(_) => Vec::new(),
        };
        let (signature, others) = self.sign_together(&sign_bytes, &extensions).await?;
        let extensions = extensions.into_iter().zip(others).collect();
        Ok(Signed { sign_bytes, signature, timestamp, extensions, serial })
    }

    /// Signs a message that cannot cause slashing.
    ///
    /// # Errors
    /// If the message is for a key of another protocol, or if a key store fails.
    pub async fn sign_unslashable(&self, message: &Unslashable) -> Result<Vec<u8>, SignError> {
        if message.protocol() != self.protocol {
            return Err(SignError::Protocol { asked: message.protocol(), ours: self.protocol });
        }
        let (signature, _) = self.sign_together(message.as_bytes(), &[]).await?;
        Ok(signature)
    }

    /// The proof of possession of a tz4 key. `None`: the key has none, or is not in memory.
    #[must_use]
    pub fn prove_possession(&self) -> Option<Vec<u8>> {
        let Private::Memory(secret) = &self.private else { return None };
        let SecretKey::Tezos(key) = &**secret else { return None };
        key.prove_possession()
    }

    /// Returns the signature of the message, and one for each extension. If the key is in memory, this does not wait.
    async fn sign_together(
        &self,
        message: &[u8],
        extensions: &[ExtensionSignBytes],
    ) -> Result<(Vec<u8>, Vec<Vec<u8>>), StoreError> {
        let mut messages = vec![message.to_vec()];
        messages.extend(extensions.iter().map(|extension| extension.as_bytes().to_vec()));
        let mut signatures = match &self.private {
            Private::InProgram => vec![Vec::new(); messages.len()],
            // The bytes of a generic message may be a vote of any chain.
            _ if self.protocol == Protocol::Generic => {
                return Err(StoreError::Declined("only its own program signs with a generic key".to_owned()));
            }
            Private::Memory(key) => messages.iter().map(|message| key.sign(message)).collect(),
            Private::Outside(key) => key.sign(Authorized(messages)).await?,
        };
        if signatures.len() != 1 + extensions.len() {
            return Err(StoreError::Unavailable("a signature is missing".to_owned()));
        }
        Ok((signatures.remove(0), signatures))
    }
}

/// Computes the payload again, from the bytes to sign.
fn payload_of(message: &Slashable) -> Digest {
    match message {
        Slashable::Bft(message) => Digest(Sha256::digest(message.sign_bytes(NO_TIME)).into()),
        // An Ethereum key signs the digest itself.
        Slashable::Ethereum(message) => Digest(*message.signing_root().as_bytes()),
    }
}
