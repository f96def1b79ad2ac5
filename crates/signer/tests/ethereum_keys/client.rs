//! A validator client, and a key manager: what they send over HTTP, and how long they wait.

use super::oracle::{Message, Reached};
use aes::cipher::{KeyIvInit as _, StreamCipher as _};
use interlock_client::fake_guard::PATIENCE;
use interlock_testkit::http;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};
use std::net::SocketAddr;
use std::time::Duration;
use tokio::time::timeout;

pub const MAINNET: &str = "4b363db94e286120d76eb905340fdd4e54bfe9f06bf33ff6cf5ad27f511bfe95";
const PASSWORD: &str = "password of tests";

/// The answer to a client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answer {
    Signed,
    /// A rule refused the message, or the signer does not have the key.
    Refused(u16, String),
    /// The signer does not know whether it may sign.
    Undecided,
    /// The client stopped waiting.
    HungUp,
}

/// Sends a request. Returns status and body, or `None` if the client hung up first.
pub async fn ask(address: SocketAddr, what: &str, body: &str, patience: Duration) -> Option<(u16, String)> {
    let host = format!("Host: {address}\r\n");
    let page = timeout(patience, http::try_send(address, what, &host, body)).await.ok()?.unwrap();
    Some((page.code(), page.body))
}

/// The error of a signer whose guard nodes were too slow. On a busy machine, this can happen.
pub const NO_ANSWER: &str = "no guard node answered";
/// After this many attempts, the error is not an accident.
pub const ATTEMPTS: usize = 8;

/// Does the same for requests that always get an answer.
pub async fn manage(address: SocketAddr, what: &str, body: &Value) -> Value {
    for _ in 0..ATTEMPTS {
        let answered = ask(address, what, &body.to_string(), 3 * PATIENCE).await;
        let (status, answer) = answered.unwrap_or_else(|| panic!("no answer: {what}"));
        assert!(status < 300, "{what}: {status} {answer}");
        if !answer.contains(NO_ANSWER) {
            return serde_json::from_str(&answer).unwrap_or(Value::Null);
        }
    }
    panic!("{what}: {NO_ANSWER}, {ATTEMPTS} times")
}

/// Asks once for a signature.
pub async fn sign(address: SocketAddr, key: &str, message: &Message, patience: Duration) -> Answer {
    ask_to_sign(address, key, &request(message), patience).await
}

async fn ask_to_sign(address: SocketAddr, key: &str, request: &Value, patience: Duration) -> Answer {
    let what = format!("POST /api/v1/eth2/sign/0x{key}");
    match ask(address, &what, &request.to_string(), patience).await {
        None => Answer::HungUp,
        Some((200, _)) => Answer::Signed,
        Some((500, _)) => Answer::Undecided,
        Some((status, body)) => Answer::Refused(status, body),
    }
}

/// Asks for a message that needs no guard node, so the answer shows what the signer knows of the key.
pub async fn sign_reveal(address: SocketAddr, key: &str) -> Answer {
    let reveal =
        json!({"type": "RANDAO_REVEAL", "fork_info": fork_info(), "randao_reveal": {"epoch": "411392"}});
    ask_to_sign(address, key, &reveal, PATIENCE).await
}

fn root(byte: u8) -> String {
    format!("0x{}", hex::encode([byte; 32]))
}

fn fork_info() -> Value {
    json!({
        "fork": {"previous_version": "0x05000000", "current_version": "0x06000000", "epoch": "411392"},
        "genesis_validators_root": format!("0x{MAINNET}"),
    })
}

fn request(message: &Message) -> Value {
    let fork_info = fork_info();
    match *message {
        Message::Block { slot, root: number } => json!({
            "type": "BLOCK_V2",
            "fork_info": fork_info,
            "beacon_block": {"version": "FULU", "block_header": {
                "slot": slot.to_string(), "proposer_index": "7", "parent_root": root(1),
                "state_root": root(2), "body_root": root(number),
            }},
        }),
        Message::Attestation { source, target, root: number } => json!({
            "type": "ATTESTATION",
            "fork_info": fork_info,
            "attestation": {
                "slot": (target * 32).to_string(), "index": "0", "beacon_block_root": root(number),
                "source": {"epoch": source.to_string(), "root": root(1)},
                "target": {"epoch": target.to_string(), "root": root(2)},
            },
        }),
    }
}

/// A history as clients exchange it (EIP-3076), with the highest numbers only.
pub fn history(key: &str, reached: &Reached) -> String {
    let blocks: Vec<Value> = reached.slot.iter().map(|slot| json!({ "slot": slot.to_string() })).collect();
    let attestation = |(source, target): &(u64, u64)| json!({"source_epoch": source.to_string(), "target_epoch": target.to_string()});
    let attestations: Vec<Value> = reached.epochs.iter().map(attestation).collect();
    let metadata = json!({
        "interchange_format_version": "5",
        "genesis_validators_root": format!("0x{MAINNET}"),
    });
    let record = json!({
        "pubkey": format!("0x{key}"), "signed_blocks": blocks, "signed_attestations": attestations,
    });
    json!({"metadata": metadata, "data": [record]}).to_string()
}

/// The highest numbers of a key in such a history.
pub fn read_history(text: &str, key: &str) -> Reached {
    let history: Value = serde_json::from_str(text).unwrap();
    let number = |value: &Value| value.as_str().unwrap().parse::<u64>().unwrap();
    let mut reached = Reached::default();
    for record in history["data"].as_array().unwrap() {
        if record["pubkey"].as_str().unwrap().trim_start_matches("0x") != key {
            continue;
        }
        for block in record["signed_blocks"].as_array().unwrap() {
            reached.join(&Reached { slot: Some(number(&block["slot"])), epochs: None });
        }
        for vote in record["signed_attestations"].as_array().unwrap() {
            let epochs = Some((number(&vote["source_epoch"]), number(&vote["target_epoch"])));
            reached.join(&Reached { slot: None, epochs });
        }
    }
    reached
}

/// A keystore (EIP-2335) with few rounds, and its password.
pub fn keystore(secret: &[u8; 32]) -> (String, &'static str) {
    let (salt, iv) = ([3; 32], [4; 16]);
    let mut stretched = [0; 32];
    pbkdf2::pbkdf2_hmac::<Sha256>(PASSWORD.as_bytes(), &salt, 16, &mut stretched);
    let mut message = *secret;
    ctr::Ctr128BE::<aes::Aes128>::new(stretched[..16].into(), &iv.into()).apply_keystream(&mut message);
    let checksum = Sha256::new().chain_update(&stretched[16..]).chain_update(message).finalize();
    let kdf = json!({"dklen": 32, "c": 16, "prf": "hmac-sha256", "salt": hex::encode(salt)});
    let text = json!({
        "crypto": {
            "kdf": {"function": "pbkdf2", "params": kdf, "message": ""},
            "checksum": {"function": "sha256", "params": {}, "message": hex::encode(checksum)},
            "cipher": {"function": "aes-128-ctr", "params": {"iv": hex::encode(iv)}, "message": hex::encode(message)},
        },
        "path": "", "uuid": "998451a6-3337-4184-a27e-325231bbb54a", "version": 4,
    });
    (text.to_string(), PASSWORD)
}
