//! The error for a file that an operator gave to a command.

use crate::error::CliError;
use interlock_command::error::CommandError;
use interlock_history::FileError;
use std::path::Path;

pub fn wrong(path: &Path, problem: &dyn std::fmt::Display) -> CliError {
    CommandError::InputFile { path: path.to_owned(), problem: problem.to_string() }.into()
}

impl From<FileError> for CliError {
    fn from(error: FileError) -> Self {
        wrong(&error.path, &error.problem)
    }
}
