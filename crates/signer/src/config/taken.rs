//! What two `[[key]]` sections of one signer cannot share.

use super::{ConfigError, KeyConfig};
use interlock_core::KeyName;
use std::collections::{BTreeMap, BTreeSet};

/// The names of keys, and the addresses of their validator nodes.
#[derive(Debug, Default)]
pub struct Taken<'a> {
    names: BTreeSet<&'a KeyName>,
    nodes: BTreeMap<String, &'a KeyName>,
}

impl<'a> Taken<'a> {
    pub fn check(&self, section: &KeyConfig) -> Result<(), ConfigError> {
        let key = section.name.clone();
        if self.names.contains(&key) {
            return Err(ConfigError::DuplicateKey { key });
        }
        for node in &section.nodes {
            if let Some(&other) = self.nodes.get(&node.address.to_string()) {
                return Err(ConfigError::SharedNode {
                    key,
                    other: other.clone(),
                    address: node.address.clone(),
                });
            }
        }
        Ok(())
    }

    /// After an error, nothing is added.
    pub fn add(&mut self, section: &'a KeyConfig) -> Result<(), ConfigError> {
        self.check(section)?;
        self.names.insert(&section.name);
        self.nodes.extend(section.nodes.iter().map(|node| (node.address.to_string(), &section.name)));
        Ok(())
    }
}
