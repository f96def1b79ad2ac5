//! Inputs on disk: start inputs, and inputs that once made a parser fail.

use std::io;
use std::path::{Path, PathBuf};

fn directory(kind: &str, target: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(kind).join(target)
}

fn files(directory: &Path) -> io::Result<Vec<(String, Vec<u8>)>> {
    let entries = match std::fs::read_dir(directory) {
        // A new target has no files yet.
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries?,
    };
    let mut found = Vec::new();
    for entry in entries {
        let entry = entry?;
        found.push((entry.file_name().to_string_lossy().into_owned(), std::fs::read(entry.path())?));
    }
    found.sort();
    Ok(found)
}

/// The start inputs of a target on disk, by name. The target itself makes more.
///
/// # Errors
/// When they cannot be read.
pub fn corpus_of(target: &str) -> io::Result<Vec<(String, Vec<u8>)>> {
    files(&directory("corpus", target))
}

/// Inputs that once made the target fail, by name.
///
/// # Errors
/// When they cannot be read.
pub fn regressions_of(target: &str) -> io::Result<Vec<(String, Vec<u8>)>> {
    files(&directory("regressions", target))
}
