//! `interlock setup --from`: reads chains, validator nodes and the places of private keys from the configuration of
//! another signer.
//!
//! It reports everything that it cannot convert. Its errors never quote the file, because the file may contain
//! passwords.

use crate::base::error::CliError;
use crate::base::input_file::{FILE_BYTES_MAX, wrong};
use crate::fleet::setup::args::{Listing, SetupArgs};
use crate::fleet::setup::argument;
use crate::fleet::setup::key_stores::{Backend, CosmosKey, Store, Yubihsm};
use interlock_core::ChainId;
use interlock_document::{self as document, quoted_or_not, read_text};
use serde::Deserialize;
use serde::de::{DeserializeOwned, IgnoredAny};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

/// Of the YAML files, only those of Horcrux have one of these fields.
const HORCRUX_FIELDS: [&str; 4] = ["signMode", "thresholdMode", "chainNodes", "chain-id"];
/// The key file of a validator node.
pub(super) const NODE_KEY_FILE: &str = "priv_validator_key.json";

/// What signed until now, whichever program it is.
#[derive(Default)]
pub(super) struct OldSigner {
    pub(super) chains: Vec<Chain>,
    pub(super) nodes: Vec<Listing>,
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
        threshold: usize,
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
}

#[derive(Deserialize)]
struct ThresholdMode {
    #[serde(deserialize_with = "quoted_or_not")]
    threshold: usize,
    #[serde(default, deserialize_with = "quoted_or_not")]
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

/// Reads the files of `--from`. Files with the same chains belong to one signer each, in order. Without files, each
/// `--key` is in the key file of its validator node.
pub(super) fn read_all(args: &SetupArgs, signers: usize) -> Result<OldSigner, CliError> {
    let ids = |file: &OldSigner| file.chains.iter().map(|chain| chain.id.clone()).collect::<BTreeSet<_>>();
    let files: Vec<_> = args.from.iter().map(|path| read(path, args)).collect::<Result<_, _>>()?;
    let mut all = OldSigner::default();
    for (index, (file, path)) in files.iter().zip(&args.from).enumerate() {
        let alike = |files: &[OldSigner]| files.iter().filter(|other| ids(other) == ids(file)).count();
        if alike(&files) > signers {
            return Err(wrong(path, &"more files than signers have its chains: give one for each signer"));
        }
        let signer = (alike(&files) > 1).then(|| alike(&files[..index]));
        all.nodes.extend(file.nodes.iter().map(|node| Listing { signer, ..node.clone() }));
        all.remarks.extend(file.remarks.clone());
        for chain @ Chain { id, .. } in &file.chains {
            ChainId::parse(id).map_err(|error| wrong(path, &error))?;
            match all.chains.iter().find(|known| known.id == *id) {
                None => all.chains.push(chain.clone()),
                Some(known) if known == chain => {}
                Some(_) => all.remarks.push(format!(
                    "chain {id}: the key in {} has another place or threshold; signer.toml follows the first file",
                    path.display()
                )),
            }
        }
    }
    for id in args.keys.iter().map(|key| &key.chain_id) {
        if args.keys.iter().filter(|key| key.chain_id == *id).count() > 1 {
            return Err(argument("--key", "a chain ID is repeated"));
        } else if let Some(path) = args.from.first().filter(|_| !ids(&all).contains(id)) {
            return Err(wrong(path, &format!("it does not contain the chain {id} of --key")));
        } else if files.is_empty() {
            all.chains.push(Chain { id: id.clone(), key: KeyPlace::File(NODE_KEY_FILE.to_owned()) });
        }
    }
    match args.nodes.iter().flat_map(|node| &node.chain_id).find(|id| !ids(&all).contains(*id)) {
        Some(id) => Err(argument("--node", &format!("there is no key for chain {id:?}"))),
        None => Ok(all),
    }
}

fn read(path: &Path, args: &SetupArgs) -> Result<OldSigner, CliError> {
    let text = read_text(path, FILE_BYTES_MAX).map_err(|error| wrong(path, &error))?;
    if path.extension().is_some_and(|end| end.eq_ignore_ascii_case("toml")) || text.contains("[[chain]]") {
        return toml::from_str(&text).map(tmkms).map_err(|error| {
            let line = error.span().map(|span| 1 + text[..span.start].matches('\n').count());
            let place = line.map(|line| format!(": see line {line}")).unwrap_or_default();
            wrong(path, &format!("it is not a valid tmkms.toml{place}"))
        });
    }
    let fields: BTreeMap<String, IgnoredAny> = yaml(path, &text, "it is not valid YAML")?;
    if fields.contains_key("listenAddr") {
        Err(wrong(path, &"it belongs to horcrux-proxy: give that of a cosigner, and --node for each sentry"))
    } else if HORCRUX_FIELDS.iter().any(|field| fields.contains_key(*field)) {
        horcrux(&yaml(path, &text, "a field of Horcrux is wrong")?, path, args)
    } else {
        yaml(path, &text, "it is no file of tmkms or Horcrux, and no valid kms.yaml").map(cosmos_kms)
    }
}

fn yaml<T: DeserializeOwned>(path: &Path, text: &str, problem: &str) -> Result<T, CliError> {
    document::yaml(text).map_err(|cause| wrong(path, &format!("{problem}: {cause}")))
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

fn horcrux(file: &Horcrux, path: &Path, args: &SetupArgs) -> Result<OldSigner, CliError> {
    let of_keys = || args.keys.iter().map(|key| &key.chain_id).collect();
    let ids: Vec<&String> = file.chain_id.as_ref().map_or_else(of_keys, |id| vec![id]);
    if ids.is_empty() {
        return Err(wrong(path, &"Horcrux names no chain: add --key NAME=CHAIN_ID for each of its chains"));
    }
    let mut old = OldSigner { chains: ids.iter().map(|id| file.chain(id)).collect(), ..OldSigner::default() };
    for id in chains_beside(path, file.key_dir.as_deref()).iter().filter(|id| !ids.contains(id)) {
        old.remarks.push(format!("chain {id:?} stops with Horcrux: to move it too, add its --key"));
    }
    let mut chain_id = file.chain_id.as_ref();
    if chain_id.is_none() && ids.len() == 1 && old.remarks.is_empty() && args.nodes.is_empty() {
        chain_id = Some(ids[0]);
        old.remarks.push("assumed: Horcrux has only one chain; otherwise give --key and --node".to_owned());
    }
    file.chain_nodes.iter().flatten().for_each(|node| old.add_node(chain_id, &node.address));
    if file.grpc_addr.as_ref().is_some_and(|address| !address.is_empty()) {
        old.remarks.push("if horcrux-proxy connects to grpcAddr, give its sentries with --node".to_owned());
    }
    Ok(old)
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
            None => KeyPlace::File(file(NODE_KEY_FILE, NODE_KEY_FILE)),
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
            Ok(address) => self.nodes.push(Listing { chain_id: chain_id.cloned(), address, signer: None }),
            Err(error) => self.remarks.push(format!("a validator node was skipped: {error}")),
        }
    }
}

/// Converts a chain ID to a name for a key and its files.
pub(super) fn plain(id: &str) -> String {
    let label = |character: char| character.is_ascii_alphanumeric() || "-_.".contains(character);
    let name: String = id.chars().map(|letter| if label(letter) { letter } else { '-' }).collect();
    if name.starts_with('-') { format!("key{name}") } else { name }
}

/// Quotes any text for TOML.
pub(crate) fn quoted(text: &str) -> String {
    toml::Value::from(text).to_string()
}
