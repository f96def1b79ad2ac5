//! The signer's configuration file, parsed into types once.
//!
//! The signer's name is no setting. It comes only from the certificate, so no file can claim the name of another
//! signer.

mod allowed;
mod cosigners;
mod ethereum;
mod generic;
mod listen;
mod taken;
mod tezos;
mod witness;

pub use allowed::{Allowed, Hex, NotHex};
pub use cosigners::{COSIGNER_PORT, CosignerConfig};
pub use ethereum::{BeaconWitnessConfig, EthereumConfig, HttpsConfig};
pub use generic::{GenericConfig, LocalAddress};
pub use interlock_keystores::{
    AwsSecrets as AwsSecretsConfig, AzureSecrets as AzureSecretsConfig, GoogleSecrets as GoogleSecretsConfig,
};
pub use interlock_lease_engine::timing::{Timing, TimingError, Undecided};
pub use listen::{Listen, Metrics};
pub use taken::Taken;
pub use tezos::TezosConfig;
pub use witness::{LiveVotes, OnForeign, WitnessConfig};

use interlock_client::{
    Channels, ChannelsError, GuardEndpoint, LeaderClient, MemberFile, TlsFiles, TlsMaterial,
};
use interlock_core::{ChainId, ChainIdentity, KeyName, NodeName, Region};
use interlock_keystores::{KeyFile, KeyPlace, OctezKey, ProgramKey};
use interlock_lease_engine::GenericKey;
use interlock_privval::Address;
use serde::{Deserialize, Deserializer};
use std::collections::BTreeSet;
use std::fmt::Display;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::str::FromStr;

/// Most keys of one signer process.
pub const KEYS_MAX: usize = 1_000;
pub const NODES_PER_KEY_MAX: usize = 8;
const REGION_BYTES_MAX: usize = Region::BYTES_MAX;

/// `signer.toml`.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SignerConfig {
    /// Directory of the local watermarks. Made by `interlock signer enroll`.
    pub state_dir: PathBuf,
    pub tls: TlsFiles,
    #[serde(rename = "guard")]
    pub guards: Vec<GuardEndpoint>,
    /// The other signers of the split keys that name none themselves.
    #[serde(rename = "cosigner", default)]
    pub cosigners: Vec<CosignerConfig>,
    /// Keys with a lease.
    #[serde(rename = "key", default)]
    pub keys: Vec<KeyConfig>,
    /// Directory with more `[[key]]` sections, in files `*.toml`. With it, SIGHUP reloads the keys.
    pub chain_dir: Option<PathBuf>,
    /// Keys of Ethereum validators. A signer has either these or keys with a lease.
    pub ethereum: Option<EthereumConfig>,
    /// Serves the bakers of Tezos keys.
    pub tezos: Option<TezosConfig>,
    /// Serves the programs of generic keys.
    pub generic: Option<GenericConfig>,
    /// Timing; every field has a default.
    #[serde(default)]
    pub timing: Timing,
    /// Region of this signer. Use the same name as the guard nodes in this region. Leadership moves to the region with
    /// the holders of most leases. Optional.
    pub region: Option<String>,
    /// Where health and metrics are served. By default, they are not served.
    #[serde(default)]
    pub listen: Listen,
    /// Who can read the metrics.
    #[serde(default)]
    pub metrics: Metrics,
}

/// `[[key]]`: one validator key.
#[derive(Debug, Clone, Deserialize)]
#[serde(try_from = "KeyFields")]
pub struct KeyConfig {
    /// Its name in the guard cluster.
    pub name: KeyName,
    pub chain_id: ChainId,
    /// Only for a test network that restarts under its old chain ID.
    pub testnet_run: Option<std::num::NonZeroU32>,
    pub protocol: KeyProtocol,
    /// Where its private key is.
    pub place: KeyPlace,
    /// How to answer its validator nodes if a request was not decided in time.
    pub undecided: Undecided,
    /// Validator nodes to sign for. A signer without any can still help others with its share of a split key.
    pub nodes: Vec<NodeConfig>,
    pub witness: Option<WitnessConfig>,
    /// See [`SignerConfig::cosigners_of`].
    pub cosigners: Vec<CosignerConfig>,
}

