//! A disk in memory that loses as much as the contract allows.
//!
//! Written bytes are volatile until their file is synced. Names are volatile until their directory is synced, and any
//! subset of unsynced name changes may survive. A power cut keeps a random part of the volatile data, and may split a
//! write at any byte. A failed sync loses the data that it should have made durable, as in real kernels, although that
//! data stays readable. The seed of the power cut determines everything random.

mod fault;
mod files;
mod gate;
mod random;
mod tree;

pub use fault::{Fault, FaultKind};
pub use files::SimLock;
pub use gate::{Gate, GatedDisk};
pub use random::SplitMix;

use std::collections::BTreeSet;
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crate::{DirectoryLock, Disk, DiskError, DiskFile, LockError, Operation};
use files::SimFile;
use tree::{InodeId, Tree};

/// Wrong behavior of a simulated disk, to prove that a test detects it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Lies {
    /// `sync_data` returns success without syncing.
    pub sync_data: bool,
    /// `sync_dir` returns success without syncing.
    pub sync_dir: bool,
}

/// The simulated disk. Clones share it.
#[derive(Debug, Clone)]
pub struct SimDisk {
    world: Arc<Mutex<World>>,
}

#[derive(Debug)]
struct World {
    tree: Tree,
    /// Grows with each restart of the process. Handles from an earlier run fail.
    life: u64,
    operations: u64,
    /// The power fails after this many operations.
    cut_at: Option<u64>,
    powered: bool,
    faults: Vec<Fault>,
    lies: Lies,
    locks: BTreeSet<PathBuf>,
    /// Bytes that cannot be read until they are written again.
    unreadable: Vec<(InodeId, Range<usize>)>,
}

impl Default for SimDisk {
    fn default() -> SimDisk {
        SimDisk::new()
    }
}

impl SimDisk {
    /// An empty disk with a durable root directory `/`.
    pub fn new() -> SimDisk {
        let world = World {
            tree: Tree::new(),
            life: 0,
            operations: 0,
            cut_at: None,
            powered: true,
            faults: Vec::new(),
            lies: Lies::default(),
            locks: BTreeSet::new(),
            unreadable: Vec::new(),
        };
        SimDisk { world: Arc::new(Mutex::new(world)) }
    }

    fn world(&self) -> MutexGuard<'_, World> {
        // Use the data after a panic too, so that the first panic of a test stays visible.
        self.world.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Number of operations so far that change something: writes, syncs, creations, renames, removals.
    pub fn operations(&self) -> u64 {
        self.world().operations
    }

    /// The power fails during the operation number `count` from now. Its effect is volatile, and it returns an error.
    /// All later operations also fail until [`SimDisk::power_cut`].
    pub fn cut_after(&self, count: u64) {
        let mut world = self.world();
        world.cut_at = Some(world.operations + count);
    }

    /// Cuts the power and restarts. The disk keeps the durable data, and a part of the rest that depends on `seed`. Old
    /// handles fail, and all locks are free.
    pub fn power_cut(&self, seed: u64) {
        let mut world = self.world();
        world.tree.power_cut(&mut SplitMix::new(seed));
        world.restart();
    }

    /// Ends the process without a power cut. Its writes stay readable, but unsynced data is still volatile.
    pub fn kill_process(&self) {
        self.world().restart();
    }

    /// Another disk with a copy of this directory, as after a power cut that loses all volatile data.
    pub fn durable_copy(&self, directory: &Path) -> SimDisk {
        let copy = SimDisk::new();
        copy.world().tree = self.world().tree.durable_copy(directory);
        copy
    }

    /// Makes operations fail from now on. See [`Fault`].
    pub fn inject(&self, fault: Fault) {
        self.world().faults.push(fault);
    }

    pub fn clear_faults(&self) {
        self.world().faults.clear();
    }

    /// Sets the wrong behavior of the disk.
    pub fn lie(&self, lies: Lies) {
        self.world().lies = lies;
    }

    /// Changes bytes of a file, like damage on the device. The change is durable immediately.
    ///
    /// # Panics
    /// If the file does not exist or is shorter, because such a test would damage nothing.
    pub fn damage(&self, path: &Path, offset: u64, bytes: &[u8]) {
        self.world().tree.damage(path, offset, bytes);
    }

    /// Reads of these bytes fail until they are written again, like a bad sector.
    ///
    /// # Panics
    /// If the file does not exist.
    pub fn make_unreadable(&self, path: &Path, bytes: Range<usize>) {
        let mut world = self.world();
        let inode = world.tree.find_file(path).expect("the file exists");
        world.unreadable.push((inode, bytes));
    }

    /// The content of the file, as the running process sees it.
    pub fn contents(&self, path: &Path) -> Option<Vec<u8>> {
        let world = self.world();
        let inode = world.tree.find_file(path).ok()?;
        Some(world.tree.inode(inode).current.clone())
    }
}

impl World {
    fn restart(&mut self) {
        self.life += 1;
        self.powered = true;
        self.cut_at = None;
        self.locks.clear();
    }

    fn check_power(&self, operation: Operation, path: &Path, life: u64) -> Result<(), DiskError> {
        if !self.powered || life != self.life {
            return Err(DiskError::new(operation, path, io::Error::other("the power is off")));
        }
        Ok(())
    }

