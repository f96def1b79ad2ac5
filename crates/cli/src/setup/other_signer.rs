//! `interlock setup --from`: reads chains, validator nodes and the places of private keys from the configuration of
//! another signer.
//!
//! It reports everything that it cannot convert. Its errors never quote the file, because the file may contain
//! passwords.

use crate::error::CliError;
use crate::input_file::wrong;
use crate::setup::args::KeyArg;
use crate::setup::key_stores::{Backend, CosmosKey, Store, Yubihsm};
use interlock_core::ChainId;
use interlock_document::read_text;
use interlock_signer::Address;
use serde::Deserialize;
use std::fmt::Write as _;
use std::path::Path;

/// Far above the size of any signer configuration.
const FILE_BYTES_MAX: u64 = 1024 * 1024;
/// The usual address at which CometBFT nodes wait for their signer. It is used if the file names none.
const USUAL_ADDRESS: &str = "tcp://127.0.0.1:26659";

/// The converted configuration.
pub(crate) struct ConvertedConfig {
    keys: Vec<ConvertedKey>,
    /// Whether signers have shares of a key, and so need each other.
    pub(crate) is_split: bool,
    /// What the operator must still do.
    pub(crate) remarks: Vec<String>,
}

struct ConvertedKey {
    name: String,
    chain_id: String,
    /// The lines that say where the private key is.
    place: String,
    nodes: Vec<String>,
}

/// A chain in the configuration of the other signer.
struct Chain {
    id: String,
    nodes: Vec<String>,
    key: KeyPlace,
}

/// Where the other signer has a key.
enum KeyPlace {
    File(String),
    /// Shards of Horcrux. `threshold` of its `cosigners` sign together.
    Shards {
        directory: String,
        threshold: u16,
        cosigners: usize,
    },
    Store(Store),
    /// In an unsupported device or service, or a key of an unsupported type.
    Elsewhere,
}

/// The fields of `tmkms.toml` that are needed.
#[derive(Deserialize)]
struct Tmkms {
    chain: Vec<ChainName>,
    #[serde(default)]
    validator: Vec<Node>,
    #[serde(default)]
    providers: Providers,
}

#[derive(Deserialize, Default)]
struct Providers {
    #[serde(default)]
    softsign: Vec<Softsign>,
    #[serde(default)]
    yubihsm: Vec<Yubihsm>,
}

#[derive(Deserialize)]
struct Softsign {
    chain_ids: Vec<String>,
    #[serde(default)]
    key_type: String,
    path: String,
}

/// The fields of `kms.yaml` of cosmos/kms that are needed.
#[derive(Deserialize)]
struct CosmosKms {
    chains: Vec<ChainName>,
    #[serde(default)]
    validators: Vec<Node>,
    #[serde(default)]
    keys: Vec<CosmosKey>,
}

#[derive(Deserialize)]
struct ChainName {
    id: String,
}

#[derive(Deserialize)]
struct Node {
    chain_id: String,
    addr: String,
}

/// The fields of `config.yaml` of Horcrux that are needed.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Horcrux {
    #[serde(default)]
    key_dir: Option<String>,
    #[serde(default)]
    sign_mode: String,
    #[serde(default)]
    threshold_mode: ThresholdMode,
    chain_nodes: Vec<HorcruxNode>,
}

