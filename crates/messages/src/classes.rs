//! The two classes of messages that a key signs.
//!
//! Invariant: only the parsers of this crate create the contents of these types. Position, payload and bytes to sign
//! come from one parsed message, so no caller can combine the position of one message with the bytes of another. The
//! exception is a generic message, which no key of this process signs.

use crate::cometbft::{ExtensionSignBytes, ProposalToSign, RawSignBytes, VoteToSign};
use crate::ethereum::{SlashableMessage, UnslashableMessage};
use crate::generic::{GenericMessage, progress};
use crate::tezos::{MessageToSign, format_chain_id};
use interlock_core::cometbft::{Position, Timestamp};
use interlock_core::{ChainId, ChainIdentity, Intent, Protocol};
use std::sync::Arc;

/// A message that can cause slashing. It needs a permit, and a mark on the signer's disk.
#[derive(Debug, Clone)]
pub enum Slashable {
    Bft(Arc<BftMessage>),
    Ethereum(SlashableMessage),
}

/// A slashable message whose position is a height, a round and a step, or three numbers like them.
#[derive(Debug)]
pub enum BftMessage {
    Vote(VoteToSign),
    Proposal(ProposalToSign),
    Tezos(MessageToSign),
    Generic(GenericMessage),
}

/// A message that needs no permit, because a second signature cannot cause slashing. It can still do harm: a voluntary
/// exit is final.
#[derive(Debug)]
pub enum Unslashable {
    /// Raw bytes of a Celestia node, with their prefix.
    RawBytes(RawSignBytes),
    /// Any message of an Ethereum validator except a block or an attestation.
    Ethereum(UnslashableMessage),
}

impl Slashable {
    /// What the guard cluster is asked to approve.
    pub fn intent(&self) -> Intent {
        match self {
            Self::Bft(message) => message.intent(),
            Self::Ethereum(message) => message.intent(),
        }
    }

    /// The chain on which a signature of this message is valid.
    pub fn chain(&self) -> ChainIdentity {
        match self {
            Self::Bft(message) => match &**message {
                BftMessage::Vote(vote) => ChainIdentity::Cometbft(vote.chain_id.clone()),
                BftMessage::Proposal(proposal) => ChainIdentity::Cometbft(proposal.chain_id.clone()),
                BftMessage::Tezos(message) => {
                    let chain_id = ChainId::parse(&format_chain_id(message.chain));
                    ChainIdentity::Tezos(chain_id.expect("15 characters of base 58 are a chain ID"))
                }
                BftMessage::Generic(message) => ChainIdentity::Generic(message.chain_id.clone()),
            },
            Self::Ethereum(message) => {
                ChainIdentity::Ethereum { genesis_validators_root: message.genesis_validators_root }
            }
        }
    }

    /// See [`BftMessage::sign_bytes`].
    pub fn sign_bytes(&self, timestamp: Timestamp) -> Vec<u8> {
        match self {
            Self::Bft(message) => message.sign_bytes(timestamp),
            Self::Ethereum(message) => message.signing_root().as_bytes().to_vec(),
        }
    }
}

impl BftMessage {
    /// What the guard cluster is asked to approve.
    pub fn intent(&self) -> Intent {
        match self {
            Self::Vote(vote) => vote.intent(),
            Self::Proposal(proposal) => proposal.intent(),
            Self::Tezos(message) => Intent::Tezos(message.intent()),
            Self::Generic(message) => Intent::Generic(message.intent),
        }
    }

    /// The position in local watermarks and heartbeats.
    pub fn position(&self) -> Position {
        match self {
            Self::Vote(vote) => vote.position(),
            Self::Proposal(proposal) => proposal.position(),
            Self::Tezos(message) => message.position().into(),
            Self::Generic(message) => progress(message.intent.position),
        }
    }

    /// The bytes to sign, with the timestamp of the approval. If a request is repeated, this is not the requested
    /// timestamp. Only CometBFT votes use it.
    pub fn sign_bytes(&self, timestamp: Timestamp) -> Vec<u8> {
        match self {
            Self::Vote(vote) => vote.sign_bytes(timestamp).as_bytes().to_vec(),
            Self::Proposal(proposal) => proposal.sign_bytes().as_bytes().to_vec(),
            Self::Tezos(message) => message.as_bytes().to_vec(),
            Self::Generic(message) => message.bytes.clone(),
        }
    }

    /// The vote extensions. They cannot cause slashing, but are signed only together with their vote.
    pub fn extensions(&self) -> Vec<ExtensionSignBytes> {
        match self {
            Self::Vote(vote) => vote.extensions(),
            Self::Proposal(_) | Self::Tezos(_) | Self::Generic(_) => Vec::new(),
        }
    }
}

impl Unslashable {
    pub fn as_bytes(&self) -> &[u8] {
        match self {
            Self::RawBytes(raw_bytes) => raw_bytes.as_bytes(),
            Self::Ethereum(message) => message.signing_root().as_bytes(),
        }
    }

    /// The protocol in which these bytes are unslashable. For a key of another protocol, they may be a vote.
    pub fn protocol(&self) -> Protocol {
        match self {
            Self::RawBytes(_) => Protocol::Cometbft,
            Self::Ethereum(_) => Protocol::Ethereum,
        }
    }

    /// The type name in the signature log.
    pub fn kind(&self) -> &'static str {
        match self {
            Self::RawBytes(_) => "raw_bytes",
            Self::Ethereum(message) => message.type_name(),
        }
    }
}