/// The fields as they are in the file.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct KeyFields {
    #[serde(deserialize_with = "parsed")]
    name: KeyName,
    #[serde(deserialize_with = "parsed")]
    chain_id: ChainId,
    testnet_run: Option<std::num::NonZeroU32>,
    #[serde(default)]
    protocol: KeyProtocol,
    key_file: Option<PathBuf>,
    store: Option<KeyPlace>,
    public_key: Option<GenericKey>,
    #[serde(default)]
    undecided: Undecided,
    #[serde(rename = "node", default)]
    nodes: Vec<NodeConfig>,
    witness: Option<WitnessConfig>,
    #[serde(rename = "cosigner", default)]
    cosigners: Vec<CosignerConfig>,
}

/// How the validator nodes of a key request signatures.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum KeyProtocol {
    /// The signer dials each node.
    #[default]
    Cometbft,
    /// Bakers send requests to the address in `[tezos]`.
    Tezos,
    /// A program keeps the key. It asks for permits at the address in `[generic]`, or through the library.
    Generic,
}

impl TryFrom<KeyFields> for KeyConfig {
    type Error = String;

    fn try_from(fields: KeyFields) -> Result<Self, String> {
        let KeyFields { name, chain_id, testnet_run, protocol, undecided, nodes, witness, .. } = fields;
        let KeyFields { key_file, store, public_key, cosigners, .. } = fields;
        let is_generic = protocol == KeyProtocol::Generic;
        if is_generic != public_key.is_some() {
            return Err(format!("key {name}: give `public_key` together with protocol = \"generic\""));
        }
        let has_others = key_file.is_some() || store.is_some() || undecided != Undecided::default();
        if is_generic && (has_others || !nodes.is_empty()) {
            return Err(format!(
                "key {name} stays in its program: remove `key_file`, `undecided`, [key.store] and [[key.node]]"
            ));
        }
        let in_program = public_key.map(|GenericKey(key)| KeyPlace::Program(ProgramKey(key)));
        let place = match (key_file, store.or(in_program)) {
            (Some(path), None) if protocol == KeyProtocol::Tezos => KeyPlace::Octez(OctezKey::of_file(path)),
            (Some(path), None) => KeyPlace::File(KeyFile(path)),
            (None, Some(place)) => place,
            (None, None) => {
                return Err(format!("key {name} has no private key: give `key_file`, or [key.store]"));
            }
            (Some(_), Some(_)) => {
                return Err(format!("key {name} has both `key_file` and [key.store]: remove one of them"));
            }
        };
        let mut key =
            Self { name, chain_id, testnet_run, protocol, place, undecided, nodes, witness, cosigners };
        witness::move_rpc_address(&mut key)?;
        if testnet_run.is_some() && (protocol != KeyProtocol::Cometbft || cosigners::is_split(&key)) {
            return Err(format!(
                "key {}: `testnet_run` is only for CometBFT keys that are not split",
                key.name
            ));
        }
        Ok(key)
    }
}

impl KeyConfig {
    pub fn resolve_paths(&mut self, directory: &Path) {
        self.place.resolve_paths(directory);
        for file in self.witness.iter_mut().filter_map(|witness| witness.credentials_file.as_mut()) {
            *file = interlock_host::credentials::resolve(directory, file);
        }
    }

    /// Checks this section alone, without its files.
    pub fn check(&self) -> Result<(), ConfigError> {
        witness::check(self)?;
        cosigners::check_own(self)?;
        match self.protocol {
            KeyProtocol::Cometbft => check_nodes(self),
            KeyProtocol::Tezos => tezos::check_key(self),
            KeyProtocol::Generic => Ok(()),
        }
    }

    pub(crate) fn chain(&self) -> ChainIdentity {
        let chain_id = self.chain_id.clone();
        match (self.protocol, self.testnet_run) {
            (KeyProtocol::Cometbft, None) => ChainIdentity::Cometbft(chain_id),
            (KeyProtocol::Cometbft, Some(run)) => ChainIdentity::Testnet { chain_id, run },
            (KeyProtocol::Tezos, _) => ChainIdentity::Tezos(chain_id),
            (KeyProtocol::Generic, _) => ChainIdentity::Generic(chain_id),
        }
    }

    /// The key file, for a key that has one.
    pub fn key_file(&self) -> Option<&Path> {
        match &self.place {
            KeyPlace::File(KeyFile(path)) => Some(path),
            _ => None,
        }
    }
}

