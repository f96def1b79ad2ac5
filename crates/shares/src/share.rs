//! One signer's share of a key.

use frost_ed25519::keys::{KeyPackage, SigningShare, VerifyingShare};
use frost_ed25519::{Identifier, VerifyingKey};
use zeroize::Zeroizing;

/// Fewest signers of a set. No share works alone, whatever the configuration says.
const SET_MIN: u16 = 2;

/// Why bytes are not a share.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ShareError {
    #[error("its id is 0, but ids of shares start at 1")]
    Signer,
    #[error("its public key is not an Ed25519 key")]
    PublicKey,
    #[error("its secret is not a share of an Ed25519 key")]
    Secret,
}

/// A share: a point of a secret polynomial, whose value at 0 is the private key.
#[derive(derive_more::Debug)]
#[debug("Share({})", self.signer)]
pub struct Share {
    signer: u16,
    public_key: [u8; 32],
    pub(crate) package: KeyPackage,
}

impl Share {
    /// Checks that each argument is well formed. It cannot check that the share fits to the other shares of the key.
    pub(crate) fn new(signer: u16, secret: &[u8], public_key: &[u8]) -> Result<Self, ShareError> {
        let identifier = Identifier::try_from(signer).map_err(|_| ShareError::Signer)?;
        let public_key: [u8; 32] = public_key.try_into().map_err(|_| ShareError::PublicKey)?;
        let whole = VerifyingKey::deserialize(&public_key).map_err(|_| ShareError::PublicKey)?;
        let secret = SigningShare::deserialize(secret).map_err(|_| ShareError::Secret)?;
        let public_share = VerifyingShare::from(secret);
        // Zero is no share. It has no public half.
        public_share.serialize().map_err(|_| ShareError::Secret)?;
        let package = KeyPackage::new(identifier, secret, public_share, whole, SET_MIN);
        Ok(Self { signer, public_key, package })
    }

    /// The id of the signer, which is also the place of the share on the polynomial.
    pub fn signer(&self) -> u16 {
        self.signer
    }

    /// The public key of the whole key.
    pub fn public_key(&self) -> &[u8; 32] {
        &self.public_key
    }

    pub(crate) fn secret(&self) -> Zeroizing<Vec<u8>> {
        Zeroizing::new(self.package.signing_share().serialize())
    }
}
