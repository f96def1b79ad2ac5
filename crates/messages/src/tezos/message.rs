//! The messages that a baker wants signed.
//!
//! The first byte is the type of the message. A baking key signs three types: blocks, preattestations and attestations.
//! Everything else is refused, above all operations, because a transfer is one.

use super::format_chain_id;
use interlock_core::tezos::{Kind, Position, TezosIntent};
use interlock_core::{Digest, Rule};
use sha2::{Digest as _, Sha256};

/// Far above any block header and any attestation.
pub const MESSAGE_MAX_BYTES: usize = 4096;

const BLOCK: u8 = 0x11;
const PREATTESTATION: u8 = 0x12;
const ATTESTATION: u8 = 0x13;
const OPERATION: u8 = 0x03;

/// Type, chain and branch come before the contents of a vote.
const VOTE_CONTENTS: usize = 1 + 4 + 32;
/// Where the fitness of a block begins, with its length.
const FITNESS: usize = 83;
/// The only version of a fitness since 2022, as a list item.
const FITNESS_VERSION: &[u8] = &[2];
const HASH_BYTES: usize = 32;

/// Why a message is refused before any approval. It is for a baking key, so R7 is the rule.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum MessageError {
    #[error(
        "{}: the message is an operation, such as a transfer; this key signs only blocks, preattestations and attestations. Use another key for \
            operations",
        Rule::IntentSound
    )]
    Operation,
    #[error(
        "{}: the message has type {found:#04x}; this key signs only blocks (0x11), preattestations (0x12) and attestations (0x13)",
        Rule::IntentSound
    )]
    OtherType { found: u8 },
    #[error("{}: the message is for chain {asked}, but this key is for chain {ours}", Rule::IntentSound)]
    OtherChain { asked: String, ours: String },
    #[error("{}: the {kind} is malformed: {problem}", Rule::IntentSound)]
    Malformed { kind: &'static str, problem: &'static str },
    #[error("{}: the message is empty", Rule::IntentSound)]
    Empty,
}

/// A block, a preattestation or an attestation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MessageToSign {
    pub(crate) chain: [u8; 4],
    position: Position,
    bytes: Vec<u8>,
}

impl MessageToSign {
    /// Parses the bytes that a baker sends for a key of this chain.
    pub fn parse(bytes: &[u8], chain: [u8; 4]) -> Result<Self, MessageError> {
        let (kind, name) = match bytes.first() {
            Some(&BLOCK) => (Kind::Block, "block"),
            Some(&PREATTESTATION) => (Kind::Preattestation, "preattestation"),
            Some(&ATTESTATION) => (Kind::Attestation, "attestation"),
            Some(&OPERATION) => return Err(MessageError::Operation),
            Some(&found) => return Err(MessageError::OtherType { found }),
            None => return Err(MessageError::Empty),
        };
        let malformed = |problem| MessageError::Malformed { kind: name, problem };
        let asked = bytes[1..].first_chunk().ok_or_else(|| malformed("it has no chain"))?;
        if *asked != chain {
            let asked = format_chain_id(*asked);
            let ours = format_chain_id(chain);
            return Err(MessageError::OtherChain { asked, ours });
        }
        let parsed = match kind {
            Kind::Block => parse_block(bytes),
            Kind::Preattestation | Kind::Attestation => parse_vote(kind, bytes),
        };
        let (level, round) = parsed.map_err(malformed)?;
        Ok(Self { chain, position: Position { kind, level, round }, bytes: bytes.to_vec() })
    }

    pub fn position(&self) -> Position {
        self.position
    }

    pub fn intent(&self) -> TezosIntent {
        TezosIntent { position: self.position, payload: Digest(Sha256::digest(&self.bytes).into()) }
    }

    pub fn as_bytes(&self) -> &[u8] {
        &self.bytes
    }
}

/// Reads a number that cannot be negative.
fn number(bytes: &[u8], at: usize) -> Option<u32> {
    let number = i32::from_be_bytes(*bytes.get(at..)?.first_chunk()?);
    u32::try_from(number).ok()
}

