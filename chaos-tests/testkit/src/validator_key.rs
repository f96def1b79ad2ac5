//! Public keys of validators, to verify signatures. It shares only libraries with the product.

use ed25519_dalek::VerifyingKey;
use k256::ecdsa::signature::Verifier as _;
use k256::ecdsa::signature::hazmat::PrehashVerifier as _;
use sha3::{Digest as _, Keccak256};

/// A public key, as the key file of a CometBFT node has it.
#[derive(Debug, Clone, Copy)]
pub enum ValidatorKey {
    /// 32 bytes.
    Ed25519(VerifyingKey),
    /// 33 bytes.
    Secp256k1(k256::ecdsa::VerifyingKey),
    /// 65 bytes. A signature is over Keccak-256, and ends with a recovery ID.
    Polygon(k256::ecdsa::VerifyingKey),
}

impl From<VerifyingKey> for ValidatorKey {
    fn from(key: VerifyingKey) -> Self {
        Self::Ed25519(key)
    }
}

impl ValidatorKey {
    /// The length determines the type of the key.
    #[must_use]
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        match <&[u8; 32]>::try_from(bytes) {
            Ok(bytes) => VerifyingKey::from_bytes(bytes).ok().map(Self::Ed25519),
            Err(_) if bytes.len() == 65 => {
                k256::ecdsa::VerifyingKey::from_sec1_bytes(bytes).ok().map(Self::Polygon)
            }
            Err(_) => k256::ecdsa::VerifyingKey::from_sec1_bytes(bytes).ok().map(Self::Secp256k1),
        }
    }

    #[must_use]
    pub fn verify(&self, message: &[u8], signature: &[u8]) -> bool {
        match self {
            Self::Ed25519(key) => ed25519_dalek::Signature::from_slice(signature)
                .is_ok_and(|signature| key.verify_strict(message, &signature).is_ok()),
            Self::Secp256k1(key) => k256::ecdsa::Signature::from_slice(signature)
                .is_ok_and(|signature| key.verify(message, &signature).is_ok()),
            Self::Polygon(key) => k256::ecdsa::Signature::from_slice(
                &signature[..signature.len().saturating_sub(1)],
            )
            .is_ok_and(|signature| key.verify_prehash(&Keccak256::digest(message), &signature).is_ok()),
        }
    }
}
