//! Requests of Ethereum validator clients: bodies for Web3Signer's API. There is no real chain. One byte represents
//! each block, and clients whose beacon nodes agree use the same byte.
//!
//! The API is that of `sign.yaml` in Web3Signer (commit 29d30af). Real clients differ in the order of fields, and Vero
//! 1.4.1 sends no signing root.

use serde_json::{Value, json};

/// Slots of an epoch on mainnet.
pub const SLOTS_PER_EPOCH: u64 = 32;
/// The chain identity of mainnet.
pub const MAINNET_ROOT: &str = "4b363db94e286120d76eb905340fdd4e54bfe9f06bf33ff6cf5ad27f511bfe95";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Attestation {
    /// When it is due.
    pub slot: u64,
    /// The newest block.
    pub head: u8,
    /// Epoch and block of the source checkpoint.
    pub source: (u64, u8),
    /// Epoch and block of the target checkpoint.
    pub target: (u64, u8),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Block {
    /// When it is due.
    pub slot: u64,
    /// Number of its validator.
    pub proposer: u64,
    pub parent: u8,
}

impl Attestation {
    /// The request of a client on the network with this chain identity.
    #[must_use]
    pub fn request(&self, genesis_validators_root: &str) -> Value {
        let checkpoint =
            |(epoch, block): (u64, u8)| json!({ "epoch": epoch.to_string(), "root": root(block) });
        json!({
            "type": "ATTESTATION",
            "fork_info": fork_info(genesis_validators_root),
            "attestation": {
                "slot": self.slot.to_string(),
                "index": "0",
                "beacon_block_root": root(self.head),
                "source": checkpoint(self.source),
                "target": checkpoint(self.target),
            },
        })
    }
}

impl Block {
    /// The request of a client on the network with this chain identity.
    #[must_use]
    pub fn request(&self, genesis_validators_root: &str) -> Value {
        json!({
            "type": "BLOCK_V2",
            "fork_info": fork_info(genesis_validators_root),
            "beacon_block": {
                "version": "FULU",
                "block_header": {
                    "slot": self.slot.to_string(),
                    "proposer_index": self.proposer.to_string(),
                    "parent_root": root(self.parent),
                    "state_root": root(0),
                    "body_root": root(0),
                },
            },
        })
    }
}

/// A selection proof, with which a validator may aggregate the votes of this slot. It cannot cause slashing, and
/// clients request those of a whole epoch at once.
#[must_use]
pub fn selection_proof(slot: u64, genesis_validators_root: &str) -> Value {
    json!({
        "type": "AGGREGATION_SLOT",
        "fork_info": fork_info(genesis_validators_root),
        "aggregation_slot": { "slot": slot.to_string() },
    })
}

/// The registration of a validator with block builders. `public_key` is in hex.
#[must_use]
pub fn registration(public_key: &str) -> Value {
    json!({
        "type": "VALIDATOR_REGISTRATION",
        "validator_registration": {
            "fee_recipient": format!("0x{}", "11".repeat(20)),
            "gas_limit": "60000000",
            "timestamp": "1800000000",
            "pubkey": format!("0x{public_key}"),
        },
    })
}

/// The path for sign requests to a key. `public_key` is in hex.
#[must_use]
pub fn sign_path(public_key: &str) -> String {
    format!("/api/v1/eth2/sign/0x{public_key}")
}

fn root(block: u8) -> String {
    format!("0x{}", hex::encode([block; 32]))
}

/// One fork, active since the first epoch.
fn fork_info(genesis_validators_root: &str) -> Value {
    json!({
        "fork": { "previous_version": "0x06000000", "current_version": "0x06000000", "epoch": "0" },
        "genesis_validators_root": format!("0x{genesis_validators_root}"),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The same JSON, but with each text replaced by its length.
    fn shape(value: &Value) -> Value {
        match value {
            Value::Object(fields) => {
                fields.iter().map(|(name, value)| (name.clone(), shape(value))).collect()
            }
            Value::String(text) if text.starts_with("0x") => json!(text.len()),
            Value::String(text) => json!(text.parse::<u64>().map_or(text.as_str(), |_| "a number")),
            other => other.clone(),
        }
    }

    #[test]
    fn requests_are_built_like_those_of_the_vectors() {
        let vectors = include_str!("../../../crates/messages/tests/ethereum/vectors/requests.json");
        let vectors: Vec<Value> = serde_json::from_str(vectors).unwrap();
        let attestation = Attestation { slot: 64, head: 1, source: (1, 2), target: (2, 3) };
        let block = Block { slot: 64, proposer: 5, parent: 1 };
        for (name, ours) in [
            ("ATTESTATION mainnet fulu", attestation.request(MAINNET_ROOT)),
            ("BLOCK_V2 mainnet fulu", block.request(MAINNET_ROOT)),
            ("AGGREGATION_SLOT mainnet gloas", selection_proof(64, MAINNET_ROOT)),
        ] {
            let vector = vectors.iter().find(|vector| vector["name"] == name).unwrap();
            assert_eq!(shape(&ours), shape(&vector["request"]), "{name}");
        }
    }
}
