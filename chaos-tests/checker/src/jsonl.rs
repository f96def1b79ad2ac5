//! A history in a file: one JSON object per line, read and written line by line.

use crate::history::Line;
use std::io::{self, BufRead, Write};

/// Longest line that is read, in bytes. A line is one event, and the largest sign bytes are far smaller.
const LINE_BYTES_MAX: u64 = 1 << 20;

#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    #[error("line {line}: {source}")]
    Read {
        /// Its number, from 1.
        line: u64,
        source: io::Error,
    },
    /// A line is not a valid event.
    #[error("line {line} is no event of a history: {reason}")]
    Line {
        /// Its number, from 1.
        line: u64,
        reason: String,
    },
}

/// Reads a history line by line. It stops after the first error, because the data after damage is unreliable.
#[derive(Debug)]
pub struct Reader<R> {
    input: R,
    lines_read: u64,
    failed: bool,
}

impl<R: BufRead> Reader<R> {
    pub fn new(input: R) -> Self {
        Self { input, lines_read: 0, failed: false }
    }

    fn line(&mut self) -> Result<Option<Line>, ReadError> {
        let line = self.lines_read + 1;
        let mut text = Vec::new();
        let read = io::Read::take(&mut self.input, LINE_BYTES_MAX).read_until(b'\n', &mut text);
        if read.map_err(|source| ReadError::Read { line, source })? == 0 {
            return Ok(None);
        }
        self.lines_read = line;
        let damaged = |reason: String| ReadError::Line { line, reason };
        if text.pop() != Some(b'\n') {
            return Err(damaged(format!("it is cut short, or longer than {LINE_BYTES_MAX} bytes")));
        }
        serde_json::from_slice(&text).map(Some).map_err(|error| damaged(error.to_string()))
    }
}

impl<R: BufRead> Iterator for Reader<R> {
    type Item = Result<Line, ReadError>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.failed {
            return None;
        }
        let line = self.line().transpose();
        self.failed = matches!(line, Some(Err(_)));
        line
    }
}

pub fn write_line(out: &mut impl Write, line: &Line) -> io::Result<()> {
    serde_json::to_writer(&mut *out, line)?;
    out.write_all(b"\n")
}
