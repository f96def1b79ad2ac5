//! A key store in one file, as an example and for tests: a key behind a slow or broken device.

use super::place::StoreFields;
use super::{KeyError, KeyStore, Opened};
use crate::tests::SignBytes as _;
use ed25519_dalek::SigningKey;
use interlock_gate::{SchemeKey, SecretKey, StoreError};
use serde::Deserialize;
use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

/// `[key.store]` with `kind = "example"`.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Example {
    /// This file controls the device. It contains `sign`, `hang`, `lie` or `refuse`.
    mood_file: PathBuf,
    slot: u8,
}

impl fmt::Display for Example {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the key store example, slot {}", self.slot)
    }
}

impl StoreFields for Example {
    fn paths(&mut self) -> Vec<&mut PathBuf> {
        vec![&mut self.mood_file]
    }

    fn open(&self) -> Result<Opened, KeyError> {
        Ok(Opened::Outside(Box::new(Device(self.clone()))))
    }
}

struct Device(Example);

impl Device {
    fn key(&self) -> SecretKey {
        SecretKey::Ed25519(SigningKey::from_bytes(&[self.0.slot; 32]))
    }

    fn mood(&self) -> Result<String, StoreError> {
        let mood = std::fs::read_to_string(&self.0.mood_file);
        mood.map_err(|error| StoreError::Unavailable(format!("the device is away: {error}")))
    }
}

impl KeyStore for Device {
    fn public_key(&mut self) -> Result<SchemeKey, StoreError> {
        self.mood()?;
        Ok(self.key().public_key())
    }

    fn sign(&mut self, message: &[u8]) -> Result<Vec<u8>, StoreError> {
        while self.mood()? == "hang" {
            std::thread::sleep(Duration::from_millis(5));
        }
        match self.mood()?.as_str() {
            "refuse" => Err(StoreError::Refused("wrong PIN".to_owned())),
            "lie" => Ok(self.key().sign(b"another message")),
            _ => Ok(self.key().sign(message)),
        }
    }

    fn message_max_bytes(&self) -> usize {
        2_000
    }
}
