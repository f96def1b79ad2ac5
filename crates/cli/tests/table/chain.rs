//! The key of a row, and what the outside knows of it: its chain nodes, its key store, and its copy.

use crate::beacon_node::{BeaconNode, NETWORK};
use crate::kinds::Kind;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use interlock_core::Protocol;
use interlock_gate::SchemeKey;
use interlock_privval::{SignedMsgType, Timestamp, Vote, vote_sign_bytes};
use interlock_testkit::files::ClusterFiles;
use interlock_testkit::{tezos, vault};
use interlock_toychain::{Rpc, Signer as _, SigningKey};
use ml_dsa::{ExpandedSigningKey, MlDsa65};
use serde_json::json;
use sha3::{Digest as _, Keccak256};
use std::sync::Arc;
use tokio::net::TcpListener;
use tokio::runtime::Runtime;

pub(crate) const CHAIN_ID: &str = "chain-1";
pub(crate) const GENESIS_ROOT: &str = "0707070707070707070707070707070707070707070707070707070707070707";
const SEED: [u8; 32] = [5; 32];

pub(crate) fn ed25519() -> SigningKey {
    SigningKey::from_bytes(&SEED)
}

fn secp256k1() -> k256::ecdsa::SigningKey {
    k256::ecdsa::SigningKey::from_slice(&SEED).unwrap()
}

fn ml_dsa() -> ExpandedSigningKey<MlDsa65> {
    ExpandedSigningKey::from_seed(&SEED.into())
}

/// Not for Tezos.
pub(crate) fn public_key(kind: Kind) -> SchemeKey {
    let bytes = match kind {
        Kind::Secp256k1 => secp256k1().verifying_key().to_encoded_point(true).as_bytes().to_vec(),
        Kind::Polygon => secp256k1().verifying_key().to_encoded_point(false).as_bytes().to_vec(),
        Kind::MlDsa => ml_dsa().verifying_key().encode().to_vec(),
        Kind::Ethereum => blst::min_pk::SecretKey::from_bytes(&SEED).unwrap().sk_to_pk().to_bytes().to_vec(),
        _ => return SchemeKey::Ed25519(ed25519().verifying_key().to_bytes()),
    };
    SchemeKey::from_bytes(&bytes).filter(|key| Kind::of_scheme(*key) == kind).unwrap()
}

pub(crate) fn public_hex(kind: Kind) -> String {
    hex::encode(public_key(kind).as_bytes())
}

/// The options of `key add` that say which key it is.
pub(crate) fn key_options(kind: Kind) -> String {
    let hex = public_hex(kind);
    let options = match kind.protocol() {
        Protocol::Cometbft => format!("--chain-id {CHAIN_ID} --public-key {}", public_key(kind).text()),
        Protocol::Tezos => {
            format!("--protocol tezos --chain-id {} --public-key {}", tezos::CHAIN.0, tezos::TZ1[2])
        }
        Protocol::Ethereum => {
            format!("--protocol ethereum --genesis-validators-root {GENESIS_ROOT} --public-key {hex}")
        }
        Protocol::Generic => format!("--protocol generic --chain-id {CHAIN_ID} --public-key {hex}"),
    };
    match kind {
        Kind::TestnetRun => options + " --testnet-run 1",
        Kind::Identity => format!("{options} --lease-ttl {}", crate::machine::LEASE_TTL_MS),
        _ => options,
    }
}

/// The options that state a signing history.
pub(crate) fn history_options(kind: Kind, height: u64) -> String {
    match kind.protocol() {
        Protocol::Cometbft | Protocol::Generic => format!("--at-height {height}"),
        Protocol::Tezos => format!("--at-level {height}"),
        Protocol::Ethereum => format!("--at-slot none --at-epochs {}/{height}", height - 1),
    }
}

