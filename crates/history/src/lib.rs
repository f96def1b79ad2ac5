//! Signing histories: what a key signed outside the guard cluster, in the files of other signers.
//!
//! A history becomes the floor of a key. If it is read too low, the key can sign a position twice. Invariant: a missing
//! or unclear value is an error, and never means "nothing signed" (S6).

pub mod cometbft;
pub mod ethereum;
pub mod state_files;
pub mod tezos;
pub mod tezos_files;
pub mod trail;

use std::fmt::Display;
use std::path::{Path, PathBuf};

#[derive(Debug, thiserror::Error)]
#[error("{}: {problem}", path.display())]
pub struct FileError {
    pub path: PathBuf,
    pub problem: String,
}

fn wrong(path: &Path, problem: &dyn Display) -> FileError {
    FileError { path: path.to_owned(), problem: problem.to_string() }
}
