//! `[ethereum]` of `signer.toml`: keys of Ethereum validators, and the server for their clients.

use crate::config::{Allowed, ConfigError, Hex, NODES_PER_KEY_MAX, OnForeign, SignerConfig};
use interlock_core::Digest;
use interlock_keystores::{
    AwsSecrets, AzureSecrets, CloudSecrets, CloudStore, GoogleSecrets, KeyFolder, Passwords,
};
use interlock_messages::ethereum::{EthereumEpoch, Network, PUBLIC_KEY_BYTES};
use interlock_witness::address::target_of;
use serde::Deserialize;
use std::collections::BTreeSet;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};

/// Longest `yield_ms`. After it, a request must have enough time left for a change of leader.
const YIELD_MAX_MS: u64 = 1_000;
/// Longest `wait_epochs`: more than an hour on mainnet.
const WAIT_EPOCHS_MAX: u64 = 10;
/// Far above any network's configuration.
const NETWORK_BYTES_MAX: u64 = 1024 * 1024;

/// `[ethereum]`.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct EthereumConfig {
    /// The network of the keys: a name, or the path of a `config.yaml`.
    pub network: String,
    /// Chain identity of a network without a name, 64 hex digits.
    pub genesis_validators_root: Option<String>,
    /// First epoch of the Gloas fork; absent: the network's table or file has it.
    pub gloas_epoch: Option<u64>,
    /// Address of the server for validator clients.
    pub listen: SocketAddr,
    /// Accepted values of the header `Host`; `*`: all.
    pub allowed_hosts: Vec<String>,
    /// Accepted values of the header `Origin`; `*`: all.
    pub allowed_origins: Vec<String>,
    /// Folder with key configuration files of Web3Signer.
    pub key_configurations: Option<PathBuf>,
    /// Folder with keystores.
    pub keystores: Option<PathBuf>,
    /// Their passwords: a folder with a file for each, or one file for all.
    pub passwords: Option<PathBuf>,
    /// Data folder of Lighthouse or Nimbus.
    pub validator_client: Option<PathBuf>,
    /// Keys in AWS Secrets Manager.
    pub aws_secrets: Option<AwsSecrets>,
    /// Keys in Google Secret Manager.
    pub google_secrets: Option<GoogleSecrets>,
    /// Keys in Azure Key Vault.
    pub azure_secrets: Option<AzureSecrets>,
    /// Whether clients may list, add and remove keystores.
    pub key_manager: bool,
    /// Values of the header `Host` under which other machines may read metrics without a token; `*`: all.
    pub metrics_hosts: Vec<String>,
    /// This signer asks the guard cluster this much later than other signers.
    pub yield_ms: u64,
    /// A connection without a request is closed after this time.
    pub idle_timeout_s: u64,
    /// Serves HTTPS; absent: plain HTTP.
    pub https: Option<HttpsConfig>,
    /// Looks for copies of the keys; absent: no beacon node is asked.
    pub witness: Option<BeaconWitnessConfig>,
    /// The public keys that may exit. Absent: none, unless there are `exit_clients`.
    pub voluntary_exits: Option<Allowed<PUBLIC_KEY_BYTES>>,
    /// The only clients that get a voluntary exit, in the form of `known_clients`.
    pub exit_clients: Option<PathBuf>,
    /// The withdrawal credentials that a deposit may have.
    pub deposits: Allowed<32>,
    /// The fee recipients of each key that `fee_recipients_file` lacks. Absent: none with that file, else any.
    pub fee_recipients: Option<Allowed<20>>,
    /// Each line has a public key and its fee recipients.
    pub fee_recipients_file: Option<PathBuf>,
}

