//! The short ID of a SecretConnection peer: the first 20 bytes of the SHA-256 of its ed25519 key, in hexadecimal.

use ed25519_dalek::VerifyingKey;
use sha2::{Digest, Sha256};
use std::str::FromStr;

/// Length of a peer id, in bytes.
const PEER_ID_LEN: usize = 20;

/// The identity of a SecretConnection peer.
#[derive(Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, derive_more::Display, derive_more::Debug)]
#[display("{}", hex::encode(self.0))]
#[debug("PeerId({self})")]
pub struct PeerId([u8; PEER_ID_LEN]);

impl PeerId {
    pub fn of(key: &VerifyingKey) -> Self {
        let digest = Sha256::digest(key.as_bytes());
        Self(std::array::from_fn(|at| digest[at]))
    }

    /// The 20 bytes. The address of a validator is calculated from its consensus key in the same way.
    pub fn as_bytes(&self) -> &[u8; PEER_ID_LEN] {
        &self.0
    }
}

impl FromStr for PeerId {
    type Err = hex::FromHexError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let mut id = [0; PEER_ID_LEN];
        hex::decode_to_slice(text, &mut id)?;
        Ok(Self(id))
    }
}
