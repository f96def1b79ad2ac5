//! What a signer or an agent remembers of its keys: whether each is stopped, and how far the guard cluster had come.
//!
//! A restored guard cluster has forgotten all since its backup, and so have guard nodes that return from snapshots.
//! Invariant: this memory only makes a key more careful.

use crate::KeyView;
use interlock_core::cometbft::Position;
use interlock_core::{ClusterId, KeyId};
use interlock_disk::{Disk, DiskError, ReadFileError, checksummed, read_checked, replace_file};
use minicbor::{Decode, Encode};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// The name of the file in a state directory.
pub const FILE: &str = "key-states";
/// Far above 100,000 stopped keys.
const BYTES_MAX: u64 = 64 * 1024 * 1024;

/// The newest that guard nodes have said about one key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct Remembered {
    #[n(0)]
    pub cluster: ClusterId,
    /// The key was frozen or retired.
    #[n(1)]
    pub is_stopped: bool,
    /// Of the record of the key. `None`: no guard node has said it.
    #[n(2)]
    pub version: Option<u64>,
    /// The newest approval that another process got. The local watermark has those of this signer.
    #[n(3)]
    pub approved: Option<Position>,
}

impl Remembered {
    /// Whether the key stays stopped in a restore of this version of its record. A host that was replaced can remember
    /// a freeze that has ended since.
    pub fn stops(&self, cluster: ClusterId, version: u64) -> bool {
        let has_ended = cluster == self.cluster && self.version.is_some_and(|known| known < version);
        self.is_stopped && !has_ended
    }

    /// What a guard cluster has lost, if it describes the key like this. A lagging guard node looks the same, unless
    /// its view has a lease of this process.
    pub fn lost_by(&self, cluster: ClusterId, view: &KeyView) -> Option<String> {
        if cluster != self.cluster {
            return None;
        }
        if let Some(approved) = self.approved.filter(|_| view.approved < self.approved) {
            return Some(format!("the approval of {approved}"));
        }
        let (known, shown) = self.version.zip(view.version)?;
        (shown < known).then(|| format!("version {known} of the key"))
    }
}

/// What this process does for a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Duty {
    /// It has the lease, or a share of the key.
    Signs,
    StandsBy,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
#[cbor(transparent)]
pub struct KeyMemory(#[n(0)] pub BTreeMap<KeyId, Remembered>);

#[derive(Debug, thiserror::Error)]
pub enum MemoryError {
    #[error("{} is damaged", .0.display())]
    Damaged(PathBuf),
    #[error(transparent)]
    Unreadable(ReadFileError),
}

impl KeyMemory {
    /// A signer that has never run, or only with release 0.4.0, has no file.
    pub fn read(disk: &dyn Disk, state_dir: &Path) -> Result<Self, MemoryError> {
        let path = state_dir.join(FILE);
        match read_checked(disk, &path, BYTES_MAX) {
            Ok(bytes) => minicbor::decode(&bytes).map_err(|_| MemoryError::Damaged(path)),
            Err(ReadFileError::Missing { .. }) => Ok(Self::default()),
            Err(error) => Err(MemoryError::Unreadable(error)),
        }
    }

    /// For a start. A damaged file stops no key, because no signature depends on it.
    pub fn read_or_forget(disk: &dyn Disk, state_dir: &Path) -> Self {
        Self::read(disk, state_dir).unwrap_or_else(|error| {
            tracing::error!(
                "this signer has forgotten the states of its keys, and learns them again: {error}"
            );
            Self::default()
        })
    }

    pub fn write(&self, disk: &dyn Disk, state_dir: &Path) -> Result<(), DiskError> {
        let Ok(bytes) = minicbor::to_vec(self) else { unreachable!("writing to memory cannot fail") };
        replace_file(disk, &state_dir.join(FILE), &checksummed(bytes))
    }

    /// Whether the key was frozen or retired in another cluster than this one.
    pub fn was_stopped_before(&self, key: KeyId, cluster: ClusterId) -> bool {
        self.0.get(&key).is_some_and(|known| known.is_stopped && known.cluster != cluster)
    }

    /// Ignores a view that is behind this memory. Returns whether it has changed.
    pub fn learn(&mut self, key: KeyId, cluster: ClusterId, duty: Duty, view: &KeyView) -> bool {
        let known = self.0.get(&key).copied();
        if known.is_some_and(|known| known.lost_by(cluster, view).is_some()) {
            return false;
        }

        // A signer that signs would write after each vote, to the disk that its next vote waits for.
        let mut approved = known.filter(|known| known.cluster == cluster).and_then(|known| known.approved);
        if duty == Duty::StandsBy && view.content.is_some() {
            approved = view.approved;
        }
        let new = Remembered { cluster, is_stopped: view.stays_stopped, version: view.version, approved };
        self.0.insert(key, new) != Some(new)
    }

    /// The same for a key without a view. A signer can have thousands, so only the stopped ones stay.
    pub fn learn_stop(&mut self, key: KeyId, cluster: ClusterId, is_stopped: bool) -> bool {
        if !is_stopped {
            return self.0.remove(&key).is_some();
        }
        let new = Remembered { cluster, is_stopped, version: None, approved: None };
        self.0.insert(key, new) != Some(new)
    }
}

#[cfg(test)]
#[path = "memory_tests.rs"]
mod tests;
