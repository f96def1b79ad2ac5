//! Reports an error on stderr: as text for people, followed by one line of JSON if the command was to answer in JSON.

use crate::error::Failure;
use crate::error::codes::{self, Code, Exit};
use crate::output::{self, OutputFormat};
use clap::error::ErrorKind;
use serde::Serialize;
use std::error::Error;
use std::ffi::OsString;
use std::process::ExitCode;

/// An error in JSON. Programs rely on the names.
#[derive(Debug, Serialize)]
struct ErrorView {
    code: String,
    /// What failed, with its causes.
    message: String,
    hint: String,
    /// The command that shows the page of the code.
    page: String,
    exit: u8,
    /// The text of each cause, nearest first. Empty: `message` contains everything.
    causes: Vec<String>,
    /// The same lines that people get, because scripts search stderr for them.
    text: String,
}

impl ErrorView {
    fn from_failure(error: &impl Failure) -> Self {
        Self::new(error.code(), error.exit(), error.to_string(), error.hint(), causes(error))
    }

    fn new(code: &Code, exit: Exit, message: String, hint: String, causes: Vec<String>) -> Self {
        let page = format!("interlock explain {code}");
        let text = format!("error {code}: {message}\nhint: {hint}\npage: {page}\n");
        Self { code: code.to_string(), message, hint, page, exit: exit as u8, causes, text }
    }

    fn print(&self, form: OutputFormat) -> ExitCode {
        output::note(self.text.trim_end());
        // People read the text above. A script reads the last line.
        if form == OutputFormat::Json {
            output::note(output::json_line(self).trim_end());
        }
        ExitCode::from(self.exit)
    }
}

/// The output format that the command line asks for. It applies to errors too, even if the rest of the command line is
/// wrong.
pub(crate) fn form(arguments: impl Iterator<Item = OsString>) -> OutputFormat {
    let arguments: Vec<OsString> = arguments.take_while(|argument| argument != "--").collect();
    let is_json = arguments.iter().any(|argument| argument == "--output=json")
        || arguments.windows(2).any(|pair| pair[0] == "--output" && pair[1] == "json");
    if is_json { OutputFormat::Json } else { OutputFormat::Table }
}

/// Reports why a command failed. Returns the exit code.
pub(crate) fn error(error: &impl Failure, form: OutputFormat) -> ExitCode {
    if error.is_finding() && form == OutputFormat::Table {
        output::note(&format!("\n{error} ({})", error.code()));
        return ExitCode::from(error.exit() as u8);
    }
    ErrorView::from_failure(error).print(form)
}

/// Reports a wrong command line. For people, clap prints it with a usage line and suggestions.
pub(crate) fn usage(error: &clap::Error, form: OutputFormat, build: &str) -> ExitCode {
    let is_help = matches!(
        error.kind(),
        ErrorKind::DisplayHelp
            | ErrorKind::DisplayVersion
            | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand
    );
    if error.kind() == ErrorKind::DisplayVersion && std::env::args_os().any(|word| word == "--version") {
        output::note(build);
    }
    if is_help || form == OutputFormat::Table {
        error.exit();
    }
    let (code, message) = (&codes::BAD_ARGUMENT, first_paragraph(&error.to_string()));
    ErrorView::new(code, code.exit, message, code.hint.to_owned(), Vec::new()).print(form)
}

fn first_paragraph(text: &str) -> String {
    let lines = text.lines().map(str::trim).take_while(|line| !line.is_empty());
    lines.collect::<Vec<_>>().join(" ").trim_start_matches("error: ").to_owned()
}

fn causes(error: &dyn Error) -> Vec<String> {
    let errors = std::iter::successors(Some(error), |&error| error.source());
    let mut texts: Vec<String> = errors.map(ToString::to_string).collect();
    // Some errors only repeat the text of their cause.
    texts.dedup();
    texts.split_off(1)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::CommandError;

    #[test]
    fn an_error_is_one_line_of_json_with_its_causes() {
        let source = std::io::Error::other("the disk is full");
        let error = CommandError::CannotWrite { path: "out".into(), source };
        let view = ErrorView::from_failure(&error);
        let json = serde_json::to_value(&view).unwrap();
        let expected = serde_json::json!({
            "code": "IL-0012", "message": "cannot write into out: the disk is full", "hint": codes::WRITE_FAILED.hint,
            "page": "interlock explain IL-0012", "exit": 5, "causes": ["the disk is full"], "text": view.text,
        });
        assert_eq!(json, expected);
        assert!(view.text.starts_with("error IL-0012: cannot write into out"), "{view:?}");
    }

    #[test]
    fn of_a_wrong_command_line_the_cause_is_told_without_the_usage() {
        let text =
            "error: the following were not provided:\n  --config <FILE>\n\nUsage: interlock key list\n";
        assert_eq!(first_paragraph(text), "the following were not provided: --config <FILE>");
    }
}
