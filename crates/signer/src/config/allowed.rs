//! Settings that list keys or addresses of Ethereum in hexadecimal.

use serde::de::{Deserialize, Deserializer, Error, SeqAccess, Visitor};
use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

/// Exactly this many bytes, written in any case, with or without `0x`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Hex<const BYTES: usize>(pub [u8; BYTES]);

/// It does not quote the text, because a private key can be pasted by mistake.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("expected 0x and {digits} hex digits")]
pub struct NotHex {
    digits: usize,
}

impl<const BYTES: usize> FromStr for Hex<BYTES> {
    type Err = NotHex;

    fn from_str(text: &str) -> Result<Self, NotHex> {
        let digits = text.strip_prefix("0x").unwrap_or(text);
        let mut bytes = [0; BYTES];
        hex::decode_to_slice(digits, &mut bytes).map_err(|_| NotHex { digits: 2 * BYTES })?;
        Ok(Self(bytes))
    }
}

impl<'de, const BYTES: usize> Deserialize<'de> for Hex<BYTES> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(D::Error::custom)
    }
}

/// For which values a message is signed: `"refuse"`, `"allow"`, or a list.
#[derive(Debug, Clone, Default, PartialEq, Eq, derive_more::Display)]
pub enum Allowed<const BYTES: usize> {
    #[default]
    #[display("refuse")]
    None,
    #[display("allow")]
    All,
    #[display("{} listed", _0.len())]
    Only(BTreeSet<Hex<BYTES>>),
}

impl<const BYTES: usize> Allowed<BYTES> {
    pub(crate) fn contains(&self, value: &[u8]) -> bool {
        match self {
            Self::None => false,
            Self::All => true,
            Self::Only(values) => value.try_into().is_ok_and(|value| values.contains(&Hex(value))),
        }
    }
}

impl<'de, const BYTES: usize> Deserialize<'de> for Allowed<BYTES> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(WordOrList)
    }
}

struct WordOrList<const BYTES: usize>;

impl<'de, const BYTES: usize> Visitor<'de> for WordOrList<BYTES> {
    type Value = Allowed<BYTES>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(r#""refuse", "allow", or a list such as ["0x..."]"#)
    }

    fn visit_str<E: Error>(self, word: &str) -> Result<Self::Value, E> {
        match word {
            "refuse" => Ok(Allowed::None),
            "allow" => Ok(Allowed::All),
            _ => Err(E::invalid_value(serde::de::Unexpected::Other("this text"), &self)),
        }
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Self::Value, A::Error> {
        let mut values = BTreeSet::new();
        while let Some(value) = list.next_element()? {
            values.insert(value);
        }
        Ok(Allowed::Only(values))
    }
}
