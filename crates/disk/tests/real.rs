//! The real disk: file modes, the lock between processes, and a separate error for each case.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::os::unix::fs::PermissionsExt as _;

use interlock_disk::{
    Disk as _, LockError, ReadFileError, RealDisk, checksummed, read_all, read_checked, replace_file,
};

fn mode(path: &std::path::Path) -> u32 {
    std::fs::metadata(path).unwrap().permissions().mode() & 0o777
}

#[test]
fn directories_and_files_are_for_their_owner_only() {
    let root = tempfile::tempdir().unwrap();
    let (directory, file) = (root.path().join("data"), root.path().join("data/file"));
    RealDisk.create_dir(&directory).unwrap();
    RealDisk.create(&file).unwrap();
    assert_eq!((mode(&directory), mode(&file)), (0o700, 0o600));
    assert!(RealDisk.create(&file).unwrap_err().is_already_exists());
}

#[test]
fn a_second_lock_on_the_same_directory_names_its_holder() {
    let root = tempfile::tempdir().unwrap();
    let path = root.path().join("lock");
    let held = RealDisk.lock(&path).unwrap();
    match RealDisk.lock(&path).unwrap_err() {
        LockError::Held { holder, .. } => assert_eq!(holder, format!("process {}", std::process::id())),
        other => panic!("expected Held, got {other}"),
    }
    drop(held);
    RealDisk.lock(&path).unwrap();
}

#[test]
fn a_checked_file_tells_missing_empty_and_damaged_apart() {
    let root = tempfile::tempdir().unwrap();
    let path = root.path().join("identity");
    let read = || read_checked(&RealDisk, &path, 1024);
    assert!(matches!(read(), Err(ReadFileError::Missing { .. })));
    std::fs::write(&path, b"").unwrap();
    assert!(matches!(read(), Err(ReadFileError::Empty { .. })));
    std::fs::write(&path, b"ab").unwrap();
    assert!(matches!(read(), Err(ReadFileError::Damaged { .. })));
    replace_file(&RealDisk, &path, &checksummed(b"contents".to_vec())).unwrap();
    assert_eq!(read().unwrap(), b"contents");
    let mut bytes = std::fs::read(&path).unwrap();
    bytes[3] ^= 1;
    std::fs::write(&path, bytes).unwrap();
    assert!(matches!(read(), Err(ReadFileError::Damaged { .. })));
    assert_eq!(RealDisk.list(root.path()).unwrap(), ["identity"]);
}

/// Bug: backups and copies of watermarks were refused if only root could write them.
#[test]
fn what_may_only_be_read_is_read() {
    let root = tempfile::tempdir().unwrap();
    let path = root.path().join("backup");
    std::fs::write(&path, b"saved").unwrap();
    let file = RealDisk.open_to_read(&path).unwrap();
    assert!(file.write_at(0, b"x").is_err(), "not opened for writing");
    assert_eq!(read_all(&RealDisk, &path, 64).unwrap(), b"saved");
}

/// Bug: a signer on a full disk continued to sign, but could not be restarted.
#[test]
fn a_lock_needs_no_room_on_the_disk() {
    // This file can be locked, but not written.
    let full = std::path::Path::new("/dev/full");
    let held = RealDisk.lock(full).unwrap();
    assert!(matches!(RealDisk.lock(full), Err(LockError::Held { .. })));
    drop(held);
}

/// No other test of this binary uses a relative path.
#[test]
fn a_file_with_a_bare_name_is_replaced() {
    let root = tempfile::tempdir().unwrap();
    std::env::set_current_dir(root.path()).unwrap();
    replace_file(&RealDisk, std::path::Path::new("bare"), b"new").unwrap();
    assert_eq!(std::fs::read(root.path().join("bare")).unwrap(), b"new");
}
