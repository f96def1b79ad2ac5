//! BLS12-381 as Ethereum validators use it: keys in G1, signatures in G2.
//!
//! Mapping a message to the curve takes half of the time of a signature. In one slot, thousands of keys sign the same
//! message. So the points of the newest messages are kept.

use blst::min_pk::SecretKey;
use blstrs::{G2Projective, Scalar};
use std::collections::VecDeque;
use std::sync::{Mutex, PoisonError};
use zeroize::Zeroizing;

/// The suite that Ethereum signs with.
pub(super) const SUITE: &[u8] = b"BLS_SIG_BLS12381G2_XMD:SHA-256_SSWU_RO_POP_";

/// Number of messages that are kept. An epoch has 32 slots, and keys request the selection proofs of all of them at
/// once.
const KEPT: usize = 128;

/// The newest messages as points, the oldest first.
static CACHE: Mutex<VecDeque<(Box<[u8]>, G2Projective)>> = Mutex::new(VecDeque::new());

pub(super) fn sign(key: &SecretKey, message: &[u8]) -> [u8; 96] {
    let bytes = Zeroizing::new(key.to_bytes());
    let scalar = Option::<Scalar>::from(Scalar::from_bytes_be(&bytes));
    let scalar = scalar.expect("a secret key is below the order of the curve");
    (point(message) * scalar).to_compressed()
}

fn point(message: &[u8]) -> G2Projective {
    let cache = || CACHE.lock().unwrap_or_else(PoisonError::into_inner);
    let known = cache().iter().find(|(known, _)| **known == *message).map(|(_, point)| *point);
    known.unwrap_or_else(|| {
        // No lock is held here. Two threads may compute the same point, but neither waits for the other.
        let point = G2Projective::hash_to_curve(message, SUITE, &[]);
        let mut cache = cache();
        if cache.len() == KEPT {
            cache.pop_front();
        }
        cache.push_back((message.into(), point));
        point
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde::Deserialize;
    use sha2::{Digest as _, Sha256};

    /// The keys with which `make.py`, next to the vectors, signs.
    fn secret_key(number: usize) -> SecretKey {
        let mut bytes = Sha256::digest(format!("interlock test key {number}"));
        bytes[0] &= 0x3f;
        SecretKey::from_bytes(&bytes).unwrap()
    }

    #[derive(Deserialize)]
    struct Vector {
        public_key: String,
        signing_root: String,
        signature: String,
    }

    /// Another library made the signatures of the vectors.
    #[test]
    fn signatures_are_those_of_the_vectors() {
        let text = include_str!("../../../messages/tests/ethereum/vectors/requests.json");
        let vectors: Vec<Vector> = serde_json::from_str(text).unwrap();
        for (number, vector) in vectors.iter().enumerate() {
            let key = secret_key(number % 5);
            assert_eq!(format!("0x{}", hex::encode(key.sk_to_pk().to_bytes())), vector.public_key);
            let root = hex::decode(&vector.signing_root[2..]).unwrap();
            assert_eq!(format!("0x{}", hex::encode(sign(&key, &root))), vector.signature);
        }
    }

    /// Signs more messages than are kept, then signs each one again after others replaced it.
    #[test]
    fn a_kept_message_gives_the_signature_of_a_new_one() {
        let key = secret_key(0);
        for round in 0..2 {
            for message in 0..=KEPT {
                let message = [message as u8; 40];
                let expected = key.sign(&message, SUITE, &[]).to_bytes();
                assert_eq!([sign(&key, &message), sign(&key, &message)], [expected; 2], "round {round}");
            }
        }
        assert_eq!(CACHE.lock().unwrap().len(), KEPT);
    }

    #[test]
    fn messages_that_begin_alike_have_their_own_signatures() {
        let (key, mut message) = (secret_key(0), vec![0xee; 32]);
        for last in [1, 2] {
            message.push(last);
            for message in [&message[..], &message[..32], &[&message[..31], &[last]].concat()] {
                assert_eq!(sign(&key, message), key.sign(message, SUITE, &[]).to_bytes());
            }
        }
    }
}
