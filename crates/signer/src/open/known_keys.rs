//! Stores the public keys of keys in key stores, next to their watermarks. So a signer can start while a key store is
//! unavailable, and sign with its other keys.
//!
//! Nothing depends on these files. A file counts only if the watermark is for the same key, and the file may be lost.

use crate::config::{KeyConfig, SignerConfig};
use interlock_core::KeyId;
use interlock_disk::{Disk, DiskError, read_all};
use interlock_gate::SchemeKey;
use interlock_gate::watermark::{path_of, read_record};
use interlock_keystores::Known;
use std::path::PathBuf;
use std::time::Instant;

/// Far above any public key.
const KEY_BYTES_MAX: u64 = 1_024;

fn public_key_path(config: &SignerConfig, key: &KeyConfig) -> PathBuf {
    config.state_dir.join(format!("{}.public-key", key.name))
}

/// Reads the public key with which this signer was enrolled, if it was stored. `until` is the time limit of a start for
/// the key stores of all keys.
pub(crate) fn recall(
    disk: &dyn Disk,
    config: &SignerConfig,
    key: &KeyConfig,
    until: Instant,
) -> Option<Known> {
    let (noted, chain) = (read_all(disk, &public_key_path(config, key), KEY_BYTES_MAX).ok()?, key.chain());
    let noted = SchemeKey::of_chain(&chain, &noted)?;
    let watermark = read_record(disk, &path_of(&config.state_dir, &key.name)).ok()?;
    (KeyId::of(&chain, &noted.to_core()) == watermark.key).then_some(Known { public_key: noted, until })
}

/// Stores the public key of a key in a key store.
pub(crate) fn note(disk: &dyn Disk, config: &SignerConfig, key: &KeyConfig, public_key: &SchemeKey) {
    let (path, bytes) = (public_key_path(config, key), public_key.as_bytes());
    if read_all(disk, &path, KEY_BYTES_MAX).is_ok_and(|noted| noted == bytes) {
        return;
    }
    let write = || -> Result<(), DiskError> {
        let file = match disk.open(&path) {
            Err(error) if error.is_not_found() => disk.create(&path)?,
            opened => opened?,
        };
        file.set_size(0)?;
        file.write_at(0, bytes)?;
        file.sync_data()
    };
    if let Err(error) = write() {
        tracing::warn!(key = %key.name, "without its store this key would keep the signer from starting: {error}");
    }
}
