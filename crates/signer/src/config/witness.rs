//! `[key.witness]`: what a signer does about the signatures of a key that its chain shows.

use super::{ConfigError, KeyConfig, KeyProtocol, NODES_PER_KEY_MAX};
use interlock_witness::address::target_of;
use serde::{Deserialize, Deserializer};
use std::path::PathBuf;

const WAIT_BLOCKS_MAX: usize = 100;

/// Each validator node with an `rpc_address` is watched, also without this section.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct WitnessConfig {
    /// Further nodes of the chain. They see votes that the validator nodes miss.
    #[serde(deserialize_with = "addresses")]
    pub rpc_addresses: Vec<String>,
    pub live_votes: LiveVotes,
    /// Passwords and headers for the watched nodes.
    pub credentials_file: Option<PathBuf>,
    /// `None`: the guard cluster knows the default of this key.
    pub on_foreign: Option<OnForeign>,
    /// A key that was added, unfrozen or restored begins after this many blocks without a signature of it. `None`: it
    /// waits only if the chain has a vote of it without an approval.
    pub wait_blocks: Option<usize>,
    /// The setting of the last validator node. A file of `interlock setup` ends with this section, so a line that a
    /// script appends for that node arrives here. Parsing a key moves it.
    pub rpc_address: Option<String>,
}

/// Which nodes are asked for each vote. The others show a copy a block later, with a fraction of the traffic.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LiveVotes {
    #[default]
    All,
    /// Only the validator nodes.
    Own,
    None,
}

/// The usual error would repeat the value, which can have an API key.
pub(super) fn addresses<'de, D: Deserializer<'de>>(list: D) -> Result<Vec<String>, D::Error> {
    Vec::deserialize(list)
        .map_err(|_| serde::de::Error::custom("write the addresses as a list: [\"https://HOST\"]"))
}

/// What a signature causes that the guard cluster did not allow.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum OnForeign {
    #[default]
    Alarm,
    /// The alarm, and the key is frozen.
    Freeze,
}

/// Gives [`WitnessConfig::rpc_address`] to its node.
pub(super) fn move_rpc_address(key: &mut KeyConfig) -> Result<(), String> {
    let Some(address) = key.witness.as_mut().and_then(|witness| witness.rpc_address.take()) else {
        return Ok(());
    };
    let Some(node) = key.nodes.last_mut().filter(|node| node.rpc_address.is_none()) else {
        return Err(format!(
            "key {}: `rpc_address` in [key.witness] needs a last [[key.node]] without one: use `rpc_addresses` for further nodes",
            key.name
        ));
    };
    node.rpc_address = Some(address);
    Ok(())
}

pub(super) fn check(key: &KeyConfig) -> Result<(), ConfigError> {
    let Some(WitnessConfig { rpc_addresses, wait_blocks, .. }) = &key.witness else { return Ok(()) };
    let wait_blocks = wait_blocks.unwrap_or(0);
    let is_blind = rpc_addresses.is_empty() && key.nodes.iter().all(|node| node.rpc_address.is_none());
    let problem = match rpc_addresses.iter().find_map(|address| target_of(address).err()) {
        _ if key.protocol != KeyProtocol::Cometbft => {
            "it applies only to CometBFT keys: remove it".to_owned()
        }
        Some(problem) => format!("rpc_addresses: {problem}"),
        None if rpc_addresses.len() > NODES_PER_KEY_MAX => {
            format!("give at most {NODES_PER_KEY_MAX} rpc_addresses")
        }
        None if wait_blocks > WAIT_BLOCKS_MAX => {
            format!("wait_blocks is {wait_blocks}: use 0 to {WAIT_BLOCKS_MAX}")
        }
        None if wait_blocks > 0 && is_blind => {
            "wait_blocks needs a node to read: give rpc_addresses".to_owned()
        }
        None => return Ok(()),
    };
    Err(ConfigError::Witness { key: key.name.clone(), problem })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_appended_rpc_address_belongs_to_the_last_node() {
        let key = "name = 'val'\nchain_id = 'c'\nkey_file = 'k'\n";
        let nodes =
            "[[node]]\nname = 'a'\naddress = 'unix:///a'\n[[node]]\nname = 'b'\naddress = 'unix:///b'\n";
        let witness = "[witness]\nwait_blocks = 3\n";
        let rpc = "rpc_address = 'http://127.0.0.1:26657'\n";
        let parse =
            |parts: &[&str]| toml::from_str::<KeyConfig>(&parts.concat()).map(|key| (key.nodes, key.witness));

        assert_eq!(parse(&[key, nodes, witness, rpc]).unwrap(), parse(&[key, nodes, rpc, witness]).unwrap());
        for wrong in [&[key, nodes, rpc, witness, rpc][..], &[key, witness, rpc]] {
            assert!(parse(wrong).unwrap_err().to_string().contains("use `rpc_addresses`"));
        }
    }
}
