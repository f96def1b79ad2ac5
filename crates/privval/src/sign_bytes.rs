//! The bytes that a validator signs: the canonical, length-delimited forms of a vote, a proposal and a vote extension.
//!
//! Pure functions for both directions. Signers and verifiers encode. Tests that check signatures later, without
//! trusting the signer, decode. Decoding is strict: bytes that this code would not write are an error.

use crate::messages::{BlockId, Proposal, SignBytesRequest, SignedMsgType, Timestamp, Vote};
use prost::Message as _;

#[derive(Clone, PartialEq, prost::Message)]
struct VoteForm {
    #[prost(int32, tag = "1")]
    msg_type: i32,
    #[prost(sfixed64, tag = "2")]
    height: i64,
    #[prost(sfixed64, tag = "3")]
    round: i64,
    #[prost(message, optional, tag = "4")]
    block_id: Option<BlockId>,
    #[prost(message, required, tag = "5")]
    timestamp: Timestamp,
    #[prost(string, tag = "6")]
    chain_id: String,
}

#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct CanonicalProposal {
    #[prost(int32, tag = "1")]
    pub msg_type: i32,
    #[prost(sfixed64, tag = "2")]
    pub height: i64,
    #[prost(sfixed64, tag = "3")]
    pub round: i64,
    /// -1 if there is none. Unlike the two fields above, this is a varint: -1 has ten bytes.
    #[prost(int64, tag = "4")]
    pub pol_round: i64,
    /// `None` if the proposal has no block.
    #[prost(message, optional, tag = "5")]
    pub block_id: Option<BlockId>,
    #[prost(message, required, tag = "6")]
    pub timestamp: Timestamp,
    #[prost(string, tag = "7")]
    pub chain_id: String,
}

#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct CanonicalExtension {
    #[prost(bytes = "vec", tag = "1")]
    pub extension: Vec<u8>,
    #[prost(sfixed64, tag = "2")]
    pub height: i64,
    #[prost(sfixed64, tag = "3")]
    pub round: i64,
    #[prost(string, tag = "4")]
    pub chain_id: String,
}

/// The bytes to sign for `vote`. A missing timestamp is signed as [`Timestamp::GO_ZERO`].
pub fn vote_sign_bytes(chain_id: &str, vote: &Vote) -> Vec<u8> {
    VoteForm {
        msg_type: vote.msg_type,
        height: vote.height,
        round: i64::from(vote.round),
        block_id: canonical_block_id(&vote.block_id),
        timestamp: vote.timestamp.unwrap_or(Timestamp::GO_ZERO),
        chain_id: chain_id.to_owned(),
    }
    .encode_length_delimited_to_vec()
}

/// The bytes to sign for `proposal`. Their type is always `Proposal`, whatever the type in `proposal` is.
pub fn proposal_sign_bytes(chain_id: &str, proposal: &Proposal) -> Vec<u8> {
    CanonicalProposal {
        msg_type: SignedMsgType::Proposal.into(),
        height: proposal.height,
        round: i64::from(proposal.round),
        pol_round: i64::from(proposal.pol_round),
        block_id: canonical_block_id(&proposal.block_id),
        timestamp: proposal.timestamp.unwrap_or(Timestamp::GO_ZERO),
        chain_id: chain_id.to_owned(),
    }
    .encode_length_delimited_to_vec()
}

/// The bytes to sign for the extension of `vote`, even if it is empty. Only useful if
/// [`Vote::needs_extension_signature`].
pub fn vote_extension_sign_bytes(chain_id: &str, vote: &Vote) -> Vec<u8> {
    CanonicalExtension {
        extension: vote.extension.clone(),
        height: vote.height,
        round: i64::from(vote.round),
        chain_id: chain_id.to_owned(),
    }
    .encode_length_delimited_to_vec()
}

/// Whether the bytes begin with the length of their rest. All votes, proposals and extensions do, on each chain and in
/// each version. So other bytes are none of them.
pub fn could_be_consensus_message(mut bytes: &[u8]) -> bool {
    prost::decode_length_delimiter(&mut bytes).is_ok_and(|length| length == bytes.len())
}

/// Celestia's prefix for raw bytes. With it, they can never be a consensus message.
const RAW_BYTES_PREFIX: &[u8] = b"COMET::RAW_BYTES::SIGN";

