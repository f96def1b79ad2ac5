//! What a user's program says that it signed: `HEIGHT ROUND STEP BLOCK BYTES`, with the bytes of its permit in hex.
//!
//! The checker does not know the program's chain or key. The first four words repeat the request, so the position is
//! that of the chain, even if the program gave another one to the guard cluster.

use super::Message;
use crate::bytes::Digest;
use crate::position::Position;

/// The text does not have the five words of a report.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("expected HEIGHT ROUND STEP BLOCK, and the bytes of the permit in hex")]
pub struct ReportError;

/// The position in a request or in a report.
///
/// # Errors
/// If it does not begin with three numbers.
pub fn position(text: &[u8]) -> Result<Position, ReportError> {
    let mut words = str::from_utf8(text).map_err(|_| ReportError)?.split(' ');
    let mut number = || words.next().and_then(|word| word.parse().ok()).ok_or(ReportError);
    Ok(Position::Generic { first: number()?, second: number()?, third: number()? })
}

/// Parses a report.
///
/// # Errors
/// If a word is missing or malformed.
pub fn read(text: &[u8]) -> Result<Message, ReportError> {
    let words: Vec<&[u8]> = text.split(|byte| *byte == b' ').collect();
    let [_, _, _, block, bytes] = words[..] else { return Err(ReportError) };
    let payload = Digest::of(&hex::decode(bytes).map_err(|_| ReportError)?);
    let content = Digest::of(&[&payload.0, block].concat());
    Ok(Message::Reported { position: position(text)?, content, payload })
}
