//! The ID of one request to sign. It is equal for every attempt, and appears in the logs of the signer, the answering
//! node, and every node that applies the request. It is calculated from the request, so the Raft log does not need it.
//! It is still sent in the metadata of the call, because a caller may use its own ID. No decision depends on it.

use crate::v1;
use interlock_core::{Incarnation, KeyId};
use prost::Message as _;
use sha2::{Digest as _, Sha256};
use std::str::FromStr;
use tonic::metadata::MetadataMap;

const KEY: &str = "interlock-request-id";
const DIGITS: usize = 16;

/// 16 hex digits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, derive_more::Display)]
#[display("{:016x}", self.0)]
pub struct RequestId(pub u64);

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("a request id has {DIGITS} lower-case hex digits")]
pub struct RequestIdError;

impl FromStr for RequestId {
    type Err = RequestIdError;

    fn from_str(text: &str) -> Result<Self, RequestIdError> {
        let digits = text.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'));
        match u64::from_str_radix(text, 16) {
            Ok(id) if digits && text.len() == DIGITS => Ok(Self(id)),
            _ => Err(RequestIdError),
        }
    }
}

impl RequestId {
    /// The ID of a process's request to sign. A repeated request has the same ID. A request from another process, or
    /// with another payload, has a different one.
    pub fn of_approval(key: KeyId, incarnation: Incarnation, intent: &v1::Intent) -> Self {
        let mut digest = Sha256::new();
        digest.update(b"interlock request\0");
        digest.update(key.0);
        digest.update(incarnation.0);
        digest.update(intent.encode_to_vec());
        let first = digest.finalize().into_iter().take(8);
        Self(first.fold(0, |id, byte| (id << 8) | u64::from(byte)))
    }

    /// Reads the ID from a call; `None` if it is missing or malformed.
    pub fn of(metadata: &MetadataMap) -> Option<Self> {
        metadata.get(KEY)?.to_str().ok()?.parse().ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_survives_the_wire() {
        let mut metadata = MetadataMap::new();
        assert_eq!(RequestId::of(&metadata), None);
        assert_eq!(RequestId(0xab).to_string(), "00000000000000ab");
        metadata.insert(KEY, "00000000000000ab".parse().unwrap());
        assert_eq!(RequestId::of(&metadata), Some(RequestId(0xab)));
    }

    #[test]
    fn it_is_made_from_who_asks_for_what_and_nothing_else() {
        let intent = |height| {
            let position = v1::CometbftPosition { height, round: 0, step: v1::Step::Prevote.into() };
            let vote = v1::CometbftIntent { position: Some(position), ..v1::CometbftIntent::default() };
            v1::Intent { kind: Some(v1::intent::Kind::Cometbft(vote)) }
        };
        let id = |key, process, height| {
            RequestId::of_approval(KeyId([key; 32]), Incarnation([process; 16]), &intent(height))
        };
        assert_eq!(id(1, 2, 3), id(1, 2, 3));
        for other in [id(2, 2, 3), id(1, 3, 3), id(1, 2, 4)] {
            assert_ne!(other, id(1, 2, 3));
        }
    }

    #[test]
    fn nothing_else_reaches_the_logs() {
        for text in
            ["", "ab", "00000000000000AB", "+0000000000000ab", "0000000000000000ab", "x000000000000000"]
        {
            assert_eq!(text.parse::<RequestId>(), Err(RequestIdError), "{text:?}");
        }
    }
}
