//! Prevotes and precommits.
//!
//! Invariant: the payload of the intent is the digest of exactly the bytes from [`VoteToSign::sign_bytes`], except for
//! the timestamp.

use super::check;
use super::error::RequestError;
use super::reply::{ADDRESS_BYTES, ReplyError, check_signature};
use super::sign_bytes::{ExtensionSignBytes, SignBytes};
use super::time;
use interlock_core::cometbft::{CometbftIntent, Position, Step, Timestamp};
use interlock_core::{ChainId, Intent, NodeName};
use interlock_privval::{
    SignVoteRequest, SignedMsgType, SignedVoteResponse, Vote, could_be_consensus_message,
    vote_extension_sign_bytes, vote_sign_bytes,
};

/// A checked vote for which a node requested a signature.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VoteToSign {
    pub(crate) chain_id: ChainId,
    vote: Vote,
    /// Whether the node also needs a signature of the extension.
    with_extension: bool,
    /// Whether it needs one of the bare extension too. Invariant: that is no consensus message then.
    with_bare_extension: bool,
    intent: CometbftIntent,
}

/// Parses a vote request from `node` for the key of chain `chain_id`.
pub fn parse_sign_vote(
    chain_id: &ChainId,
    request: SignVoteRequest,
    node: &NodeName,
) -> Result<VoteToSign, RequestError> {
    check::check_chain(chain_id, &request.chain_id)?;
    let vote = request.vote.ok_or(RequestError::Missing { field: "vote" })?;
    let step = step_of(vote.msg_type)?;
    let position = check::position(vote.height, vote.round, step)?;
    let block = check::block_digest(&vote.block_id)?;
    let timestamp = check::timestamp(vote.timestamp, "vote timestamp")?;
    if !vote.extension.is_empty() && !vote.needs_extension_signature() {
        let what = if step == Step::Prevote { "prevote" } else { "precommit for nil" };
        return Err(RequestError::UnexpectedExtension { what, extension_len: vote.extension.len() });
    }
    let payload = check::sha256(&sign_bytes_at(chain_id, &vote, ZERO_TIME));
    let timestamp = time::to_core(timestamp);
    let intent = CometbftIntent { position, block, payload, timestamp, node: node.clone() };
    let with_extension = vote.needs_extension_signature() && !request.skip_extension_signing;
    Ok(VoteToSign { chain_id: chain_id.clone(), vote, with_extension, with_bare_extension: false, intent })
}

/// Replaces the timestamp in the payload, so that votes that differ only in time have the same payload.
const ZERO_TIME: Timestamp = Timestamp { seconds: 0, nanos: 0 };

fn step_of(msg_type: i32) -> Result<Step, RequestError> {
    match SignedMsgType::try_from(msg_type) {
        Ok(SignedMsgType::Prevote) => Ok(Step::Prevote),
        Ok(SignedMsgType::Precommit) => Ok(Step::Precommit),
        _ => Err(RequestError::WrongType { found: msg_type, expected: "prevote (1) or precommit (2)" }),
    }
}

fn sign_bytes_at(chain_id: &ChainId, vote: &Vote, timestamp: Timestamp) -> Vec<u8> {
    // Copy only the signed fields, because an extension may be large.
    let signed_parts = Vote {
        msg_type: vote.msg_type,
        height: vote.height,
        round: vote.round,
        block_id: vote.block_id.clone(),
        timestamp: Some(time::to_wire(timestamp)),
        ..Vote::default()
    };
    vote_sign_bytes(chain_id.as_str(), &signed_parts)
}

impl VoteToSign {
    /// The same vote for a node of Polygon's fork, which also needs a signature of its bare extension. The request does
    /// not show this need, because that extension can be empty.
    ///
    /// # Errors
    /// If the bare extension could be a vote or a proposal. The node chooses its bytes, and no approval covers them.
    pub fn with_bare_extension(self) -> Result<Self, RequestError> {
        if could_be_consensus_message(&self.vote.bare_extension) {
            return Err(RequestError::BareExtensionLikeVote);
        }
        Ok(Self { with_bare_extension: self.with_extension, ..self })
    }

    pub fn intent(&self) -> Intent {
        Intent::Cometbft(self.intent.clone())
    }

    pub fn position(&self) -> Position {
        self.intent.position
    }

    /// The same intent with the types of this chain.
    pub fn cometbft_intent(&self) -> &CometbftIntent {
        &self.intent
    }

    /// The bytes to sign with the timestamp from the approval. For a repeat, it differs from the requested one.
    pub fn sign_bytes(&self, timestamp: Timestamp) -> SignBytes {
        SignBytes(sign_bytes_at(&self.chain_id, &self.vote, timestamp))
    }

    /// The bytes of the extension. They exist for every precommit for a block, even if the extension is empty. `None`
    /// for any other vote, or if the node needs no extension signature.
    pub fn extension_sign_bytes(&self) -> Option<ExtensionSignBytes> {
        let bytes = || vote_extension_sign_bytes(self.chain_id.as_str(), &self.vote);
        self.with_extension.then(|| ExtensionSignBytes(bytes()))
    }

    /// The bytes of [`Self::extension_sign_bytes`], and then those of the bare extension, if the node needs them.
    pub fn extensions(&self) -> Vec<ExtensionSignBytes> {
        let bare = self.with_bare_extension.then(|| ExtensionSignBytes(self.vote.bare_extension.clone()));
        self.extension_sign_bytes().into_iter().chain(bare).collect()
    }

    /// The reply with the signature of [`Self::sign_bytes`] with this timestamp. `extension_signature` has the
    /// signatures of [`Self::extensions`], one after the other.
    ///
    /// It omits the extension: the node has it, and a long one would exceed the limit of a node for replies.
    ///
    /// # Errors
    /// If the signature is empty or too long. Also if an extension signature is missing or not allowed, because the
    /// node would panic.
    pub fn reply(
        &self,
        signature: &[u8],
        extension_signature: Option<&[u8]>,
        timestamp: Timestamp,
    ) -> Result<SignedVoteResponse, ReplyError> {
        check_signature(signature)?;
        let needed = self.with_extension;
        if extension_signature.is_some() != needed {
            return Err(ReplyError::ExtensionSignature { needed, given: extension_signature.is_some() });
        }
        extension_signature.map_or(Ok(()), check_signature)?;
        let both = extension_signature.unwrap_or_default();
        let (first, second) =
            both.split_at(if self.with_bare_extension { both.len() / 2 } else { both.len() });

        let mut validator_address = self.vote.validator_address.clone();
        validator_address.truncate(ADDRESS_BYTES);
        Ok(SignedVoteResponse::signed(Vote {
            msg_type: self.vote.msg_type,
            height: self.vote.height,
            round: self.vote.round,
            block_id: self.vote.block_id.clone(),
            timestamp: Some(time::to_wire(timestamp)),
            validator_address,
            validator_index: self.vote.validator_index,
            signature: signature.to_vec(),
            extension: Vec::new(),
            extension_signature: first.to_vec(),
            bare_extension: Vec::new(),
            bare_extension_signature: second.to_vec(),
        }))
    }
}
