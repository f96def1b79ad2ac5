//! The output of [`interlock_command::output`], with the error type of this crate.

pub(crate) use interlock_command::output::json_line;
pub use interlock_command::output::{OutputFormat, note, table};

use crate::base::error::CliError;
use interlock_command::output;
use serde::Serialize;

/// Writes data to stdout.
pub fn data(text: &str) -> Result<(), CliError> {
    Ok(output::data(text)?)
}

/// Writes `value` to stdout: as one line of JSON, or as the text that `table` returns.
pub fn show<T: Serialize>(
    format: OutputFormat,
    value: &T,
    table: impl FnOnce(&T) -> String,
) -> Result<(), CliError> {
    Ok(output::show(format, value, table)?)
}

/// A cell of a table. An unknown value is a dash, never zero.
pub(crate) fn cell(value: Option<impl ToString>) -> String {
    value.map_or_else(|| "-".to_owned(), |value| value.to_string())
}

const NAMES_PER_LINE: usize = 8;

/// The first names of a list that grows with the fleet, and the number of the others.
pub(crate) fn some_names(all: &[impl std::borrow::Borrow<str>]) -> String {
    if all.len() <= NAMES_PER_LINE {
        return all.join(", ");
    }
    format!("{} and {} more", all[..NAMES_PER_LINE].join(", "), all.len() - NAMES_PER_LINE)
}
