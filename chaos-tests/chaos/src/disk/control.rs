//! The state of a disk and its current faults. The thread that serves the disk and the code that injects faults share
//! it.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use super::tree::Tree;

#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Trouble {
    pub(super) sync_takes: Duration,
    /// The same for the next sync alone.
    pub(super) stall: Duration,
    pub(super) is_full: bool,
    pub(super) writes_fail: bool,
    pub(super) syncs_fail: bool,
}

/// A handle on a disk.
#[derive(Debug, Clone)]
pub(super) struct Control {
    trouble: Arc<Mutex<Trouble>>,
    tree: Arc<Mutex<Tree>>,
    /// Room on it.
    pub(super) bytes_max: u64,
}

impl Control {
    pub(super) fn new(bytes_max: u64) -> Self {
        Self { trouble: Arc::default(), tree: Arc::default(), bytes_max }
    }

    pub(super) fn set(&self, change: impl FnOnce(&mut Trouble)) {
        change(&mut self.trouble.lock().unwrap_or_else(PoisonError::into_inner));
    }

    pub(super) fn trouble(&self) -> Trouble {
        *self.trouble.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn tree(&self) -> MutexGuard<'_, Tree> {
        // No operation can panic while the tree is half changed, so it can be used after a panic.
        self.tree.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