fn key_file(kind: Kind) -> String {
    let (name, secret) = match kind {
        Kind::Tezos => {
            return json!([{"name": "val", "value": format!("unencrypted:{}", tezos::TZ1[3])}]).to_string();
        }
        Kind::Ethereum => return format!("type: file-raw\nprivateKey: '0x{}'\n", hex::encode(SEED)),
        Kind::Secp256k1 => ("tendermint/PrivKeySecp256k1", SEED.to_vec()),
        Kind::Polygon => ("comet/PrivKeySecp256k1Uncompressed", SEED.to_vec()),
        #[expect(deprecated, reason = "the form of key files")]
        Kind::MlDsa => ("cometbft/PrivKeyMlDsa65", ml_dsa().to_expanded().to_vec()),
        _ => ("tendermint/PrivKeyEd25519", ed25519().to_keypair_bytes().to_vec()),
    };
    json!({"priv_key": {"type": name, "value": BASE64.encode(secret)}}).to_string()
}

pub(crate) struct Chain {
    kind: Kind,
    pub(crate) rpc: Arc<Rpc>,
    pub(crate) beacon_nodes: [BeaconNode; 2],
    /// The content of the section of the witness.
    pub(crate) witness: String,
    /// The settings that locate the whole private key.
    pub(crate) secret: String,
    _runtime: Runtime,
}

impl Chain {
    pub(crate) fn start(kind: Kind, files: &ClusterFiles) -> Self {
        let runtime = crate::clients::runtime();
        let listener = runtime.block_on(TcpListener::bind("127.0.0.1:0")).unwrap();
        let validators = || vec![format!("0x{}", public_hex(Kind::Ethereum))];
        let beacon_nodes = [(); 2].map(|()| runtime.block_on(BeaconNode::start(GENESIS_ROOT, validators())));
        let witness = match kind {
            Kind::Ethereum => format!("beacon_nodes = {:?}", beacon_nodes.each_ref().map(|node| &node.url)),
            _ => format!("rpc_addresses = ['http://{}']", listener.local_addr().unwrap()),
        };
        let rpc = Rpc::with_address(CHAIN_ID, &public_key(kind).address().unwrap_or_default(), 4);
        rpc.commit(1);
        runtime.spawn(Arc::clone(&rpc).serve(listener));

        let secret = match kind {
            Kind::KeyStore => {
                let vault = vault::start(SEED[0], &files.write("vault", "sign").unwrap());
                format!("[key.store]\n{}", vault::store_settings(&vault, &files.home.join("token")).unwrap())
            }
            Kind::Ethereum => {
                files.write_private("keys/val.yaml", &key_file(kind)).unwrap();
                let network = files.write("network.yaml", NETWORK).unwrap();
                format!("network = {network:?}\nkey_configurations = {:?}", files.home.join("keys"))
            }
            _ => format!("key_file = {:?}", files.write_private("key.json", &key_file(kind)).unwrap()),
        };
        Self {
            kind,
            rpc,
            beacon_nodes,
            witness: witness + "\non_foreign = 'freeze'\n",
            secret,
            _runtime: runtime,
        }
    }

    /// Publishes a vote of a copy of the key. Returns what the audit trail must have as the proof.
    pub(crate) fn copy_signs(&self, height: u64) -> String {
        let Some(address) = public_key(self.kind).address() else {
            self.beacon_nodes.iter().for_each(|node| node.view.lock().attesting = [0].into());
            return "witness".to_owned();
        };

        let vote = Vote {
            msg_type: SignedMsgType::Prevote.into(),
            height: height.try_into().unwrap(),
            // After the start of the leader.
            timestamp: Some(Timestamp { seconds: 1 << 33, nanos: 0 }),
            validator_address: address.to_vec(),
            ..Vote::default()
        };
        let bytes = vote_sign_bytes(CHAIN_ID, &vote);
        let signature = match self.kind {
            Kind::Secp256k1 => secp256k1().sign_recoverable(&bytes).unwrap().0.to_vec(),
            Kind::Polygon => {
                let (signature, recovery_id) =
                    secp256k1().sign_prehash_recoverable(&Keccak256::digest(&bytes)).unwrap();
                [signature.to_vec(), vec![recovery_id.to_byte()]].concat()
            }
            Kind::MlDsa => ml_dsa().sign_deterministic(&bytes, &[]).unwrap().encode().to_vec(),
            _ => ed25519().sign(&bytes).to_vec(),
        };
        let proof = hex::encode(&signature);
        self.rpc.add_vote(Vote { signature, ..vote });
        proof
    }

    pub(crate) fn copy_stops(&self) {
        self.beacon_nodes.iter().for_each(|node| node.view.lock().attesting.clear());
    }
}
