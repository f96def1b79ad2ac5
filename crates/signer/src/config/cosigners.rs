//! `[[cosigner]]` and `[[key.cosigner]]`: the other signers of split keys.

use super::{ConfigError, KeyConfig, SignerConfig, parsed};
use interlock_client::host_and_port;
use interlock_core::SignerId;
use interlock_keystores::{KeyPlace, check_threshold};
use interlock_proto::{Identity, Role};
use serde::Deserialize;
use std::collections::BTreeSet;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV4};

/// The usual port of `listen.cosigners`.
pub const COSIGNER_PORT: u16 = 7405;

/// Another signer that has a share of a split key.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CosignerConfig {
    /// The name in its certificate.
    #[serde(deserialize_with = "parsed")]
    pub name: SignerId,
    /// `HOST:PORT` of its `[listen] cosigners`.
    pub address: String,
}

impl SignerConfig {
    /// The other signers of a split key. No further signer may ask for its share.
    pub fn cosigners_of<'a>(&'a self, key: &'a KeyConfig) -> &'a [CosignerConfig] {
        if key.cosigners.is_empty() && is_split(key) { &self.cosigners } else { &key.cosigners }
    }

    /// Compares only their names.
    pub fn has_same_cosigners(&self, one: &KeyConfig, other: &KeyConfig) -> bool {
        let names = |key| self.cosigners_of(key).iter().map(|it| &it.name).collect::<BTreeSet<_>>();
        names(one) == names(other)
    }

    /// Where this signer answers cosigners. `[[key.cosigner]]` has a default, so a chain file is enough.
    pub fn cosigner_listener(&self, key: &KeyConfig) -> Option<SocketAddr> {
        if self.listen.cosigners.is_some() || key.cosigners.is_empty() {
            return self.listen.cosigners;
        }

        if key.cosigners.iter().all(|cosigner| cosigner.address.parse::<SocketAddrV4>().is_ok()) {
            Some((Ipv4Addr::UNSPECIFIED, COSIGNER_PORT).into())
        } else {
            Some((Ipv6Addr::UNSPECIFIED, COSIGNER_PORT).into())
        }
    }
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
    if !is_split(key) {
        return Ok(());
    }
    if config.cosigner_listener(key).is_none() {
        let problem = "give [listen] cosigners = \"0.0.0.0:7405\", where the other signers ask this one";
        return Err(ConfigError::Split { problem: problem.to_owned() });
    }
    check_list(key, config.cosigners_of(key))
}

/// Checks `[[key.cosigner]]`.
pub(super) fn check_own(key: &KeyConfig) -> Result<(), ConfigError> {
    if key.cosigners.is_empty() { Ok(()) } else { check_list(key, &key.cosigners) }
}

fn check_list(key: &KeyConfig, cosigners: &[CosignerConfig]) -> Result<(), ConfigError> {
    let wrong = |problem: String| Err(ConfigError::Split { problem });
    let Some(threshold) = threshold_of(key) else {
        return wrong(format!("key {} is not split: remove its [[key.cosigner]] sections", key.name));
    };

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

    let key = &key.name;
    match check_threshold(threshold, cosigners.len() + 1) {
        Ok(_) => Ok(()),
        Err(error) => wrong(format!("key {key}: {error}: correct `threshold` or the [[cosigner]] sections")),
    }
}
