//! Keeps the [memory](interlock_client::memory) of a running signer on its disk. Invariant: no vote waits for it.

pub use interlock_client::memory::KeyMemory;

use interlock_disk::{DirectoryLock, Disk};
use interlock_host::Mutex;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};
use std::time::Duration;

const SAVE_EVERY: Duration = Duration::from_secs(1);
/// A process that ends waits this long for a disk that hangs.
const LAST_SAVE_TIMEOUT: Duration = Duration::from_secs(1);

/// Brings a memory up to date, and returns whether it has changed.
type Learn = Box<dyn Fn(&mut KeyMemory) -> bool + Send + Sync>;

/// The file of a running signer.
pub struct MemoryFile {
    disk: Arc<dyn Disk>,
    state_dir: PathBuf,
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
        f.debug_tuple("MemoryFile").field(&self.state_dir).finish()
    }
}

impl MemoryFile {
    pub fn open(
        disk: Arc<dyn Disk>,
        state_dir: &Path,
        state_lock: &Arc<DirectoryLock>,
        learn: impl Fn(&mut KeyMemory) -> bool + Send + Sync + 'static,
    ) -> Arc<Self> {
        let at_start = KeyMemory::read_or_forget(&*disk, state_dir);
        Arc::new(Self {
            disk,
            state_dir: state_dir.to_owned(),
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
        let Some(memory) = self.unsaved() else { return Ok(()) };
        let state_lock = self.state_lock.upgrade().ok_or("this signer has stopped")?;

        let (disk, state_dir) = (Arc::clone(&self.disk), self.state_dir.clone());
        let write = move || {
            let _held = (state_lock, writing);
            memory.write(&*disk, &state_dir)
        };
        interlock_host::try_blocking(write).await.inspect_err(|_| self.present.lock().1 = true)
    }

    fn unsaved(&self) -> Option<KeyMemory> {
        let (memory, is_unsaved) = &mut *self.present.lock();
        let has_changed = (self.learn)(memory);
        if !std::mem::take(is_unsaved) && !has_changed {
            return None;
        }
        Some(memory.clone())
    }
}

#[cfg(test)]
#[path = "memory_tests.rs"]
mod tests;
