//! The place of a generic key. Its program keeps it, so there is nothing to open.

use super::place::StoreFields;
use super::{KeyError, Opened};
use interlock_gate::{SchemeKey, StoreError};
use std::fmt;
use std::path::Path;

/// `public_key` of a `[[key]]`.
#[derive(Debug, Clone)]
pub struct ProgramKey(pub SchemeKey);

impl fmt::Display for ProgramKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the key in your program")
    }
}

impl StoreFields for ProgramKey {
    fn resolve_paths(&mut self, _: &Path) {}

    fn open(&self) -> Result<Opened, KeyError> {
        let source = StoreError::Declined("only that program signs with it".to_owned());
        Err(KeyError::Store { place: self.to_string(), source })
    }
}