/// Level and round of a block. The data after the fitness depends on the protocol of the chain and changes with it, so
/// it is not read. The payload covers it.
fn parse_block(bytes: &[u8]) -> Result<(u32, u32), &'static str> {
    let level = number(bytes, 5).ok_or("it has no level")?;
    let length = number(bytes, FITNESS).ok_or("it has no fitness")? as usize;
    let rest = &bytes[FITNESS + 4..];
    let (mut fitness, rest) = rest.split_at_checked(length).ok_or("its fitness is cut short")?;
    // The hash of the state, and then that of the payload.
    if rest.len() < 2 * HASH_BYTES {
        return Err("it is cut short");
    }
    let mut items = Vec::new();
    while !fitness.is_empty() {
        let length = number(fitness, 0).ok_or("its fitness is no list")? as usize;
        let (item, rest) = fitness[4..].split_at_checked(length).ok_or("its fitness is no list")?;
        items.push(item);
        fitness = rest;
    }
    // The third item is the locked round, and the fourth the round of the block before.
    let [FITNESS_VERSION, of_level, _, _, round] = items[..] else {
        return Err("its fitness has an unknown version");
    };
    if of_level.len() != 4 || number(of_level, 0) != Some(level) {
        return Err("its fitness is for another level");
    }
    let round = number(round, 0).filter(|_| round.len() == 4).ok_or("it has no round")?;
    Ok((level, round))
}

