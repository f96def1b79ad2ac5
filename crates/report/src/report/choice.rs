//! The keys that `--key` selects. Pure.

use interlock_core::{KeyId, KeyPattern};

/// One value of `--key`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, derive_more::Display)]
pub enum KeyChoice {
    Id(KeyId),
    Pattern(KeyPattern),
}

impl KeyChoice {
    pub fn parse(text: &str) -> Option<Self> {
        match hex::FromHex::from_hex(text) {
            Ok(id) => Some(Self::Id(KeyId(id))),
            Err(_) => text.parse().ok().map(Self::Pattern),
        }
    }

    pub(super) fn matches(&self, key: KeyId, name: Option<&String>) -> bool {
        match self {
            Self::Id(id) => *id == key,
            Self::Pattern(pattern) => name.is_some_and(|name| pattern.matches(name)),
        }
    }
}
