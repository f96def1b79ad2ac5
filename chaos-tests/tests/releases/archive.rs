//! Unpacks the archive of a release.

use std::fs::File;
use std::io::BufReader;
use std::path::{Path, PathBuf};

use tempfile::TempDir;

pub(crate) fn path(commit: &str, ending: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("tests/releases/archives/{commit}.{ending}"))
}

pub(crate) fn unpack(commit: &str) -> TempDir {
    let directory = TempDir::new_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let file = BufReader::new(File::open(path(commit, "tar.xz")).unwrap());
    tar::Archive::new(lzma_rust2::XzReader::new(file, false)).unpack(directory.path()).unwrap();
    directory
}
