//! Keys of validators, as files that the commands and the signer read. They guard nothing.

use super::messages::{network, present_epoch};
use super::signing::threads;
use crate::Outcome;
use blst::min_pk::SecretKey;
use ctr::cipher::{KeyIvInit as _, StreamCipher as _};
use serde_json::json;
use sha2::{Digest as _, Sha256};
use std::ops::Range;

pub(super) const KEYSTORE_PASSWORD: &str = "password";

pub(super) struct ValidatorKeys {
    secrets: Vec<SecretKey>,
    /// In hexadecimal, without a prefix.
    public: Vec<String>,
}

impl ValidatorKeys {
    pub(super) fn make(count: usize) -> Outcome<Self> {
        let part = count.div_ceil(threads());
        let parts = std::thread::scope(|scope| {
            let workers: Vec<_> = (0..count)
                .step_by(part)
                .map(|first| scope.spawn(move || make(first..(first + part).min(count))))
                .collect();
            workers
                .into_iter()
                .map(|worker| worker.join().map_err(|_| "no keys"))
                .collect::<Result<Vec<_>, _>>()
        })?;
        let (secrets, public) = parts.into_iter().flatten().unzip();
        Ok(Self { secrets, public })
    }

    pub(super) fn count(&self) -> usize {
        self.secrets.len()
    }

    pub(super) fn secret(&self, index: usize) -> &SecretKey {
        &self.secrets[index]
    }

    pub(super) fn public(&self, index: usize) -> &str {
        &self.public[index]
    }

    /// For `--public-keys`.
    pub(super) fn list(&self) -> String {
        self.public.join("\n")
    }

    /// A key configuration file of Web3Signer.
    pub(super) fn configuration(&self) -> String {
        (0..self.count()).map(|index| self.configuration_of(index)).collect()
    }

    pub(super) fn configuration_of(&self, index: usize) -> String {
        format!("---\ntype: file-raw\nprivateKey: \"0x{}\"\n", hex::encode(self.secrets[index].to_bytes()))
    }

    /// A keystore (EIP-2335). It has few rounds, so that opening it hides no other work.
    pub(super) fn keystore(&self, index: usize) -> String {
        let (salt, iv, rounds) = ([1; 32], [2; 16], 2);
        let key = pbkdf2::pbkdf2_hmac_array::<Sha256, 32>(KEYSTORE_PASSWORD.as_bytes(), &salt, rounds);
        let mut secret = self.secrets[index].to_bytes();
        ctr::Ctr128BE::<aes::Aes128>::new(key[..16].into(), &iv.into()).apply_keystream(&mut secret);
        let checksum = Sha256::new().chain_update(&key[16..]).chain_update(secret).finalize();
        let kdf = json!({ "c": rounds, "dklen": 32, "prf": "hmac-sha256", "salt": hex::encode(salt) });
        let crypto = json!({
            "kdf": { "function": "pbkdf2", "params": kdf, "message": "" },
            "checksum": { "function": "sha256", "params": {}, "message": hex::encode(checksum) },
            "cipher": { "function": "aes-128-ctr", "params": { "iv": hex::encode(iv) }, "message": hex::encode(secret) },
        });
        let uuid = "00000000-0000-4000-8000-000000000000";
        json!({ "crypto": crypto, "pubkey": self.public[index], "path": "", "uuid": uuid, "version": 4 })
            .to_string()
    }

    /// What an Ethereum client exports: each key has attested the epoch before the present one.
    pub(super) fn history(&self) -> Outcome<String> {
        let root = network()?.genesis_validators_root();
        let target = present_epoch()? - 1;
        let signed = format!(r#"{{"source_epoch":"{}","target_epoch":"{target}"}}"#, target - 1);
        let record = |key: &String| {
            format!(r#"{{"pubkey":"0x{key}","signed_blocks":[],"signed_attestations":[{signed}]}}"#)
        };
        let records: Vec<String> = self.public.iter().map(record).collect();
        let metadata =
            format!(r#"{{"interchange_format_version":"5","genesis_validators_root":"0x{root}"}}"#);
        Ok(format!(r#"{{"metadata":{metadata},"data":[{}]}}"#, records.join(",\n")))
    }
}

fn make(numbers: Range<usize>) -> Vec<(SecretKey, String)> {
    let key = |number: usize| {
        let mut seed = [0; 32];
        seed[..8].copy_from_slice(&number.to_le_bytes());
        // Refused only for a shorter seed.
        let secret = SecretKey::key_gen(&seed, &[]).unwrap_or_default();
        let public = hex::encode(secret.sk_to_pk().to_bytes());
        (secret, public)
    };
    numbers.map(key).collect()
}
