//! Keys of Tezos bakers. tz1, tz2 and tz3 keys sign the digest of a message, and tz4 keys the message itself.

use super::bls;
use blst::{BLST_ERROR, min_pk};
use ed25519_dalek::{Signer as _, SigningKey, VerifyingKey};
use interlock_messages::tezos::{Curve, PublicKey, digest};
use k256::ecdsa::signature::hazmat::{PrehashSigner as _, PrehashVerifier as _};

/// The suite of proofs of possession, which no other message has.
const POSSESSION_SUITE: &[u8] = b"BLS_POP_BLS12381G2_XMD:SHA-256_SSWU_RO_POP_";

/// A private key in memory, wiped when it is dropped. Never printed.
pub enum BakingKey {
    Ed25519(SigningKey),
    Secp256k1(k256::ecdsa::SigningKey),
    P256(p256::ecdsa::SigningKey),
    Bls12381(min_pk::SecretKey),
}

impl BakingKey {
    /// Reads the bytes of `octez-client`. `None`: the curve has no such key.
    pub fn new(curve: Curve, secret: &[u8]) -> Option<Self> {
        Some(match curve {
            Curve::Ed25519 => Self::Ed25519(SigningKey::from_bytes(secret.try_into().ok()?)),
            Curve::Secp256k1 => Self::Secp256k1(k256::ecdsa::SigningKey::from_slice(secret).ok()?),
            Curve::P256 => Self::P256(p256::ecdsa::SigningKey::from_slice(secret).ok()?),
            Curve::Bls12381 => {
                // Octez writes the last byte first.
                let mut bytes = zeroize::Zeroizing::new(secret.to_vec());
                bytes.reverse();
                Self::Bls12381(min_pk::SecretKey::from_bytes(&bytes).ok()?)
            }
        })
    }

    pub fn public_key(&self) -> PublicKey {
        let key = match self {
            Self::Ed25519(key) => PublicKey::new(Curve::Ed25519, key.verifying_key().as_bytes()),
            Self::Secp256k1(key) => {
                PublicKey::new(Curve::Secp256k1, key.verifying_key().to_encoded_point(true).as_bytes())
            }
            Self::P256(key) => {
                PublicKey::new(Curve::P256, key.verifying_key().to_encoded_point(true).as_bytes())
            }
            Self::Bls12381(key) => PublicKey::new(Curve::Bls12381, &key.sk_to_pk().to_bytes()),
        };
        key.expect("a compressed point has the length that its curve gives it")
    }

    pub(super) fn sign(&self, message: &[u8]) -> Vec<u8> {
        const SIGNS: &str = "a digest of 32 bytes can be signed";
        match self {
            Self::Ed25519(key) => key.sign(&digest(message)).to_vec(),
            Self::Secp256k1(key) => {
                let signature: k256::ecdsa::Signature = key.sign_prehash(&digest(message)).expect(SIGNS);
                signature.to_vec()
            }
            Self::P256(key) => {
                let signature: p256::ecdsa::Signature = key.sign_prehash(&digest(message)).expect(SIGNS);
                signature.to_vec()
            }
            Self::Bls12381(key) => bls::sign(key, message).to_vec(),
        }
    }

    /// Proves to the chain that this tz4 key has a private key. It cannot be mistaken for a signature of a message.
    /// `None`: other keys need no proof.
    pub(crate) fn prove_possession(&self) -> Option<Vec<u8>> {
        let Self::Bls12381(key) = self else { return None };
        Some(key.sign(&key.sk_to_pk().to_bytes(), POSSESSION_SUITE, &[]).to_bytes().to_vec())
    }
}

/// Whether this key made the signature over this message.
pub(super) fn verify(key: &PublicKey, message: &[u8], signature: &[u8]) -> bool {
    verified(key, message, signature).is_some()
}

