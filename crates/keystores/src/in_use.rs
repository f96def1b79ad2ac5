//! Finds out whether a running validator client signs with a keystore. If this signer used it too, it would sign twice.
//!
//! Clients lock their keystores in different ways:
//! - Teku writes `NAME.json.lock` with its process ID. Without such a process, the file is a leftover of a crash.
//! - Lighthouse has a lock of the system on `NAME.json.lock`, and Nimbus on the keystore itself.

use rustix::fs::{FlockOperation, fcntl_lock};
use rustix::io::Errno;
use std::fs::{File, TryLockError};
use std::io::Read as _;
use std::path::{Path, PathBuf};

/// Why the keystore must not be used. `None`: no running program has locked it.
pub(super) fn why_locked(keystore: &Path) -> Option<String> {
    let lock = lock_file(keystore);
    match client_of(&lock) {
        Ok(None) => {}
        Ok(Some(client)) => {
            let remedy = format!("stop that client. If it has stopped, delete {}", lock.display());
            return Some(format!("{client} uses it: {remedy}"));
        }
        Err(error) => {
            return Some(format!(
                "a validator client may use it: {} cannot be read: {error}",
                lock.display()
            ));
        }
    }
    // An error of the file itself is found when it is read.
    let file = File::open(keystore).ok()?;
    let locked = fcntl_lock(&file, FlockOperation::NonBlockingLockShared);
    matches!(locked, Err(Errno::AGAIN | Errno::ACCESS))
        .then(|| "a running validator client has locked it: stop that client".to_owned())
}

/// Whether this error proves that there is no lock file. A client of another user may have one that we cannot open.
fn is_absent(error: &std::io::Error) -> bool {
    error.kind() == std::io::ErrorKind::NotFound
}

fn lock_file(keystore: &Path) -> PathBuf {
    keystore.with_added_extension("lock")
}

/// The running client that has this lock file. An error: this is unknown.
fn client_of(lock: &Path) -> std::io::Result<Option<String>> {
    let file = match File::open(lock) {
        Err(error) if is_absent(&error) => return Ok(None),
        opened => opened?,
    };
    let mut content = Vec::new();
    (&file).take(9).read_to_end(&mut content)?;
    // Teku writes eight bytes in the order of this machine.
    let process = content.try_into().ok().map(u64::from_ne_bytes);
    if let Some(process) = process.filter(|process| Path::new("/proc").join(process.to_string()).exists()) {
        return Ok(Some(format!("a running validator client (process {process})")));
    }
    let is_locked = matches!(file.try_lock_shared(), Err(TryLockError::WouldBlock));
    Ok(is_locked.then(|| "a running validator client".to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::{BufRead as _, BufReader};
    use std::process::{Command, Stdio};

    /// The lock of the system that Nimbus takes excludes only other processes.
    const LOCKED_BY_CHILD: &str = "INTERLOCK_TEST_LOCKED_KEYSTORE";

    #[test]
    fn a_lock_counts_while_its_client_runs() {
        let folder = tempfile::tempdir().unwrap();
        let keystore = folder.path().join("k.json");
        std::fs::write(&keystore, "{}").unwrap();
        assert_eq!(why_locked(&keystore), None);

        let lock = lock_file(&keystore);
        let of_teku = |process: u64| std::fs::write(&lock, process.to_ne_bytes()).unwrap();
        of_teku(std::process::id().into());
        let why = why_locked(&keystore).unwrap();
        assert!(
            why.contains(&format!("process {}", std::process::id())) && why.contains("k.json.lock"),
            "{why}"
        );
        of_teku(u64::MAX);
        assert_eq!(why_locked(&keystore), None, "a leftover of a crash");

        std::fs::write(&lock, "").unwrap();
        assert_eq!(why_locked(&keystore), None, "a leftover of a crash");
        let held = File::open(&lock).unwrap();
        held.lock().unwrap();
        assert!(why_locked(&keystore).unwrap().contains("uses it"));
        of_teku(u64::MAX);
        assert!(why_locked(&keystore).unwrap().contains("uses it"), "whatever the file contains");
        held.unlock().unwrap();
        held.lock_shared().unwrap();
        assert_eq!(why_locked(&keystore), None, "another signer looks at the same time");

        std::fs::remove_file(&lock).unwrap();
        std::os::unix::fs::symlink(&lock, &lock).unwrap();
        assert!(why_locked(&keystore).unwrap().contains("may use it"), "the lock cannot be read");
    }

    /// A directory opens, but each read fails.
    #[test]
    fn a_lock_file_that_opens_but_cannot_be_read_may_name_a_process() {
        let folder = tempfile::tempdir().unwrap();
        let keystore = folder.path().join("k.json");
        std::fs::write(&keystore, "{}").unwrap();
        std::fs::create_dir(lock_file(&keystore)).unwrap();
        let why = why_locked(&keystore).unwrap();
        assert!(why.contains("may use it") && why.contains("k.json.lock cannot be read"), "{why}");
    }

    #[test]
    fn a_lock_file_that_cannot_be_opened_is_not_absent() {
        assert!(is_absent(&Errno::NOENT.into()));
        for error in [Errno::ACCESS, Errno::PERM, Errno::IO, Errno::MFILE, Errno::STALE, Errno::INTR] {
            assert!(!is_absent(&error.into()), "{error}");
        }
    }

    #[test]
    fn a_keystore_that_another_process_has_locked_is_in_use() {
        if let Some(keystore) = std::env::var_os(LOCKED_BY_CHILD) {
            let file = File::options().write(true).open(keystore).unwrap();
            fcntl_lock(&file, FlockOperation::LockExclusive).unwrap();
            println!("locked");
            std::io::stdin().read_to_end(&mut Vec::new()).unwrap();
            return;
        }
        let folder = tempfile::tempdir().unwrap();
        let keystore = folder.path().join("keystore.json");
        std::fs::write(&keystore, "{}").unwrap();
        let name = "in_use::tests::a_keystore_that_another_process_has_locked_is_in_use";
        let mut child = Command::new(std::env::current_exe().unwrap())
            .args([name, "--exact", "--nocapture"])
            .env(LOCKED_BY_CHILD, &keystore)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let mut output = BufReader::new(child.stdout.take().unwrap()).lines();
        assert!(output.any(|line| line.unwrap().ends_with("locked")), "the child has ended");
        assert!(why_locked(&keystore).unwrap().contains("has locked it"));
        std::fs::write(lock_file(&keystore), u64::MAX.to_ne_bytes()).unwrap();
        assert!(why_locked(&keystore).unwrap().contains("has locked it"), "beside a leftover of Teku");
        drop(child.stdin.take());
        output.for_each(drop);
        assert!(child.wait().unwrap().success());
        assert_eq!(why_locked(&keystore), None);
    }
}
