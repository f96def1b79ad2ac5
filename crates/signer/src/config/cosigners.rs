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

/// Checks the settings of split keys together.
pub(super) fn check(config: &SignerConfig) -> Result<(), ConfigError> {
    let wrong = |problem: String| Err(ConfigError::Split { problem });
    let cosigners = &config.cosigners;
    let mut split = config.keys.iter().filter_map(|key| Some((&key.name, threshold_of(key)?))).peekable();
    if split.peek().is_none() {
        if cosigners.is_empty() && config.listen.cosigners.is_none() {
            return Ok(());
        }
        let problem = "[[cosigner]] and listen.cosigners are only for split keys, but no key has a [key.store] with kind = \"share\"";
        return wrong(problem.to_owned());
    }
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
    split.try_for_each(|(key, threshold)| match check_threshold(threshold, cosigners.len() + 1) {
        Ok(_) => Ok(()),
        Err(error) => wrong(format!("key {key}: {error}: correct `threshold` or the [[cosigner]] sections")),
    })
}