    /// Counts a changing operation. `Ok(true)`: the power fails during it, so its effect is volatile.
    fn power_fails_in(&mut self, operation: Operation, path: &Path) -> Result<bool, DiskError> {
        self.power_fails_or_fault(operation, path)
            .map_err(|kind| DiskError::new(operation, path, kind.error()))
    }

    /// Like [`World::power_fails_in`], but returns the kind of an injected fault.
    fn power_fails_or_fault(&mut self, operation: Operation, path: &Path) -> Result<bool, FaultKind> {
        self.operations += 1;
        if self.cut_at.is_some_and(|cut_at| self.operations >= cut_at) {
            self.powered = false;
            return Ok(true);
        }
        match self.faults.iter_mut().find_map(|fault| fault.strikes(operation, path)) {
            Some(kind) => Err(kind),
            None => Ok(false),
        }
    }
}

fn power_failed(operation: Operation, path: &Path) -> DiskError {
    DiskError::new(operation, path, io::Error::other("the power failed"))
}

impl Disk for SimDisk {
    fn create_dir(&self, path: &Path) -> Result<(), DiskError> {
        self.change(Operation::CreateDir, path, |tree| tree.create_dir(path))
    }

    fn list(&self, path: &Path) -> Result<Vec<String>, DiskError> {
        let world = self.world();
        world.check_power(Operation::List, path, world.life)?;
        world.tree.list(path).map_err(|error| DiskError::new(Operation::List, path, error))
    }

    fn create(&self, path: &Path) -> Result<Box<dyn DiskFile>, DiskError> {
        let inode = self.change(Operation::Create, path, |tree| tree.create_file(path))?;
        Ok(Box::new(SimFile::new(self.clone(), inode, path, self.world().life)))
    }

    fn open(&self, path: &Path) -> Result<Box<dyn DiskFile>, DiskError> {
        let world = self.world();
        world.check_power(Operation::Open, path, world.life)?;
        let found = world.tree.find_file(path);
        let inode = found.map_err(|error| DiskError::new(Operation::Open, path, error))?;
        Ok(Box::new(SimFile::new(self.clone(), inode, path, world.life)))
    }

    fn rename(&self, from: &Path, to: &Path) -> Result<(), DiskError> {
        self.change(Operation::Rename, from, |tree| tree.rename(from, to))
    }

    fn remove(&self, path: &Path) -> Result<(), DiskError> {
        self.change(Operation::Remove, path, |tree| tree.remove(path))
    }

    fn sync_dir(&self, path: &Path) -> Result<(), DiskError> {
        let mut world = self.world();
        world.check_power(Operation::SyncDir, path, world.life)?;
        if world.power_fails_in(Operation::SyncDir, path)? {
            return Err(power_failed(Operation::SyncDir, path));
        }
        if world.lies.sync_dir {
            return Ok(());
        }
        world.tree.sync_dir(path).map_err(|error| DiskError::new(Operation::SyncDir, path, error))
    }

    fn lock(&self, path: &Path) -> Result<DirectoryLock, LockError> {
        let mut world = self.world();
        world.check_power(Operation::Lock, path, world.life)?;
        if !world.locks.insert(path.to_owned()) {
            return Err(LockError::Held { path: path.to_owned(), holder: "this simulation".to_owned() });
        }
        let lock = SimLock::new(self.clone(), path, world.life);
        Ok(DirectoryLock { _held: Box::new(lock) })
    }
}

impl SimDisk {
    fn change<T>(
        &self,
        operation: Operation,
        path: &Path,
        effect: impl FnOnce(&mut Tree) -> io::Result<T>,
    ) -> Result<T, DiskError> {
        let mut world = self.world();
        world.check_power(operation, path, world.life)?;
        let power_fails = world.power_fails_in(operation, path)?;
        let result = effect(&mut world.tree).map_err(|error| DiskError::new(operation, path, error))?;
        if power_fails {
            return Err(power_failed(operation, path));
        }
        Ok(result)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_durable_copy_has_what_survives_every_power_cut() {
        let (disk, directory) = (SimDisk::new(), Path::new("/state"));
        let path = |name: &str| directory.join(name);
        let holds = |name| disk.durable_copy(directory).contents(&path(name));
        disk.create_dir(directory).unwrap();
        let file = disk.create(&path("old")).unwrap();
        file.write_at(0, b"12").unwrap();
        file.sync_data().unwrap();
        disk.sync_dir(directory).unwrap();
        assert_eq!(holds("old"), None, "the directory itself may be lost");
        disk.sync_dir(Path::new("/")).unwrap();
        file.write_at(1, b"3").unwrap();
        assert_eq!(holds("old").as_deref(), Some(&b"12"[..]));
        disk.rename(&path("old"), &path("new")).unwrap();
        assert_eq!((holds("old").is_some(), holds("new")), (true, None));
        file.sync_data().unwrap();
        disk.sync_dir(directory).unwrap();
        assert_eq!((holds("old"), holds("new").as_deref()), (None, Some(&b"13"[..])));
    }
}
