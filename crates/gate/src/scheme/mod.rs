//! Signature schemes: public keys, and private keys in the memory of this process.
//!
//! Signatures have the form that the chain expects. Interlock makes and accepts secp256k1 signatures only with a low S,
//! because chains refuse a high S.

mod bls;
mod ml_dsa;
mod tezos;

pub use ml_dsa::MlDsaKey;
pub use tezos::BakingKey;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use bls::SUITE;
use blst::BLST_ERROR;
use blst::min_pk;
use ed25519_dalek::{Signer as _, SigningKey, VerifyingKey};
use interlock_core::{ChainIdentity, Protocol, PublicKey};
use interlock_shares::WholeKey;
use k256::ecdsa::signature::hazmat::PrehashVerifier as _;
use k256::ecdsa::{self, RecoveryId};
use ripemd::Ripemd160;
use sha2::{Digest as _, Sha256};
use sha3::{Digest as _, Keccak256};

/// Longest generic public key. A BLS key in G2 has this length.
pub const GENERIC_KEY_BYTES_MAX: usize = 96;

/// A public key with its scheme.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SchemeKey {
    /// Signatures have 64 bytes.
    Ed25519([u8; 32]),
    /// ECDSA over SHA-256, with a compressed key: R and S, 64 bytes.
    Secp256k1([u8; 33]),
    /// ECDSA over Keccak-256, with an uncompressed key, as Ethereum accounts and Polygon sign: R, S and the recovery
    /// id (0 or 1), 65 bytes.
    Secp256k1Ethereum([u8; 65]),
    /// As Ethereum validators sign: keys in G1, signatures in G2, 96 bytes.
    Bls12381([u8; 48]),
    /// Post-quantum: signatures have 3,309 bytes.
    MlDsa65(ml_dsa::PublicKey),
    /// A key of any type, as Tezos bakers sign.
    Tezos(interlock_messages::tezos::PublicKey),
    /// The bytes and the length of a key whose scheme is unknown. No signature verifies with it.
    Generic([u8; GENERIC_KEY_BYTES_MAX], u8),
}

impl SchemeKey {
    /// `None`: there are no bytes, or too many.
    pub fn generic(bytes: &[u8]) -> Option<Self> {
        let mut padded = [0; GENERIC_KEY_BYTES_MAX];
        padded.get_mut(..bytes.len())?.copy_from_slice(bytes);
        Some(Self::Generic(padded, u8::try_from(bytes.len()).ok().filter(|length| *length > 0)?))
    }

    /// Parses a point in one of the two forms of SEC 1. `None`: it is not on this curve.
    pub fn secp256k1(point: &[u8]) -> Option<Self> {
        let key = ecdsa::VerifyingKey::from_sec1_bytes(point).ok()?;
        key.to_encoded_point(true).as_bytes().try_into().ok().map(Self::Secp256k1)
    }

