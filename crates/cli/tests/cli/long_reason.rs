//! No text keeps a key from being frozen: not the signature of a copy, and not the reason of an operator.

use crate::guard::{Guard, Running, tls};
use crate::validator::{CHAIN, Validator, write_key};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use interlock_privval::{SignedMsgType, Timestamp, Vote, vote_sign_bytes};
use interlock_signer::comet_address;
use interlock_testkit::wait::until;
use interlock_toychain::{Rpc, Signer as _, SigningKey};
use ml_dsa::{ExpandedSigningKey, MlDsa65};
use serde_json::json;
use sha3::{Digest as _, Keccak256};
use std::os::unix::fs::PermissionsExt as _;

const SEED: [u8; 32] = [5; 32];

#[derive(Debug, Clone, Copy)]
enum KeyType {
    Ed25519,
    Secp256k1,
    Polygon,
    MlDsa,
}

impl KeyType {
    /// Adds a key with the name of the type. Returns a vote that its copy has signed.
    fn add_and_copy(self, guard: &Guard) -> Vote {
        let ed25519 = SigningKey::from_bytes(&SEED);
        let secp256k1 = k256::ecdsa::SigningKey::from_slice(&SEED).unwrap();
        let ml_dsa = || ExpandedSigningKey::<MlDsa65>::from_seed(&SEED.into());
        let (kind, secret) = match self {
            Self::Ed25519 => ("tendermint/PrivKeyEd25519", ed25519.to_keypair_bytes().to_vec()),
            Self::Secp256k1 => ("tendermint/PrivKeySecp256k1", SEED.to_vec()),
            Self::Polygon => ("comet/PrivKeySecp256k1Uncompressed", SEED.to_vec()),
            #[expect(deprecated, reason = "the form of key files")]
            Self::MlDsa => ("cometbft/PrivKeyMlDsa65", ml_dsa().to_expanded().to_vec()),
        };
        let path = guard.scratch.path(&format!("{self:?}.json"));
        let file = json!({"priv_key": {"type": kind, "value": BASE64.encode(secret)}});
        std::fs::write(&path, file.to_string()).unwrap();
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o600)).unwrap();

        let public = match self {
            Self::Ed25519 => ed25519.verifying_key().as_bytes().to_vec(),
            Self::Secp256k1 => secp256k1.verifying_key().to_encoded_point(true).as_bytes().to_vec(),
            Self::Polygon => secp256k1.verifying_key().to_encoded_point(false).as_bytes().to_vec(),
            Self::MlDsa => ml_dsa().verifying_key().encode().to_vec(),
        };
        add_key(guard, &format!("{self:?}"), &BASE64.encode(&public));

        let vote = Vote {
            msg_type: SignedMsgType::Prevote.into(),
            height: 9,
            // After the start of the leader.
            timestamp: Some(Timestamp { seconds: 1 << 33, nanos: 0 }),
            validator_address: comet_address(&public).unwrap().to_vec(),
            ..Vote::default()
        };
        let bytes = vote_sign_bytes(CHAIN, &vote);
        let signature = match self {
            Self::Ed25519 => ed25519.sign(&bytes).to_vec(),
            Self::Secp256k1 => secp256k1.sign_recoverable(&bytes).unwrap().0.to_vec(),
            Self::Polygon => {
                let (signature, recovery_id) =
                    secp256k1.sign_prehash_recoverable(&Keccak256::digest(&bytes)).unwrap();
                [signature.to_vec(), vec![recovery_id.to_byte()]].concat()
            }
            Self::MlDsa => ml_dsa().sign_deterministic(&bytes, &[]).unwrap().encode().to_vec(),
        };
        Vote { signature, ..vote }
    }
}

fn add_key(guard: &Guard, name: &str, public_key: &str) {
    guard.json(&format!(
        "key add --name {name} --chain-id {CHAIN} --public-key {public_key} --signer alpha --never-signed"
    ));
}

/// Bug: an ML-DSA-65 signature did not fit into the reason, so the key signed on.
#[test]
fn a_copy_of_each_type_of_key_is_frozen_with_its_whole_proof() {
    let mut guard = Guard::start();
    guard.json("cluster raise-rules --newest");
    let types = [KeyType::Ed25519, KeyType::Secp256k1, KeyType::Polygon, KeyType::MlDsa];
    let copies = types.map(|it| (format!("{it:?}"), it.add_and_copy(&guard), Validator::bind()));

    let runtime = tokio::runtime::Runtime::new().unwrap();
    let listener = runtime.block_on(tokio::net::TcpListener::bind("127.0.0.1:0")).unwrap();
    let rpc_address = listener.local_addr().unwrap();
    let chain = Rpc::new(CHAIN, &SigningKey::from_bytes(&SEED).verifying_key(), 4);
    chain.commit(1);
    runtime.spawn(chain.clone().serve(listener));

    let mut config = format!("state_dir = 'state'\n{}{}", tls("signer-alpha"), guard.guards());
    for (name, _, validator) in &copies {
        config += &format!(
            "[[key]]\nname = '{name}'\nchain_id = '{CHAIN}'\nkey_file = '{name}.json'\nwitness.on_foreign = 'freeze'\n\
             [[key.node]]\nname = '{name}'\naddress = '{}'\nrpc_address = 'http://{rpc_address}'\n",
            validator.address()
        );
    }
    guard.scratch.write("alpha.toml", &config);
    let enrolled = guard.scratch.run("signer enroll --config alpha.toml");
    assert_eq!(enrolled.code, 0, "{enrolled:?}");
    let _signer = Running::start(&guard.scratch, "signer start --config alpha.toml", "alpha.log");

    for (name, vote, _) in &copies {
        until(&format!("the freeze of {name}"), || {
            chain.add_vote(vote.clone());
            guard.json(&format!("key show {name}"))["state"] == "frozen"
        });
        let signature = hex::encode(&vote.signature);
        let tail = format!("audit tail --key {name} --config operator.toml");
        until("the proof", || guard.scratch.run(&tail).stdout.contains(&signature));
        guard.wait_for_log("node.log", &signature);
    }

    guard.node = None;
    guard.wait_for_log("alpha.log", "report of the witness failed");
}

#[test]
fn the_long_text_of_an_alert_stops_no_freeze_and_no_failover() {
    let guard = Guard::start();
    add_key(&guard, "val", &write_key(&guard.scratch, "key.json", 1));
    let run = |command: &str| {
        guard.scratch.run_with(&format!("{command} val --config operator.toml --reason"), |command| {
            command.arg("alert\n".repeat(100));
        })
    };

    let failover = run("failover");
    assert!(failover.stderr.contains("IL-0046"), "only a standby is missing: {failover:?}");
    assert_eq!(run("key freeze").code, 0);
    assert_eq!(run("key unfreeze").code, 2);

    let key = guard.json("key show val");
    let reason = key["state_reason"].as_str().unwrap();
    assert!(reason.starts_with("operator ops: alert alert") && reason.ends_with("..."), "{key}");
}
