//! The key that identifies this signer over `noise://`. Its validator nodes know the signer by this key, so it stays
//! the same.
//!
//! The key signs no message of a chain. If its file is lost, a new one is made, and the nodes refuse it until their
//! configuration has its peer ID.

use super::{StartError, StateDirError, random};
use crate::config::{KeyConfig, SignerConfig};
use ed25519_dalek::SigningKey;
use interlock_disk::{Disk, DiskError, read_all};
use interlock_privval::Address;

const FILE: &str = "noise.key";
const KEY_BYTES: usize = 32;

fn is_used(keys: &[KeyConfig]) -> bool {
    let mut nodes = keys.iter().flat_map(|key| &key.nodes);
    nodes.any(|node| matches!(node.address, Address::Noise { .. }))
}

pub(crate) fn read(disk: &dyn Disk, config: &SignerConfig) -> Result<Option<SigningKey>, DiskError> {
    match read_all(disk, &config.state_dir.join(FILE), KEY_BYTES as u64) {
        // Too short: it was being written when the machine stopped.
        Ok(bytes) => Ok(bytes.try_into().ok().map(|bytes| SigningKey::from_bytes(&bytes))),
        Err(error) if error.is_not_found() => Ok(None),
        Err(error) => Err(error),
    }
}

/// Returns the key. Creates it if it is needed and missing. If no node of `keys` uses `noise://`, any key works,
/// and none is stored.
pub(crate) fn open(
    disk: &dyn Disk,
    config: &SignerConfig,
    keys: &[KeyConfig],
) -> Result<SigningKey, StartError> {
    let fresh = SigningKey::from_bytes(&random()?);
    if !is_used(keys) {
        return Ok(fresh);
    }
    let known = read(disk, config).map_err(StateDirError::Disk)?;
    if known.is_none() {
        write(disk, config, &fresh).map_err(StateDirError::Disk)?;
    }
    Ok(known.unwrap_or(fresh))
}

fn write(disk: &dyn Disk, config: &SignerConfig, key: &SigningKey) -> Result<(), DiskError> {
    let path = config.state_dir.join(FILE);
    let file = match disk.create(&path) {
        Err(error) if error.is_already_exists() => disk.open(&path)?,
        created => created?,
    };
    file.write_at(0, key.as_bytes())?;
    file.sync_data()?;
    disk.sync_dir(&config.state_dir)
}
