//! The one reader of text files. A byte-order mark selects UTF-8 or UTF-16; a file without one is UTF-8.
//!
//! Any file may have a secret. Invariant: each buffer is erased when it is dropped, and none is reallocated, because
//! that would leave a copy behind.

use encoding_rs::{DecoderResult, UTF_8};
use std::fs::File;
use std::io::{self, ErrorKind, Read as _};
use std::path::Path;
use zeroize::Zeroizing;

/// Room beyond the size of a file. A pipe has no size, so this is its first buffer.
const SPARE_BYTES: u64 = 512;

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum NoText {
    #[error("the file is not text in UTF-8: line {line} has other bytes; save it as UTF-8")]
    Malformed { line: usize },
    #[error("the file is not text, or it is UTF-16 without a byte-order mark: save it as UTF-8")]
    ZeroByte,
}

impl From<NoText> for io::Error {
    fn from(error: NoText) -> Self {
        Self::new(ErrorKind::InvalidData, error)
    }
}

/// Opens a file. The system would also open a directory.
pub fn open(path: &Path) -> io::Result<File> {
    if path.is_dir() {
        return Err(io::Error::new(ErrorKind::IsADirectory, "it is a directory: give the path of a file"));
    }
    File::open(path)
}

/// Reads a text file or a pipe. The kind of an error is `FileTooLarge` beyond `bytes_max`, and `InvalidData` if the
/// file is not text.
pub fn read_text(path: &Path, bytes_max: u64) -> io::Result<Zeroizing<String>> {
    read_opened(&open(path)?, bytes_max)
}

/// Like [`read_text`], for a caller that also checks the permissions of the file.
pub fn read_opened(file: &File, bytes_max: u64) -> io::Result<Zeroizing<String>> {
    Ok(decode(&read_bytes(file, bytes_max)?)?)
}

fn read_bytes(file: &File, bytes_max: u64) -> io::Result<Zeroizing<Vec<u8>>> {
    let mut bytes = Zeroizing::new(Vec::new());
    let mut known_size = file.metadata()?.len();

    while known_size <= bytes_max {
        // A pipe can fill its buffer. Then the bytes move to a larger one, and the old one is erased.
        let capacity = known_size.max(2 * bytes.len() as u64).min(bytes_max) + SPARE_BYTES;
        let mut larger = Zeroizing::new(Vec::with_capacity(capacity as usize));
        larger.extend_from_slice(&bytes);
        bytes = larger;

        file.take(capacity - bytes.len() as u64).read_to_end(&mut bytes)?;
        known_size = bytes.len() as u64;
        if known_size < capacity && known_size <= bytes_max {
            return Ok(bytes);
        }
    }
    Err(io::Error::new(ErrorKind::FileTooLarge, format!("it has more than {bytes_max} bytes")))
}

/// Decodes the bytes of a text file.
pub fn decode(bytes: &[u8]) -> Result<Zeroizing<String>, NoText> {
    // The decoder follows a byte-order mark. It writes only into the capacity that the text already has.
    let mut decoder = UTF_8.new_decoder();
    let capacity = decoder.max_utf8_buffer_length_without_replacement(bytes.len()).unwrap_or_default();
    let mut text = Zeroizing::new(String::with_capacity(capacity));
    let (result, _) = decoder.decode_to_string_without_replacement(bytes, &mut text, true);

    if text.contains('\0') {
        return Err(NoText::ZeroByte);
    }
    if result != DecoderResult::InputEmpty {
        return Err(NoText::Malformed { line: 1 + text.matches('\n').count() });
    }
    Ok(text)
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use std::io::Write as _;
    use std::os::fd::OwnedFd;

    /// The text in each encoding that is read.
    pub(crate) fn encodings(text: &str) -> [Vec<u8>; 4] {
        let marked = format!("\u{feff}{text}");
        [
            text.into(),
            marked.as_str().into(),
            marked.encode_utf16().flat_map(u16::to_le_bytes).collect(),
            marked.encode_utf16().flat_map(u16::to_be_bytes).collect(),
        ]
    }

    fn through_pipe(bytes: &[u8], bytes_max: u64) -> io::Result<Zeroizing<String>> {
        let (reader, mut writer) = io::pipe().unwrap();
        std::thread::scope(|scope| {
            scope.spawn(move || writer.write_all(bytes));
            read_opened(&File::from(OwnedFd::from(reader)), bytes_max)
        })
    }

    #[test]
    fn each_encoding_gives_the_same_text_up_to_the_limit() {
        // The lengths are around those at which a buffer is full. The characters have one to four bytes.
        for length in [1, 2, 255, 256, 511, 512, 513, 1_535, 1_536, 1_537, 20_000] {
            for characters in ["a", "\u{20ac}", "a\u{e9}\u{20ac}\u{1f512}\r\n"] {
                let text: String = characters.chars().cycle().take(length).collect();
                for bytes in encodings(&text) {
                    let size = bytes.len() as u64;
                    assert_eq!(*through_pipe(&bytes, size).unwrap(), text);
                    assert_eq!(*through_pipe(&bytes, u64::MAX).unwrap(), text);
                    assert_eq!(through_pipe(&bytes, size - 1).unwrap_err().kind(), ErrorKind::FileTooLarge);
                }
            }
        }
        assert_eq!(*through_pipe(&[], 0).unwrap(), "");
    }

    #[test]
    fn a_device_without_end_is_refused() {
        let error = read_text(Path::new("/dev/zero"), 4_096).unwrap_err();
        assert_eq!(error.to_string(), "it has more than 4096 bytes");
    }

    #[test]
    fn no_encoding_is_guessed() {
        for (bytes, error) in [
            (&b"a\n# caf\xe9\nb"[..], NoText::Malformed { line: 2 }),
            (b"\xff\xfe{", NoText::Malformed { line: 1 }),
            (b"\xff\xfe\n\0\x00\xd8", NoText::Malformed { line: 2 }),
            (b"a\0b\0", NoText::ZeroByte),
            (b"\0a\0\xe9", NoText::ZeroByte),
            // UTF-32.
            (b"\xff\xfe\0\0a\0\0\0", NoText::ZeroByte),
        ] {
            assert_eq!(decode(bytes), Err(error), "{bytes:?}");
        }
    }
}
