//! The files that a script prints on another machine: each name and each content ends with a zero byte.
//!
//! A file in UTF-16 has zero bytes of its own, so the content is in Base64.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;

#[derive(Debug, thiserror::Error)]
#[error("{name:?}: {problem}")]
pub(crate) struct Unreadable {
    pub(crate) name: String,
    pub(crate) problem: String,
}

/// The name and the text of each file, in the printed order.
pub(crate) fn files(printed: &str) -> Result<Vec<(String, String)>, Unreadable> {
    let mut parts = printed.split('\0');
    let mut files = Vec::new();
    while let Some((name, content)) = parts.next().zip(parts.next()) {
        let unreadable = |problem: String| Unreadable { name: name.to_owned(), problem };
        let bytes = BASE64.decode(content).map_err(|error| unreadable(error.to_string()))?;
        let text = interlock_document::decode(&bytes).map_err(|error| unreadable(error.to_string()))?;
        files.push((name.to_owned(), text.as_str().to_owned()));
    }
    Ok(files)
}

/// What a script prints for one file.
#[cfg(test)]
pub(crate) fn print(name: &str, content: impl AsRef<[u8]>) -> String {
    format!("{name}\0{}\0", BASE64.encode(content))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Bug: a restore did not stop a signer whose settings were in UTF-16.
    #[test]
    fn a_file_is_read_as_its_service_reads_it_and_hides_no_other_file() {
        let utf16: Vec<u8> = "\u{feff}a = 1".encode_utf16().flat_map(u16::to_le_bytes).collect();
        let printed =
            [print("active", ""), print("signer.toml", utf16), print("node.toml", "b = 2")].concat();
        let expected = [("active", ""), ("signer.toml", "a = 1"), ("node.toml", "b = 2")];
        assert_eq!(files(&printed).unwrap(), expected.map(|(name, text)| (name.into(), text.into())));

        assert_eq!(files(&print("signer.toml", b"# \xe9")).unwrap_err().name, "signer.toml");
    }
}