/// `[ethereum.witness]`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct BeaconWitnessConfig {
    #[serde(deserialize_with = "super::witness::addresses")]
    pub beacon_nodes: Vec<String>,
    /// `None`: a copy freezes its key if two nodes show it, and a slashing only raises the alarm.
    pub on_foreign: Option<OnForeign>,
    /// A key that was added, unfrozen or restored begins when it was not live for this many epochs. `None`: it waits
    /// only if it was live without an approval.
    pub wait_epochs: Option<u64>,
    /// Whether the duties are read for reports. `None`: they are.
    pub uptime: Option<bool>,
}

impl BeaconWitnessConfig {
    fn check(&self) -> Result<(), String> {
        let nodes = self.beacon_nodes.iter().map(|url| target_of(url).map(|node| node.authority()));
        let nodes: BTreeSet<_> =
            nodes.collect::<Result<_, _>>().map_err(|it| format!("beacon_nodes: {it}"))?;
        if nodes.len() != self.beacon_nodes.len() || !(1..=NODES_PER_KEY_MAX).contains(&nodes.len()) {
            return Err(format!(
                "beacon_nodes: give 1 to {NODES_PER_KEY_MAX} addresses, each with its own host or port"
            ));
        }
        if self.on_foreign == Some(OnForeign::Freeze) && nodes.len() < 2 {
            return Err(
                "a freeze needs two beacon_nodes, because one can lie: add one, or use \"alarm\"".to_owned()
            );
        }
        if let Some(epochs) = self.wait_epochs.filter(|epochs| *epochs > WAIT_EPOCHS_MAX) {
            return Err(format!("wait_epochs is {epochs}: use 0 to {WAIT_EPOCHS_MAX}"));
        }
        Ok(())
    }
}

/// `[ethereum.https]`.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct HttpsConfig {
    /// Certificate of this server, PEM.
    pub cert: PathBuf,
    /// Its private key, PEM; may be the same file.
    pub key: PathBuf,
    /// Fingerprints of accepted client certificates, in the form of Web3Signer.
    pub known_clients: Option<PathBuf>,
    /// PEM file with CAs. Clients with a certificate from one of them are accepted.
    pub client_ca: Option<PathBuf>,
    /// Accepts clients without a certificate.
    #[serde(default)]
    pub any_client: bool,
}

impl Default for EthereumConfig {
    fn default() -> Self {
        Self {
            network: "mainnet".to_owned(),
            genesis_validators_root: None,
            gloas_epoch: None,
            listen: SocketAddr::from((Ipv4Addr::LOCALHOST, 9000)),
            allowed_hosts: vec!["localhost".to_owned(), "127.0.0.1".to_owned()],
            allowed_origins: Vec::new(),
            key_configurations: None,
            keystores: None,
            passwords: None,
            validator_client: None,
            aws_secrets: None,
            google_secrets: None,
            azure_secrets: None,
            key_manager: false,
            metrics_hosts: Vec::new(),
            yield_ms: 0,
            idle_timeout_s: 30,
            https: None,
            witness: None,
            voluntary_exits: None,
            exit_clients: None,
            deposits: Allowed::None,
            fee_recipients: None,
            fee_recipients_file: None,
        }
    }
}

fn wrong(problem: impl Into<String>) -> ConfigError {
    ConfigError::Ethereum { problem: problem.into() }
}

impl SignerConfig {
    /// Checks a configuration with `[ethereum]`. [`crate::EthereumSigner::start`] and [`crate::enroll_ethereum`] do
    /// this themselves.
    pub fn check_ethereum(&self) -> Result<&EthereumConfig, ConfigError> {
        let ethereum = self.ethereum.as_ref().ok_or_else(|| wrong("this section is absent"))?;
        if !self.keys.is_empty() {
            return Err(wrong(
                "use either this section or [[key]]; for both, run two signers with different state_dir",
            ));
        }
        ethereum.check()?;
        self.check_process()?;
        Ok(ethereum)
    }
}

