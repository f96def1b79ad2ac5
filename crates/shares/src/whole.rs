//! A whole key in the expanded form of RFC 8032: its secret scalar, and 32 bytes that make the nonces of its
//! signatures. It has no seed, so the usual functions for Ed25519 cannot use it.

use crate::sign::NonceSource;
use curve25519_dalek::Scalar;
use frost_ed25519::{SigningKey, VerifyingKey};
use zeroize::Zeroizing;

/// A key that was joined from its shares.
#[derive(derive_more::Debug)]
#[debug("WholeKey")]
pub struct WholeKey {
    key: SigningKey,
    public_key: [u8; 32],
    prefix: Zeroizing<[u8; 32]>,
}

impl WholeKey {
    /// Reads a key as other programs store it. `None`: these bytes are something else.
    pub fn from_expanded(bytes: &[u8; 64]) -> Option<Self> {
        Self::from_any_scalar(bytes).filter(|_| crate::deal::has_fixed_bits(bytes))
    }

    /// Reads each result of [`crate::join`]. `None`: the scalar is zero.
    pub fn from_any_scalar(bytes: &[u8; 64]) -> Option<Self> {
        let (scalar, prefix) = bytes.split_at(32);
        let scalar: Zeroizing<[u8; 32]> = Zeroizing::new(scalar.try_into().ok()?);
        let key = SigningKey::from_scalar(Scalar::from_bytes_mod_order(*scalar)).ok()?;
        let public_key = VerifyingKey::from(&key).serialize().ok()?.try_into().ok()?;
        Some(Self { key, public_key, prefix: Zeroizing::new(prefix.try_into().ok()?) })
    }

    pub fn public_key(&self) -> &[u8; 32] {
        &self.public_key
    }

    /// The secret scalar, reduced, to split the key again.
    pub fn to_scalar(&self) -> [u8; 32] {
        self.key.clone().to_scalar().to_bytes()
    }

    /// Signs without random numbers: the same message always has the same signature.
    pub fn sign(&self, message: &[u8]) -> [u8; 64] {
        let secret = Zeroizing::new(self.key.serialize());
        let source = NonceSource::new(&secret, message, &[], &self.prefix);
        let signature = self.key.sign(source, message).serialize();
        signature
            .ok()
            .and_then(|bytes| bytes.try_into().ok())
            .expect("a hash is not zero, so there is a signature")
    }
}
