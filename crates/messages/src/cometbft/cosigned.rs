//! Recognizes the bytes that the signers of a split key sign together.
//!
//! Invariant: bytes that could be a vote or a proposal always need an approval.

use super::check;
use super::raw_bytes::parse_sign_bytes;
use super::signed_before::claimed_message;
use interlock_core::ChainId;
use interlock_core::cometbft::{Content, Position, Step};
use interlock_privval::{decode_canonical_extension, decode_raw_bytes};

/// What another signer of the key asks to sign.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Cosigned {
    /// A vote or a proposal. It needs an approval of exactly this content.
    Guarded { position: Position, content: Content },
    /// The extension of the precommit at this position.
    Extension { of: Position },
    /// Raw bytes of a Celestia node, which can be no other message.
    RawBytes,
}

/// Parses sign bytes for the key of chain `chain_id`. `None` if they are not canonical, or for another chain.
pub fn parse_cosigned(chain_id: &ChainId, sign_bytes: &[u8]) -> Option<Cosigned> {
    if let Some(message) = claimed_message(chain_id, sign_bytes) {
        return Some(Cosigned::Guarded { position: message.position, content: message.content? });
    }
    if let Ok(request) = decode_raw_bytes(sign_bytes) {
        return parse_sign_bytes(chain_id, &request).ok().map(|_| Cosigned::RawBytes);
    }
    let extension = decode_canonical_extension(sign_bytes).ok()?;
    check::check_chain(chain_id, &extension.chain_id).ok()?;
    let round = i32::try_from(extension.round).ok()?;
    let of = check::position(extension.height, round, Step::Precommit).ok()?;
    Some(Cosigned::Extension { of })
}