impl EthereumConfig {
    fn check(&self) -> Result<(), ConfigError> {
        self.network()?;
        if self.folders()?.is_empty() {
            return Err(wrong(
                "no keys: give key_configurations, keystores with passwords, validator_client, or a section for keys in a cloud",
            ));
        }
        if self.key_manager && self.key_configurations.is_none() {
            return Err(wrong("key_manager needs key_configurations, the directory for new keys"));
        }
        if self.yield_ms > YIELD_MAX_MS {
            return Err(wrong(format!("yield_ms is {}: use 0 to {YIELD_MAX_MS}", self.yield_ms)));
        }
        if self.idle_timeout_s == 0 {
            return Err(wrong("idle_timeout_s is 0: give 1 or more"));
        }
        self.check_exit_clients()?;
        self.check_witness()?;
        self.https.iter().try_for_each(HttpsConfig::check).map_err(wrong)
    }

    pub fn check_exit_clients(&self) -> Result<(), ConfigError> {
        if self.exit_clients.is_some() && self.https.as_ref().is_none_or(|https| https.any_client) {
            return Err(wrong(
                "exit_clients needs https with known_clients or client_ca, to tell the clients apart",
            ));
        }
        Ok(())
    }

    pub(crate) fn check_witness(&self) -> Result<(), ConfigError> {
        self.witness.iter().try_for_each(BeaconWitnessConfig::check).map_err(wrong)
    }

    pub(crate) fn resolve_paths(&mut self, directory: &Path) {
        let folders = [&mut self.key_configurations, &mut self.keystores, &mut self.passwords];
        let others = [&mut self.validator_client, &mut self.exit_clients, &mut self.fee_recipients_file];
        for path in folders.into_iter().chain(others).flatten() {
            *path = directory.join(&*path);
        }
        let aws = self.aws_secrets.iter_mut().map(|aws| &mut aws.credentials_file);
        let google = self.google_secrets.iter_mut().map(|google| &mut google.credentials_file);
        let azure = self.azure_secrets.iter_mut();
        let azure =
            azure.flat_map(|it| [&mut it.client_secret_file, &mut it.federated_token_file, &mut it.ca_file]);
        for path in aws.chain(google).chain(azure).flatten() {
            *path = interlock_host::credentials::resolve(directory, path);
        }
        if Network::named(&self.network).is_none() {
            self.network = directory.join(&self.network).to_string_lossy().into_owned();
        }
        if let Some(https) = &mut self.https {
            https.resolve_paths(directory);
        }
    }

    /// The network, with the configured epoch of its fork.
    pub(crate) fn network(&self) -> Result<Network, ConfigError> {
        let network = self.named_network()?;
        Ok(match self.gloas_epoch {
            Some(epoch) => network.with_gloas_epoch(EthereumEpoch(epoch)),
            None => network,
        })
    }

    /// Finds the network by its name, or reads it from a file.
    fn named_network(&self) -> Result<Network, ConfigError> {
        if let Some(network) = Network::named(&self.network) {
            return Ok(network);
        }
        let names = || Network::built_in_names().collect::<Vec<_>>().join(", ");
        let text =
            interlock_document::read_text(Path::new(&self.network), NETWORK_BYTES_MAX).map_err(|error| {
                wrong(format!(
                    "network: {} is not {} and not a readable file: {error}",
                    self.network,
                    names()
                ))
            })?;
        let root = self.genesis_validators_root.as_deref().ok_or_else(|| {
            wrong("a network from a file needs genesis_validators_root, which `/eth/v1/beacon/genesis` of a beacon node shows")
        })?;
        let Hex(bytes) = root.parse().map_err(|_| wrong("genesis_validators_root is not 64 hex digits"))?;
        Network::from_config(&text, Digest(bytes))
            .map_err(|error| wrong(format!("{}: {error}", self.network)))
    }

