//! Writes the result of a chaos run: `report.html` for people, `junit.xml` for build servers, `result.json` for
//! programs.
//!
//! This module does not judge, and reads nothing but the outcome. The page needs no other file: no script, no font, no
//! picture and no address. So it can be stored, mailed and opened years later. Any text of the outcome may be hostile.
//! Only `escape` escapes it, at the place where it is written.

mod bins;
mod chain;
mod escape;
mod figures;
mod junit;
mod page;
mod tables;
mod timeline;

pub use junit::junit;
pub use page::page;

use crate::Outcome;
use crate::chain::ChainOutcome;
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
    write_files(directory, outcome, junit(outcome), page(outcome))
}

/// The same for a run with the program of a chain.
///
/// # Errors
/// Names the file that could not be written.
pub fn write_chain(directory: &Path, outcome: &ChainOutcome) -> Result<(), WriteError> {
    write_files(directory, outcome, chain::junit(outcome), chain::page(outcome))
}

fn write_files(
    directory: &Path,
    outcome: &impl serde::Serialize,
    junit: String,
    page: String,
) -> Result<(), WriteError> {
    let result = serde_json::to_string_pretty(outcome)
        .expect("an outcome has text keys and finite numbers, which JSON can hold");
    let files = [("result.json", result + "\n"), ("junit.xml", junit), ("report.html", page)];
    for (name, text) in files {
        let path = directory.join(name);
        std::fs::write(&path, text).map_err(|source| WriteError { path, source })?;
    }
    Ok(())
}