// This check proves it, also for a later change of the prefix. The bytes of votes, proposals and extensions are a
// length, then a protobuf field. Here, the first byte is a complete length, because it has no continuation bit. The
// next byte would start a field of wire type 7, which does not exist. So no parser reads these bytes as one of the
// three.
const _: () = assert!(RAW_BYTES_PREFIX[0] & 0x80 == 0 && RAW_BYTES_PREFIX[1] & 0x07 == 7);

/// The bytes to sign for a `SignRawBytes` request of Celestia: the prefix, then the whole request.
pub fn raw_bytes_sign_bytes(request: &SignBytesRequest) -> Vec<u8> {
    [RAW_BYTES_PREFIX, &request.encode_length_delimited_to_vec()].concat()
}

fn canonical_block_id(block_id: &BlockId) -> Option<BlockId> {
    (!block_id.is_nil()).then(|| block_id.clone())
}

/// A vote that was decoded from its sign bytes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CanonicalVote {
    /// `Prevote` or `Precommit`.
    pub msg_type: SignedMsgType,
    pub height: i64,
    /// The signed value, which has 64 bits here.
    pub round: i64,
    /// `None` for a vote for no block.
    pub block_id: Option<BlockId>,
    pub timestamp: Timestamp,
    pub chain_id: String,
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SignBytesError {
    #[error(
        "the sign bytes are not valid protobuf ({0}); check that they are whole and of the expected kind"
    )]
    Malformed(#[from] prost::DecodeError),
    #[error("the sign bytes do not have the prefix of raw bytes")]
    NoPrefix,
    #[error("the sign bytes are of type {found}, expected {expected}")]
    WrongType { found: i32, expected: &'static str },
    /// The bytes are valid protobuf, but have unknown fields, trailing bytes or another field order.
    #[error(
        "the sign bytes are not in canonical form: {given_len} bytes given, canonical form has {canonical_len}"
    )]
    NotCanonical { given_len: usize, canonical_len: usize },
}

/// Accepts only what [`vote_sign_bytes`] writes.
pub fn decode_canonical_vote(sign_bytes: &[u8]) -> Result<CanonicalVote, SignBytesError> {
    let expected = "prevote (1) or precommit (2)";
    let form = VoteForm::decode_length_delimited(sign_bytes)?;
    let msg_type = match SignedMsgType::try_from(form.msg_type) {
        Ok(kind @ (SignedMsgType::Prevote | SignedMsgType::Precommit)) => kind,
        _ => return Err(SignBytesError::WrongType { found: form.msg_type, expected }),
    };
    require_canonical(sign_bytes, &form.encode_length_delimited_to_vec())?;
    Ok(CanonicalVote {
        msg_type,
        height: form.height,
        round: form.round,
        block_id: form.block_id,
        timestamp: form.timestamp,
        chain_id: form.chain_id,
    })
}

/// Accepts only what [`proposal_sign_bytes`] writes.
pub fn decode_canonical_proposal(sign_bytes: &[u8]) -> Result<CanonicalProposal, SignBytesError> {
    let form = CanonicalProposal::decode_length_delimited(sign_bytes)?;
    if form.msg_type != i32::from(SignedMsgType::Proposal) {
        return Err(SignBytesError::WrongType { found: form.msg_type, expected: "proposal (32)" });
    }
    require_canonical(sign_bytes, &form.encode_length_delimited_to_vec())?;
    Ok(form)
}

/// Accepts only what [`vote_extension_sign_bytes`] writes.
pub fn decode_canonical_extension(sign_bytes: &[u8]) -> Result<CanonicalExtension, SignBytesError> {
    let form = CanonicalExtension::decode_length_delimited(sign_bytes)?;
    require_canonical(sign_bytes, &form.encode_length_delimited_to_vec())?;
    Ok(form)
}

/// Accepts only what [`raw_bytes_sign_bytes`] writes.
pub fn decode_raw_bytes(sign_bytes: &[u8]) -> Result<SignBytesRequest, SignBytesError> {
    let request = sign_bytes.strip_prefix(RAW_BYTES_PREFIX).ok_or(SignBytesError::NoPrefix)?;
    let request = SignBytesRequest::decode_length_delimited(request)?;
    require_canonical(sign_bytes, &raw_bytes_sign_bytes(&request))?;
    Ok(request)
}

fn require_canonical(given: &[u8], canonical: &[u8]) -> Result<(), SignBytesError> {
    if given == canonical {
        return Ok(());
    }
    Err(SignBytesError::NotCanonical { given_len: given.len(), canonical_len: canonical.len() })
}

#[cfg(test)]
#[path = "sign_bytes_tests.rs"]
mod tests;
