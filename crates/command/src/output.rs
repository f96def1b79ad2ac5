//! Where output goes: data to stdout, as a table or as one line of JSON. Nothing else may write to stdout.
//!
//! Names and reasons come from other people, so all output is made [`printable`] here.

use crate::error::CommandError;
use clap::{Arg, ArgMatches, Args, Command, FromArgMatches, ValueEnum, value_parser};
use interlock_core::text::printable;
use serde::Serialize;
use std::io::Write as _;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, ValueEnum)]
pub enum OutputFormat {
    /// For people
    #[default]
    Table,
    /// For programs: one line of JSON
    Json,
}

/// The option `--output`, for `#[command(flatten)]`.
impl Args for OutputFormat {
    fn augment_args(command: Command) -> Command {
        let option = Arg::new("output").long("output").value_name("OUTPUT").help("Output format");
        command.arg(option.value_parser(value_parser!(Self)).default_value("table"))
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl FromArgMatches for OutputFormat {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        Ok(matches.get_one("output").copied().unwrap_or_default())
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        Self::from_arg_matches(matches).map(|format| *self = format)
    }
}

pub fn data(text: &str) -> Result<(), CommandError> {
    let mut stdout = std::io::stdout().lock();
    stdout.write_all(printable(text).as_bytes()).and_then(|()| stdout.flush()).map_err(CommandError::Output)
}

/// Writes `value` to stdout: as one line of JSON, or as the text that `table` returns.
pub fn show<T: Serialize>(
    format: OutputFormat,
    value: &T,
    table: impl FnOnce(&T) -> String,
) -> Result<(), CommandError> {
    match format {
        OutputFormat::Table => data(&table(value)),
        OutputFormat::Json => data(&json_line(value)),
    }
}

/// A result as one line of JSON, with its line end.
pub fn json_line(value: &impl Serialize) -> String {
    serde_json::to_string(value).expect("our results have text keys and finite numbers, which JSON can hold")
        + "\n"
}

/// Writes a note to stderr, for people.
pub fn note(text: &str) {
    // Notes are optional: a closed stderr must not stop the work.
    let _nobody_listens = writeln!(std::io::stderr(), "{}", printable(text));
}

/// Aligns columns to the left. Each is as wide as its widest cell.
pub fn table<const COLUMNS: usize>(
    head: [&str; COLUMNS],
    rows: impl IntoIterator<Item = [String; COLUMNS]>,
) -> String {
    let mut lines = vec![head.map(str::to_owned)];
    lines.extend(rows);
    let mut widths = [0; COLUMNS];
    for line in &lines {
        for (width, cell) in widths.iter_mut().zip(line) {
            *width = (*width).max(cell.chars().count());
        }
    }
    let mut text = String::new();
    for line in &lines {
        let cells: Vec<String> =
            line.iter().zip(widths).map(|(cell, width)| format!("{cell:width$}")).collect();
        text.push_str(cells.join("  ").trim_end());
        text.push('\n');
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_line_up() {
        let text =
            table(["NAME", "EPOCH"], [["a-long-name".into(), "7".into()], ["b".into(), String::new()]]);
        assert_eq!(text, "NAME         EPOCH\na-long-name  7\nb\n");
    }
}
