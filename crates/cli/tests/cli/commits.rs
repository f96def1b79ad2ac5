//! The commits of simulated chain nodes, with the fields of `types/block.go` of CometBFT.

use crate::validator::CHAIN;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use interlock_privval::{BlockId, PartSetHeader, SignedMsgType, Timestamp, Vote, vote_sign_bytes};
use interlock_testkit::files::validator_address;
use interlock_toychain::{Signer as _, SigningKey};
use serde_json::{Value, json};

/// The address of another validator.
pub(crate) const OTHER: &str = "0101010101010101010101010101010101010101";
/// Values of `block_id_flag`.
pub(crate) const FOR_BLOCK: u8 = 2;
pub(crate) const FOR_NIL: u8 = 3;

const BLOCK: [u8; 32] = [7; 32];
const TIME: &str = "1970-01-01T00:01:00Z";

/// The precommit of the key that `write_key` makes from the seed 1.
pub(crate) fn our_vote(height: u64, flag: u8) -> Value {
    let part_set_header = PartSetHeader { total: 1, hash: BLOCK.to_vec() };
    let block_id = BlockId { hash: BLOCK.to_vec(), part_set_header };
    let vote = Vote {
        msg_type: SignedMsgType::Precommit.into(),
        height: height.cast_signed(),
        block_id: if flag == FOR_BLOCK { block_id } else { BlockId::default() },
        timestamp: Some(Timestamp { seconds: 60, nanos: 0 }),
        ..Vote::default()
    };

    let key = SigningKey::from_bytes(&[1; 32]);
    let signature = BASE64.encode(key.sign(&vote_sign_bytes(CHAIN, &vote)).to_bytes());
    json!({"block_id_flag": flag, "validator_address": validator_address(&key), "timestamp": TIME, "signature": signature})
}

/// The result of `/commit`, with the vote of another validator and this one.
pub(crate) fn commit(chain_id: &str, height: u64, validators_hash: &str, vote: Option<Value>) -> Value {
    let other = json!({"block_id_flag": FOR_BLOCK, "validator_address": OTHER, "timestamp": TIME, "signature": "AA=="});
    let signatures: Vec<Value> = [other].into_iter().chain(vote).collect();
    let (height, hash) = (height.to_string(), hex::encode_upper(BLOCK));
    json!({"canonical": true, "signed_header": {
        "header": {"chain_id": chain_id, "height": height, "time": TIME, "validators_hash": validators_hash},
        "commit": {"height": height, "round": 0, "block_id": {"hash": hash, "parts": {"total": 1, "hash": hash}}, "signatures": signatures},
    }})
}
