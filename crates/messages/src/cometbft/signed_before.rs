//! Converts a message that another signer signed to the types of `core`. Then it may repeat here.
//!
//! Invariant: its content is calculated from exactly the signed bytes, with the same digests as for a node's request.

use super::proposal::parse_sign_proposal;
use super::vote::parse_sign_vote;
use interlock_core::cometbft::{ClaimedMessage, Content};
use interlock_core::{ChainId, NodeName};
use interlock_privval::{
    Proposal, SignProposalRequest, SignVoteRequest, SignedMsgType, Vote, decode_canonical_proposal,
    decode_canonical_vote,
};

/// The message with these sign bytes. `None` if they are not a vote or a proposal of this chain.
pub fn claimed_message(chain_id: &ChainId, sign_bytes: &[u8]) -> Option<ClaimedMessage> {
    // The requesting node is neither compared nor stored.
    let node = NodeName::parse("before").ok()?;
    let intent = match decode_canonical_vote(sign_bytes) {
        Ok(signed) => {
            let vote = Vote {
                msg_type: signed.msg_type.into(),
                height: signed.height,
                round: i32::try_from(signed.round).ok()?,
                block_id: signed.block_id.unwrap_or_default(),
                timestamp: Some(signed.timestamp),
                ..Vote::default()
            };
            let request =
                SignVoteRequest { vote: Some(vote), chain_id: signed.chain_id, ..Default::default() };
            parse_sign_vote(chain_id, request, &node).ok()?.cometbft_intent().clone()
        }
        Err(_) => {
            let signed = decode_canonical_proposal(sign_bytes).ok()?;
            let proposal = Proposal {
                msg_type: SignedMsgType::Proposal.into(),
                height: signed.height,
                round: i32::try_from(signed.round).ok()?,
                pol_round: i32::try_from(signed.pol_round).ok()?,
                block_id: signed.block_id.unwrap_or_default(),
                timestamp: Some(signed.timestamp),
                ..Proposal::default()
            };
            let request = SignProposalRequest { proposal: Some(proposal), chain_id: signed.chain_id };
            parse_sign_proposal(chain_id, request, &node).ok()?.cometbft_intent().clone()
        }
    };
    let content = Some(Content { payload: intent.payload, timestamp: intent.timestamp });
    Some(ClaimedMessage { position: intent.position, content, block: intent.block, pending: None })
}
