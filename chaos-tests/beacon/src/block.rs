//! Blocks of Fulu in SSZ. They are empty, except for what their proposer adds.

use crate::network::hexed;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

/// Length of the fixed part of a body. The lists follow it.
const BODY_FIXED: u32 = 396;
const PAYLOAD: u32 = 528;
/// The offsets of three parts: a block, and the proofs and blobs that belong to it.
const CONTENTS_FIXED: u32 = 12;
const SIGNED_FIXED: u32 = 100;
const BLOCK_FIXED: u32 = 84;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Block {
    pub(crate) slot: u64,
    pub(crate) proposer: u64,
    pub(crate) parent: [u8; 32],
    pub(crate) randao_reveal: [u8; 96],
    pub(crate) graffiti: [u8; 32],
}

fn offsets<const N: usize>(bytes: &mut Vec<u8>, offsets: [u32; N]) {
    offsets.iter().for_each(|offset| bytes.extend(offset.to_le_bytes()));
}

fn zeros(bytes: &mut Vec<u8>, count: usize) {
    bytes.resize(bytes.len() + count, 0);
}

impl Block {
    fn ssz(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        bytes.extend(self.slot.to_le_bytes());
        bytes.extend(self.proposer.to_le_bytes());
        bytes.extend(self.parent);
        zeros(&mut bytes, 32);
        offsets(&mut bytes, [BLOCK_FIXED]);
        bytes.extend(self.randao_reveal);
        zeros(&mut bytes, 72);
        bytes.extend(self.graffiti);
        offsets(&mut bytes, [BODY_FIXED; 5]);
        // The sync aggregate.
        zeros(&mut bytes, 160);
        offsets(&mut bytes, [BODY_FIXED, BODY_FIXED + PAYLOAD, BODY_FIXED + PAYLOAD, BODY_FIXED + PAYLOAD]);
        // The execution payload, with its extra data, transactions and withdrawals.
        zeros(&mut bytes, 436);
        offsets(&mut bytes, [PAYLOAD]);
        zeros(&mut bytes, 64);
        offsets(&mut bytes, [PAYLOAD; 2]);
        zeros(&mut bytes, 16);
        // The execution requests.
        offsets(&mut bytes, [12; 3]);
        bytes
    }

    /// What a validator client gets to sign. With a signature, this is what it publishes.
    pub(crate) fn contents(&self, signature: Option<&[u8; 96]>) -> Vec<u8> {
        let block = self.ssz();
        let signed = if signature.is_some() { SIGNED_FIXED } else { 0 };
        let end = CONTENTS_FIXED + signed + block.len() as u32;
        let mut bytes = Vec::new();
        offsets(&mut bytes, [CONTENTS_FIXED, end, end]);
        if let Some(signature) = signature {
            offsets(&mut bytes, [SIGNED_FIXED]);
            bytes.extend(signature);
        }
        bytes.extend(block);
        bytes
    }

    /// Parses what a client published. Returns `None` if anything differs from our own blocks.
    pub(crate) fn read(bytes: &[u8]) -> Option<(Self, [u8; 96])> {
        fn at<const N: usize>(bytes: &[u8], at: usize) -> Option<[u8; N]> {
            bytes.get(at..at + N)?.try_into().ok()
        }
        let signature = at(bytes, 16)?;
        let block = bytes.get(112..)?;
        let read = Self {
            slot: u64::from_le_bytes(at(block, 0)?),
            proposer: u64::from_le_bytes(at(block, 8)?),
            parent: at(block, 16)?,
            randao_reveal: at(block, 84)?,
            graffiti: at(block, 84 + 96 + 72)?,
        };
        (read.contents(Some(&signature)) == bytes).then_some((read, signature))
    }

    /// The header of the block, which signers sign.
    pub(crate) fn header(&self) -> Value {
        json!({
            "slot": self.slot.to_string(),
            "proposer_index": self.proposer.to_string(),
            "parent_root": hexed(self.parent),
            "state_root": hexed([0; 32]),
            "body_root": hexed(self.body_root()),
        })
    }

    fn body_root(&self) -> Chunk {
        let payload: Vec<Chunk> = (0..17)
            .map(|field| match field {
                // The bloom filter, the extra data, the transactions and the withdrawals.
                4 => nothing(3),
                10 => no_elements(0),
                13 => no_elements(20),
                14 => no_elements(4),
                _ => nothing(0),
            })
            .collect();
        let [first, second, third] = [0, 32, 64].map(|at| {
            let mut chunk = Chunk::default();
            chunk.copy_from_slice(&self.randao_reveal[at..at + 32]);
            chunk
        });
        merkle(&[
            merkle(&[first, second, third]),
            nothing(2),
            self.graffiti,
            // Slashings, attestations, deposits and exits.
            no_elements(4),
            no_elements(0),
            no_elements(3),
            no_elements(4),
            no_elements(4),
            merkle(&[nothing(1), nothing(2)]),
            merkle(&payload),
            // Changes of credentials, and commitments to blobs.
            no_elements(4),
            no_elements(12),
            merkle(&[no_elements(13), no_elements(4), no_elements(1)]),
        ])
    }
}

type Chunk = [u8; 32];

fn pair(left: &Chunk, right: &Chunk) -> Chunk {
    Sha256::new().chain_update(left).chain_update(right).finalize().into()
}

/// The root of a tree of this depth that has only zeros.
fn nothing(depth: u32) -> Chunk {
    (0..depth).fold(Chunk::default(), |below, _| pair(&below, &below))
}

/// The root of a list without elements. The limit of the list determines the depth of its tree.
fn no_elements(depth: u32) -> Chunk {
    pair(&nothing(depth), &Chunk::default())
}

fn merkle(chunks: &[Chunk]) -> Chunk {
    let mut layer = chunks.to_vec();
    layer.resize(chunks.len().next_power_of_two(), Chunk::default());
    while let [_, _, ..] = layer[..] {
        layer = layer.chunks(2).map(|two| pair(&two[0], &two[1])).collect();
    }
    layer[0]
}

#[cfg(test)]
mod tests {
    use super::*;

    fn block() -> Block {
        let randao_reveal = std::array::from_fn(|at| at as u8);
        Block { slot: 7, proposer: 3, parent: [1; 32], randao_reveal, graffiti: [2; 32] }
    }

    /// Both values come from the executable specification.
    #[test]
    fn bytes_and_root_are_those_of_the_specification() {
        let digest = hex::encode(Sha256::digest(block().ssz()));
        assert_eq!(digest, "3e84edfa156c766b1b1e4c31a6fb34dc9dd288b70c2462e69a7f04906e8e41c6");
        let root = hex::encode(block().body_root());
        assert_eq!(root, "17e52e535666f1677180fc9d842c66b7ae3e746f6db08827152c2bccf6873d00");
    }

    #[test]
    fn only_a_block_of_ours_is_read() {
        let mut published = block().contents(Some(&[9; 96]));
        assert_eq!(Block::read(&published), Some((block(), [9; 96])));
        assert_eq!(Block::read(&published[..100]), None);
        *published.last_mut().unwrap() = 1;
        assert_eq!(Block::read(&published), None);
    }
}