#[derive(Deserialize, Default)]
struct ThresholdMode {
    #[serde(default)]
    threshold: u16,
    #[serde(default)]
    cosigners: Vec<serde::de::IgnoredAny>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct HorcruxNode {
    priv_val_addr: String,
}

/// Distinguishes the two YAML files.
#[derive(Deserialize)]
struct YamlFields {
    #[serde(default, rename = "chainNodes")]
    chain_nodes: Option<serde::de::IgnoredAny>,
}

/// Reads the configuration of another signer. `key` names the key of one chain. Horcrux needs it, because its
/// configuration has no chain ID. Its shards are used only if there are as many `signers` as it has cosigners.
pub(crate) fn read(path: &Path, key: Option<&KeyArg>, signers: usize) -> Result<ConvertedConfig, CliError> {
    let text = read_text(path, FILE_BYTES_MAX).map_err(|error| wrong(path, &error))?;
    let chains = if path.extension().is_some_and(|extension| extension.eq_ignore_ascii_case("toml")) {
        tmkms(toml::from_str(&text).map_err(|error| {
            let line = error.span().map(|span| 1 + text[..span.start].matches('\n').count());
            unreadable(path, "tmkms.toml", line)
        })?)
    } else {
        let fields: YamlFields = yaml(path, &text)?;
        if fields.chain_nodes.is_some() {
            let chain_id = key.map(|key| key.chain_id.clone());
            let missing = "the Horcrux configuration has no chain ID: add --key NAME=CHAIN_ID";
            horcrux(yaml(path, &text)?, chain_id.ok_or_else(|| wrong(path, &missing))?)
        } else {
            cosmos_kms(yaml(path, &text)?)
        }
    };
    if let Some(key) = key.filter(|key| chains.iter().all(|chain| chain.id != key.chain_id)) {
        return Err(wrong(path, &format!("it does not contain the chain {} of --key", key.chain_id)));
    }
    let mut converted = ConvertedConfig { keys: Vec::new(), is_split: false, remarks: Vec::new() };
    for chain in chains {
        ChainId::parse(&chain.id).map_err(|error| wrong(path, &error))?;
        let name = key.filter(|key| key.chain_id == chain.id).map(|key| key.name.clone());
        converted.add(chain, name, signers);
    }
    Ok(converted)
}

fn yaml<T: serde::de::DeserializeOwned>(path: &Path, text: &str) -> Result<T, CliError> {
    serde_saphyr::from_str(text).map_err(|error| {
        let line = error.location().and_then(|location| usize::try_from(location.line()).ok());
        unreadable(path, "config.yaml of Horcrux or kms.yaml of cosmos/kms", line)
    })
}

fn unreadable(path: &Path, what: &str, line: Option<usize>) -> CliError {
    let place = line.map(|line| format!(": see line {line}")).unwrap_or_default();
    wrong(path, &format!("it is not a {what}{place}. The name of a tmkms file must end with .toml"))
}

fn tmkms(file: Tmkms) -> Vec<Chain> {
    let key = |id: &String| {
        let mut keys = file.providers.softsign.iter().filter(|key| key.key_type != "account");
        if let Some(key) = keys.find(|key| key.chain_ids.contains(id)) {
            return KeyPlace::File(key.path.clone());
        }
        let store = file.providers.yubihsm.iter().find_map(|device| device.store(id, &plain(id)));
        store.map_or(KeyPlace::Elsewhere, KeyPlace::Store)
    };
    with_nodes(&file.chain, &file.validator, key)
}

fn cosmos_kms(file: CosmosKms) -> Vec<Chain> {
    let place = |id: &String| {
        let key = file.keys.iter().find(|key| key.chain_ids.contains(id))?;
        let is_known = key.algorithm.as_deref().is_none_or(|kind| matches!(kind, "ed25519" | "secp256k1"));
        match (key.backend, &key.key_file) {
            (Backend::File, Some(path)) => is_known.then(|| KeyPlace::File(path.clone())),
            _ => key.store(&plain(id)).map(KeyPlace::Store),
        }
    };
    with_nodes(&file.chains, &file.validators, |id| place(id).unwrap_or(KeyPlace::Elsewhere))
}

fn with_nodes(chains: &[ChainName], nodes: &[Node], key: impl Fn(&String) -> KeyPlace) -> Vec<Chain> {
    let chain = |ChainName { id }: &ChainName| {
        let nodes = nodes.iter().filter(|node| node.chain_id == *id).map(|node| node.addr.clone());
        Chain { id: id.clone(), nodes: nodes.collect(), key: key(id) }
    };
    chains.iter().map(chain).collect()
}

fn horcrux(file: Horcrux, id: String) -> Vec<Chain> {
    let directory = file.key_dir.unwrap_or_else(|| "~/.horcrux".to_owned());
    let key = if file.sign_mode == "single" {
        KeyPlace::File(format!("{directory}/{id}_priv_validator_key.json"))
    } else {
        let ThresholdMode { threshold, cosigners } = file.threshold_mode;
        KeyPlace::Shards { directory, threshold, cosigners: cosigners.len() }
    };
    vec![Chain { nodes: file.chain_nodes.into_iter().map(|node| node.priv_val_addr).collect(), id, key }]
}

impl ConvertedConfig {
    fn add(&mut self, Chain { id, nodes, key }: Chain, name: Option<String>, signers: usize) {
        let plain = plain(&id);
        let key_file = format!("{plain}.key");
        let mut lines = format!("key_file = {}\n", quoted(&key_file));
        let place = format!("/etc/interlock/{key_file} on each signer, with mode 0600");
        match key {
            KeyPlace::File(path) => self.remarks.push(format!("chain {id}: copy {path:?} to {place}")),
            KeyPlace::Shards { directory, cosigners, .. } if cosigners != signers => self.remarks.push(format!(
                "chain {id}: the shards in {directory:?} are not used, because Horcrux has {cosigners} \
                 cosigners, but there are {signers} signers. To keep the key split, give one signer for each \
                 cosigner. Otherwise copy the whole key to {place}; `interlock key-file join` makes it from shards"
            )),
            KeyPlace::Shards { directory, threshold, .. } => {
                let file = format!("{plain}_shard.json");
                lines = format!(
                    "\n# Any {threshold} signers sign together.\n[key.store]\nkind = \"share\"\nfile = {}\nthreshold = {threshold}\n",
                    quoted(&file)
                );
                self.is_split = true;
                let shard = format!("{directory}/{id}_shard.json");
                self.remarks.push(format!(
                    "chain {id}: copy {shard:?} of each cosigner to /etc/interlock/{file} on its own signer, with mode 0600"
                ));
                self.remarks.push(
                    "check the address of each [[cosigner]] in signer.toml, and open port 7405 between the signers"
                        .to_owned(),
                );
            }
            KeyPlace::Store(Store { table, remarks }) => {
                lines = format!("\n[key.store]\n{table}");
                self.remarks.extend(remarks.iter().map(|remark| format!("chain {id}: {remark}")));
            }
            KeyPlace::Elsewhere => {
                self.remarks.push(format!(
                    "chain {id} is not in signer.toml: Interlock cannot use the key store of the old signer. \
                     If you have a backup of the key as a file, add a [[key]] section; otherwise keep the old signer \
                     for this chain"
                ));
                return;
            }
        }
        let mut usable = Vec::new();
        for node in nodes {
            match node.parse::<Address>() {
                Ok(_) => usable.push(node),
                Err(error) => self.remarks.push(format!("chain {id}: a validator node was skipped: {error}")),
            }
        }
        self.keys.push(ConvertedKey {
            name: name.unwrap_or(plain),
            chain_id: id,
            place: lines,
            nodes: usable,
        });
    }

