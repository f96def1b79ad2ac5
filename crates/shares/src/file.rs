//! Share files, in the format of Horcrux. So Interlock uses the shards of Horcrux as they are, and Horcrux can use
//! these files. `share.json` of Horcrux 2 has the same values under other names.
//!
//! A file does not contain the threshold. Invariant: no error quotes the file.

use crate::share::{Share, ShareError};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::error::Category;
use std::fmt::Write as _;
use zeroize::{Zeroize as _, Zeroizing};

/// A public key in protobuf: field 1, 32 bytes.
const PROTOBUF: &[u8] = &[0x0a, 32];
/// The same in Amino, which the first releases of Horcrux wrote.
const AMINO: &[u8] = &[0x16, 0x24, 0xde, 0x64, 32];
/// A file has about 140 characters.
const TEXT_BYTES: usize = 256;

/// Why a text is not a share file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum FileError {
    #[error("the file is empty")]
    Empty,
    #[error("the file is incomplete: copy it again")]
    Cut,
    #[error("wrong JSON at line {line} column {column}")]
    Json { line: usize, column: usize },
    #[error(
        "it is not a share file, which has the fields pubKey, privateShard and id: each once, and id without quotes (line {line} column {column})"
    )]
    Shape { line: usize, column: usize },
    #[error("its field {field} is not base64")]
    Base64 { field: &'static str },
    #[error(transparent)]
    Share(#[from] ShareError),
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ShareJson {
    #[serde(rename = "pubKey", alias = "pub_key")]
    public_key: String,
    #[serde(rename = "privateShard", alias = "secret_share")]
    secret: String,
    id: u16,
    /// Horcrux 2 keeps the keys for its own connections in the same file.
    #[serde(default, rename = "rsa_key")]
    _rsa_key: IgnoredAny,
    #[serde(default, rename = "rsa_pubs")]
    _rsa_public_keys: IgnoredAny,
}

impl Drop for ShareJson {
    fn drop(&mut self) {
        self.secret.zeroize();
    }
}

impl Share {
    pub fn parse(text: &str) -> Result<Self, FileError> {
        let form: ShareJson = serde_json::from_str(text).map_err(|error| problem_of(text, &error))?;
        let decoded = |field, text: &str| BASE64.decode(text.trim()).map_err(|_| FileError::Base64 { field });
        let public_key = decoded("pubKey", &form.public_key)?;
        let secret = Zeroizing::new(decoded("privateShard", &form.secret)?);
        let bare = [PROTOBUF, AMINO].iter().find_map(|prefix| public_key.strip_prefix(*prefix));
        Ok(Self::new(form.id, &secret, bare.ok_or(ShareError::PublicKey)?)?)
    }

    /// The text of its file.
    pub fn to_text(&self) -> Zeroizing<String> {
        let public_key = BASE64.encode([PROTOBUF, self.public_key()].concat());
        let secret = Zeroizing::new(BASE64.encode(self.secret()));
        // Reserved now: if the text grew, it would leave copies of the secret behind.
        let mut text = Zeroizing::new(String::with_capacity(TEXT_BYTES));
        let (secret, id) = (secret.as_str(), self.signer());
        let written = writeln!(text, r#"{{"pubKey":"{public_key}","privateShard":"{secret}","id":{id}}}"#);
        written.expect("writing to memory cannot fail");
        text
    }
}

fn problem_of(text: &str, error: &serde_json::Error) -> FileError {
    let (line, column) = (error.line(), error.column());
    match error.classify() {
        _ if text.trim().is_empty() => FileError::Empty,
        Category::Eof => FileError::Cut,
        Category::Data => FileError::Shape { line, column },
        Category::Syntax | Category::Io => FileError::Json { line, column },
    }
}
