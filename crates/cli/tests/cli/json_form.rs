//! Checks what `docs/json.md` promises for all answers and errors: their fields, and the same name and form for the
//! same thing. This runs for every command that a test runs with `--output json`.

use crate::json_page::PAGE;
use crate::support::Ended;
use serde_json::{Map, Value};

/// Whether a value has the right form.
type Judge = fn(&Value) -> bool;

/// Fields that mean the same everywhere, and how they look.
const COMMON: [(&str, Judge); 8] = [
    ("key_name", is_text),
    ("key_id", |value| is_hex(value, 64)),
    ("holder_signer", is_text),
    ("cluster_id", |value| is_hex(value, 32)),
    ("node_id", Value::is_u64),
    ("log_index", Value::is_u64),
    ("epoch", Value::is_u64),
    ("at", Value::is_object),
];

fn is_text(value: &Value) -> bool {
    value.as_str().is_some_and(|text| !text.is_empty())
}

fn is_hex(value: &Value, digits: usize) -> bool {
    let text = value.as_str().unwrap_or_default();
    text.len() == digits && text.chars().all(|digit| digit.is_ascii_hexdigit())
}

/// Checks the output of a command with `--output json`.
pub(crate) fn check(line: &str, ended: &Ended) {
    for answer in ended.stdout.lines() {
        let answer: Value =
            serde_json::from_str(answer).unwrap_or_else(|error| panic!("{line}: {error}: {answer}"));
        PAGE.compare(line, &answer).unwrap_or_else(|error| panic!("{line}: docs/json.md: {error}: {answer}"));
        // A chaos report has the form of the files in its directory.
        if !line.starts_with("chaos ") {
            walk(line, &answer);
        }
    }
    if ended.code != 0 {
        check_error(line, ended);
    }
}

/// Checks the error on the last line of stderr.
fn check_error(line: &str, ended: &Ended) {
    let last = ended.stderr.lines().last().unwrap_or_default();
    let error: Value =
        serde_json::from_str(last).unwrap_or_else(|error| panic!("{line}: {error}: {ended:?}"));
    let mut names: Vec<&str> = error.as_object().unwrap().keys().map(String::as_str).collect();
    names.sort_unstable();
    assert_eq!(names, ["causes", "code", "exit", "hint", "message", "page", "text"], "{line}: {ended:?}");
    assert_eq!(error["exit"], ended.code, "{line}: {ended:?}");
    let code = error["code"].as_str().unwrap();
    assert!(
        code.starts_with("IL-") && is_text(&error["message"]) && is_text(&error["hint"]),
        "{line}: {ended:?}"
    );
    assert_eq!(error["page"], format!("interlock explain {code}"), "{line}");
    assert!(error["causes"].as_array().unwrap().iter().all(is_text), "{line}: {ended:?}");
}

fn walk(line: &str, value: &Value) {
    match value {
        Value::Array(values) => values.iter().for_each(|value| walk(line, value)),
        Value::Object(fields) => {
            check_object(line, fields);
            fields.values().for_each(|value| walk(line, value));
        }
        _ => {}
    }
}

fn check_object(line: &str, fields: &Map<String, Value>) {
    for (name, is_right) in COMMON {
        let is_wrong = fields.get(name).is_some_and(|value| !value.is_null() && !is_right(value));
        assert!(!is_wrong, "{line}: {name} has another form: {fields:?}");
    }
}
