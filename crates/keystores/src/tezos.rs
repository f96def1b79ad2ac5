//! Converts opened keys to keys of Tezos bakers.

use crate::{KeyStore, Opened};
use interlock_core::{ChainIdentity, Protocol};
use interlock_gate::{BakingKey, SchemeKey, SecretKey, StoreError};
use interlock_messages::tezos::{Curve, PublicKey, digest};

/// Converts an opened key to the form that this chain signs with.
pub(super) fn fit(opened: Opened, chain: &ChainIdentity) -> Result<Opened, StoreError> {
    let is_baking = matches!(opened, Opened::Memory(SecretKey::Tezos(_)));
    if chain.protocol() != Protocol::Tezos {
        let problem = "it has a key of a Tezos baker: set protocol = \"tezos\" in its [[key]]";
        return if is_baking { Err(StoreError::Refused(problem.to_owned())) } else { Ok(opened) };
    }
    let key = match opened {
        Opened::Outside(store) => return Ok(Opened::Outside(Box::new(BakingStore(store)))),
        Opened::Memory(SecretKey::Tezos(key)) => key,
        Opened::Memory(SecretKey::Ed25519(key)) => BakingKey::Ed25519(key),
        Opened::Memory(SecretKey::Secp256k1(key)) => BakingKey::Secp256k1(key),
        Opened::Split(_) | Opened::Memory(SecretKey::Ed25519Joined(_)) => {
            return Err(StoreError::Refused("keys of Tezos bakers cannot be split".to_owned()));
        }
        Opened::Memory(SecretKey::Secp256k1Ethereum(_) | SecretKey::Bls12381(_) | SecretKey::MlDsa65(_)) => {
            return Err(StoreError::Refused("no Tezos baker can have a key of this type".to_owned()));
        }
    };
    Ok(Opened::Memory(SecretKey::Tezos(key)))
}

/// A key store with an Ed25519 key, as a baker uses it. Stores hash the messages for other types of keys, but not as
/// Tezos does.
struct BakingStore(Box<dyn KeyStore>);

impl KeyStore for BakingStore {
    fn public_key(&mut self) -> Result<SchemeKey, StoreError> {
        let SchemeKey::Ed25519(point) = self.0.public_key()? else {
            let problem = "only Ed25519 keys (tz1) of a key store can bake".to_owned();
            return Err(StoreError::Refused(problem));
        };
        let key = PublicKey::new(Curve::Ed25519, &point);
        Ok(SchemeKey::Tezos(key.expect("an Ed25519 key has 32 bytes")))
    }

    fn sign(&mut self, message: &[u8]) -> Result<Vec<u8>, StoreError> {
        self.0.sign(&digest(message))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::SignBytes as _;
    use ed25519_dalek::SigningKey;
    use interlock_core::ChainId;

    #[test]
    fn a_key_is_used_only_as_its_chain_uses_it() {
        let chain_id = ChainId::parse("NetXdQprcVkpaWU").unwrap();
        let (tezos, cometbft) = (ChainIdentity::Tezos(chain_id.clone()), ChainIdentity::Cometbft(chain_id));
        let baking =
            || Opened::Memory(SecretKey::Tezos(BakingKey::Ed25519(SigningKey::from_bytes(&[5; 32]))));
        assert!(fit(baking(), &tezos).is_ok());
        assert!(
            fit(baking(), &cometbft).is_err_and(|error| error.to_string().contains("protocol = \"tezos\""))
        );
        let ours = fit(Opened::Memory(SecretKey::Ed25519(SigningKey::from_bytes(&[5; 32]))), &tezos).unwrap();
        let Opened::Memory(ours) = ours else { panic!("it is in memory") };
        let store = Opened::Outside(Box::new(Device(SecretKey::Ed25519(SigningKey::from_bytes(&[5; 32])))));
        let Ok(Opened::Outside(mut store)) = fit(store, &tezos) else { panic!("it is a store") };
        assert_eq!(store.public_key().unwrap(), ours.public_key());
        assert!(ours.public_key().verify(b"block", &store.sign(b"block").unwrap()));
        let other = k256::ecdsa::SigningKey::from_slice(&[5; 32]).unwrap();
        let other = Opened::Outside(Box::new(Device(SecretKey::Secp256k1(other))));
        let Ok(Opened::Outside(mut other)) = fit(other, &tezos) else { panic!("it is a store") };
        assert!(other.public_key().is_err());
    }

    struct Device(SecretKey);

    impl KeyStore for Device {
        fn public_key(&mut self) -> Result<SchemeKey, StoreError> {
            Ok(self.0.public_key())
        }

        fn sign(&mut self, message: &[u8]) -> Result<Vec<u8>, StoreError> {
            Ok(self.0.sign(message))
        }
    }
}
