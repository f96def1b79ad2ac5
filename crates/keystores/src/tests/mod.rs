//! A store that is broken or wrong signs nothing. Helpers for the tests of all stores.

mod stores;

use super::*;
use ed25519_dalek::{Signer as _, SigningKey};
use interlock_core::{ChainId, ChainIdentity};
use interlock_gate::{Key, SignError};
use interlock_messages::Unslashable;
use interlock_messages::cometbft::parse_sign_bytes;
use interlock_privval::SignBytesRequest;
use std::path::Path;
use std::time::Duration;

impl crate::KeyFolder {
    pub(crate) fn load(&self) -> std::io::Result<crate::LoadedKeys> {
        self.load_except(&std::collections::BTreeSet::new())
    }
}

const CHAIN: &str = "chain-1";
const PATIENCE: Duration = Duration::from_secs(30);

/// A message that the gate signs without a permit.
pub(crate) fn announcement() -> Unslashable {
    let request =
        SignBytesRequest { value: CHAIN.into(), raw_bytes: b"parts".into(), unique_id: b"id".into() };
    Unslashable::RawBytes(parse_sign_bytes(&ChainId::parse(CHAIN).unwrap(), &request).unwrap())
}

impl StoredKey {
    pub(crate) async fn sign_announcement(&self) -> Result<Vec<u8>, StoreError> {
        self.sign_unslashable(&announcement()).await.map_err(|error| match error {
            SignError::Store(error) => error,
            other => panic!("{other}"),
        })
    }
}

/// What a device with an Ed25519 key does.
pub(crate) trait SignBytes {
    fn sign(&self, message: &[u8]) -> Vec<u8>;
}

impl SignBytes for SecretKey {
    fn sign(&self, message: &[u8]) -> Vec<u8> {
        match self {
            Self::Ed25519(key) => key.sign(message).to_vec(),
            Self::Ed25519Joined(key) => key.sign(message).to_vec(),
            _ => panic!("not an Ed25519 key"),
        }
    }
}

fn key(seed: u8) -> Key {
    Key::in_memory(SecretKey::Ed25519(SigningKey::from_bytes(&[seed; 32])), &chain())
}

fn chain() -> ChainIdentity {
    ChainIdentity::Cometbft(ChainId::parse(CHAIN).unwrap())
}

/// `[key.store]` of the example. Its device does what `mood_file` says.
fn store(slot: u8, mood_file: &Path) -> KeyPlace {
    let text = format!("kind = 'example'\nslot = {slot}\nmood_file = {mood_file:?}");
    toml::from_str(&text).unwrap()
}

#[test]
fn a_store_must_sign_before_anything_begins() {
    let directory = tempfile::tempdir().unwrap();
    let mood = directory.path().join("mood");
    let open = || StoredKey::open(&store(1, &mood), &chain(), PATIENCE, None);
    let away = open().unwrap_err();
    assert!(matches!(&away, KeyError::Store { source: StoreError::Unavailable(_), .. }), "{away}");
    assert!(away.to_string().starts_with("the key store example, slot 1 is unusable: the device"), "{away}");
    for broken in ["refuse", "lie"] {
        std::fs::write(&mood, broken).unwrap();
        assert!(matches!(open(), Err(KeyError::Store { source: StoreError::Refused(_), .. })), "{broken}");
    }
    std::fs::write(&mood, "sign").unwrap();
    assert_eq!(open().unwrap().id(), key(1).id());
}

/// For example, a token locks itself after a few wrong PINs.
#[tokio::test]
async fn a_store_that_refused_is_not_asked_again() {
    let directory = tempfile::tempdir().unwrap();
    let mood = directory.path().join("mood");
    std::fs::write(&mood, "sign").unwrap();
    let key = StoredKey::open(&store(1, &mood), &chain(), PATIENCE, None).unwrap();
    for what in ["refuse", "sign", "sign"] {
        std::fs::write(&mood, what).unwrap();
        let refused = key.sign_announcement().await;
        assert_eq!(refused, Err(StoreError::Refused("wrong PIN".to_owned())), "{what}");
    }
}
