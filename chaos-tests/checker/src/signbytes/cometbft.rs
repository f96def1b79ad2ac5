//! An independent parser for CometBFT sign bytes (canonical vote, proposal, vote extension).
//!
//! Written only from the wire format, without code of the product, so that the checker does not have the same decoding
//! bugs. Field numbers: CometBFT `proto/tendermint/types/canonical.proto`, v0.38.

use crate::bytes::Digest;

/// The signed content that matters for conflicts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Signed {
    pub kind: Kind,
    pub height: i64,
    pub round: i64,
    pub chain_id: String,
    /// The encoded block ID of a vote or proposal; empty for nil and for extensions.
    pub block_id: Vec<u8>,
    /// SHA-256 of the sign bytes. For a vote, its time is set to zero first, because votes may differ in their time.
    pub payload: Digest,
}

/// The kinds of payload a validator signs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    /// `CanonicalVote` of type 1.
    Prevote,
    /// `CanonicalVote` of type 2.
    Precommit,
    /// `CanonicalProposal`, type 32.
    Proposal,
    /// `CanonicalVoteExtension`; carries no type.
    Extension,
}

/// Why bytes are not the sign bytes of a known payload.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SignBytesError {
    /// The bytes end inside a field.
    #[error("truncated at byte {at}")]
    Truncated {
        /// Offset of the first missing byte.
        at: usize,
    },
    /// A varint is longer than 64 bits.
    #[error("overlong varint at byte {at}")]
    Varint {
        /// Offset where it starts.
        at: usize,
    },
    /// The length prefix does not match.
    #[error("length prefix says {stated} bytes, {actual} follow")]
    Length {
        /// Length in the prefix.
        stated: u64,
        /// Bytes after it.
        actual: usize,
    },
    /// A field that none of the three messages has with this wire type.
    #[error("unexpected field {field} with wire type {wire_type}")]
    Field {
        /// Field number.
        field: u64,
        wire_type: u64,
    },
    /// A repeated field number, or one out of order. Canonical bytes never have that.
    #[error("field {field} after field {previous}")]
    Order { field: u64, previous: u64 },
    /// The type is not prevote, precommit or proposal.
    #[error("unknown signed message type {0}")]
    Type(u64),
    /// The chain id is not UTF-8.
    #[error("chain id is not UTF-8")]
    ChainId,
}

/// Field number of a vote's timestamp.
const VOTE_TIMESTAMP: u64 = 5;

enum Value<'a> {
    Varint(u64),
    Fixed64(i64),
    Bytes(&'a [u8]),
}

struct Reader<'a> {
    bytes: &'a [u8],
    at: usize,
}

impl<'a> Reader<'a> {
    fn take(&mut self, count: usize) -> Result<&'a [u8], SignBytesError> {
        let taken = self.at.checked_add(count).and_then(|end| self.bytes.get(self.at..end));
        let taken = taken.ok_or(SignBytesError::Truncated { at: self.bytes.len() })?;
        self.at += count;
        Ok(taken)
    }

    fn varint(&mut self) -> Result<u64, SignBytesError> {
        let start = self.at;
        let mut value = 0_u64;
        for shift in (0..64).step_by(7) {
            let byte = self.take(1)?[0];
            let bits = u64::from(byte & 0x7f);
            if shift == 63 && bits > 1 {
                break;
            }
            value |= bits << shift;
            if byte & 0x80 == 0 {
                return Ok(value);
            }
        }
        Err(SignBytesError::Varint { at: start })
    }

    fn field(&mut self) -> Result<(u64, Value<'a>), SignBytesError> {
        let tag = self.varint()?;
        let (field, wire_type) = (tag >> 3, tag & 7);
        let value = match wire_type {
            0 => Value::Varint(self.varint()?),
            1 => {
                let raw = self.take(8)?.try_into().expect("eight bytes were taken");
                Value::Fixed64(i64::from_le_bytes(raw))
            }
            2 => {
                let length = self.varint()?;
                let length = usize::try_from(length).unwrap_or(usize::MAX);
                Value::Bytes(self.take(length)?)
            }
            _ => return Err(SignBytesError::Field { field, wire_type }),
        };
        Ok((field, value))
    }

    fn at_end(&self) -> bool {
        self.at == self.bytes.len()
    }
}

