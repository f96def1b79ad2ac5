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
use serde::de::{DeserializeOwned, IgnoredAny};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

/// Far above the size of any signer configuration.
const FILE_BYTES_MAX: u64 = 1024 * 1024;
/// Of the YAML files, only those of Horcrux have one of these fields.
const HORCRUX_FIELDS: [&str; 4] = ["signMode", "thresholdMode", "chainNodes", "chain-id"];

/// One configuration of any old signer.
#[derive(Default)]
pub(super) struct OldSigner {
    pub(super) chains: Vec<Chain>,
    /// The validator nodes, each with its chain ID if the file names it.
    pub(super) nodes: Vec<(Option<String>, Address)>,
    /// The chain of the other nodes, if the signer is known to have only one.
    pub(super) only_chain: Option<String>,
    pub(super) remarks: Vec<String>,
}

#[derive(Clone, PartialEq)]
pub(super) struct Chain {
    pub(super) id: String,
    pub(super) key: KeyPlace,
}

/// Where the other signer has a key.
#[derive(Clone, PartialEq)]
pub(super) enum KeyPlace {
    File(String),
    /// Shards of Horcrux. `threshold` of its `cosigners` sign together.
    Shards {
        file: String,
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

/// The fields of `config.yaml` of Horcrux that are needed. The names with a hyphen, and the aliases, are of version 2.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Horcrux {
    #[serde(rename = "chain-id")]
    chain_id: Option<String>,
    #[serde(rename = "key-file")]
    key_file: Option<String>,
    key_dir: Option<String>,
    sign_mode: Option<String>,
    #[serde(alias = "cosigner")]
    threshold_mode: Option<ThresholdMode>,
    #[serde(alias = "chain-nodes")]
    chain_nodes: Option<Vec<HorcruxNode>>,
    /// Where horcrux-proxy connects.
    grpc_addr: Option<String>,
    /// Only horcrux-proxy has this.
    listen_addr: Option<String>,
}

#[derive(Deserialize)]
struct ThresholdMode {
    threshold: u16,
    shares: Option<usize>,
    /// Version 2 lists only the other cosigners.
    #[serde(alias = "peers")]
    cosigners: Option<Vec<IgnoredAny>>,
}

#[derive(Deserialize)]
struct HorcruxNode {
    #[serde(rename = "privValAddr", alias = "priv-val-addr")]
    address: String,
}

/// Reads the configuration of another signer. `keys` name the chains of Horcrux 3, whose configuration has no chain ID.
pub(super) fn read(path: &Path, keys: &[KeyArg]) -> Result<OldSigner, CliError> {
    let text = read_text(path, FILE_BYTES_MAX).map_err(|error| wrong(path, &error))?;
    let is_toml = path.extension().is_some_and(|extension| extension.eq_ignore_ascii_case("toml"));
    let file = if is_toml || text.contains("[[chain]]") {
        tmkms(toml::from_str(&text).map_err(|error| {
            let line = error.span().map(|span| 1 + text[..span.start].matches('\n').count());
            unreadable(path, "it is not a valid tmkms.toml", line)
        })?)
    } else {
        let fields: BTreeMap<String, IgnoredAny> =
            yaml(path, &text, "it is not valid YAML; look for a tab, a wrong indent or a repeated field")?;
        if HORCRUX_FIELDS.iter().any(|field| fields.contains_key(*field)) {
            horcrux(yaml(path, &text, "a field of Horcrux is missing, or has a wrong value")?, path, keys)?
        } else {
            cosmos_kms(yaml(
                path,
                &text,
                "it is no tmkms.toml, config.yaml of Horcrux or kms.yaml of cosmos/kms",
            )?)
        }
    };
    for chain in &file.chains {
        ChainId::parse(&chain.id).map_err(|error| wrong(path, &error))?;
    }
    Ok(file)
}

fn yaml<T: DeserializeOwned>(path: &Path, text: &str, problem: &str) -> Result<T, CliError> {
    serde_saphyr::from_str(text).map_err(|error| {
        unreadable(path, problem, error.location().and_then(|location| usize::try_from(location.line()).ok()))
    })
}

fn unreadable(path: &Path, problem: &str, line: Option<usize>) -> CliError {
    let place = line.map(|line| format!(": see line {line}")).unwrap_or_default();
    wrong(path, &format!("{problem}{place}"))
}

fn tmkms(file: Tmkms) -> OldSigner {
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

fn cosmos_kms(file: CosmosKms) -> OldSigner {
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

fn with_nodes(chains: &[ChainName], nodes: &[Node], key: impl Fn(&String) -> KeyPlace) -> OldSigner {
    let chains = chains.iter().map(|ChainName { id }| Chain { id: id.clone(), key: key(id) }).collect();
    let mut signer = OldSigner { chains, ..OldSigner::default() };
    nodes.iter().for_each(|node| signer.add_node(Some(&node.chain_id), &node.addr));
    signer
}

fn horcrux(file: Horcrux, path: &Path, keys: &[KeyArg]) -> Result<OldSigner, CliError> {
    if file.listen_addr.is_some() {
        let problem =
            "it belongs to horcrux-proxy: give the config.yaml of a cosigner, and --node for each sentry";
        return Err(wrong(path, &problem));
    }
    let ids: Vec<&String> = match &file.chain_id {
        Some(id) => vec![id],
        None if !keys.is_empty() => keys.iter().map(|key| &key.chain_id).collect(),
        None => {
            return Err(wrong(
                path,
                &"Horcrux names no chain: add --key NAME=CHAIN_ID for each of its chains",
            ));
        }
    };
    let mut signer =
        OldSigner { chains: ids.iter().map(|id| file.chain(id)).collect(), ..OldSigner::default() };
    for node in file.chain_nodes.iter().flatten() {
        signer.add_node(file.chain_id.as_ref(), &node.address);
    }
    if file.grpc_addr.as_ref().is_some_and(|address| !address.is_empty()) {
        let remark =
            "Horcrux has a grpcAddr: if horcrux-proxy connects there, give each of its sentries with --node";
        signer.remarks.push(remark.to_owned());
    }
    let mut others = chains_beside(path, file.key_dir.as_deref());
    others.retain(|id| !ids.contains(&id));
    signer.remarks.extend(others.iter().map(|id| {
        format!("Horcrux also has a key of chain {id:?}, which stops with Horcrux: to move it, add --key NAME=CHAIN_ID")
    }));
    if let ([id], None, true) = (&ids[..], &file.chain_id, others.is_empty()) {
        signer.only_chain = Some((*id).clone());
        signer.remarks.push("Horcrux does not say the chain of a node: if it has several chains, give --key and --node for each".to_owned());
    }
    Ok(signer)
}

impl Horcrux {
    fn chain(&self, id: &str) -> Chain {
        let is_set = |text: &&str| !text.is_empty();
        let directory = self.key_dir.as_deref().filter(is_set).unwrap_or("~/.horcrux");
        let is_version_2 = self.chain_id.is_some();
        let file = |old_name: &str, name: &str| match self.key_file.as_deref().filter(is_set) {
            Some(file) => file.to_owned(),
            None if is_version_2 => format!("{directory}/{old_name}"),
            None => format!("{directory}/{id}_{name}"),
        };
        let key = match self.threshold_mode.as_ref().filter(|_| self.sign_mode.as_deref() != Some("single")) {
            None => KeyPlace::File(file("priv_validator_key.json", "priv_validator_key.json")),
            Some(ThresholdMode { threshold, shares, cosigners }) => KeyPlace::Shards {
                file: file("share.json", "shard.json"),
                threshold: *threshold,
                cosigners: shares.unwrap_or(cosigners.iter().flatten().count() + usize::from(is_version_2)),
            },
        };
        Chain { id: id.to_owned(), key }
    }
}

/// The chains whose key files are beside a configuration of Horcrux, or in its `keyDir`. It reads only their names.
fn chains_beside(path: &Path, key_dir: Option<&str>) -> BTreeSet<String> {
    let home = interlock_disk::directory_of(path);
    let directories = [home.to_owned(), home.join(key_dir.unwrap_or_default())];
    let chain_of = |entry: std::fs::DirEntry| {
        let name = entry.file_name().into_string().ok()?;
        Some(name.strip_suffix("_shard.json").or(name.strip_suffix("_priv_validator_key.json"))?.to_owned())
    };
    directories.iter().flat_map(std::fs::read_dir).flatten().flatten().filter_map(chain_of).collect()
}

impl OldSigner {
    fn add_node(&mut self, chain_id: Option<&String>, address: &str) {
        match address.parse() {
            Ok(address) => self.nodes.push((chain_id.cloned(), address)),
            Err(error) => self.remarks.push(format!("a validator node was skipped: {error}")),
        }
    }
}

/// Converts a chain ID to a name for a key and its files.
pub(super) fn plain(id: &str) -> String {
    let label = |character: char| character.is_ascii_alphanumeric() || "-_.".contains(character);
    id.chars().map(|letter| if label(letter) { letter } else { '-' }).collect()
}

/// Quotes any text for TOML.
pub(crate) fn quoted(text: &str) -> String {
    toml::Value::from(text).to_string()
}
