//! Reads files that operators provide: converts bytes to text, and text to values of JSON or YAML.
//!
//! Editors and shells may save text with a byte-order mark, in UTF-16, or with other line ends. Invariant: an error
//! states the reason and the position. It never quotes the file, which may contain a private key.

mod forms;
mod stream;
mod text;

pub use forms::{UniqueMap, explain_yaml, json_entries, quoted_or_not, yaml};
pub use stream::json_stream;
pub use text::{NoText, decode, open, read_opened, read_text};

use serde::de::{DeserializeOwned, IgnoredAny};
use serde_json::error::Category;
use std::collections::BTreeMap;

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{problem}{}", .found.map(|found| format!("; the file looks like {found}")).unwrap_or_default())]
pub struct JsonError {
    problem: String,
    /// The actual type of the file, if it is known.
    found: Option<&'static str>,
}

/// Parses JSON. An error does not use the parser's own text, because it quotes the file.
pub fn json<T: DeserializeOwned>(text: &str) -> Result<T, JsonError> {
    serde_json::from_str(text).map_err(|error| explain(text, &error))
}

impl JsonError {
    /// The error for a required field that the parser treats as optional.
    pub fn missing(field: &str) -> Self {
        Self { problem: format!("the field {field} is missing"), found: None }
    }
}

fn explain(text: &str, error: &serde_json::Error) -> JsonError {
    JsonError { problem: problem_of(text.trim().is_empty(), error), found: what_is(text) }
}

fn problem_of(is_blank: bool, error: &serde_json::Error) -> String {
    let place = format!("line {} column {}", error.line(), error.column());
    let words = error.to_string();
    match error.classify() {
        Category::Io => format!("the file cannot be read: {words}"),
        _ if is_blank => "the file is empty".to_owned(),
        Category::Eof => format!("the file is incomplete, it ends in line {}: copy it again", error.line()),
        // The parser has fixed texts for these errors, such as "trailing comma".
        Category::Syntax => {
            format!("wrong JSON at {place}: {}", words.split(" at line ").next().unwrap_or_default())
        }
        Category::Data => {
            match (field_in(&words, "missing field `"), field_in(&words, "duplicate field `")) {
                (Some(field), _) => JsonError::missing(field).problem,
                (None, Some(field)) => format!("the field {field} is repeated"),
                (None, None) => format!("wrong field or value at {place}{}", cause_in(&words)),
            }
        }
    }
}

/// Replaces a text of the parser, which quotes the value, by a fixed one.
fn cause_in(words: &str) -> &'static str {
    let expected = words.rsplit_once(", expected ").map_or("", |(_, expected)| expected);
    let is = |found: &str| words.strip_prefix("invalid type: ").is_some_and(|rest| rest.starts_with(found));
    let needs_number =
        ["u8", "u16", "u32", "u64", "i32", "i64"].iter().any(|kind| expected.starts_with(kind));
    match () {
        () if words.starts_with("unknown field") => ": the field is unknown",
        () if words.starts_with(forms::REPEATED) => ": a field is repeated",
        () if is("null") => ": the value is missing",
        () if is("string") && needs_number => ": write a number without quotes",
        () if is("integer") && expected.starts_with("a string") => ": write the number in quotes",
        () if needs_number || words.starts_with(forms::NO_NUMBER) => ": write a whole number",
        () => "",
    }
}

/// The field that the parser names after `before`. Only fields that this program knows are returned, whatever the file
/// contains.
fn field_in<'a>(words: &'a str, before: &str) -> Option<&'a str> {
    words.strip_prefix(before)?.split_once('`').map(|(field, _)| field)
}

/// Known file types, each with fields that no other type has.
const KNOWN: [(&[&str], &str); 11] = [
    (&["privateShard"], "a key shard of Horcrux"),
    (&["priv_key", "pub_key"], "the key file of a validator"),
    (&["priv_key"], "a private key file of a CometBFT node"),
    (&["height", "round", "step"], "the state file of a CometBFT signer"),
    (&["slashing_protection"], "the reply of an Ethereum key manager"),
    (&["metadata", "data"], "the slashing protection history of an Ethereum client"),
    (&["crypto", "version"], "an Ethereum keystore"),
    (&["genesis_time"], "the genesis file of a chain"),
    (&["public_key", "last_signed"], "the answer of `interlock key read-validator`"),
    (&["jsonrpc"], "the answer of a node's RPC"),
    (&["@type", "key"], "a public key as `show-validator` prints it"),
];

/// The type of a JSON file, from its field names. Their values are ignored. `None`: it is not known.
pub fn what_is(text: &str) -> Option<&'static str> {
    let fields: BTreeMap<String, IgnoredAny> = serde_json::from_str(text).ok()?;
    looks_like_by_names(|name| fields.contains_key(name))
}

fn looks_like_by_names(has: impl Fn(&str) -> bool) -> Option<&'static str> {
    KNOWN.iter().find(|(names, _)| names.iter().all(|name| has(name))).map(|(_, what)| *what)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde::Deserialize;

    #[derive(Debug, PartialEq, Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Sample {
        height: String,
    }

    #[test]
    fn an_error_names_the_cause_and_never_the_content() {
        for (text, part) in [
            ("", "is empty"),
            (" \n", "is empty"),
            ("{\"height\": \"sEcReT", "ends in line 1"),
            ("sEcReT", "wrong JSON at line 1"),
            ("{\"height\": \"1\"}\n{\"height\": \"sEcReT\"}", "wrong JSON at line 2"),
            ("{}", "field height is missing"),
            ("{\"height\": \"sEcReT\", \"height\": \"1\"}", "field height is repeated"),
            ("{\"height\": \"1\",\n\"sEcReT\": 1}", "line 2"),
            ("{\"height\": {\"sEcReT\": 1}}", "line 1"),
            ("{\"priv_key\": \"sEcReT\"}", "looks like a private key file"),
            ("{\"priv_key\": \"sEcReT\", \"pub_key\": 1}", "the key file of a validator"),
        ] {
            let error = json::<Sample>(text).unwrap_err();
            assert!(error.to_string().contains(part), "{text}: {error}");
            assert!(!format!("{error} {error:?}").contains("sEcReT"), "{error:?}");
        }
    }
}