/// Reads length-delimited sign bytes.
pub fn read_sign_bytes(bytes: &[u8]) -> Result<Signed, SignBytesError> {
    let mut reader = Reader { bytes, at: 0 };
    let stated = reader.varint()?;
    let actual = bytes.len() - reader.at;
    if usize::try_from(stated) != Ok(actual) {
        return Err(SignBytesError::Length { stated, actual });
    }
    let kind = kind_of(&bytes[reader.at..])?;
    let payload = Digest::of(bytes);
    let mut signed =
        Signed { kind, height: 0, round: 0, chain_id: String::new(), block_id: Vec::new(), payload };
    let body = reader.at;
    let mut previous = 0;
    while !reader.at_end() {
        let start = reader.at;
        let (field, value) = reader.field()?;
        if field == VOTE_TIMESTAMP && matches!(kind, Kind::Prevote | Kind::Precommit) {
            signed.payload = without_time(&bytes[body..start], &bytes[reader.at..]);
        }
        if field <= previous {
            return Err(SignBytesError::Order { field, previous });
        }
        previous = field;
        place(&mut signed, field, &value)?;
    }
    Ok(signed)
}

/// The digest of sign bytes with these bytes around an empty timestamp. The timestamp field is always present.
fn without_time(before: &[u8], after: &[u8]) -> Digest {
    const EMPTY: [u8; 2] = [(VOTE_TIMESTAMP as u8) << 3 | 2, 0];
    let mut length = before.len() + EMPTY.len() + after.len();
    let mut bytes = Vec::with_capacity(length + 2);
    while length >= 0x80 {
        bytes.push((length & 0x7f) as u8 | 0x80);
        length >>= 7;
    }
    bytes.push(length as u8);
    for part in [before, &EMPTY, after] {
        bytes.extend_from_slice(part);
    }
    Digest::of(&bytes)
}

/// Votes and proposals start with their type as a varint field 1; an extension never does.
fn kind_of(body: &[u8]) -> Result<Kind, SignBytesError> {
    if body.is_empty() {
        return Ok(Kind::Extension);
    }
    match (Reader { bytes: body, at: 0 }).field()? {
        (1, Value::Varint(1)) => Ok(Kind::Prevote),
        (1, Value::Varint(2)) => Ok(Kind::Precommit),
        (1, Value::Varint(32)) => Ok(Kind::Proposal),
        (1, Value::Varint(other)) => Err(SignBytesError::Type(other)),
        _ => Ok(Kind::Extension),
    }
}

fn place(signed: &mut Signed, field: u64, value: &Value<'_>) -> Result<(), SignBytesError> {
    let is_proposal = signed.kind == Kind::Proposal;
    match (signed.kind, field, value) {
        (Kind::Extension, 1, Value::Bytes(_)) => {}
        (Kind::Prevote | Kind::Precommit | Kind::Proposal, 1, Value::Varint(_)) => {}
        (_, 2, Value::Fixed64(height)) => signed.height = *height,
        (_, 3, Value::Fixed64(round)) => signed.round = *round,
        (Kind::Extension, 4, Value::Bytes(chain_id)) => signed.chain_id = utf8(chain_id)?,
        // The proof-of-lock round. It is part of a proposal's bytes, and proposals are compared by their bytes.
        (Kind::Proposal, 4, Value::Varint(_)) => {}
        (Kind::Prevote | Kind::Precommit, 4, Value::Bytes(block_id)) => signed.block_id = block_id.to_vec(),
        (Kind::Proposal, 5, Value::Bytes(block_id)) => signed.block_id = block_id.to_vec(),
        // Timestamps.
        (Kind::Prevote | Kind::Precommit, 5, Value::Bytes(_)) => {}
        (Kind::Proposal, 6, Value::Bytes(_)) => {}
        (Kind::Prevote | Kind::Precommit, 6, Value::Bytes(chain_id)) => signed.chain_id = utf8(chain_id)?,
        (_, 7, Value::Bytes(chain_id)) if is_proposal => signed.chain_id = utf8(chain_id)?,
        (_, _, other) => return Err(SignBytesError::Field { field, wire_type: wire_type(other) }),
    }
    Ok(())
}

