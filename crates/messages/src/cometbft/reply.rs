//! Replies: the limits for signed replies, and the error reply.

use interlock_privval::{
    Message, PubKeyResponse, RemoteSignerError, SignBytesResponse, SignedProposalResponse, SignedVoteResponse,
};

/// Length of a validator address, the longest that a reply repeats.
pub(super) const ADDRESS_BYTES: usize = 20;
/// Longest signature in a reply, in bytes. Even with two of them, a reply stays far below the limit of a node.
const SIGNATURE_MAX_BYTES: usize = 4096;
/// Longest text of an error reply, in bytes. It goes into the node's log, and the reply must stay below the node's
/// limit.
pub const ERROR_TEXT_MAX_BYTES: usize = 1024;
/// Nodes ignore the code. CometBFT's own signer sends this value.
const ERROR_CODE: i32 = 0;

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ReplyError {
    #[error("a signature has 1 to {SIGNATURE_MAX_BYTES} bytes, this one has {len}")]
    SignatureLength { len: usize },
    /// An extension signature must be present exactly for a precommit for a block. Otherwise, the node panics. A 1.x
    /// node can state that it needs none.
    #[error("extension signature: needed {needed}, given {given}")]
    ExtensionSignature { needed: bool, given: bool },
}

pub(super) fn check_signature(signature: &[u8]) -> Result<(), ReplyError> {
    match signature.len() {
        1..=SIGNATURE_MAX_BYTES => Ok(()),
        len => Err(ReplyError::SignatureLength { len }),
    }
}

/// The type of a request. It determines the type of the error reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RequestKind {
    PublicKey,
    Vote,
    Proposal,
    /// Bytes that are not a consensus message.
    Bytes,
}

/// The final refusal: the node gives up this step and does not request it again. So do not send it for something that
/// may be signed a moment later. A long text is cut to [`ERROR_TEXT_MAX_BYTES`].
pub fn error_reply(kind: RequestKind, text: &str) -> Message {
    let end = text.floor_char_boundary(ERROR_TEXT_MAX_BYTES);
    let error = RemoteSignerError { code: ERROR_CODE, description: text[..end].to_owned() };
    match kind {
        RequestKind::PublicKey => Message::PubKeyResponse(PubKeyResponse::refused(error)),
        RequestKind::Vote => Message::SignedVoteResponse(SignedVoteResponse::refused(error)),
        RequestKind::Proposal => Message::SignedProposalResponse(SignedProposalResponse::refused(error)),
        RequestKind::Bytes => Message::SignBytesResponse(SignBytesResponse::refused(error)),
    }
}