    /// Where the keys are.
    pub(crate) fn folders(&self) -> Result<Vec<KeyFolder>, ConfigError> {
        let keystores = match (&self.keystores, &self.passwords) {
            (Some(folder), Some(passwords)) => {
                let path = passwords.clone();
                let passwords =
                    if passwords.is_dir() { Passwords::Folder(path) } else { Passwords::File(path) };
                Some(KeyFolder::Keystores { folder: folder.clone(), passwords })
            }
            (None, None) => None,
            _ => return Err(wrong("use keystores and passwords together")),
        };
        let configurations = self.key_configurations.clone().map(KeyFolder::Configurations);
        let of_client = self.validator_client.clone().map(KeyFolder::ValidatorClient);
        let mut folders: Vec<_> = [configurations, keystores, of_client].into_iter().flatten().collect();
        let aws = self.aws_secrets.clone().map(CloudStore::Aws);
        let google = self.google_secrets.clone().map(CloudStore::Google);
        for store in [aws, google, self.azure_secrets.clone().map(CloudStore::Azure)].into_iter().flatten() {
            store.check().map_err(wrong)?;
            folders.push(KeyFolder::Cloud(CloudSecrets { store, name: None }));
        }
        Ok(folders)
    }
}

impl HttpsConfig {
    pub(super) fn resolve_paths(&mut self, directory: &Path) {
        let lists = self.known_clients.iter_mut().chain(&mut self.client_ca);
        for path in [&mut self.cert, &mut self.key].into_iter().chain(lists) {
            *path = directory.join(&*path);
        }
    }

    /// The settings must have either `any_client` or the accepted certificates.
    pub(super) fn check(&self) -> Result<(), &'static str> {
        match (self.known_clients.is_some() || self.client_ca.is_some(), self.any_client) {
            (false, false) => Err("https needs known_clients, client_ca or any_client = true"),
            (true, true) => Err("any_client = true contradicts known_clients and client_ca: use one of them"),
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn problem(change: impl FnOnce(&mut EthereumConfig)) -> String {
        let mut config =
            EthereumConfig { key_configurations: Some("keys".into()), ..EthereumConfig::default() };
        assert_eq!(config.check(), Ok(()));
        change(&mut config);
        config.check().unwrap_err().to_string()
    }

    #[test]
    fn what_does_not_fit_together_is_named_with_the_remedy() {
        assert!(problem(|config| config.network = "no-net".to_owned()).contains("mainnet, hoodi"));
        assert!(problem(|config| config.key_configurations = None).contains("no keys"));
        assert!(problem(|config| config.keystores = Some("k".into())).contains("passwords"));
        assert!(problem(|config| config.yield_ms = 1_001).contains("0 to 1000"));
        let https = HttpsConfig {
            cert: "c".into(),
            key: "k".into(),
            known_clients: None,
            client_ca: None,
            any_client: false,
        };
        assert!(problem(|config| config.https = Some(https.clone())).contains("any_client"));
        let both = HttpsConfig { known_clients: Some("f".into()), any_client: true, ..https };
        assert!(problem(|config| config.https = Some(both)).contains("contradicts"));
        for (witness, remedy) in [
            ("", "give 1 to 8"),
            ("beacon_nodes = ['node:5052']", "use http://"),
            ("beacon_nodes = ['http://node:5052', 'http://node:5052/']", "its own host"),
            ("beacon_nodes = ['http://node:5052']\non_foreign = 'freeze'", "two beacon_nodes"),
            ("beacon_nodes = ['http://node:5052']\nwait_epochs = 11", "0 to 10"),
        ] {
            let problem = problem(|config| config.witness = Some(toml::from_str(witness).unwrap()));
            assert!(problem.contains(remedy), "{problem}");
        }
        let without_folder = |config: &mut EthereumConfig| {
            config.validator_client = config.key_configurations.take();
            config.key_manager = true;
        };
        assert!(problem(without_folder).contains("key_configurations"));
        let file = tempfile::NamedTempFile::new().unwrap();
        assert!(
            problem(|config| config.network = file.path().display().to_string())
                .contains("genesis_validators_root")
        );
    }
}
