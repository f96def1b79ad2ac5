//! The keys that `--key` selects. Pure.

use crate::error::CliError;
use crate::operator::wrong_argument;
use interlock_core::{KeyId, KeyPattern};

/// One value of `--key`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, derive_more::Display)]
pub(super) enum KeyChoice {
    Id(KeyId),
    Pattern(KeyPattern),
}

impl KeyChoice {
    pub(super) fn parse(text: &str) -> Result<Self, CliError> {
        if let Ok(id) = hex::FromHex::from_hex(text) {
            return Ok(Self::Id(KeyId(id)));
        }
        text.parse().map(Self::Pattern).map_err(|_| {
            wrong_argument(
                "--key",
                text,
                "give the name of a key, a pattern such as 'juno-*', or an ID of 64 hex digits",
            )
        })
    }

    pub(super) fn matches(&self, key: KeyId, name: Option<&String>) -> bool {
        match self {
            Self::Id(id) => *id == key,
            Self::Pattern(pattern) => name.is_some_and(|name| pattern.matches(name)),
        }
    }
}
