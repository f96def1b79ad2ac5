//! Selects keys by their names. Certificates, webhooks and reports use the same patterns.

use crate::text::{KeyName, TextError};
use alloc::string::String;
use core::fmt;
use core::str::FromStr;

/// The name of a key, in which `*` stands for any text. Upper and lower case differ.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct KeyPattern(String);

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{text:?} is not a key name, or a pattern with '*': {cause}")]
pub struct KeyPatternError {
    text: String,
    cause: TextError,
}

impl KeyPattern {
    pub fn parse(text: &str) -> Result<Self, KeyPatternError> {
        match KeyName::parse(&text.replace('*', "x")) {
            Ok(_) => Ok(Self(text.into())),
            Err(cause) => Err(KeyPatternError { text: text.into(), cause }),
        }
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }

    pub fn matches(&self, name: &str) -> bool {
        let mut parts = self.0.split('*');
        let (Some(first), Some(last)) = (parts.next(), parts.next_back()) else { return self.0 == name };

        let Some(mut rest) = name.strip_prefix(first) else { return false };
        for part in parts {
            let Some((_, after)) = rest.split_once(part) else { return false };
            rest = after;
        }
        rest.ends_with(last)
    }

    pub fn any_matches(patterns: &[Self], name: &str) -> bool {
        patterns.iter().any(|pattern| pattern.matches(name))
    }
}

impl FromStr for KeyPattern {
    type Err = KeyPatternError;

    fn from_str(text: &str) -> Result<Self, KeyPatternError> {
        Self::parse(text)
    }
}

impl fmt::Display for KeyPattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::format;
    use alloc::vec::Vec;

    /// The definition, which tries each length for a star.
    fn by_definition(pattern: &[u8], name: &[u8]) -> bool {
        match pattern {
            [] => name.is_empty(),
            [b'*', rest @ ..] => (0..=name.len()).any(|at| by_definition(rest, &name[at..])),
            [first, rest @ ..] => name.first() == Some(first) && by_definition(rest, &name[1..]),
        }
    }

    fn texts(alphabet: &str, length_max: usize) -> Vec<String> {
        let mut all: Vec<String> = alphabet.chars().map(String::from).collect();
        if length_max > 1 {
            for shorter in texts(alphabet, length_max - 1) {
                all.extend(alphabet.chars().map(|last| format!("{shorter}{last}")));
            }
        }
        all
    }

    #[test]
    fn all_short_patterns_match_as_defined() {
        let names = texts("aA", 5);
        for text in texts("aA*", 5) {
            let pattern = KeyPattern::parse(&text).unwrap();
            for name in &names {
                let expected = by_definition(text.as_bytes(), name.as_bytes());
                assert_eq!(pattern.matches(name), expected, "{text} {name}");
            }
        }
    }

    #[test]
    fn a_pattern_that_no_name_can_match_is_refused() {
        for text in ["", "a b", "a,b", "val?", "[ab]", &"a".repeat(KeyName::BYTES_MAX + 1)] {
            assert!(KeyPattern::parse(text).is_err(), "{text}");
        }
    }
}
