//! Names and texts with a length limit. They are checked once, when they are parsed.
//!
//! Each type has a maximum length and a fixed alphabet. So the state and log entries have a size limit, and no name can
//! put a control character into a log line.
//!
//! Stored values must stay valid, so an alphabet never shrinks. [`printable`] and [`word`] make any text safe to show.

use alloc::borrow::Cow;
use alloc::boxed::Box;
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use core::fmt;
use minicbor::{Decode, Decoder, Encode, Encoder, decode, encode};

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TextError {
    #[error("{what} is empty: use 1 to {max} bytes")]
    Empty { what: &'static str, max: usize },
    #[error("{what} has {len} bytes: use at most {max}")]
    TooLong { what: &'static str, len: usize, max: usize },
    #[error("{what} contains {found:?}: use only {allowed}")]
    Character { what: &'static str, found: char, allowed: &'static str },
}

/// Whether a character controls a terminal, ends a line, changes the direction of text, or has no width. The joiners
/// do not count, because some scripts need them.
pub fn is_hidden(c: char) -> bool {
    c.is_control()
        || matches!(c, '\u{61c}' | '\u{200b}' | '\u{200e}' | '\u{200f}' | '\u{feff}')
        || matches!(c, '\u{2028}'..='\u{202e}' | '\u{2060}'..='\u{206f}')
}

/// Escapes hidden characters, except line feeds and tabs. The escapes are those of JSON, so JSON keeps its values.
pub fn printable(text: &str) -> Cow<'_, str> {
    let needs_escape = |c: char| is_hidden(c) && !matches!(c, '\n' | '\t');
    if !text.contains(needs_escape) {
        return Cow::Borrowed(text);
    }
    let shown = |c: char| if needs_escape(c) { format!("\\u{:04x}", u32::from(c)) } else { c.into() };
    text.chars().map(shown).collect()
}

/// A value as one word of a printed command. A path or a key name that looks like an option gets `./` in front.
pub fn word(value: impl fmt::Display) -> String {
    let text = format!("{value}");
    let text = if text.starts_with('-') { format!("./{text}") } else { text };
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "/._-:=@,+".contains(c);
    if !text.is_empty() && text.chars().all(is_plain) {
        text
    } else if text.contains(is_hidden) {
        format!("$'{}'", text.as_bytes().escape_ascii())
    } else {
        format!("'{}'", text.replace('\'', r"'\''"))
    }
}

fn is_label(c: char) -> bool {
    c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.')
}

fn is_printable(c: char) -> bool {
    !c.is_control()
}

fn parse(what: &'static str, max: usize, allowed: Alphabet, text: &str) -> Result<(), TextError> {
    if text.is_empty() && !allowed.empty_allowed {
        return Err(TextError::Empty { what, max });
    }
    if text.len() > max {
        return Err(TextError::TooLong { what, len: text.len(), max });
    }
    match text.chars().find(|c| !(allowed.accepts)(*c)) {
        Some(found) => Err(TextError::Character { what, found, allowed: allowed.in_words }),
        None => Ok(()),
    }
}

#[derive(Clone, Copy)]
struct Alphabet {
    accepts: fn(char) -> bool,
    in_words: &'static str,
    empty_allowed: bool,
}

const LABEL: Alphabet =
    Alphabet { accepts: is_label, in_words: "letters, digits, '-', '_' and '.'", empty_allowed: false };
const PRINTABLE: Alphabet =
    Alphabet { accepts: is_printable, in_words: "printable characters", empty_allowed: false };
const PRINTABLE_OR_EMPTY: Alphabet =
    Alphabet { accepts: is_printable, in_words: "printable characters", empty_allowed: true };

macro_rules! bounded_text {
    ($(#[$doc:meta])* $name:ident($storage:ty), $what:literal, $max:literal, $alphabet:ident) => {
        $(#[$doc])*
        #[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name($storage);

        impl $name {
            pub const BYTES_MAX: usize = $max;

            /// Parses a text.
            pub fn parse(text: &str) -> Result<Self, TextError> {
                parse($what, $max, $alphabet, text)?;
                Ok(Self(<$storage>::from(Box::<str>::from(text))))
            }

            pub fn as_str(&self) -> &str {
                &self.0
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(self.as_str())
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, "{:?}", self.as_str())
            }
        }

        impl core::str::FromStr for $name {
            type Err = TextError;
            fn from_str(text: &str) -> Result<Self, TextError> {
                Self::parse(text)
            }
        }

        impl From<$name> for String {
            fn from(text: $name) -> String {
                String::from(text.as_str())
            }
        }

        impl<C> Encode<C> for $name {
            fn encode<W: encode::Write>(
                &self,
                e: &mut Encoder<W>,
                _: &mut C,
            ) -> Result<(), encode::Error<W::Error>> {
                e.str(self.as_str())?.ok()
            }
        }

        impl<'b, C> Decode<'b, C> for $name {
            fn decode(d: &mut Decoder<'b>, _: &mut C) -> Result<Self, decode::Error> {
                Self::parse(d.str()?).map_err(|_| decode::Error::message(concat!("invalid ", $what)))
            }
        }
    };
}

bounded_text!(
    /// Operator's name of a key, unique in its cluster.
    KeyName(Box<str>), "key name", 64, LABEL
);
bounded_text!(
    /// Name of a signer, taken from its certificate.
    SignerId(Arc<str>), "signer name", 64, LABEL
);
bounded_text!(
    /// Name of a validator node of a signer. The lock rule distinguishes nodes by this name.
    NodeName(Box<str>), "validator node name", 64, LABEL
);
bounded_text!(
    /// The site of a guard node, a signer or an agent.
    Region(Box<str>), "region", 64, LABEL
);
bounded_text!(
    /// A CometBFT chain id (upstream allows 50 bytes).
    ChainId(Box<str>), "chain id", 50, PRINTABLE
);
bounded_text!(
    /// Why an operator or the failure detector did something; kept in the audit trail.
    Reason(Box<Box<str>>), "reason", 256, PRINTABLE_OR_EMPTY
);

impl Reason {
    /// Makes a reason of any text. A protective act uses this, so that no text can make it fail.
    ///
    /// A text that [`Self::parse`] accepts stays as it is. Control characters become spaces. A text that is too long
    /// ends with `...`. So put the important part first.
    pub fn lossy(text: &str) -> Self {
        const CUT: &str = "...";

        let mut text = text.replace(|c| !is_printable(c), " ");
        if text.len() > Self::BYTES_MAX {
            text.truncate(text.floor_char_boundary(Self::BYTES_MAX - CUT.len()));
            text.push_str(CUT);
        }
        Self(Box::new(text.into()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::string::ToString;

    #[test]
    fn refuses_empty_long_and_strange_names() {
        assert_eq!(KeyName::parse(""), Err(TextError::Empty { what: "key name", max: 64 }));
        assert!(matches!(KeyName::parse(&"x".repeat(65)), Err(TextError::TooLong { len: 65, .. })));
        assert!(matches!(SignerId::parse("a b"), Err(TextError::Character { found: ' ', .. })));
        assert!(matches!(Reason::parse("a\nb"), Err(TextError::Character { found: '\n', .. })));
        assert_eq!(Reason::parse("").unwrap().as_str(), "");
    }

    #[test]
    fn each_text_gives_a_reason_that_decodes_and_a_valid_one_stays() {
        for part in ["", "x", "\n", "\0", "\u{85}", "\u{e4}", "\u{20ac}", "\u{1f512}"] {
            for (start, count) in (0..260).flat_map(|start| [1, 2, 300].map(|count| (start, count))) {
                let text = "a".repeat(start) + &part.repeat(count);
                let reason = Reason::lossy(&text);

                assert_eq!(minicbor::decode::<Reason>(&minicbor::to_vec(&reason).unwrap()).unwrap(), reason);
                assert_eq!(reason.as_str() == text, Reason::parse(&text).is_ok(), "{text:?}");
                assert!(reason.as_str().starts_with(&text[..start.min(253)]));
            }
        }
    }

    #[test]
    fn what_a_release_stored_still_decodes() {
        minicbor::decode::<KeyName>(&minicbor::to_vec("-val").unwrap()).unwrap();
        minicbor::decode::<Reason>(&minicbor::to_vec("a\u{202e}b\u{2028}").unwrap()).unwrap();
    }

    #[test]
    fn decoding_checks_what_parsing_checks() {
        let bytes = minicbor::to_vec("has space").unwrap();
        assert!(minicbor::decode::<SignerId>(&bytes).is_err());
        let good = SignerId::parse("alpha").unwrap();
        assert_eq!(minicbor::decode::<SignerId>(&minicbor::to_vec(&good).unwrap()).unwrap(), good);
        assert_eq!(good.to_string(), "alpha");
    }
}
