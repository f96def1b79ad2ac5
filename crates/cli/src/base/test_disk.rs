//! Remembers what the fsyncs of this thread wrote, so that tests can see what a power cut would lose.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::{self, File};
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::{DirEntryExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};

#[derive(PartialEq, Eq)]
enum Contents {
    File(Vec<u8>),
    /// The inode of each name.
    Directory(BTreeMap<OsString, u64>),
}

thread_local! {
    /// By inode, because files are written under the name of a draft.
    static SYNCED: RefCell<BTreeMap<u64, Contents>> = const { RefCell::new(BTreeMap::new()) };
    static BROKEN: Cell<Option<&'static str>> = const { Cell::new(None) };
}

fn contents(path: &Path) -> Option<Contents> {
    if path.is_file() {
        return fs::read(path).ok().map(Contents::File);
    }
    let entries = fs::read_dir(path).ok()?.flatten();
    Some(Contents::Directory(entries.map(|entry| (entry.file_name(), entry.ino())).collect()))
}

/// Records an fsync that succeeded.
pub(crate) fn synced(file: &File) {
    let link = PathBuf::from(format!("/proc/self/fd/{}", file.as_raw_fd()));
    let path = fs::read_link(&link).unwrap_or_default();
    if BROKEN.get().is_some_and(|part| path.to_string_lossy().contains(part)) {
        file.set_len(0).unwrap();
    }
    if let Some(contents) = contents(&link) {
        SYNCED.with_borrow_mut(|synced| synced.insert(file.metadata().unwrap().ino(), contents));
    }
}

/// From now on, the disk confirms but loses the text of each file whose path contains this part.
pub(crate) fn lose_files_named(part: &'static str) {
    BROKEN.set(Some(part));
}

/// Checks that a power cut would change nothing in this directory or file.
#[track_caller]
pub(crate) fn assert_synced(path: &Path) {
    let (inode, now) = (path.metadata().unwrap().ino(), contents(path).unwrap());
    assert!(SYNCED.with_borrow(|synced| synced.get(&inode) == Some(&now)), "no fsync: {}", path.display());
    if let Contents::Directory(entries) = now {
        for name in entries.keys() {
            assert_synced(&path.join(name));
        }
    }
}
