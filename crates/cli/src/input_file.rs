//! Reads files that operators give to a command, up to a size limit.

use crate::error::CliError;
use interlock_command::error::CommandError;
use interlock_document as document;
use std::borrow::Cow;
use std::path::Path;

/// Reads a text of limited size, in the encodings that editors and shells write.
pub(crate) fn read_text(path: &Path, bytes_max: u64) -> std::io::Result<String> {
    use std::io::Read as _;
    let mut bytes = Vec::new();
    std::fs::File::open(path)?.take(bytes_max + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > bytes_max {
        return Err(std::io::Error::other(format!("it is larger than {bytes_max} bytes")));
    }
    match document::decode(&bytes).map_err(std::io::Error::other)? {
        // Plain UTF-8 is not copied: a signing history can have 200 MiB.
        Cow::Borrowed(text) if text.len() == bytes.len() => {}
        text => return Ok(text.into_owned()),
    }
    String::from_utf8(bytes).map_err(std::io::Error::other)
}

pub(crate) fn wrong(path: &Path, problem: &dyn std::fmt::Display) -> CliError {
    CommandError::InputFile { path: path.to_owned(), problem: problem.to_string() }.into()
}
