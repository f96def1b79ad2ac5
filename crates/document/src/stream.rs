//! Text that is too long to be kept: read as it comes, in the same encodings as [`decode`](super::decode).

use super::{DecodeUnit, JsonError, NoText, encoding_of, looks_like_by_names, problem_of};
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
    let unreadable = |error| JsonError { problem: format!("the file cannot be read: {error}"), found: None };
    let text = Utf8::begin(&mut source, &is_blank).map_err(unreadable)?;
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
    source: BufReader<io::Chain<io::Cursor<Vec<u8>>, &'a mut dyn Read>>,
    /// `None`: the text is UTF-8.
    unit: Option<DecodeUnit>,
    /// The rest of a character that did not fit into a buffer.
    rest: Vec<u8>,
    /// Whether nothing but white space was read so far.
    is_blank: &'a Cell<bool>,
}

impl<'a> Utf8<'a> {
    fn begin(source: &'a mut dyn Read, is_blank: &'a Cell<bool>) -> io::Result<Self> {
        let mut first = Vec::new();
        Read::take(&mut *source, 3).read_to_end(&mut first)?;
        let (mark, unit) = encoding_of(&first);
        first.drain(..mark);
        let source = BufReader::with_capacity(BUFFER_BYTES, io::Cursor::new(first).chain(source));
        Ok(Self { source, unit, rest: Vec::new(), is_blank })
    }

    fn next_unit(&mut self, unit: DecodeUnit) -> io::Result<Option<u16>> {
        let mut bytes = Read::by_ref(&mut self.source).bytes();
        match (bytes.next().transpose()?, bytes.next().transpose()?) {
            (Some(one), Some(two)) => Ok(Some(unit([one, two]))),
            (None, _) => Ok(None),
            (Some(_), None) => Err(io::Error::other(NoText)),
        }
    }

    /// Appends the next UTF-16 character to `rest`, as UTF-8. At the end of the text, it appends nothing.
    fn read_character(&mut self, unit: DecodeUnit) -> io::Result<()> {
        let Some(first) = self.next_unit(unit)? else { return Ok(()) };
        let is_high_surrogate = (0xd800..0xdc00).contains(&first);
        let second = if is_high_surrogate { self.next_unit(unit)? } else { None };
        for character in char::decode_utf16([Some(first), second].into_iter().flatten()) {
            let character = character.map_err(|_| io::Error::other(NoText))?;
            self.rest.extend_from_slice(character.encode_utf8(&mut [0; 4]).as_bytes());
        }
        Ok(())
    }
}

impl Read for Utf8<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = match self.unit {
            None => self.source.read(buffer)?,
            Some(unit) => {
                while self.rest.len() < buffer.len() {
                    let before = self.rest.len();
                    self.read_character(unit)?;
                    if self.rest.len() == before {
                        break;
                    }
                }
                let length = self.rest.len().min(buffer.len());
                buffer[..length].copy_from_slice(&self.rest[..length]);
                self.rest.drain(..length);
                length
            }
        };
        if self.is_blank.get() {
            self.is_blank.set(buffer[..length].iter().all(u8::is_ascii_whitespace));
        }
        Ok(length)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde::Deserialize as _;

    fn read(bytes: &[u8]) -> Result<Vec<String>, String> {
        json_stream(bytes, |parser, _| Vec::deserialize(parser)).map_err(|error| error.to_string())
    }

    #[test]
    fn a_stream_is_read_as_editors_and_shells_save_it() {
        // Characters of one to four bytes, which no buffer ends with by plan.
        let texts: Vec<String> = (0..9_000).map(|number| format!("{number} \u{20ac} \u{1f512}")).collect();
        let json = serde_json::to_string(&texts).unwrap();
        let utf16 = |unit: fn(u16) -> [u8; 2], mark: &[u8]| {
            [mark, &json.encode_utf16().flat_map(unit).collect::<Vec<u8>>()].concat()
        };
        for bytes in [
            json.as_bytes().to_vec(),
            [&[0xef, 0xbb, 0xbf], json.as_bytes()].concat(),
            utf16(u16::to_le_bytes, &[0xff, 0xfe]),
            utf16(u16::to_be_bytes, &[0xfe, 0xff]),
            utf16(u16::to_le_bytes, &[]),
            utf16(u16::to_be_bytes, &[]),
        ] {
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
            (&[0xff, 0xfe, b'[', 0, 0x00, 0xd8, b'a', 0], "save it as UTF-8"),
            (&[0xff, 0xfe, b'[', 0, b']'], "save it as UTF-8"),
        ] {
            let error = read(bytes).unwrap_err();
            assert!(error.contains(part), "{bytes:?}: {error}");
        }
    }
}
