//! A stand-in for the RPC of a Cosmos SDK validator node, with the states that the toy chain lacks.
//!
//! It has only the fields that a witness reads. `cargo xtask witness` tests the same witness on a real chain.

use crate::chain::{CHAIN_ID, ed25519, public_key};
use crate::clients::precommit;
use crate::judge::BLOCK;
use crate::kinds::Kind;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use interlock_host::Mutex;
use interlock_privval::vote_sign_bytes;
use interlock_testkit::files::validator_address;
use interlock_testkit::http_server::{Server, response};
use interlock_toychain::Signer as _;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::sync::Arc;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

/// The slashing parameters in Protobuf: a window of 1,000 blocks, of which 60 % must be signed.
const PARAMS: &[u8] = b"\x0a\x17\x08\xe8\x07\x12\x12600000000000000000";
/// Fields of the signing info in Protobuf: the tag of `missed_blocks_counter`, and a `jailed_until` in the year 2097.
const MISSED_TAG: u8 = 0x30;
const JAILED_UNTIL: [u8; 8] = [0x22, 6, 0x08, 0x80, 0x80, 0x80, 0x80, 0x0f];

#[derive(Default, PartialEq)]
pub(super) enum Standing {
    #[default]
    InSet,
    Unbonded,
    Jailed,
}

#[derive(Default)]
pub(super) struct ChainNode {
    first_height: u64,
    /// The newest height whose commit is final.
    pub(super) height: u64,
    /// The heights whose commits have the vote of the key.
    pub(super) signed: BTreeSet<u64>,
    pub(super) standing: Standing,
    pub(super) is_catching_up: bool,
    pub(super) is_down: bool,
    /// So many next requests fail.
    pub(super) failures: u32,
    /// The key has half of the voting power.
    pub(super) is_essential: bool,
    pub(super) has_shown_power: bool,
    /// The votes have the present time, so that they prove a copy.
    pub(super) has_new_votes: bool,
}

impl ChainNode {
    /// Also returns its URL.
    pub(super) fn start(height: u64) -> (Arc<Mutex<Self>>, String) {
        let node = Arc::new(Mutex::new(Self { first_height: height, height, ..Self::default() }));
        let served = Arc::clone(&node);
        let server = Server::start(move |request| match served.lock().answer(&request.what) {
            Some(result) => response("200 OK", &json!({"result": result}).to_string()),
            None => response("500 Internal Server Error", ""),
        });
        (node, server.url())
    }

    fn answer(&mut self, request: &str) -> Option<Value> {
        if self.is_down || self.failures > 0 {
            self.failures = self.failures.saturating_sub(1);
            return None;
        }
        match request.split_once('?').unwrap_or((request, "")) {
            ("GET /status", _) => Some(self.status()),
            ("GET /commit", query) => Some(self.commit(query.strip_prefix("height=")?.parse().ok()?)),
            ("GET /validators", _) => {
                self.has_shown_power = true;
                Some(self.validators())
            }
            ("GET /abci_query", query) => {
                Some(json!({"response": {"value": self.stored(query).map(|bytes| BASE64.encode(bytes))}}))
            }
            _ => None,
        }
    }

    fn status(&self) -> Value {
        json!({
            "node_info": {"network": CHAIN_ID},
            "validator_info": {"address": validator_address(&ed25519())},
            "sync_info": {
                "earliest_block_height": self.first_height.to_string(),
                "latest_block_height": (self.height + 1).to_string(),
                "latest_block_time": now(),
                "catching_up": self.is_catching_up,
            },
        })
    }

    fn commit(&self, height: u64) -> Value {
        let signatures =
            Vec::from_iter(self.signed.contains(&height).then(|| signature(height, self.has_new_votes)));
        let hash = hex::encode_upper([BLOCK; 32]);
        let block_id = json!({"hash": hash, "parts": {"total": 1, "hash": hash}});
        let header = json!({
            "chain_id": CHAIN_ID,
            "height": height.to_string(),
            "time": now(),
            "validators_hash": if self.standing == Standing::InSet { "01" } else { "02" },
        });

        let commit = json!({"round": 0, "block_id": block_id, "signatures": signatures});
        json!({"canonical": true, "signed_header": {"header": header, "commit": commit}})
    }

    fn validators(&self) -> Value {
        let others = if self.is_essential { "1" } else { "9" };
        let mut validators = vec![json!({"address": hex::encode([1; 20]), "voting_power": others})];
        if self.standing == Standing::InSet {
            validators.push(json!({"address": validator_address(&ed25519()), "voting_power": "1"}));
        }
        json!({"total": validators.len().to_string(), "validators": validators})
    }

    /// Like a consumer chain, it has no staking store.
    fn stored(&self, query: &str) -> Option<Vec<u8>> {
        if query.contains("Query/Params") {
            return Some(PARAMS.to_vec());
        }
        if !query.contains("/store/slashing/") {
            return None;
        }
        if self.standing == Standing::Jailed {
            return Some(JAILED_UNTIL.to_vec());
        }

        let missed = (self.first_height..=self.height).filter(|height| !self.signed.contains(height)).count();
        let varint = [128 + missed % 128, missed / 128].map(|byte| u8::try_from(byte).unwrap());
        Some([&[MISSED_TAG][..], &varint].concat())
    }
}

/// Ed25519 is deterministic, so this is the signature that the signer has made.
fn signature(height: u64, is_new: bool) -> Value {
    let mut vote = precommit(public_key(Kind::Ed25519), height, BLOCK);
    if is_new {
        vote.timestamp.as_mut().unwrap().seconds = OffsetDateTime::now_utc().unix_timestamp();
    }
    let time = OffsetDateTime::from_unix_timestamp(vote.timestamp.unwrap().seconds).unwrap();
    json!({
        "block_id_flag": 2,
        "validator_address": validator_address(&ed25519()),
        "timestamp": time.format(&Rfc3339).unwrap(),
        "signature": BASE64.encode(ed25519().sign(&vote_sign_bytes(CHAIN_ID, &vote)).to_bytes()),
    })
}

fn now() -> String {
    OffsetDateTime::now_utc().format(&Rfc3339).unwrap()
}
