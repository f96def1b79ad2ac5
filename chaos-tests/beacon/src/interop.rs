//! The public test keys that clients derive from the index of a validator ("interop" keys).
//!
//! Upstream: `ethereum/eth2.0-pm`, `interop/mocked_start`.

use crate::judge::SUITE;
use crate::network::hexed;
use blst::min_pk::SecretKey;
use interlock_core::Digest;
use interlock_messages::ethereum::{Network, SignRequest};
use serde_json::Value;
use sha2::{Digest as _, Sha256};
use std::error::Error;

/// The order of BLS12-381, as its high and its low half.
const ORDER: (u128, u128) =
    (0x73ed_a753_299d_7d48_3339_d808_09a1_d805, 0x53bd_a402_fffe_5bfe_ffff_ffff_0000_0001);

#[derive(Debug)]
pub struct InteropKey(SecretKey);

impl InteropKey {
    /// # Panics
    /// If the digest of the index is a multiple of the order.
    #[must_use]
    pub fn of(index: u64) -> Self {
        let digest = Sha256::digest([&index.to_le_bytes()[..], &[0; 24]].concat());
        let half = |bytes: &[u8]| bytes.iter().rev().fold(0, |sum, byte| sum << 8 | u128::from(*byte));
        let mut number = (half(&digest[16..]), half(&digest[..16]));
        while number >= ORDER {
            let (low, borrows) = number.1.overflowing_sub(ORDER.1);
            number = (number.0 - ORDER.0 - u128::from(borrows), low);
        }
        let bytes = [number.0.to_be_bytes(), number.1.to_be_bytes()].concat();
        Self(SecretKey::from_bytes(&bytes).expect("it is below the order, and not zero"))
    }

    #[must_use]
    pub fn private_key(&self) -> String {
        hexed(self.0.to_bytes())
    }

    #[must_use]
    pub fn public_key(&self) -> String {
        hexed(self.0.sk_to_pk().to_bytes())
    }

    /// Signs as a copy of the key does: without asking. `config` is the `config.yaml` of the network.
    ///
    /// # Errors
    /// If the request is not one of Web3Signer.
    pub fn sign(&self, config: &str, request: &Value) -> Result<String, Box<dyn Error>> {
        let root = request["fork_info"]["genesis_validators_root"].as_str().unwrap_or_default();
        let root = Digest(hex::FromHex::from_hex(root.trim_start_matches("0x")).or(Err("no root"))?);
        let request =
            SignRequest::parse(request.to_string().as_bytes(), &Network::from_config(config, root)?)?;
        Ok(hexed(self.0.sign(request.signing_root().as_bytes(), SUITE, &[]).to_bytes()))
    }
}
