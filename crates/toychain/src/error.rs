//! Errors when a chain is controlled.

use interlock_privval::BindError;

#[derive(Debug, thiserror::Error)]
pub enum ChainError {
    #[error("the chain has no nodes; give at least one address to listen on")]
    NoNodes,
    #[error("the block interval is 0 ms; give at least 1")]
    NoBlockInterval,
    #[error(transparent)]
    Bind(#[from] BindError),
    #[error("there is no node {node}; the chain has {count} nodes, counted from 0")]
    NoSuchNode { node: usize, count: usize },
    #[error("node {node} is stopped; start it first")]
    Stopped { node: usize },
    #[error("node {node} is running already")]
    Running { node: usize },
    #[error(
        "after {waited_ms} ms these nodes have no signer: {nodes:?}; are the signers running, with the right addresses?"
    )]
    NotConnected { nodes: Vec<usize>, waited_ms: u128 },
    #[error("nothing was signed yet, so nothing can conflict")]
    NothingSigned,
    /// An attempted double sign has no outcome. The signer may have signed.
    #[error("the signer gave no answer: {reason}")]
    NoAnswer { reason: String },
    /// The answer to an attempted double sign is neither a refusal nor a valid signature.
    #[error("the signer's answer is invalid: {reason}")]
    InvalidAnswer { reason: String },
}
