//! Writes the result of a chaos run: `report.html` for people, `junit.xml` for build servers, `result.json` for
//! programs.
//!
//! This module does not judge, and reads nothing but the outcome. The page needs no other file: no script, no font, no
//! picture and no address. So it can be stored, mailed and opened years later. Any text of the outcome may be hostile.
//! Only `escape` escapes it, at the place where it is written.

mod bins;
mod escape;
mod figures;
mod junit;
mod page;
mod tables;
mod timeline;

pub use junit::junit;
pub use page::page;

use crate::Outcome;
use std::io;
use std::path::{Path, PathBuf};

#[derive(Debug, thiserror::Error)]
#[error("{}: {source}", path.display())]
pub struct WriteError {
    pub path: PathBuf,
    pub source: io::Error,
}

/// Writes the three files into an existing directory.
///
/// # Errors
/// Names the file that could not be written.
pub fn write(directory: &Path, outcome: &Outcome) -> Result<(), WriteError> {
    let result = serde_json::to_string_pretty(outcome)
        .expect("an outcome has text keys and finite numbers, which JSON can hold");
    let files =
        [("result.json", result + "\n"), ("junit.xml", junit(outcome)), ("report.html", page(outcome))];
    for (name, text) in files {
        let path = directory.join(name);
        std::fs::write(&path, text).map_err(|source| WriteError { path, source })?;
    }
    Ok(())
}
