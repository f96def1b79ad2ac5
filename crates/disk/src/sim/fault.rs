//! Faults for tests: which operation fails, where, when, and how.

use std::io;
use std::path::Path;

use crate::Operation;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FaultKind {
    /// The device reports an error (EIO).
    Io,
    /// The device is full (ENOSPC).
    Full,
    /// The device becomes full during a write: the first half of the bytes is written (ENOSPC).
    Short,
}

impl FaultKind {
    pub(super) fn error(self) -> io::Error {
        match self {
            FaultKind::Io => io::Error::other("input/output error (injected)"),
            FaultKind::Full | FaultKind::Short => {
                io::Error::new(io::ErrorKind::StorageFull, "no space left on device (injected)")
            }
        }
    }
}

/// An injected failure. After `after` matching operations, the next one fails, and so do all later ones unless `once`
/// is set.
#[derive(Debug, Clone)]
pub struct Fault {
    pub operation: Operation,
    /// Only for paths that contain this text; empty matches all.
    pub path_contains: String,
    /// How many matching operations still succeed.
    pub after: u64,
    /// Whether later operations succeed again.
    pub once: bool,
    pub kind: FaultKind,
}

impl Fault {
    /// The next matching operation fails, and all later ones.
    pub fn from_now(operation: Operation, path_contains: &str, kind: FaultKind) -> Fault {
        Fault { operation, path_contains: path_contains.to_owned(), after: 0, once: false, kind }
    }

    /// Counts this operation if it matches. Returns how it fails, or `None` if this fault lets it succeed.
    pub(super) fn strikes(&mut self, operation: Operation, path: &Path) -> Option<FaultKind> {
        if self.operation != operation || !path.to_string_lossy().contains(&self.path_contains) {
            return None;
        }
        if self.after > 0 {
            self.after -= 1;
            return None;
        }
        if self.once {
            // Effectively never again, because no run makes this many operations.
            self.after = u64::MAX;
        }
        Some(self.kind)
    }
}
