//! `[[cosigner]]`: the other signers of split keys.

use super::{ConfigError, KeyConfig, SignerConfig, parsed};
use interlock_client::host_and_port;
use interlock_core::SignerId;
use interlock_keystores::{KeyPlace, check_threshold};
use interlock_proto::{Identity, Role};
use serde::Deserialize;
use std::collections::BTreeSet;

/// `[[cosigner]]`: another signer that has a share of the split keys.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CosignerConfig {
    /// The name in its certificate.
    #[serde(deserialize_with = "parsed")]
    pub name: SignerId,
    /// `HOST:PORT` of its `[listen] cosigners`.
    pub address: String,
}

/// How many signers sign together. `None`: the key is not split.
fn threshold_of(key: &KeyConfig) -> Option<u16> {
    match &key.place {
        KeyPlace::Share(share) => Some(share.threshold),
        _ => None,
    }
}

pub(super) fn is_split(key: &KeyConfig) -> bool {
    threshold_of(key).is_some()
}

pub(super) fn check_used(config: &SignerConfig) -> Result<(), ConfigError> {
    if config.keys.iter().any(is_split) || (config.cosigners.is_empty() && config.listen.cosigners.is_none())
    {
        return Ok(());
    }
    let problem = "[[cosigner]] and listen.cosigners are only for split keys, but no key has a [key.store] with kind = \"share\"";
    Err(ConfigError::Split { problem: problem.to_owned() })
}

/// Checks the settings that a split key needs.
pub(super) fn check_key(config: &SignerConfig, key: &KeyConfig) -> Result<(), ConfigError> {
    let Some(threshold) = threshold_of(key) else { return Ok(()) };
    let wrong = |problem: String| Err(ConfigError::Split { problem });
    let cosigners = &config.cosigners;
    let mut names = BTreeSet::new();
    for CosignerConfig { name, address } in cosigners {
        if !names.insert(name) {
            return wrong(format!("cosigner {name} is configured twice"));
        }
        if let Err(error) = Identity::new(name.as_str(), Role::Signer) {
            return wrong(format!("cosigner {name}: {error}"));
        }
        if host_and_port(address).is_none() {
            return wrong(format!("cosigner {name}: {address:?} is not host:port or [IPv6]:port"));
        }
    }
    if config.listen.cosigners.is_none() {
        return wrong(
            "give [listen] cosigners = \"0.0.0.0:7405\", where the other signers ask this one".to_owned(),
        );
    }
    let key = &key.name;
    match check_threshold(threshold, cosigners.len() + 1) {
        Ok(_) => Ok(()),
        Err(error) => wrong(format!("key {key}: {error}: correct `threshold` or the [[cosigner]] sections")),
    }
}