    /// Parses the result of [`Self::as_bytes`], except for Tezos. The length determines the scheme.
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let ed25519 = || bytes.try_into().ok().map(Self::Ed25519);
        let secp256k1 = || bytes.try_into().ok().map(Self::Secp256k1);
        let ethereum = || bytes.try_into().ok().map(Self::Secp256k1Ethereum);
        let bls = || bytes.try_into().ok().map(Self::Bls12381);
        ed25519()
            .or_else(secp256k1)
            .or_else(ethereum)
            .or_else(bls)
            .or_else(|| ml_dsa::public_key(bytes).map(Self::MlDsa65))
    }

    /// Parses the result of [`Self::as_bytes`] for a key of this chain.
    pub fn of_chain(chain: &ChainIdentity, bytes: &[u8]) -> Option<Self> {
        match chain.protocol() {
            Protocol::Tezos => interlock_messages::tezos::PublicKey::from_bytes(bytes).map(Self::Tezos),
            Protocol::Generic => Self::generic(bytes),
            _ => Self::from_bytes(bytes),
        }
    }

    pub fn as_bytes(&self) -> &[u8] {
        match self {
            Self::Ed25519(bytes) => bytes,
            Self::Secp256k1(bytes) => bytes,
            Self::Secp256k1Ethereum(bytes) => bytes,
            Self::Bls12381(bytes) => bytes,
            Self::MlDsa65(bytes) => *bytes,
            Self::Tezos(key) => key.as_bytes(),
            Self::Generic(bytes, length) => &bytes[..usize::from(*length)],
        }
    }

    /// The public key as `interlock key show` prints it.
    pub fn text(&self) -> String {
        match self {
            Self::Tezos(key) => key.to_string(),
            _ => BASE64.encode(self.as_bytes()),
        }
    }

    /// The public key as the guard cluster stores it.
    pub fn to_core(self) -> PublicKey {
        PublicKey::new(self.as_bytes()).expect("a public key of any scheme has 1 to 2048 bytes")
    }

    /// The address of the validator in blocks of CometBFT chains. `None`: no such chain has these keys.
    pub fn address(&self) -> Option<[u8; 20]> {
        match self {
            Self::Ed25519(_) | Self::MlDsa65(_) => Sha256::digest(self.as_bytes()).first_chunk().copied(),
            Self::Secp256k1(key) => Some(Ripemd160::digest(Sha256::digest(key)).into()),
            Self::Secp256k1Ethereum(key) => Keccak256::digest(&key[1..]).last_chunk().copied(),
            Self::Bls12381(_) | Self::Tezos(_) | Self::Generic(..) => None,
        }
    }

    /// What a store signs if it signs digests instead of messages. `None`: the scheme signs the message itself.
    pub fn digest(&self, message: &[u8]) -> Option<[u8; 32]> {
        match self {
            Self::Secp256k1(_) => Some(Sha256::digest(message).into()),
            Self::Secp256k1Ethereum(_) => Some(Keccak256::digest(message).into()),
            _ => None,
        }
    }

    /// Converts R and S (32 bytes each) to the signature that the chain expects. A store made them from
    /// [`Self::digest`]. `None`: it is not a signature of this key.
    pub fn ecdsa_signature(&self, message: &[u8], r_and_s: &[u8]) -> Option<Vec<u8>> {
        let digest = self.digest(message)?;
        let signature = ecdsa::Signature::from_slice(r_and_s).ok()?;
        let signature = signature.normalize_s().unwrap_or(signature);
        let key = ecdsa::VerifyingKey::from_sec1_bytes(self.as_bytes()).ok()?;
        let recovery_id = RecoveryId::trial_recovery_from_prehash(&key, &digest, &signature).ok()?;
        Some(self.ecdsa_bytes(&signature, recovery_id))
    }

    fn ecdsa_bytes(&self, signature: &ecdsa::Signature, recovery_id: RecoveryId) -> Vec<u8> {
        let mut bytes = signature.to_bytes().to_vec();
        if let Self::Secp256k1Ethereum(_) = self {
            bytes.push(recovery_id.to_byte());
        }
        bytes
    }

    /// Whether this key made the signature over this message.
    pub fn verify(&self, message: &[u8], signature: &[u8]) -> bool {
        self.verified(message, signature).is_some()
    }

    /// [`Self::verify`] as an `Option`, so that `?` works. `None`: the signature is invalid.
    fn verified(&self, message: &[u8], signature: &[u8]) -> Option<()> {
        match self {
            Self::Ed25519(key) => {
                let signature = ed25519_dalek::Signature::from_slice(signature).ok()?;
                VerifyingKey::from_bytes(key).ok()?.verify_strict(message, &signature).ok()
            }
            Self::Secp256k1(key) => {
                let signature = ecdsa::Signature::from_slice(signature).ok()?;
                let key = ecdsa::VerifyingKey::from_sec1_bytes(key).ok()?;
                key.verify_prehash(&self.digest(message)?, &signature).ok()
            }
            Self::Secp256k1Ethereum(key) => {
                let (recovery_id, r_and_s) = signature.split_last()?;
                let signature = ecdsa::Signature::from_slice(r_and_s).ok()?;
                let key = ecdsa::VerifyingKey::from_sec1_bytes(key).ok()?;
                let digest = self.digest(message)?;
                key.verify_prehash(&digest, &signature).ok()?;
                let recovery_id = RecoveryId::from_byte(*recovery_id)?;
                let recovered = ecdsa::VerifyingKey::recover_from_prehash(&digest, &signature, recovery_id);
                (recovered.ok()? == key).then_some(())
            }
            Self::Bls12381(key) => {
                let signature = min_pk::Signature::from_bytes(signature).ok()?;
                let key = min_pk::PublicKey::from_bytes(key).ok()?;
                let found = signature.verify(true, message, SUITE, &[], &key, true);
                (found == BLST_ERROR::BLST_SUCCESS).then_some(())
            }
            Self::MlDsa65(key) => ml_dsa::verify(key, message, signature).then_some(()),
            Self::Tezos(key) => tezos::verify(key, message, signature).then_some(()),
            Self::Generic(..) => None,
        }
    }
}

/// A private key in memory, wiped when it is dropped. Never printed. A key store loads it, and gives it to a
/// [`crate::Key`]. No other code gets one.
pub enum SecretKey {
    Ed25519(SigningKey),
    /// Without its seed, because it was joined from shares.
    Ed25519Joined(Box<WholeKey>),
    Secp256k1(ecdsa::SigningKey),
    Secp256k1Ethereum(ecdsa::SigningKey),
    Bls12381(min_pk::SecretKey),
    MlDsa65(MlDsaKey),
    Tezos(BakingKey),
}