    /// The `[[key]]` sections for one signer. `place` is its index among all `signers`. Each validator node gets only
    /// one signer, because it listens to one only.
    pub(crate) fn sections(&self, signer: &str, place: usize, signers: usize) -> String {
        let mut text = String::new();
        for key in &self.keys {
            let own = key.nodes.iter().skip(place).step_by(signers).map(String::as_str);
            let mut own: Vec<&str> = own.collect();
            // A signer with a share helps the others without a validator node.
            if own.is_empty() && (!self.is_split || key.nodes.is_empty()) {
                own.push(USUAL_ADDRESS);
            }
            let (name, chain_id, place) = (quoted(&key.name), quoted(&key.chain_id), &key.place);
            let _infallible = write!(text, "\n[[key]]\nname = {name}\nchain_id = {chain_id}\n{place}");
            for (number, address) in (1..).zip(own) {
                // Each validator node needs its own name, even if another signer serves it.
                let number = if number == 1 { String::new() } else { number.to_string() };
                let _infallible = write!(
                    text,
                    "\n[[key.node]]\nname = {}\naddress = {}    # its priv_validator_laddr\n",
                    quoted(&format!("node{number}-{signer}")),
                    quoted(address)
                );
            }
        }
        text
    }
}

/// Converts a chain ID to a name for a key and its files.
fn plain(id: &str) -> String {
    let label = |character: char| character.is_ascii_alphanumeric() || "-_.".contains(character);
    id.chars().map(|letter| if label(letter) { letter } else { '-' }).collect()
}

/// Quotes any text for TOML.
pub(crate) fn quoted(text: &str) -> String {
    toml::Value::from(text).to_string()
}
