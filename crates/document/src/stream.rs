//! Text that is too long to be kept: read as it comes, in the same encodings as [`decode`](super::decode).
//!
//! Its buffers are not erased, so it is not for secrets.

use super::{JsonError, NoText, looks_like_by_names, problem_of};
use encoding_rs_io::{DecodeReaderBytes, DecodeReaderBytesBuilder};
use serde_json::de::IoRead;
use std::cell::Cell;
use std::collections::BTreeSet;
use std::io::{self, BufReader, Read};

const BUFFER_BYTES: usize = 64 * 1024;

pub(crate) type StreamParser<'a> = serde_json::Deserializer<IoRead<BufReader<Utf8<'a>>>>;

/// Reads JSON. `read` must collect the names of the outermost fields. An error uses them to name the type of the file.
pub fn json_stream<T>(
    mut source: impl Read,
    read: impl FnOnce(&mut StreamParser<'_>, &mut BTreeSet<String>) -> Result<T, serde_json::Error>,
) -> Result<T, JsonError> {
    let is_blank = Cell::new(true);
    let mut names = BTreeSet::new();
    let source: &mut dyn Read = &mut source;
    // UTF-8 passes unchanged, so that the parser reports a malformed character.
    let decoded = DecodeReaderBytesBuilder::new().utf8_passthru(true).strip_bom(true).build(source);
    let text = Utf8 { decoded, is_blank: &is_blank };
    let mut parser = serde_json::Deserializer::from_reader(BufReader::with_capacity(BUFFER_BYTES, text));
    let parsed = read(&mut parser, &mut names).and_then(|value| parser.end().map(|()| value));
    parsed.map_err(|error| {
        let problem = problem_of(is_blank.get(), &error);
        // A file that is cut or damaged is not taken for another one.
        let is_whole = !error.is_eof() && !error.is_syntax();
        let found = is_whole.then(|| looks_like_by_names(|name| names.contains(name))).flatten();
        JsonError { problem, found }
    })
}

/// A text as UTF-8, whatever it was saved as.
pub struct Utf8<'a> {
    decoded: DecodeReaderBytes<&'a mut dyn Read, Vec<u8>>,
    /// Whether nothing but white space was read so far.
    is_blank: &'a Cell<bool>,
}

impl Read for Utf8<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.decoded.read(buffer)?;
        if buffer[..length].contains(&0) {
            return Err(NoText::ZeroByte.into());
        }
        if self.is_blank.get() {
            self.is_blank.set(buffer[..length].iter().all(u8::is_ascii_whitespace));
        }
        Ok(length)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::text::tests::encodings;
    use serde::Deserialize as _;

    fn read(bytes: &[u8]) -> Result<Vec<String>, String> {
        json_stream(bytes, |parser, _| Vec::deserialize(parser)).map_err(|error| error.to_string())
    }

    #[test]
    fn a_stream_is_read_as_editors_and_shells_save_it() {
        // Characters of one to four bytes, which no buffer ends with by plan.
        let texts: Vec<String> = (0..9_000).map(|number| format!("{number} \u{20ac} \u{1f512}")).collect();
        let json = serde_json::to_string(&texts).unwrap();
        for bytes in encodings(&json) {
            assert!(read(&bytes).as_ref() == Ok(&texts), "{:?}", &bytes[..8]);
        }
    }

    #[test]
    fn what_is_no_text_or_is_cut_is_refused() {
        for (bytes, part) in [
            (&b""[..], "the file is empty"),
            (b" \r\n\t", "the file is empty"),
            (b"[\"a\",\n", "ends in line"),
            (b"[\"a\"] x", "wrong JSON at line 1"),
            (b"[\"\xe9\"]", "wrong JSON at line 1"),
            (&[0xff, 0xfe, b'[', 0, 0x00, 0xd8, b']', 0], "wrong JSON at line 1"),
            (b"[\0]\0", "without a byte-order mark"),
        ] {
            let error = read(bytes).unwrap_err();
            assert!(error.contains(part), "{bytes:?}: {error}");
        }
    }
}