fn utf8(bytes: &[u8]) -> Result<String, SignBytesError> {
    String::from_utf8(bytes.to_vec()).map_err(|_| SignBytesError::ChainId)
}

fn wire_type(value: &Value<'_>) -> u64 {
    match value {
        Value::Varint(_) => 0,
        Value::Fixed64(_) => 1,
        Value::Bytes(_) => 2,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::signbytes::write;

    const CHAIN: &str = "test-chain";

    #[test]
    fn each_kind_is_told_apart_by_its_bytes() {
        let read = |bytes: Vec<u8>| read_sign_bytes(&bytes).unwrap();
        let vote = read(write::vote(CHAIN, 1, 7, 2, Some(&[9]), 3));
        assert_eq!((vote.kind, vote.height, vote.round), (Kind::Prevote, 7, 2));
        assert_eq!(vote.chain_id, "test-chain");
        assert!(!vote.block_id.is_empty());
        assert_eq!(read(write::vote(CHAIN, 2, 7, 0, None, 3)).block_id, Vec::<u8>::new());
        assert_eq!(read(write::proposal(CHAIN, 8, 1, &[4], 3)).kind, Kind::Proposal);
        assert_eq!(read(write::extension(CHAIN, b"x", 8, 1)).kind, Kind::Extension);
        let empty = read(write::extension(CHAIN, b"", 8, 1));
        assert_eq!((empty.kind, empty.height), (Kind::Extension, 8));
    }

    #[test]
    fn an_upstream_vector_is_read() {
        // A nil precommit at height 1, round 1, without a chain ID and with Go's zero time, from types/vote_test.go of
        // CometBFT v0.38.
        let bytes =
            hex::decode("2108021101000000000000001901000000000000002a0b088092b8c398feffffff01").unwrap();
        let vote = read_sign_bytes(&bytes).unwrap();
        assert_eq!((vote.kind, vote.height, vote.round), (Kind::Precommit, 1, 1));
    }

    #[test]
    fn damage_is_refused() {
        let good = write::vote(CHAIN, 2, 5, 0, Some(&[1]), 3);
        for length in 0..good.len() {
            assert!(read_sign_bytes(&good[..length]).is_err(), "accepted {length} bytes");
        }
        let mut longer = good.clone();
        longer.push(0);
        assert!(matches!(read_sign_bytes(&longer), Err(SignBytesError::Length { .. })));
        let mut other_type = good.clone();
        other_type[2] = 3;
        assert_eq!(read_sign_bytes(&other_type), Err(SignBytesError::Type(3)));
        let twice = [4, 0x08, 2, 0x08, 2];
        assert_eq!(read_sign_bytes(&twice), Err(SignBytesError::Order { field: 1, previous: 1 }));
    }

    #[test]
    fn the_time_of_a_vote_is_no_part_of_its_payload_and_everything_else_is() {
        let payload = |bytes: Vec<u8>| read_sign_bytes(&bytes).unwrap().payload;
        // Long enough that the length prefix has two bytes with the time, and one without it.
        let hash = [7; 75];
        let vote = |seconds| write::vote(CHAIN, 1, 7, 2, Some(&hash), seconds);
        assert_eq!(payload(vote(0)), Digest::of(&vote(0)));
        assert_eq!(payload(vote(0)), payload(vote(u64::MAX >> 1)));
        let others = [
            write::vote(CHAIN, 2, 7, 2, Some(&hash), 0),
            write::vote(CHAIN, 1, 8, 2, Some(&hash), 0),
            write::vote(CHAIN, 1, 7, 3, Some(&hash), 0),
            write::vote(CHAIN, 1, 7, 2, None, 0),
            write::vote("other", 1, 7, 2, Some(&hash), 0),
        ];
        others.into_iter().for_each(|other| assert_ne!(payload(other), payload(vote(0))));
        let proposal = |seconds| payload(write::proposal(CHAIN, 8, 1, &[4], seconds));
        assert_ne!(proposal(3), proposal(4));
    }
}
