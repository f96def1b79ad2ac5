//! The peer ID of libp2p for Ed25519 keys. It contains the complete key.

use ed25519_dalek::VerifyingKey;
use std::str::FromStr;

/// libp2p's encoding of an Ed25519 key before its 32 bytes.
const KEY_PREFIX: [u8; 4] = [0x08, 0x01, 0x12, 0x20];
/// The multihash code for a "digest" that is the encoded key itself, and its length.
const IDENTITY_PREFIX: [u8; 2] = [0x00, 0x24];

/// The identity of a peer over `noise://`, as printed by `cometbft show-node-id --libp2p`.
#[derive(Clone, Copy, PartialEq, Eq, Hash, derive_more::Display, derive_more::Debug)]
#[display("{}", bs58::encode([&IDENTITY_PREFIX[..], &self.encoded_key()].concat()).into_string())]
#[debug("NoiseId({self})")]
pub struct NoiseId(pub(super) [u8; 32]);

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("not the libp2p peer ID of an Ed25519 key, which starts with 12D3KooW")]
pub struct NoiseIdError;

impl NoiseId {
    pub fn of(key: &VerifyingKey) -> Self {
        Self(key.to_bytes())
    }

    /// The key in the encoding of the handshake.
    pub(super) fn encoded_key(self) -> Vec<u8> {
        [&KEY_PREFIX[..], &self.0].concat()
    }

    pub(super) fn from_encoded_key(bytes: &[u8]) -> Option<Self> {
        bytes.strip_prefix(&KEY_PREFIX)?.try_into().ok().map(Self)
    }
}

impl FromStr for NoiseId {
    type Err = NoiseIdError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let bytes = bs58::decode(text).into_vec().map_err(|_| NoiseIdError)?;
        bytes.strip_prefix(&IDENTITY_PREFIX).and_then(Self::from_encoded_key).ok_or(NoiseIdError)
    }
}
