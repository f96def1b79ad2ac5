//! Tests a mounted disk with real system calls. They need `/dev/fuse` and the right to mount.

use std::io::{ErrorKind, Write as _};

use super::*;

fn with_disk(test: impl FnOnce(&Disk, &Path)) {
    let directory = tempfile::tempdir().unwrap();
    match Disk::mount(directory.path()) {
        Ok(disk) => test(&disk, directory.path()),
        Err(error) => interlock_testkit::skip(error),
    }
}

fn sync_directory(directory: &Path) {
    File::open(directory).unwrap().sync_all().unwrap();
}

#[test]
fn what_was_synced_survives_a_cut_and_nothing_else_does() {
    with_disk(|disk, directory| {
        let mut kept = File::create_new(directory.join("kept")).unwrap();
        kept.write_all(b"synced").unwrap();
        kept.sync_data().unwrap();
        sync_directory(directory);
        kept.write_all(b" and more").unwrap();
        std::fs::write(directory.join("lost"), b"never synced").unwrap();
        drop(kept);
        assert_eq!(std::fs::read(directory.join("kept")).unwrap(), b"synced and more");
        disk.cut(0);
        assert_eq!(std::fs::read(directory.join("kept")).unwrap(), b"synced");
        let lost = std::fs::read(directory.join("lost")).unwrap_err();
        assert_eq!(lost.kind(), ErrorKind::NotFound);
        assert_eq!(std::fs::read_dir(directory).unwrap().count(), 1);
    });
}

#[test]
fn a_full_disk_and_a_failing_one_say_so_and_recover() {
    with_disk(|disk, directory| {
        let mut file = File::create_new(directory.join("a")).unwrap();
        disk.set_full(true);
        assert_eq!(file.write_all(b"x").unwrap_err().kind(), ErrorKind::StorageFull);
        disk.set_full(false);
        disk.set_failing_writes(true);
        assert!(file.write_all(b"x").is_err());
        disk.set_failing_writes(false);
        file.write_all(b"x").unwrap();
        disk.set_failing_syncs(true);
        assert!(file.sync_data().is_err());
        disk.set_failing_syncs(false);
        file.sync_data().unwrap();
    });
}

#[test]
fn directories_and_renames_work_and_a_slow_sync_takes_its_time() {
    with_disk(|disk, directory| {
        let inner = directory.join("inner");
        std::fs::create_dir(&inner).unwrap();
        std::fs::write(inner.join("a"), vec![7; 300_000]).unwrap();
        std::fs::rename(inner.join("a"), inner.join("b")).unwrap();
        assert_eq!(std::fs::read(inner.join("b")).unwrap(), vec![7; 300_000]);
        disk.set_slow(Duration::from_millis(40));
        let started = std::time::Instant::now();
        File::open(inner.join("b")).unwrap().sync_all().unwrap();
        assert!(started.elapsed() >= Duration::from_millis(40));
        std::fs::remove_file(inner.join("b")).unwrap();
        std::fs::remove_dir(&inner).unwrap();
        assert_eq!(std::fs::read_dir(directory).unwrap().count(), 0);
    });
}
