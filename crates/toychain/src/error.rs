//! Errors when a chain is controlled, and the outcomes of an attempted double sign.

use crate::event::Step;
use interlock_privval::BindError;

#[derive(Debug, thiserror::Error)]
pub enum StartError {
    #[error("the chain has no nodes; give at least one address to listen on")]
    NoNodes,
    #[error("the block interval is 0 ms; give at least 1")]
    NoBlockInterval,
    #[error(transparent)]
    Bind(#[from] BindError),
}

/// Why a node could not be controlled.
#[derive(Debug, thiserror::Error)]
pub enum NodeError {
    #[error("there is no node {node}; the chain has {count} nodes, counted from 0")]
    NoSuchNode { node: usize, count: usize },
    #[error("node {node} is stopped; start it first")]
    Stopped { node: usize },
    #[error("node {node} is running already")]
    Running { node: usize },
    #[error(transparent)]
    Bind(#[from] BindError),
}

/// Some nodes have no signer yet.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "after {waited_ms} ms these nodes have no signer: {nodes:?}; are the signers running, with the right addresses?"
)]
pub struct NotConnected {
    /// Their indexes.
    pub nodes: Vec<usize>,
    pub waited_ms: u128,
}

/// The reaction of a signer to a request for a conflicting vote.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DoubleSignOutcome {
    Refused {
        height: i64,
        step: Step,
        description: String,
    },
    /// It signed, so the ledger has one more conflict.
    Signed {
        height: i64,
        step: Step,
    },
}

/// Why an attempted double sign has no outcome. The signer may have signed in each case.
#[derive(Debug, thiserror::Error)]
pub enum DoubleSignError {
    #[error("nothing was signed yet, so nothing can conflict")]
    NothingSigned,
    #[error(transparent)]
    Node(#[from] NodeError),
    #[error("the signer gave no answer: {reason}")]
    NoAnswer { reason: String },
    /// The answer is neither a refusal nor a valid signature.
    #[error("the signer's answer is invalid: {reason}")]
    InvalidAnswer { reason: String },
}
