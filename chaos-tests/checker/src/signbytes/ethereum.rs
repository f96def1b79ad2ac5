//! Ethereum messages. The signed value is the root of an object combined with a domain. A history has the domain (32
//! bytes) and then the object in SSZ. So this module calculates the position and the root itself.
//!
//! Formats: consensus-specs, phase 0, `AttestationData`, `BeaconBlockHeader` (which has the same root as its block) and
//! `compute_signing_root`.

use super::Message;
use crate::bytes::Digest;
use crate::position::Position;
use sha2::{Digest as _, Sha256};

const DOMAIN_BYTES: usize = 32;
/// slot 8, proposer 8, parent root 32, state root 32, body root 32.
const HEADER_BYTES: usize = 112;
/// slot 8, index 8, block root 32, source (epoch 8, root 32), target (epoch 8, root 32).
const ATTESTATION_BYTES: usize = 128;
const DOMAIN_PROPOSER: [u8; 4] = [0, 0, 0, 0];
const DOMAIN_ATTESTER: [u8; 4] = [1, 0, 0, 0];

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum MessageError {
    /// No domain at all.
    #[error("{length} bytes are too few for a domain")]
    Domain { length: usize },
    /// The domain and the length do not match.
    #[error("{what} has {expected} bytes in SSZ, not {length}")]
    Length {
        /// What the domain announces.
        what: &'static str,
        expected: usize,
        length: usize,
    },
}

/// Parses the domain and the object of a signed message.
pub fn read(bytes: &[u8]) -> Result<Message, MessageError> {
    let Some((domain, object)) = bytes.split_first_chunk::<DOMAIN_BYTES>() else {
        return Err(MessageError::Domain { length: bytes.len() });
    };
    let (position, root) = match [domain[0], domain[1], domain[2], domain[3]] {
        DOMAIN_PROPOSER => block(object)?,
        DOMAIN_ATTESTER => attestation(object)?,
        _ => return Ok(Message::Free),
    };
    Ok(Message::Guarded { position, payload: Digest(pair(&root, domain)) })
}

type Leaf = [u8; 32];

fn block(object: &[u8]) -> Result<(Position, Leaf), MessageError> {
    expect("a block header", HEADER_BYTES, object)?;
    let leaves = [number(object, 0), number(object, 8), leaf(object, 16), leaf(object, 48), leaf(object, 80)];
    Ok((Position::Block { slot: u64_at(object, 0) }, root_of_five(&leaves)))
}

fn attestation(object: &[u8]) -> Result<(Position, Leaf), MessageError> {
    expect("an attestation", ATTESTATION_BYTES, object)?;
    let source = pair(&number(object, 48), &leaf(object, 56));
    let target = pair(&number(object, 88), &leaf(object, 96));
    let leaves = [number(object, 0), number(object, 8), leaf(object, 16), source, target];
    let position =
        Position::Attestation { target_epoch: u64_at(object, 88), source_epoch: u64_at(object, 48) };
    Ok((position, root_of_five(&leaves)))
}

fn expect(what: &'static str, expected: usize, object: &[u8]) -> Result<(), MessageError> {
    let length = object.len();
    if length == expected { Ok(()) } else { Err(MessageError::Length { what, expected, length }) }
}

// Callers use these two functions only for offsets inside an object with a known length.

fn u64_at(object: &[u8], at: usize) -> u64 {
    object.get(at..at + 8).and_then(|bytes| bytes.try_into().ok()).map_or(0, u64::from_le_bytes)
}

fn leaf(object: &[u8], at: usize) -> Leaf {
    object.get(at..at + 32).and_then(|bytes| bytes.try_into().ok()).unwrap_or_default()
}

fn number(object: &[u8], at: usize) -> Leaf {
    let mut leaf = Leaf::default();
    leaf[..8].copy_from_slice(&u64_at(object, at).to_le_bytes());
    leaf
}

fn pair(left: &Leaf, right: &Leaf) -> Leaf {
    let mut hash = Sha256::new();
    hash.update(left);
    hash.update(right);
    hash.finalize().into()
}

/// Five fields are in a tree with eight leaves.
fn root_of_five([a, b, c, d, e]: &[Leaf; 5]) -> Leaf {
    let empty = Leaf::default();
    let left = pair(&pair(a, b), &pair(c, d));
    let right = pair(&pair(e, &empty), &pair(&empty, &empty));
    pair(&left, &right)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::signbytes::write;

    #[test]
    fn a_block_and_an_attestation_are_told_apart_by_their_domain() {
        let block = read(&write::block(7, 1)).unwrap();
        assert!(matches!(block, Message::Guarded { position: Position::Block { slot: 7 }, .. }), "{block:?}");
        let attestation = read(&write::attestation(3, 4, 1)).unwrap();
        let position = Position::Attestation { source_epoch: 3, target_epoch: 4 };
        assert!(matches!(attestation, Message::Guarded { position: at, .. } if at == position));
        let mut randao = write::block(7, 1);
        randao[0] = 2;
        assert_eq!(read(&randao), Ok(Message::Free));
    }

    #[test]
    fn every_byte_of_object_and_domain_counts() {
        for bytes in [write::block(7, 1), write::attestation(3, 4, 1)] {
            let Ok(Message::Guarded { payload, .. }) = read(&bytes) else { panic!("guarded") };
            for at in 4..bytes.len() {
                let mut other = bytes.clone();
                other[at] ^= 1;
                let Ok(Message::Guarded { payload: changed, .. }) = read(&other) else { panic!("guarded") };
                assert_ne!(payload, changed, "byte {at} does not count");
            }
        }
    }

    #[test]
    fn the_roots_are_those_of_the_specification() {
        // Calculated separately with a simple Merkle tree of 32-byte chunks. All fields and the domain are zero.
        let mut object = [0_u8; DOMAIN_BYTES + HEADER_BYTES];
        let Ok(Message::Guarded { payload, .. }) = read(&object) else { panic!("guarded") };
        let expected = ROOT_OF_NOTHING;
        assert_eq!(payload.to_string(), expected);
        object[DOMAIN_BYTES] = 1;
        let Ok(Message::Guarded { payload, .. }) = read(&object) else { panic!("guarded") };
        assert_ne!(payload.to_string(), expected);
    }

    const ROOT_OF_NOTHING: &str = "e8e527e84f666163a90ef900e013f56b0a4d020148b2224057b719f351b003a6";

    #[test]
    fn damage_is_refused() {
        assert!(matches!(read(&[0; 31]), Err(MessageError::Domain { length: 31 })));
        let block = write::block(7, 1);
        assert!(matches!(read(&block[..block.len() - 1]), Err(MessageError::Length { .. })));
        let mut attester = block;
        attester[0] = 1;
        assert!(matches!(read(&attester), Err(MessageError::Length { expected: 128, .. })));
    }
}
