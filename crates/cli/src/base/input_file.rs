//! Files that an operator gives to a command: their limits, and their error. `interlock_document` reads their text.

use crate::base::error::CliError;
use interlock_command::error::CommandError;
use interlock_history::FileError;
use std::io::{self, Read as _};
use std::path::Path;

/// The limit of a configuration, a key file, a share, and the file `machines`.
pub(crate) const FILE_BYTES_MAX: u64 = 1024 * 1024;

/// The bytes of a secret, for a digest that must be equal to that of `sha256sum`.
pub(crate) fn read_bytes(path: &Path) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    interlock_document::open(path)?.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > FILE_BYTES_MAX {
        return Err(io::Error::new(
            io::ErrorKind::FileTooLarge,
            format!("it has more than {FILE_BYTES_MAX} bytes"),
        ));
    }
    Ok(bytes)
}

pub fn wrong(path: &Path, problem: &dyn std::fmt::Display) -> CliError {
    CommandError::InputFile { path: path.to_owned(), problem: problem.to_string() }.into()
}

impl From<FileError> for CliError {
    fn from(error: FileError) -> Self {
        wrong(&error.path, &error.problem)
    }
}
