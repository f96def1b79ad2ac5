//! `[key.store]` with `kind = "share"`.

use super::give::SplitKey;
use super::offline::read_share;
use crate::place::StoreFields;
use crate::{KeyError, Opened};
use serde::Deserialize;
use std::path::PathBuf;
use std::sync::Arc;

/// A share file, in the format of Horcrux.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, derive_more::Display)]
#[serde(deny_unknown_fields)]
#[display("the share file {}", self.file.display())]
pub struct ShareFile {
    pub file: PathBuf,
    /// How many signers sign together. The file does not say it.
    pub threshold: u16,
}

impl StoreFields for ShareFile {
    fn paths(&mut self) -> Vec<&mut PathBuf> {
        vec![&mut self.file]
    }

    fn open(&self) -> Result<Opened, KeyError> {
        let share = read_share(&self.file)?;
        Ok(Opened::Split(Arc::new(SplitKey::new(share, self.threshold))))
    }
}
