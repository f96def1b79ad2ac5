//! Only one agent can use a state directory, and none while processes of an earlier agent are alive.
//!
//! The watchdog and all processes below it inherit the lock file. So while any process of an earlier agent is alive,
//! the kernel keeps the lock, and no new agent starts.

use rustix::fs::{FlockOperation, flock};
use rustix::io::{Errno, FdFlags, fcntl_setfd};
use std::fs::{File, OpenOptions};
use std::io;
use std::path::{Path, PathBuf};

const LOCK_FILE: &str = "agent.lock";

#[derive(Debug, thiserror::Error)]
pub enum LockError {
    #[error(
        "another agent uses {}, or a process of an earlier agent still runs: find it with `fuser` or `lsof` and stop it", path.display()
    )]
    Held { path: PathBuf },
    #[error("cannot use the lock file {}: {source}", path.display())]
    System { path: PathBuf, source: io::Error },
}

/// This process and all processes that it starts hold the lock, until they have closed the returned file.
pub(crate) fn take_lock(directory: &Path) -> Result<File, LockError> {
    let path = directory.join(LOCK_FILE);
    let failed = |source: io::Error| LockError::System { path: path.clone(), source };
    let file = OpenOptions::new().create(true).append(true).open(&path).map_err(failed)?;
    match flock(&file, FlockOperation::NonBlockingLockExclusive) {
        Ok(()) => {}
        Err(Errno::WOULDBLOCK) => return Err(LockError::Held { path }),
        Err(error) => return Err(failed(error.into())),
    }
    fcntl_setfd(&file, FdFlags::empty()).map_err(|error| failed(error.into()))?;
    Ok(file)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::process::{Command, Stdio};

    #[test]
    fn what_an_agent_left_behind_keeps_the_next_one_out() {
        let directory = tempfile::tempdir().unwrap();
        let lock = take_lock(directory.path()).unwrap();
        let mut left = Command::new("sh").args(["-c", "read -r _"]).stdin(Stdio::piped()).spawn().unwrap();
        drop(lock);
        assert!(matches!(take_lock(directory.path()), Err(LockError::Held { .. })));
        drop(left.stdin.take());
        left.wait().unwrap();
        assert!(take_lock(directory.path()).is_ok());
        assert!(matches!(take_lock(&directory.path().join("gone")), Err(LockError::System { .. })));
    }
}
