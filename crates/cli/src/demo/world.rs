//! The files of the demo with a CometBFT chain: those of the guard cluster, and one validator key.

use super::DemoError;
use super::children::Children;
use super::files::{Files, PAIR, SIGNERS};
use super::ports::free_ports;
use crate::new_files::{NewFile, create_all};
use crate::pki::PkiError;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use interlock_toychain::{Address, SigningKey, VerifyingKey};
use sha2::{Digest as _, Sha256};

pub(super) const CHAIN_ID: &str = "interlock-demo-1";
pub(super) const KEY_NAME: &str = "val";
const KEY_FILE: &str = "priv_validator_key.json";

/// The share file of a signer, in the scratch directory.
pub(super) fn share_of(signer: &str) -> String {
    format!("shares/{signer}/share.json")
}

/// The files, and the validator key.
pub(super) struct World {
    pub(super) files: Files,
    validator: SigningKey,
    /// If the key is split, where each signer answers the others.
    cosigner_ports: Option<Vec<u16>>,
}

impl World {
    pub(super) fn create() -> Result<Self, DemoError> {
        let mut seed = [0; 32];
        getrandom::fill(&mut seed).map_err(|error| DemoError::Random(error.to_string()))?;
        let world =
            Self { files: Files::create()?, validator: SigningKey::from_bytes(&seed), cosigner_ports: None };
        let key = NewFile { path: world.files.path(KEY_FILE), mode: 0o600, text: &world.key_file() };
        create_all(world.files.directory(), &[key]).map_err(PkiError::from)?;
        Ok(world)
    }

    /// Writes the configuration of a signer, when the address of its validator node is known. Each signer serves the
    /// validator node with the same index. Returns the name of the file.
    pub(super) fn write_signer(&self, node: usize, address: &Address) -> Result<String, DemoError> {
        let (mut cosigners, mut place) = (String::new(), format!("key_file = {KEY_FILE:?}"));
        for (signer, port) in self.cosigner_ports.iter().flatten().enumerate() {
            let (name, address) = (SIGNERS[signer], format!("127.0.0.1:{port}"));
            if signer == node {
                cosigners += &format!("\n[listen]\ncosigners = {address:?}\n");
                place = format!("[key.store]\nkind = \"share\"\nfile = {:?}\nthreshold = 2", share_of(name));
            } else {
                cosigners += &format!("\n[[cosigner]]\nname = {name:?}\naddress = {address:?}\n");
            }
        }
        let key = format!(
            "\n[[key]]\nname = {KEY_NAME:?}\nchain_id = {CHAIN_ID:?}\n{place}\n\
             \n[[key.node]]\nname = \"validator-{node}\"\naddress = \"{address}\"\n"
        );
        self.files.write_signer(SIGNERS[node], &(cosigners + &key))
    }

    /// Replaces the key file by three shares, of which any two sign.
    pub(super) async fn split_key(&mut self) -> Result<(), DemoError> {
        let mut arguments =
            vec!["key-file", "split", "--key-file", KEY_FILE, "--threshold", "2", "--out", "shares"];
        arguments.extend(SIGNERS.iter().flat_map(|name| ["--signer", name]));
        Children::run(&self.files, "key-file split", &arguments).await?;
        self.cosigner_ports = Some(free_ports(SIGNERS.len())?);
        std::fs::remove_file(self.files.path(KEY_FILE)).map_err(DemoError::Scratch)
    }

    pub(super) fn signers(&self) -> &'static [&'static str] {
        if self.cosigner_ports.is_some() { &SIGNERS } else { PAIR }
    }

    /// The key file, as CometBFT writes it.
    fn key_file(&self) -> String {
        let public = self.validator.verifying_key();
        let address: String =
            Sha256::digest(public.as_bytes())[..20].iter().map(|byte| format!("{byte:02X}")).collect();
        let document = serde_json::json!({
            "address": address,
            "pub_key": {"type": "tendermint/PubKeyEd25519", "value": BASE64.encode(public.as_bytes())},
            "priv_key": {
                "type": "tendermint/PrivKeyEd25519",
                "value": BASE64.encode(self.validator.to_keypair_bytes()),
            },
        });
        document.to_string()
    }

    pub(super) fn public_key(&self) -> VerifyingKey {
        self.validator.verifying_key()
    }

    pub(super) fn public_key_text(&self) -> String {
        BASE64.encode(self.public_key().as_bytes())
    }
}
