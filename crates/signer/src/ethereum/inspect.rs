//! Reads the local watermarks of a signer without using them.

use super::EthereumError;
use interlock_core::KeyId;
use interlock_core::ethereum::EthereumRecord;
use interlock_disk::Disk;
use interlock_gate::watermark::validators;
use std::collections::BTreeMap;
use std::path::Path;

/// What a signer may have signed: the newest block and attestation of each key. Reads the state directory of a stopped
/// signer, or a copy of it.
pub fn read_validator_marks(
    disk: &dyn Disk,
    state_dir: &Path,
) -> Result<BTreeMap<KeyId, EthereumRecord>, EthereumError> {
    Ok(validators::read(disk, state_dir)?)
}
