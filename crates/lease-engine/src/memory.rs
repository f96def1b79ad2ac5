//! What a signer remembers of its keys: whether each is stopped, and how far the guard cluster had come.
//!
//! A restored guard cluster has forgotten all since its backup, and so have guard nodes that return from snapshots.
//! Invariants: this memory only makes a key more careful. No vote waits for its file.

use interlock_client::KeyView;
use interlock_core::cometbft::Position;
use interlock_core::{ClusterId, KeyId};
use interlock_disk::{DirectoryLock, Disk, ReadFileError, checksummed, read_checked, replace_file};
use interlock_host::Mutex;
use minicbor::{Decode, Encode};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};
use std::time::Duration;

/// The name of the file in a state directory.
const FILE: &str = "key-states";
/// Far above 100,000 stopped keys.
const BYTES_MAX: u64 = 64 * 1024 * 1024;
const SAVE_EVERY: Duration = Duration::from_secs(1);
/// A process that ends waits this long for a disk that hangs.
const LAST_SAVE_TIMEOUT: Duration = Duration::from_secs(1);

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
    /// What a guard cluster has lost, if it describes the key like this. A lagging guard node looks the same, unless
    /// its view has a lease of this process.
    pub(crate) fn lost_by(&self, cluster: ClusterId, view: &KeyView) -> Option<String> {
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
pub(crate) enum Duty {
    /// It has the lease, or a share of the key.
    Signs,
    StandsBy,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
#[cbor(transparent)]
pub struct KeyMemory(#[n(0)] pub BTreeMap<KeyId, Remembered>);

#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct MemoryError(String);

impl KeyMemory {
    /// A signer that has never run, or only with release 0.4.0, has no file.
    pub fn read(disk: &dyn Disk, state_dir: &Path) -> Result<Self, MemoryError> {
        let path = state_dir.join(FILE);
        match read_checked(disk, &path, BYTES_MAX) {
            Ok(bytes) => {
                minicbor::decode(&bytes).map_err(|_| MemoryError(format!("{} is damaged", path.display())))
            }
            Err(ReadFileError::Missing { .. }) => Ok(Self::default()),
            Err(error) => Err(MemoryError(error.to_string())),
        }
    }

    /// Ignores a view that is behind this memory. Returns whether it has changed.
    pub(crate) fn learn(&mut self, key: KeyId, cluster: ClusterId, duty: Duty, view: &KeyView) -> bool {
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

    /// The same for a key of Ethereum. A signer has thousands, so only the stopped ones stay.
    pub fn learn_stop(&mut self, key: KeyId, cluster: ClusterId, is_stopped: bool) -> bool {
        if !is_stopped {
            return self.0.remove(&key).is_some();
        }
        let new = Remembered { cluster, is_stopped, version: None, approved: None };
        self.0.insert(key, new) != Some(new)
    }
}

/// Brings a memory up to date, and returns whether it has changed.
type Learn = Box<dyn Fn(&mut KeyMemory) -> bool + Send + Sync>;

/// The file of a running signer.
pub struct MemoryFile {
    disk: Arc<dyn Disk>,
    path: PathBuf,
    state_lock: Weak<DirectoryLock>,
    learn: Learn,
    /// The memory at the start of this process.
    pub(crate) at_start: KeyMemory,
    /// The memory, and whether the file lacks a change of it.
    present: Mutex<(KeyMemory, bool)>,
    /// Each write holds it, so that no older content replaces a newer one.
    writing: Arc<tokio::sync::Mutex<()>>,
}

impl std::fmt::Debug for MemoryFile {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("MemoryFile").field(&self.path).finish()
    }
}

impl MemoryFile {
    /// A damaged file stops no key, because no signature depends on it.
    pub fn open(
        disk: Arc<dyn Disk>,
        state_dir: &Path,
        state_lock: &Arc<DirectoryLock>,
        learn: impl Fn(&mut KeyMemory) -> bool + Send + Sync + 'static,
    ) -> Arc<Self> {
        let at_start = KeyMemory::read(&*disk, state_dir).unwrap_or_else(|error| {
            tracing::error!(
                "this signer has forgotten the states of its keys, and learns them again: {error}"
            );
            KeyMemory::default()
        });
        Arc::new(Self {
            disk,
            path: state_dir.join(FILE),
            state_lock: Arc::downgrade(state_lock),
            learn: Box::new(learn),
            present: Mutex::new((at_start.clone(), false)),
            at_start,
            writing: Arc::default(),
        })
    }

    /// It never returns.
    pub async fn keep_saving(self: Arc<Self>) {
        let mut has_warned = false;
        loop {
            tokio::time::sleep(SAVE_EVERY).await;
            let saved = self.save().await;
            if let (Err(error), false) = (&saved, has_warned) {
                tracing::warn!("cannot save the states of the keys; retrying: {error}");
            }
            has_warned = saved.is_err();
        }
    }

    /// An operator can stop a signer right after a freeze.
    pub async fn save_at_end(&self) {
        if !matches!(tokio::time::timeout(LAST_SAVE_TIMEOUT, self.save()).await, Ok(Ok(()))) {
            tracing::warn!("cannot save the newest states of the keys");
        }
    }

    async fn save(&self) -> Result<(), String> {
        let writing = Arc::clone(&self.writing).lock_owned().await;
        let Some(bytes) = self.unsaved() else { return Ok(()) };
        let state_lock = self.state_lock.upgrade().ok_or("this signer has stopped")?;

        let (disk, path) = (Arc::clone(&self.disk), self.path.clone());
        let write = move || {
            let _held = (state_lock, writing);
            replace_file(&*disk, &path, &checksummed(bytes))
        };
        interlock_host::try_blocking(write).await.inspect_err(|_| self.present.lock().1 = true)
    }

    fn unsaved(&self) -> Option<Vec<u8>> {
        let (memory, is_unsaved) = &mut *self.present.lock();
        let has_changed = (self.learn)(memory);
        if !std::mem::take(is_unsaved) && !has_changed {
            return None;
        }
        let Ok(bytes) = minicbor::to_vec(&*memory) else { unreachable!("writing to memory cannot fail") };
        Some(bytes)
    }
}

#[cfg(test)]
#[path = "memory_tests.rs"]
mod tests;
