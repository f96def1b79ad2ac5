//! What was signed, parsed only from the signed bytes.

pub(crate) mod bls;
pub mod cometbft;
pub mod ethereum;
pub mod reported;
pub mod write;

use crate::bytes::Digest;
use crate::history::{Key, Scheme};
use crate::position::{Position, Step};
use cometbft::{Kind, read_sign_bytes};
use ed25519_dalek::{Signature, VerifyingKey};
use sha2::{Digest as _, Sha256};

/// A message that was signed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Message {
    /// A message that can cause slashing.
    Guarded {
        position: Position,
        /// The part that must not differ at this position.
        payload: Digest,
    },
    /// A message of a user's program ([`reported`]).
    Reported {
        position: Position,
        /// The part that must not differ at this position: the block and the payload.
        content: Digest,
        /// What needs an approval. The program chooses the position of that approval.
        payload: Digest,
    },
    /// A vote extension. It belongs to the precommit at this position.
    Extension { height: u64, round: u32 },
    /// A message that cannot cause slashing.
    Free,
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SignBytesError {
    /// The bytes are not CometBFT sign bytes.
    #[error(transparent)]
    Cometbft(#[from] cometbft::SignBytesError),
    /// The bytes are not an Ethereum message.
    #[error(transparent)]
    Ethereum(#[from] ethereum::MessageError),
    #[error(transparent)]
    Reported(#[from] reported::ReportError),
    /// The message is for another chain than the key.
    #[error("signed for chain {signed:?}, the key is for {key:?}")]
    Chain {
        /// In the signed bytes.
        signed: String,
        /// The key's.
        key: String,
    },
    /// The height or round is impossible in every protocol.
    #[error("height {height} round {round}")]
    Negative {
        /// In the signed bytes.
        height: i64,
        /// In the signed bytes.
        round: i64,
    },
}

/// Replaces a signature in simulations: a digest of the key and the message, which cannot occur by accident.
#[must_use]
pub fn stamp(public_key: &[u8], sign_bytes: &[u8]) -> [u8; 32] {
    let mut hash = Sha256::new();
    hash.update(b"interlock checker stamp v1");
    hash.update([u8::try_from(public_key.len()).unwrap_or(u8::MAX)]);
    hash.update(public_key);
    hash.update(sign_bytes);
    hash.finalize().into()
}

/// Parses bytes that a key of this scheme and chain signed.
///
/// # Errors
/// If they are not a valid message, or are for another chain.
pub fn message(key: &Key, sign_bytes: &[u8]) -> Result<Message, SignBytesError> {
    match key.scheme {
        Scheme::CometbftEd25519 | Scheme::CometbftStamp => cometbft_message(&key.chain, sign_bytes),
        Scheme::EthereumStamp | Scheme::EthereumBls => Ok(ethereum::read(sign_bytes)?),
        Scheme::Reported => Ok(reported::read(sign_bytes)?),
    }
}

/// Whether the key made this signature. Signatures of Ethereum validators are verified together instead ([`bls`]).
pub(crate) fn verify(key: &Key, sign_bytes: &[u8], signature: &[u8]) -> bool {
    let public_key = &key.public_key.0;
    match key.scheme {
        Scheme::CometbftEd25519 => verify_ed25519(public_key, sign_bytes, signature),
        Scheme::CometbftStamp | Scheme::EthereumStamp => stamp(public_key, sign_bytes) == signature,
        Scheme::EthereumBls => false,
        Scheme::Reported => true,
    }
}

fn verify_ed25519(public_key: &[u8], sign_bytes: &[u8], signature: &[u8]) -> bool {
    let Some(key) = public_key.try_into().ok().and_then(|bytes| VerifyingKey::from_bytes(bytes).ok()) else {
        return false;
    };
    Signature::from_slice(signature).is_ok_and(|signature| key.verify_strict(sign_bytes, &signature).is_ok())
}

fn cometbft_message(chain: &str, sign_bytes: &[u8]) -> Result<Message, SignBytesError> {
    let signed = read_sign_bytes(sign_bytes)?;
    if signed.chain_id != chain {
        return Err(SignBytesError::Chain { signed: signed.chain_id, key: chain.to_owned() });
    }
    let (Ok(height), Ok(round)) = (u64::try_from(signed.height), u32::try_from(signed.round)) else {
        return Err(SignBytesError::Negative { height: signed.height, round: signed.round });
    };
    let step = match signed.kind {
        Kind::Extension => return Ok(Message::Extension { height, round }),
        Kind::Proposal => Step::Proposal,
        Kind::Prevote => Step::Prevote,
        Kind::Precommit => Step::Precommit,
    };
    Ok(Message::Guarded { position: Position::Cometbft { height, round, step }, payload: signed.payload })
}