/// Level and round of a preattestation or an attestation. Bakers with a tz4 key leave out the slot, because such votes
/// are aggregated.
fn parse_vote(kind: Kind, bytes: &[u8]) -> Result<(u32, u32), &'static str> {
    let (slot_bytes, has_dal) = match (kind, bytes.get(VOTE_CONTENTS)) {
        (Kind::Preattestation, Some(20)) | (Kind::Attestation, Some(21)) => (2, false),
        (Kind::Attestation, Some(23)) => (2, true),
        (Kind::Preattestation, Some(40)) | (Kind::Attestation, Some(41)) => (0, false),
        _ => return Err("its contents are of another kind"),
    };
    let at = VOTE_CONTENTS + 1 + slot_bytes;
    let level = number(bytes, at).ok_or("it has no level")?;
    let round = number(bytes, at + 4).ok_or("it has no round")?;
    let rest = bytes.get(at + 8 + HASH_BYTES..).ok_or("it is cut short")?;
    // A number of any length: all bytes but the last have the highest bit.
    let is_number = rest
        .split_last()
        .is_some_and(|(last, others)| last & 0x80 == 0 && others.iter().all(|byte| byte & 0x80 != 0));
    if has_dal && !is_number {
        return Err("its list of DAL slots is malformed");
    }
    if !has_dal && !rest.is_empty() {
        return Err("something follows it");
    }
    Ok((level, round))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Requests of the tests of Signatory, <https://github.com/ecadlabs/signatory>,
    /// `pkg/signatory/request/request_test.go`.
    const PREATTESTATION: &str = "12ed9d217c2f50673bab6b20dfb0a88ca93b4a0c72a34c807af5dffbece2cba3d2b509835f14006000000002000000041f1e\
        bb39759cc957216f88fb4d005abc206fb00a53f8d57ac01be00c084cba97";
    const ATTESTATION: &str = "13ed9d217cfc81eee810737b04018acef4db74d056b79edc43e6be46cae7e4c217c22a82f01500120000518d0000000003e7\
        ea1f67dbb0bb6cfa372cb092cd9cf786b4f1b5e5139da95b915fb95e698d";
    const BLOCK: &str = "11ed9d217c0000518e0118425847ac255b6d7c30ce8fec23b8eaf13b741de7d18509ac2ef83c741209630000000061947af5\
        04805682ea5d089837764b3efcc90b91db24294ff9ddb66019f332ccba17cc4741000000210000000102000000040000518e\
        0000000000000004ffffffff0000000400000000eb1320a71e8bf8b0162a3ec315461e9153a38b70d00d5dde2df85eb92748\
        f8d068d776e356683a9e23c186ccfb72ddc6c9857bb1704487972922e7c89a7121f800000000a8e1dd3c000000000000";
    const OPERATION: &str = "03a60703a9567bf69ec66b368c3d8562eba4cbf29278c2c10447a684e3aa1436856c00a0c7a9b0bcd6a48ee0c13094327f21\
        5ba2adeaa7d40dabc1af25e36fde02c096b10201f525eabd8b0eeace1494233ea0230d2c9ad6619b00ffff0b66756c66696c\
        6c5f61736b0000000907070088f0f6010306";
    const CHAIN: [u8; 4] = [0xed, 0x9d, 0x21, 0x7c];

    fn parse(bytes: &[u8]) -> Result<(Kind, u32, u32), MessageError> {
        MessageToSign::parse(bytes, CHAIN).map(|message| {
            let Position { kind, level, round } = message.position();
            assert_eq!(message.as_bytes(), bytes);
            (kind, level, round)
        })
    }

    fn bytes(hex: &str) -> Vec<u8> {
        hex::decode(hex).unwrap()
    }

    #[test]
    fn positions_are_those_of_the_vectors() {
        assert_eq!(parse(&bytes(PREATTESTATION)), Ok((Kind::Preattestation, 2, 4)));
        assert_eq!(parse(&bytes(ATTESTATION)), Ok((Kind::Attestation, 20_877, 0)));
        assert_eq!(parse(&bytes(BLOCK)), Ok((Kind::Block, 20_878, 0)));
        assert_eq!(parse(&bytes(OPERATION)), Err(MessageError::Operation));
    }

    #[test]
    fn votes_with_dal_slots_and_of_tz4_keys_are_read() {
        let mut with_dal = bytes(ATTESTATION);
        with_dal[37] = 23;
        assert!(parse(&with_dal).is_err());
        with_dal.extend([0x81, 0x01]);
        assert_eq!(parse(&with_dal), Ok((Kind::Attestation, 20_877, 0)));
        with_dal.push(0);
        assert!(parse(&with_dal).is_err());

        for (vote, number, expected) in [
            (PREATTESTATION, 40, (Kind::Preattestation, 2, 4)),
            (ATTESTATION, 41, (Kind::Attestation, 20_877, 0)),
        ] {
            let mut of_tz4 = bytes(vote);
            of_tz4[37] = number;
            of_tz4.drain(38..40);
            assert_eq!(parse(&of_tz4), Ok(expected));
        }
    }

    /// Whatever is cut off or added: a message is refused, or it still has the same position.
    #[test]
    fn damaged_messages_are_refused() {
        for (text, position) in [(PREATTESTATION, (2, 4)), (ATTESTATION, (20_877, 0)), (BLOCK, (20_878, 0))] {
            let whole = bytes(text);
            for length in 0..whole.len() {
                match parse(&whole[..length]) {
                    Ok((kind, level, round)) => {
                        assert_eq!((kind, (level, round)), (Kind::Block, position), "{length}");
                    }
                    Err(error) => assert!(error.to_string().starts_with("R7 IntentSound"), "{error}"),
                }
            }
        }
        let changed = |text: &str, at: usize, byte: u8| {
            let mut bytes = bytes(text);
            bytes[at] = byte;
            parse(&bytes).unwrap_err().to_string()
        };
        assert!(changed(BLOCK, 0, 0x01).contains("type 0x01"));
        assert!(changed(BLOCK, 2, 0).contains("is for chain Net"));
        assert!(changed(BLOCK, 8, 0).contains("another level"));
        assert!(changed(BLOCK, 86, 0x1c).contains("fitness"));
        assert!(changed(BLOCK, 91, 1).contains("unknown version"));
        assert!(changed(ATTESTATION, 37, 20).contains("another kind"));
        assert!(changed(PREATTESTATION, 40, 0x80).contains("no level"));
        assert!(changed(PREATTESTATION, 44, 0xff).contains("no round"));
        let longer = [bytes(ATTESTATION), vec![0]].concat();
        assert!(parse(&longer).unwrap_err().to_string().contains("something follows"));
    }

    #[test]
    fn mainnet_has_its_known_chain_id() {
        let mainnet = crate::tezos::parse_chain_id("NetXdQprcVkpaWU").unwrap();
        assert_eq!(
            (mainnet, format_chain_id(mainnet)),
            ([0x7a, 0x06, 0xa7, 0x70], "NetXdQprcVkpaWU".to_owned())
        );
        assert_eq!(crate::tezos::parse_chain_id("NetXdQprcVkpaWV"), None);
    }
}