/// [`verify`] as an `Option`, so that `?` works. `None`: the signature is invalid.
fn verified(key: &PublicKey, message: &[u8], signature: &[u8]) -> Option<()> {
    let point = key.point();
    match key.curve() {
        Curve::Ed25519 => {
            let signature = ed25519_dalek::Signature::from_slice(signature).ok()?;
            let key = VerifyingKey::from_bytes(point.try_into().ok()?).ok()?;
            key.verify_strict(&digest(message), &signature).ok()
        }
        Curve::Secp256k1 => {
            let signature = k256::ecdsa::Signature::from_slice(signature).ok()?;
            let key = k256::ecdsa::VerifyingKey::from_sec1_bytes(point).ok()?;
            key.verify_prehash(&digest(message), &signature).ok()
        }
        Curve::P256 => {
            let signature = p256::ecdsa::Signature::from_slice(signature).ok()?;
            let key = p256::ecdsa::VerifyingKey::from_sec1_bytes(point).ok()?;
            key.verify_prehash(&digest(message), &signature).ok()
        }
        Curve::Bls12381 => {
            let signature = min_pk::Signature::from_bytes(signature).ok()?;
            let key = min_pk::PublicKey::from_bytes(point).ok()?;
            let found = signature.verify(true, message, bls::SUITE, &[], &key, true);
            (found == BLST_ERROR::BLST_SUCCESS).then_some(())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use interlock_messages::tezos::{SecretKeyText, parse_signature};

    fn key(text: &str) -> BakingKey {
        let Ok(SecretKeyText::Plain { curve, secret }) = SecretKeyText::parse(text) else { panic!("{text}") };
        BakingKey::new(curve, &secret).unwrap()
    }

    const MESSAGE: [u8; 7] = [5, 1, 0, 0, 0, 1, 97];

    /// Keys and signatures of the tests of tzgo, <https://github.com/trilitech/tzgo>, `tezos/key_test.go`.
    #[test]
    fn keys_and_signatures_are_those_of_other_programs() {
        for (secret, public, signature) in [
            (
                "edsk2qWwwqoVa2XCiXeaihYVg6BfLcicR1TwC6vf63dCDYPh3qjR2g",
                "edpkvRy8feM9jRQaPNgtQYURAjWj3qrJtXkXp6hwfkDTtXDcfB2i5F",
                "edsigtxuEw21vZaZYaamHwkdCb2XXVAG45hmaHE6QjEMGdNst3WJ1UYFK5R1HY7UtBJ7ZuU1ud52LPE7YPWPYSNbRDBArr39oAv",
            ),
            (
                "spsk1nDmRj6hETy89DfJzHnmyFicx853ShpiLHLJAbg2Qu9gYdx35n",
                "sppk7anmrSFCPfSKbm6GsARo1JRpethThozcxipErX4QtT8CBDojnaJ",
                "spsig1DBG3ZMB5a7rwKMD4bXsxt7mD6QndfvZ6xATBAgdbajrnbohonsqYzLVQFWescq2JFF9PztcUbDaKeX89nxcXR7EYrHedF",
            ),
            (
                "p2sk3heCRmbfiArx8so4SBevK8t7mPGRqBN8eAYTzZJPWnu6LadRbM",
                "p2pk66FyiYn3WDkJ5DEQptvaPy3gBEXGr7TTMFh94pZ5p3KALfzamqi",
                "p2sigrpjz56TPL47L8mxcpdE9UpK2wZxuP2ZwkqezDXDNCMdLK4TGd9gTvbe2a9M9mj5nMWV7ZwxmwYe9S4mNc8JYRwNag39cB",
            ),
        ] {
            let key = key(secret);
            assert_eq!(key.public_key().to_string(), public);
            let theirs = parse_signature(signature).unwrap();
            assert!(verify(&key.public_key(), &MESSAGE, &theirs), "{public}");
            assert!(!verify(&key.public_key(), &MESSAGE[1..], &theirs), "{public}");
            assert_eq!(key.public_key().signature_text(&theirs), signature);
            assert!(verify(&key.public_key(), &MESSAGE, &key.sign(&MESSAGE)));
            assert!(key.prove_possession().is_none());
        }
    }

    /// The key is that of tzgo too. `@taquito/signer` 25.0 made the signature and the proof.
    #[test]
    fn a_tz4_key_signs_and_proves_its_possession_as_taquito_does() {
        let key = key("BLsk1eGhiPQXKtvvkBeXzmtVVJs6KPhEF45drF7MLjoCDcSnTGuyjL");
        let public = key.public_key();
        let text = |signature: &[u8]| public.signature_text(signature);
        assert_eq!(
            public.to_string(),
            "BLpk1ur5XXicWYMMzCVZZWyLZhybtyX8Zot2uCzDCZW8KcC5BdZiLVXRZvZzi4GuZYL9SarUvKpE"
        );
        let (signature, proof) = (key.sign(&MESSAGE), key.prove_possession().unwrap());
        assert!(verify(&public, &MESSAGE, &signature) && !verify(&public, public.point(), &proof));
        assert_eq!(
            text(&signature),
            "BLsigAsRpq4pMUia5mfryAxfS1kvxvf6kic4BhNBn96uSNcygpJYjdfvSY1QuwXmm8eZvR2AGH5JPb2sbAbBat3eFwYnqcoXQkvHwUmVm\
             4sGtQf5SD3LsoLBHXqxcpYNsUsmseMGoDdV42"
        );
        assert_eq!(
            text(&proof),
            "BLsigBGHyrcpAvoHAxhTji1ydHRDvPyaF9m7zpRrfYDxRmuacpRa4DPE2tdkbmjocAYJsqXsgo2A2WAoYiHufRUXCd9JTGGq8SC1C8WG6\
             53BbARCSA5Sb7oPfmxDmgP1AxNPyeZ4NR9muU"
        );
    }
}
