//! A directory for nodes that run inside the test process.
//!
//! If the files of a running node disappear, the node stops its process, which here means all tests. So the directory
//! is removed only after all nodes of this process have released their data.

use std::fs::File;
use std::io;
use std::path::Path;
use std::time::{Duration, Instant};

use tempfile::TempDir;

/// Longest wait for nodes that are ending.
const DEADLINE: Duration = Duration::from_secs(10);
/// A running node keeps this file in its data directory locked.
const LOCK_FILE: &str = "lock";

/// A temporary directory for the data directories of nodes. It must be dropped last: declare it before the nodes, or
/// after them in a struct. Do not use it in a test whose runtime has only one thread, because dropping it blocks.
#[derive(Debug)]
pub struct NodeFiles {
    root: TempDir,
}

impl NodeFiles {
    /// # Errors
    /// If the directory cannot be created.
    pub fn new() -> io::Result<Self> {
        Ok(Self { root: TempDir::new()? })
    }

    #[must_use]
    pub fn path(&self) -> &Path {
        self.root.path()
    }

    fn is_in_use(&self) -> bool {
        let Ok(entries) = std::fs::read_dir(self.path()) else { return false };
        entries.flatten().any(|entry| is_locked(&entry.path().join(LOCK_FILE)))
    }
}

fn is_locked(path: &Path) -> bool {
    File::open(path).is_ok_and(|file| file.try_lock().is_err())
}

impl Drop for NodeFiles {
    fn drop(&mut self) {
        let deadline = Instant::now() + DEADLINE;
        while self.is_in_use() && Instant::now() < deadline {
            std::thread::sleep(Duration::from_millis(5));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_of_a_node_that_still_runs_stay_until_it_has_ended() {
        let files = NodeFiles::new().unwrap();
        let data = files.path().join("node-1");
        std::fs::create_dir(&data).unwrap();
        let lock = File::create(data.join(LOCK_FILE)).unwrap();
        lock.try_lock().unwrap();
        assert!(files.is_in_use());
        let kept = data.clone();
        let node = std::thread::spawn(move || {
            let is_there = kept.exists();
            drop(lock);
            is_there
        });
        drop(files);
        assert!(node.join().unwrap());
        assert!(!data.exists());
    }
}
