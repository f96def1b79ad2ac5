//! Passwords and headers for chain nodes, from one file. Each goes only to the server that its line names.
//!
//! Invariant: no error repeats a part of the file.

use crate::address::target_of;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use interlock_http::header::{AUTHORIZATION, HeaderName, HeaderValue};
use interlock_http::secret_header;
use std::path::Path;

const FILE_BYTES_MAX: u64 = 1024 * 1024;

pub(crate) type Headers = Vec<(HeaderName, HeaderValue)>;

/// `server` is the text form of a client: scheme, host and port.
pub(crate) fn read(file: &Path, server: &str) -> Result<Headers, String> {
    let wrong = |problem| format!("credentials_file {}: {problem}", file.display());
    let text =
        interlock_document::read_text(file, FILE_BYTES_MAX).map_err(|error| wrong(error.to_string()))?;
    let lines = (1..).zip(text.lines().map(str::trim));

    let mut headers = Vec::new();
    for (number, line) in lines.filter(|(_, line)| !line.is_empty() && !line.starts_with('#')) {
        let (named, header) = parse(line).ok_or_else(|| {
            wrong(format!(
                "line {number}: write `ADDRESS password USER:PASSWORD` or `ADDRESS header NAME: VALUE`"
            ))
        })?;
        headers.extend((named == server).then_some(header));
    }
    Ok(headers)
}

fn parse(line: &str) -> Option<(String, (HeaderName, HeaderValue))> {
    let (address, rest) = line.split_once(char::is_whitespace)?;
    let (kind, secret) = rest.trim().split_once(char::is_whitespace)?;
    let (name, value) = secret.trim().split_once(':')?;
    let (name, value) = match kind {
        "password" => (AUTHORIZATION, format!("Basic {}", BASE64.encode(secret.trim()))),
        "header" => (name.parse().ok()?, value.trim().to_owned()),
        _ => return None,
    };
    Some((target_of(address).ok()?.to_string(), (name, secret_header(&value).ok()?)))
}
