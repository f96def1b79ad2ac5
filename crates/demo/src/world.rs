//! The validator key of the demo with a CometBFT chain, and the configuration of its signers.

use super::board::Board;
use super::files::{PAIR, SIGNERS, free_addresses, signer_options};
use super::stage::Stage;
use super::{DemoError, random};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use interlock_client::{KeySelector, OperatorClient};
use interlock_proto::v1;
use interlock_toychain::{Address, SigningKey};
use sha2::{Digest as _, Sha256};

pub(super) const CHAIN_ID: &str = "interlock-demo-1";
pub(super) const KEY_NAME: &str = "val";
const KEY_FILE: &str = "priv_validator_key.json";

/// The share file of a signer, in the scratch directory.
pub(super) fn share_of(signer: &str) -> String {
    format!("shares/{signer}/share.json")
}

/// `None` if the guard cluster does not answer.
pub(super) async fn key_of(operator: &OperatorClient) -> Option<v1::Key> {
    operator.show_key(&KeySelector::Name(KEY_NAME.to_owned())).await.ok()?.key
}

pub(super) struct Validator {
    pub(super) key: SigningKey,
    /// Where each signer answers the others. Empty unless the key is split.
    cosigners: Vec<String>,
}

impl Validator {
    /// Creates a key, and its file as CometBFT writes it.
    pub(super) fn create(stage: &Stage<Board>) -> Result<Self, DemoError> {
        let key = SigningKey::from_bytes(&random()?);
        let document = serde_json::json!({
            "address": hex::encode_upper(&Sha256::digest(key.verifying_key())[..20]),
            "pub_key": {"type": "tendermint/PubKeyEd25519", "value": BASE64.encode(key.verifying_key())},
            "priv_key": {"type": "tendermint/PrivKeyEd25519", "value": BASE64.encode(key.to_keypair_bytes())},
        });
        stage.files.write(KEY_FILE, &document.to_string())?;
        Ok(Self { key, cosigners: Vec::new() })
    }

    /// Replaces the key file by three shares, of which any two sign.
    pub(super) async fn split(&mut self, stage: &Stage<Board>) -> Result<(), DemoError> {
        let signers = signer_options(&SIGNERS);
        stage
            .run(&format!("key-file split --key-file {KEY_FILE} --threshold 2 --out shares {signers}"))
            .await?;
        self.cosigners = free_addresses(SIGNERS.len())?;
        std::fs::remove_file(stage.files.path(KEY_FILE)).map_err(DemoError::Scratch)
    }

    pub(super) fn signers(&self) -> &'static [&'static str] {
        if self.cosigners.is_empty() { PAIR } else { &SIGNERS }
    }

    /// The command that adds the key to the guard cluster.
    pub(super) fn add_command(&self) -> String {
        format!(
            "key add --config operator.toml --name {KEY_NAME} --chain-id {CHAIN_ID} --public-key {} --never-signed {}",
            BASE64.encode(self.key.verifying_key()),
            signer_options(self.signers())
        )
    }

    /// The sections about the key for a signer. Each signer serves the validator node with the same index.
    pub(super) fn sections(&self, node: usize, address: &Address) -> String {
        let mut cosigners = String::new();
        let mut place = format!("key_file = {KEY_FILE:?}");
        for (name, address) in SIGNERS.into_iter().zip(&self.cosigners) {
            if name == SIGNERS[node] {
                cosigners += &format!("\n[listen]\ncosigners = {address:?}\n");
                place = format!("[key.store]\nkind = \"share\"\nfile = {:?}\nthreshold = 2", share_of(name));
            } else {
                cosigners += &format!("\n[[cosigner]]\nname = {name:?}\naddress = {address:?}\n");
            }
        }
        format!(
            "{cosigners}\n[[key]]\nname = {KEY_NAME:?}\nchain_id = {CHAIN_ID:?}\n{place}\n\
             \n[[key.node]]\nname = \"validator-{node}\"\naddress = \"{address}\"\n"
        )
    }
}
