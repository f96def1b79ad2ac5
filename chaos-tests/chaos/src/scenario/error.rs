//! Errors in a scenario.

use std::path::PathBuf;

#[derive(Debug, thiserror::Error)]
pub enum ScenarioError {
    #[error("cannot read scenario {path}: {source}")]
    Read { path: PathBuf, source: std::io::Error },
    /// The file is not TOML, or has an unknown field, lacks a field, or has one of the wrong type.
    #[error("not a scenario: {0}")]
    Form(#[from] toml::de::Error),
    #[error("{field} is {found}; allowed: {allowed}")]
    Range { field: String, found: String, allowed: String },
    /// Two values that cannot be combined.
    #[error("{one} and {other}: {why}")]
    Together { one: String, other: String, why: &'static str },
    /// The fault lacks a field that its kind needs.
    #[error("{place}: a {kind} needs {field}")]
    Missing {
        /// The fault in the file.
        place: String,
        kind: String,
        /// What is missing.
        field: &'static str,
    },
    /// The fault has a field that its kind does not know.
    #[error("{place}: a {kind} has no {field}")]
    Needless {
        /// The fault in the file.
        place: String,
        kind: String,
        /// What is too much.
        field: &'static str,
    },
    /// No such name.
    #[error("{place}: unknown {what} {found:?}; use {known}")]
    Name {
        place: String,
        /// What it should name.
        what: &'static str,
        found: String,
        known: String,
    },
    /// Nothing would happen.
    #[error("no fault: give [[fault]] sections, or a [random] section with [[random.fault]]")]
    NoFault,
}
