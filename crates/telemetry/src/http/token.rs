//! The secret with which other machines can read the metrics.

use std::io::Read as _;
use std::path::{Path, PathBuf};

/// Shorter tokens could be guessed.
const TOKEN_BYTES_MIN: usize = 16;
const TOKEN_BYTES_MAX: usize = 1024;
/// No more of a file is read.
const FILE_BYTES_MAX: u64 = 64 * 1024;

#[derive(Debug, thiserror::Error)]
pub enum TokenError {
    #[error("cannot read {path}: {source}")]
    Read { path: PathBuf, source: std::io::Error },
    #[error("the environment variable {name} is missing")]
    NoVariable { name: String },
    #[error(
        "{path} has a token of {found} bytes; use {TOKEN_BYTES_MIN} to {TOKEN_BYTES_MAX} visible characters without spaces, for example from \
            `openssl rand -hex 16`"
    )]
    Unsound { path: PathBuf, found: usize },
}

/// The secret. Never printed.
#[derive(Clone, derive_more::Debug)]
#[debug("Token(..)")]
pub struct Token(String);

impl Token {
    pub fn load(path: &Path) -> Result<Self, TokenError> {
        let read =
            std::fs::File::open(path).and_then(|file| std::io::read_to_string(file.take(FILE_BYTES_MAX)));
        let text = read.map_err(|source| TokenError::Read { path: path.to_owned(), source })?;
        Self::parse(&text).map_err(|found| TokenError::Unsound { path: path.to_owned(), found })
    }

    pub fn from_env(name: &str) -> Result<Self, TokenError> {
        let text = std::env::var(name).map_err(|_| TokenError::NoVariable { name: name.to_owned() })?;
        Self::parse(&text).map_err(|found| TokenError::Unsound { path: name.into(), found })
    }

    /// Parses one line. The error is its length.
    pub fn parse(text: &str) -> Result<Self, usize> {
        let line = text.trim_start_matches('\u{feff}').trim();
        let sound = (TOKEN_BYTES_MIN..=TOKEN_BYTES_MAX).contains(&line.len())
            && line.bytes().all(|byte| byte.is_ascii_graphic());
        if sound { Ok(Self(line.to_owned())) } else { Err(line.len()) }
    }

    /// The secret, to send it.
    pub fn secret(&self) -> &str {
        &self.0
    }

    /// Whether `given` is this secret. The time does not depend on which characters are wrong.
    pub fn is(&self, given: &str) -> bool {
        let (ours, given) = (self.0.as_bytes(), given.as_bytes());
        ours.len() == given.len()
            && ours.iter().zip(given).fold(0, |differing, (ours, given)| differing | (ours ^ given)) == 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_is_one_line_that_nobody_guesses() {
        assert!(Token::parse("0123456789abcdef\r\n").unwrap().is("0123456789abcdef"));
        assert!(Token::parse("\u{feff}0123456789abcdef \n").unwrap().is("0123456789abcdef"));
        Token::load(Path::new("/dev/zero")).unwrap_err();
        for unsound in ["", "\n", "short", "0123456789abcde f", "0123456789abcdef\nmore"] {
            Token::parse(unsound).unwrap_err();
        }
        let missing = Token::load(Path::new("/nowhere/token")).unwrap_err();
        assert!(missing.to_string().contains("/nowhere/token"), "{missing}");
    }
}
