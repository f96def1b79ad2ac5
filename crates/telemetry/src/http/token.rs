//! The secret with which other machines can read the metrics.

use std::path::{Path, PathBuf};
use zeroize::Zeroizing;

/// Shorter tokens could be guessed.
const TOKEN_BYTES_MIN: usize = 16;
const TOKEN_BYTES_MAX: usize = 1024;
const FILE_BYTES_MAX: u64 = 64 * 1024;
const QUOTES: [char; 2] = ['"', '\''];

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
    #[error("{path} has its text in quotes: remove them")]
    Quoted { path: PathBuf },
}

/// The secret. Never printed.
#[derive(Clone, derive_more::Debug)]
#[debug("Token(..)")]
pub struct Token(Zeroizing<String>);

impl Token {
    pub fn load(path: &Path) -> Result<Self, TokenError> {
        let text = interlock_document::read_text(path, FILE_BYTES_MAX)
            .map_err(|source| TokenError::Read { path: path.to_owned(), source })?;
        Self::of_operator(&text, path.to_owned())
    }

    pub fn from_env(name: &str) -> Result<Self, TokenError> {
        let text = std::env::var(name).map_err(|_| TokenError::NoVariable { name: name.to_owned() })?;
        Self::of_operator(&Zeroizing::new(text), name.into())
    }

    fn of_operator(text: &str, path: PathBuf) -> Result<Self, TokenError> {
        // Quotes come from a shell or a configuration. The other side has the token without them.
        if text.trim_start().starts_with(QUOTES) && text.trim_end().ends_with(QUOTES) {
            return Err(TokenError::Quoted { path });
        }
        Self::parse(text).map_err(|found| TokenError::Unsound { path, found })
    }

    /// Parses one line. The error is its length.
    pub fn parse(text: &str) -> Result<Self, usize> {
        let line = text.trim();
        let sound = (TOKEN_BYTES_MIN..=TOKEN_BYTES_MAX).contains(&line.len())
            && line.bytes().all(|byte| byte.is_ascii_graphic());
        if sound { Ok(Self(Zeroizing::new(line.to_owned()))) } else { Err(line.len()) }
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
        Token::load(Path::new("/dev/zero")).unwrap_err();
        for unsound in ["", "\n", "short", "0123456789abcde f", "0123456789abcdef\nmore"] {
            Token::parse(unsound).unwrap_err();
        }
        let missing = Token::load(Path::new("/nowhere/token")).unwrap_err();
        assert!(missing.to_string().contains("/nowhere/token"), "{missing}");
    }

    #[test]
    fn a_file_gives_its_token_or_the_cause() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let load = |bytes: &[u8]| {
            std::fs::write(&file, bytes).unwrap();
            Token::load(file.path())
        };
        let marked = "\u{feff}0123456789abcdef \r\n";
        let utf16: Vec<u8> = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();

        assert!(load(marked.as_bytes()).unwrap().is("0123456789abcdef"));
        assert!(load(&utf16).unwrap().is("0123456789abcdef"));
        assert!(matches!(load(b"\"0123456789abcdef\"\r\n"), Err(TokenError::Quoted { .. })));
    }
}
