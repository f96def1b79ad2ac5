//! Proposals.
//!
//! Invariant: the payload of the intent is the digest of exactly the bytes from [`ProposalToSign::sign_bytes`],
//! including the timestamp. A node uses only the returned signature, so a proposal with another timestamp is another
//! message.

use super::check;
use super::error::RequestError;
use super::reply::{ReplyError, check_signature};
use super::sign_bytes::SignBytes;
use super::time;
use interlock_core::cometbft::{CometbftIntent, Position, Step};
use interlock_core::{ChainId, Intent, NodeName};
use interlock_privval::{
    Proposal, SignProposalRequest, SignedMsgType, SignedProposalResponse, proposal_sign_bytes,
};

/// The value in a proposal if no earlier round locked its block.
const NO_POL_ROUND: i32 = -1;

/// A checked proposal for which a node requested a signature.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProposalToSign {
    pub(crate) chain_id: ChainId,
    proposal: Proposal,
    intent: CometbftIntent,
}

/// Parses a proposal request from `node` for the key of chain `chain_id`.
pub fn parse_sign_proposal(
    chain_id: &ChainId,
    request: SignProposalRequest,
    node: &NodeName,
) -> Result<ProposalToSign, RequestError> {
    check::check_chain(chain_id, &request.chain_id)?;
    let proposal = request.proposal.ok_or(RequestError::Missing { field: "proposal" })?;
    if proposal.msg_type != i32::from(SignedMsgType::Proposal) {
        return Err(RequestError::WrongType { found: proposal.msg_type, expected: "proposal (32)" });
    }
    let position = check::position(proposal.height, proposal.round, Step::Proposal)?;
    if proposal.pol_round < NO_POL_ROUND {
        return Err(RequestError::BadPolRound { pol_round: proposal.pol_round });
    }
    let block = check::block_digest(&proposal.block_id)?.ok_or(RequestError::ProposalWithoutBlock)?;
    let timestamp = time::to_core(check::timestamp(proposal.timestamp, "proposal timestamp")?);
    let payload = check::sha256(&proposal_sign_bytes(chain_id.as_str(), &proposal));
    let intent = CometbftIntent { position, block: Some(block), payload, timestamp, node: node.clone() };
    Ok(ProposalToSign { chain_id: chain_id.clone(), proposal, intent })
}

impl ProposalToSign {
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

    /// The bytes to sign. They include the timestamp, so a repeat has the same one.
    pub fn sign_bytes(&self) -> SignBytes {
        SignBytes(proposal_sign_bytes(self.chain_id.as_str(), &self.proposal))
    }

    /// The reply with the signature of [`Self::sign_bytes`].
    pub fn reply(&self, signature: &[u8]) -> Result<SignedProposalResponse, ReplyError> {
        check_signature(signature)?;
        Ok(SignedProposalResponse::signed(Proposal {
            signature: signature.to_vec(),
            ..self.proposal.clone()
        }))
    }
}