impl SecretKey {
    pub fn public_key(&self) -> SchemeKey {
        match self {
            Self::Ed25519(key) => SchemeKey::Ed25519(key.verifying_key().to_bytes()),
            Self::Ed25519Joined(key) => SchemeKey::Ed25519(*key.public_key()),
            Self::Secp256k1(key) => SchemeKey::Secp256k1(point(key, true)),
            Self::Secp256k1Ethereum(key) => SchemeKey::Secp256k1Ethereum(point(key, false)),
            Self::Bls12381(key) => SchemeKey::Bls12381(key.sk_to_pk().to_bytes()),
            Self::MlDsa65(key) => SchemeKey::MlDsa65(key.public),
            Self::Tezos(key) => SchemeKey::Tezos(key.public_key()),
        }
    }

    pub(crate) fn sign(&self, message: &[u8]) -> Vec<u8> {
        match self {
            Self::Ed25519(key) => key.sign(message).to_vec(),
            Self::Ed25519Joined(key) => key.sign(message).to_vec(),
            Self::Secp256k1(key) | Self::Secp256k1Ethereum(key) => {
                let public = self.public_key();
                let digest = public.digest(message).expect("ECDSA signs a digest");
                let (signature, recovery_id) =
                    key.sign_prehash_recoverable(&digest).expect("a digest of 32 bytes can be signed");
                public.ecdsa_bytes(&signature, recovery_id)
            }
            Self::Bls12381(key) => bls::sign(key, message).to_vec(),
            Self::MlDsa65(key) => key.sign(message),
            Self::Tezos(key) => key.sign(message),
        }
    }
}

fn point<const N: usize>(key: &ecdsa::SigningKey, is_compressed: bool) -> [u8; N] {
    let point = key.verifying_key().to_encoded_point(is_compressed);
    point.as_bytes().try_into().expect("a point has 33 bytes, or 65 when it is not compressed")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::{ml_dsa_bytes, secret_keys};

    #[test]
    fn a_signature_is_that_of_its_key_and_message_and_of_no_other() {
        let lengths = [(32, 64), (33, 64), (65, 65), (48, 96), (1952, 3309)];
        for ((key, other), (public_bytes, signature_bytes)) in
            secret_keys(1).iter().zip(&secret_keys(2)).zip(lengths)
        {
            let (public, signature) = (key.public_key(), key.sign(b"message"));
            assert_eq!((public.as_bytes().len(), signature.len()), (public_bytes, signature_bytes));
            assert!(public.verify(b"message", &signature), "{public:?}");
            assert!(!public.verify(b"massage", &signature));
            assert!(!other.public_key().verify(b"message", &signature));
            assert!(!public.verify(b"message", &signature[1..]));
            let mut damaged = signature.clone();
            *damaged.last_mut().unwrap() ^= 1;
            assert!(!public.verify(b"message", &damaged), "{public:?}");
        }
    }

    #[test]
    fn a_damaged_ml_dsa_key_is_refused_without_a_panic() {
        let whole = ml_dsa_bytes(1);
        for length in [0, 32, 1952, 4031] {
            assert!(MlDsaKey::parse(&whole[..length]).is_none(), "{length} bytes");
        }
        // The seed of the matrix, the digest of the public key, both ends of the small vectors, and the low bits.
        for (place, byte) in
            [(0..1, 0), (64..65, 0), (128..129, 0x09), (1535..1536, 0x90), (1536..4032, 0xff)]
        {
            let mut damaged = whole.clone();
            damaged[place.clone()].fill(byte);
            assert!(MlDsaKey::parse(&damaged).is_none(), "{place:?}");
        }
    }

    /// About half of the signatures from hardware have a high S.
    #[test]
    fn what_a_store_signs_gets_the_form_of_the_chain() {
        for key in &secret_keys(1)[1..3] {
            let (public, signature) = (key.public_key(), key.sign(b"message"));
            let (r, s) = signature[..64].split_at(32);
            let scalar = k256::NonZeroScalar::try_from(s).unwrap();
            let high = [r, &(-*scalar).to_bytes()[..]].concat();
            for r_and_s in [&signature[..64], &high] {
                assert_eq!(public.ecdsa_signature(b"message", r_and_s).as_ref(), Some(&signature));
            }
            assert_eq!(public.ecdsa_signature(b"massage", &high), None);
            assert!(!public.verify(b"message", &[&high[..], &signature[64..]].concat()), "chains refuse it");
        }
    }

    /// A start without its key store uses the stored bytes.
    #[test]
    fn a_stored_public_key_keeps_its_scheme() {
        let chain_id = interlock_core::ChainId::parse("NetXdQprcVkpaWU").unwrap();
        let (tezos, cometbft) = (ChainIdentity::Tezos(chain_id.clone()), ChainIdentity::Cometbft(chain_id));
        for public in secret_keys(1).map(|key| key.public_key()) {
            assert_eq!(SchemeKey::of_chain(&cometbft, public.as_bytes()), Some(public));
        }
        let baker = SecretKey::Tezos(BakingKey::Ed25519(SigningKey::from_bytes(&[1; 32]))).public_key();
        assert_eq!(SchemeKey::of_chain(&tezos, baker.as_bytes()), Some(baker));
        assert_eq!(SchemeKey::from_bytes(&[1; 34]), None);
    }
}