/// `[[key.node]]`: one validator node, which the signer dials.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NodeConfig {
    /// The lock rule tells nodes apart by this name. So each node needs its own name, across all signers.
    #[serde(deserialize_with = "parsed")]
    pub name: NodeName,
    /// Its `priv_validator_laddr`.
    #[serde(deserialize_with = "parsed")]
    pub address: Address,
    /// Its RPC address, `http://HOST:PORT` or `https://HOST`. The signer asks there whether the node has caught up with
    /// its chain, and watches the signatures of the key. Without this setting, it does not ask.
    #[serde(default)]
    pub rpc_address: Option<String>,
}

/// Why a configuration is refused although each field is well formed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ConfigError {
    #[error("{count} keys are configured: give 1 to {KEYS_MAX} [[key]] sections")]
    KeyCount { count: usize },
    #[error("key {key} has {count} nodes: give 1 to {NODES_PER_KEY_MAX} [[key.node]] sections")]
    NodeCount { key: KeyName, count: usize },
    #[error("key {key} is configured twice")]
    DuplicateKey { key: KeyName },
    /// Two nodes with one name: the lock rule could not tell them apart.
    #[error("key {key} has two nodes named {node}: give each validator node its own name")]
    DuplicateNode { key: KeyName, node: NodeName },
    /// Two keys have the same node. A node assumes that any signer that connects has the key of its validator.
    #[error("keys {key} and {other} both have a node at {address}: a validator node has only one key")]
    SharedNode { key: KeyName, other: KeyName, address: Address },
    #[error("region {found:?}: use 1 to {REGION_BYTES_MAX} letters, digits, '-', '_' and '.'")]
    Region { found: String },
    /// The RPC address of a node is invalid. It is not shown, because its path or query can have a secret.
    #[error("key {key}, node {node}: rpc_address: {problem}")]
    RpcAddress { key: KeyName, node: NodeName, problem: String },
    #[error("split keys: {problem}")]
    Split { problem: String },
    /// Metrics and their token would cross the network without encryption.
    #[error(
        "listen.http is {address}, which other machines can reach without encryption: use a loopback address, or set listen.plain_http = true"
    )]
    PlainHttp { address: SocketAddr },
    /// The `[ethereum]` section is wrong, or does not fit the command.
    #[error("[ethereum]: {problem}")]
    Ethereum { problem: String },
    /// The `[tezos]` section is wrong, or does not fit the keys.
    #[error("[tezos]: {problem}")]
    Tezos { problem: String },
    #[error("key {key}: {problem}")]
    TezosKey { key: KeyName, problem: String },
    /// The `[generic]` section is wrong, or does not fit the keys.
    #[error("[generic]: {problem}")]
    Generic { problem: &'static str },
    #[error("key {key}: [key.witness]: {problem}")]
    Witness { key: KeyName, problem: String },
    #[error(transparent)]
    Timing(#[from] TimingError),
}

impl SignerConfig {
    /// Finds the guard cluster for a command that pins it, or checks the pin.
    pub(crate) fn find_guards(&self, tls: &TlsMaterial) -> Result<LeaderClient, ChannelsError> {
        let members = MemberFile::read_only(&self.state_dir);
        Ok(LeaderClient::new(Channels::new(&self.guards, tls)?.following(None, Some(members))))
    }

    /// Resolves relative paths from `directory`, the directory of the configuration file.
    pub fn resolve_paths(&mut self, directory: &Path) {
        self.state_dir = directory.join(&self.state_dir);
        self.tls = self.tls.relative_to(directory);
        for key in &mut self.keys {
            key.resolve_paths(directory);
        }
        if let Some(ethereum) = &mut self.ethereum {
            ethereum.resolve_paths(directory);
        }
        if let Some(tezos) = &mut self.tezos {
            tezos.resolve_paths(directory);
        }
        if let Some(GenericConfig { listen: LocalAddress::Unix(path) }) = &mut self.generic {
            *path = directory.join(&*path);
        }
        if let Some(token_file) = &mut self.metrics.token_file {
            *token_file = directory.join(&*token_file);
        }
    }

    /// Checks what parsing does not check. [`crate::Signer::start`] and [`crate::enroll()`] do this themselves.
    pub fn check(&self) -> Result<(), ConfigError> {
        if self.ethereum.is_some() {
            let problem = "this command needs [[key]] sections".to_owned();
            return Err(ConfigError::Ethereum { problem });
        }
        self.check_key_count()?;
        let mut taken = Taken::default();
        for key in &self.keys {
            self.check_key(key)?;
            taken.add(key)?;
        }
        tezos::check_used(self)?;
        self.check_process()
    }

    pub fn check_key_count(&self) -> Result<(), ConfigError> {
        match self.keys.len() {
            1..=KEYS_MAX => Ok(()),
            count => Err(ConfigError::KeyCount { count }),
        }
    }

    /// Checks one key, and the sections that it needs.
    pub fn check_key(&self, key: &KeyConfig) -> Result<(), ConfigError> {
        key.check()?;
        if key.protocol == KeyProtocol::Tezos {
            self.baker_section()?.check()?;
        }
        cosigners::check_key(self, key)
    }

    /// Checks the settings that every signer has, and that no section lacks its keys.
    pub(crate) fn check_process(&self) -> Result<(), ConfigError> {
        cosigners::check_used(self)?;
        generic::check(self)?;
        self.check_shared()
    }

    /// Checks the settings without which no key starts.
    pub fn check_shared(&self) -> Result<(), ConfigError> {
        check_region(self.region.as_deref())?;
        self.listen.check()?;
        Ok(self.timing.check()?)
    }
}

fn check_region(region: Option<&str>) -> Result<(), ConfigError> {
    match region.filter(|region| Region::parse(region).is_err()) {
        Some(found) => Err(ConfigError::Region { found: found.to_owned() }),
        None => Ok(()),
    }
}

fn check_nodes(key: &KeyConfig) -> Result<(), ConfigError> {
    let nodes_min = if cosigners::is_split(key) { 0 } else { 1 };
    if !(nodes_min..=NODES_PER_KEY_MAX).contains(&key.nodes.len()) {
        return Err(ConfigError::NodeCount { key: key.name.clone(), count: key.nodes.len() });
    }
    for node in &key.nodes {
        if let Some(address) = &node.rpc_address {
            interlock_witness::address::target_of(address).map_err(|problem| {
                let (key, node) = (key.name.clone(), node.name.clone());
                ConfigError::RpcAddress { key, node, problem }
            })?;
        }
    }
    let mut names = BTreeSet::new();
    match key.nodes.iter().find(|node| !names.insert(&node.name)) {
        Some(node) => Err(ConfigError::DuplicateNode { key: key.name.clone(), node: node.name.clone() }),
        None => Ok(()),
    }
}

fn parsed<'de, D: Deserializer<'de>, T: FromStr<Err: Display>>(deserializer: D) -> Result<T, D::Error> {
    String::deserialize(deserializer)?.parse().map_err(serde::de::Error::custom)
}

#[cfg(test)]
mod ethereum_tests;
#[cfg(test)]
mod limits_tests;

#[cfg(test)]
mod tests {
    use super::*;

    const GOOD: &str = r#"
        state_dir = "state"
        [tls]
        ca = "ca.pem"
        cert = "/pki/alpha.pem"
        key = "alpha.key"
        [[guard]]
        id = 1
        address = "127.0.0.1:7401"
        [[key]]
        name = "val"
        chain_id = "chain-1"
        key_file = "priv_validator_key.json"
        [[key.node]]
        name = "node-a"
        address = "tcp://127.0.0.1:26659"
        [[key.node]]
        name = "node-b"
        address = "unix:///run/node-b.sock"
    "#;

    fn parse(text: &str) -> Result<SignerConfig, String> {
        toml::from_str(text).map_err(|error| error.to_string())
    }

    #[test]
    fn the_documented_file_is_read() {
        let mut config = parse(GOOD).unwrap();
        assert_eq!(config.check(), Ok(()));
        assert_eq!(config.timing, Timing::default());
        assert_eq!(config.listen.http, None, "nothing is served unless it is asked for");
        config.resolve_paths(Path::new("/etc/interlock"));
        assert_eq!(config.state_dir, Path::new("/etc/interlock/state"));
        assert_eq!(config.tls.cert, Path::new("/pki/alpha.pem"));
        let key_file = config.keys[0].key_file().unwrap();
        assert_eq!(key_file, Path::new("/etc/interlock/priv_validator_key.json"));
    }

    #[test]
    fn a_key_is_in_one_place() {
        let key_file = "key_file = \"priv_validator_key.json\"";
        let store =
            "[key.store]\nkind = 'pkcs11'\nmodule = 'm'\nkey_label = 'k'\nslot = 1\npin_file = \"mood\"";
        let (before, after) = GOOD.split_once("[[key.node]]").unwrap();
        let with = |from: &str, store: &str| {
            parse(&format!("{}{store}\n[[key.node]]{after}", before.replace(from, "")))
        };
        let config = with(key_file, store).unwrap();
        assert_eq!((config.check(), config.keys[0].key_file()), (Ok(()), None));
        for (from, store, expected) in [
            (key_file, "", "give `key_file`, or [key.store]"),
            ("", store, "key val has both"),
            (key_file, &store.replace("slot", "slto"), "`slto`"),
            (key_file, &store.replace("pkcs11", "pkcs99"), "`pkcs99`"),
        ] {
            let error = with(from, store).unwrap_err();
            assert!(error.contains(expected), "{error}");
        }
    }

    #[test]
    fn a_malformed_or_unknown_field_is_named() {
        for (from, to, expected) in [
            ("state_dir", "statedir", "statedir"),
            ("chain_id", "chain", "`chain`"),
            ("name = \"val\"", "name = \"v l\"", "key name contains ' '"),
            ("tcp://127.0.0.1:26659", "127.0.0.1:26659", "no supported scheme"),
            ("[tls]", "[timing]\nhold = 3\n[tls]", "`hold`"),
        ] {
            let error = parse(&GOOD.replace(from, to)).unwrap_err();
            assert!(error.contains(expected), "{error}");
        }
    }

    #[test]
    fn contradictions_are_refused() {
        let refused = |from: &str, to: &str| parse(&GOOD.replace(from, to)).unwrap().check().unwrap_err();
        assert!(matches!(refused("node-b\"", "node-a\""), ConfigError::DuplicateNode { .. }));
        let rpc = refused("name = \"node-a\"", "name = \"node-a\"\nrpc_address = \"node:26657\"");
        assert!(rpc.to_string().contains("node-a") && rpc.to_string().contains("http://"), "{rpc}");
        let with_password = "name = \"node-a\"\nrpc_address = \"http://monitor:secret@127.0.0.1:26657\"";
        let password = refused("name = \"node-a\"", with_password).to_string();
        assert!(password.contains("credentials_file") && !password.contains("secret"), "{password}");
        let timing = |line: &str| refused("[tls]", &format!("[timing]\n{line}\n[tls]"));
        assert!(matches!(
            timing("redial_ms = 501"),
            ConfigError::Timing(TimingError { field: "redial_ms", .. })
        ));
        assert!(matches!(
            timing("hold_ms = 1001"),
            ConfigError::Timing(TimingError { field: "hold_ms", max: 1_000, .. })
        ));
        assert!(matches!(timing("probe_timeout_ms = 0"), ConfigError::Timing(TimingError { min: 50, .. })));
        assert!(matches!(
            timing("answer_deadline_ms = 4001"),
            ConfigError::Timing(TimingError { max: 4_000, .. })
        ));

        let listen = |line: &str| refused("[tls]", &format!("[listen]\n{line}\n[tls]"));
        assert!(matches!(listen("http = '0.0.0.0:7404'"), ConfigError::PlainHttp { .. }));

        let region = |name: &str| refused("state_dir", &format!("region = {name:?}\nstate_dir"));
        assert!(matches!(region("eu west"), ConfigError::Region { .. }));
        assert!(matches!(region(""), ConfigError::Region { .. }));

        let mut twice = parse(GOOD).unwrap();
        twice.keys.push(twice.keys[0].clone());
        assert!(matches!(twice.check(), Err(ConfigError::DuplicateKey { .. })));
        twice.keys[1].name = "other".parse().unwrap();
        assert!(matches!(twice.check(), Err(ConfigError::SharedNode { .. })));
        twice.keys.clear();
        assert!(matches!(twice.check(), Err(ConfigError::KeyCount { count: 0 })));
    }
}
