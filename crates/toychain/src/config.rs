//! The configuration of a toy chain. The defaults are those of a standard CometBFT node, except for the block interval.

use crate::rpc::Rpc;
use ed25519_dalek::VerifyingKey;
use interlock_privval::Address;
use std::sync::Arc;

#[derive(Clone, Debug)]
pub struct ChainConfig {
    /// Goes into every signature.
    pub chain_id: String,
    /// The validator's consensus key. Signatures by other keys are invalid.
    pub validator_key: VerifyingKey,
    /// The address of each node for its signer. With port 0, the system chooses a port.
    pub listen: Vec<Address>,
    pub first_height: i64,
    /// Shortest time from one height to the next.
    pub block_interval_ms: u64,
    /// Longest wait of a height for our precommit. Values below `block_interval_ms` have no effect.
    pub precommit_wait_ms: u64,
    /// A node requests its precommit no earlier than this time into the height, as on Celestia.
    pub precommit_pause_ms: u64,
    /// This node leaves out the pause at every other height. On Celestia, a node does that if it was a moment late.
    pub hasty_node: Option<usize>,
    /// After this wait for an answer, a node closes the connection.
    pub answer_timeout_ms: u64,
    /// After this time without a message, a node sends a ping. By default, two thirds of the answer timeout.
    pub ping_interval_ms: u64,
    /// Gets the votes and blocks of the chain.
    pub rpc: Option<Arc<Rpc>>,
}

impl ChainConfig {
    /// A chain from height 1 with default times.
    pub fn new(chain_id: impl Into<String>, validator_key: VerifyingKey, listen: Vec<Address>) -> Self {
        Self {
            chain_id: chain_id.into(),
            validator_key,
            listen,
            first_height: 1,
            block_interval_ms: 100,
            precommit_wait_ms: 1_000,
            precommit_pause_ms: 0,
            hasty_node: None,
            answer_timeout_ms: 5_000,
            ping_interval_ms: 3_333,
            rpc: None,
        }
    }
}
