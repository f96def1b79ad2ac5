//! A disk that hangs without an error: syncs wait at a gate.

use std::path::Path;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};

use crate::{DirectoryLock, Disk, DiskError, DiskFile, LockError};

#[derive(Debug, Default)]
struct GateState {
    closed: bool,
    waiting: usize,
}

/// Blocks syncs while it is closed.
#[derive(Debug, Default)]
pub struct Gate {
    state: Mutex<GateState>,
    changed: Condvar,
}

impl Gate {
    fn state(&self) -> MutexGuard<'_, GateState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Closes the gate, or opens it and releases all waiting syncs.
    pub fn set_closed(&self, closed: bool) {
        self.state().closed = closed;
        self.changed.notify_all();
    }

    /// Blocks until a sync waits.
    pub fn wait_for_a_sync(&self) {
        let none_waits = |state: &mut GateState| state.waiting == 0;
        drop(self.changed.wait_while(self.state(), none_waits));
    }

    fn pass(&self) {
        let mut state = self.state();
        state.waiting += 1;
        self.changed.notify_all();
        let waited = self.changed.wait_while(state, |state| state.closed);
        waited.unwrap_or_else(PoisonError::into_inner).waiting -= 1;
    }
}

/// A wrapper for a disk. The syncs of its files wait at a gate.
#[derive(Debug, Clone)]
pub struct GatedDisk {
    inside: Arc<dyn Disk>,
    gate: Arc<Gate>,
}

#[derive(Debug)]
struct GatedFile {
    inside: Box<dyn DiskFile>,
    gate: Arc<Gate>,
}

impl GatedDisk {
    pub fn new(inside: impl Disk + 'static, gate: &Arc<Gate>) -> Self {
        Self { inside: Arc::new(inside), gate: Arc::clone(gate) }
    }

    fn gated(&self, inside: Box<dyn DiskFile>) -> Box<dyn DiskFile> {
        Box::new(GatedFile { inside, gate: Arc::clone(&self.gate) })
    }
}

impl Disk for GatedDisk {
    fn create_dir(&self, path: &Path) -> Result<(), DiskError> {
        self.inside.create_dir(path)
    }
    fn list(&self, path: &Path) -> Result<Vec<String>, DiskError> {
        self.inside.list(path)
    }
    fn create(&self, path: &Path) -> Result<Box<dyn DiskFile>, DiskError> {
        self.inside.create(path).map(|file| self.gated(file))
    }
    fn open(&self, path: &Path) -> Result<Box<dyn DiskFile>, DiskError> {
        self.inside.open(path).map(|file| self.gated(file))
    }
    fn rename(&self, from: &Path, to: &Path) -> Result<(), DiskError> {
        self.inside.rename(from, to)
    }
    fn remove(&self, path: &Path) -> Result<(), DiskError> {
        self.inside.remove(path)
    }
    fn sync_dir(&self, path: &Path) -> Result<(), DiskError> {
        self.inside.sync_dir(path)
    }
    fn lock(&self, path: &Path) -> Result<DirectoryLock, LockError> {
        self.inside.lock(path)
    }
}

impl DiskFile for GatedFile {
    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> Result<usize, DiskError> {
        self.inside.read_at(offset, buffer)
    }
    fn write_at(&self, offset: u64, bytes: &[u8]) -> Result<(), DiskError> {
        self.inside.write_at(offset, bytes)
    }
    fn size(&self) -> Result<u64, DiskError> {
        self.inside.size()
    }
    fn set_size(&self, size: u64) -> Result<(), DiskError> {
        self.inside.set_size(size)
    }
    fn sync_data(&self) -> Result<(), DiskError> {
        self.gate.pass();
        self.inside.sync_data()
    }
}
