//! The keys file: the keys that a guard cluster should have. It cannot say what a key has signed, because such a
//! statement is true only once.

pub(crate) mod chain_files;
pub(crate) mod signer_host;

use crate::base::error::CliError;
use crate::base::input_file::{self, FILE_BYTES_MAX};
use crate::operator::hosts::{is_local, node_name};
use crate::operator::protocol_name::{ProtocolName, public_key};
use crate::operator::signing_history::{ClaimFlags, claim};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use clap::ValueEnum as _;
use interlock_command::config::ConfigFile;
use interlock_command::error::CommandError;
use interlock_core::command::AddKey;
use interlock_core::{ChainIdentity, ClusterId, KeyId, Policy, Protocol, PublicKey, State, Verdict};
use interlock_messages::tezos;
use interlock_proto::{Identity, Role, v1};
use interlock_signer::check_threshold;
use serde::{Deserialize, Serialize};
use signer_host::SignerHost;
use std::collections::BTreeMap;
use std::error::Error;
use std::num::NonZeroU32;
use std::path::Path;
use toml::{Spanned, toml};

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct KeysFile {
    /// No section can be appended to `key = []`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) key: Vec<Spanned<KeySection>>,
    #[serde(default, skip_serializing)]
    pub(crate) signer: BTreeMap<Spanned<String>, SignerHost>,
}

/// `[[key]]`. A setting that is absent has the default of the protocol.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct KeySection {
    pub(crate) name: String,
    #[serde(default)]
    pub(crate) protocol: ProtocolName,
    pub(crate) chain_id: String,
    pub(crate) testnet_run: Option<NonZeroU32>,
    pub(crate) public_key: String,
    pub(crate) signers: Vec<String>,
    pub(crate) primary: Option<String>,
    max_jump: Option<u64>,
    lock_rule: Option<bool>,
    window_heights: Option<u64>,
    lease_ttl_ms: Option<u32>,
    shared: Option<bool>,
    /// The key is split, and this many signers sign together.
    #[serde(default, skip_serializing)]
    threshold: Option<u16>,
    /// The validator node that each signer has on its own machine.
    #[serde(default, skip_serializing)]
    node: Option<toml::Table>,
    /// The rest of each signer's `[[key]]` section.
    #[serde(default, skip_serializing)]
    pub(crate) on: BTreeMap<String, toml::Table>,
}

/// A key that the approval rules would accept.
#[derive(Debug)]
pub(crate) struct WantedKey {
    pub(crate) section: KeySection,
    pub(crate) policy: Policy,
    pub(crate) id: KeyId,
    pub(crate) public_key: PublicKey,
    /// Those of its signers that have a `[signer.NAME]`.
    pub(crate) hosts: BTreeMap<String, SignerHost>,
    /// Where its section begins.
    pub(crate) line: usize,
}

impl WantedKey {
    /// The warning for a split key that needs each of its signers.
    pub(crate) fn warning(&self) -> Option<String> {
        let KeySection { name, signers, on, .. } = &self.section;
        let threshold = on.values().find_map(|table| table.get("store")?.get("threshold")?.as_integer())?;
        (usize::try_from(threshold) == Ok(signers.len())).then(|| {
            format!(
                "warning: key {name} needs {threshold} of {threshold} shares, so it stops if one signer fails. \
                 Add a signer; it needs no validator node"
            )
        })
    }
}

/// Reads and checks the whole file.
pub(crate) fn read(path: &Path) -> Result<Vec<WantedKey>, CliError> {
    Ok(read_with_warnings(path)?.0)
}

/// A host without a key may be mistyped, or be left from a removed key. So it must not stop a restore.
pub(crate) fn read_with_warnings(path: &Path) -> Result<(Vec<WantedKey>, Vec<String>), CliError> {
    let (_, file) = ConfigFile::read::<KeysFile>(path).map_err(CommandError::from)?;
    let text = interlock_document::read_text(path, FILE_BYTES_MAX)
        .map_err(|error| input_file::wrong(path, &error))?;

    let mut warnings = Vec::new();
    for name in file.signer.keys() {
        if !file.key.iter().any(|key| key.get_ref().signers.contains(name.get_ref())) {
            warnings.push(format!(
                "warning: {}: line {}: no key has the signer {}: correct `signers`, or remove this section",
                path.display(),
                line_at(&text, name.span().start),
                name.get_ref()
            ));
        }
    }
    Ok((file.check(&text).map_err(|problem| input_file::wrong(path, &problem))?, warnings))
}

fn line_at(text: &str, offset: usize) -> usize {
    text.bytes().take(offset).filter(|byte| *byte == b'\n').count() + 1
}

impl KeysFile {
    /// Adds the keys to an empty state. So the approval rules find wrong settings and keys that are there twice, before
    /// the guard cluster gets the first change.
    pub(crate) fn check(self, text: &str) -> Result<Vec<WantedKey>, String> {
        let mut all_hosts = BTreeMap::<String, SignerHost>::new();
        for (name, mut signer) in self.signer {
            let line = line_at(text, name.span().start);
            let name = name.into_inner();
            let wrong = |problem: String| format!("line {line}, signer {name:?}: {problem}");
            Identity::new(&name, Role::Signer).map_err(|error| wrong(error.to_string()))?;
            signer.check(&name).map_err(wrong)?;
            if let Some((other, _)) = all_hosts.iter().find(|(_, other)| other.host == signer.host) {
                return Err(wrong(format!(
                    "{other} has the same host: a machine has one signer, so use one name"
                )));
            }
            all_hosts.insert(name, signer);
        }

        let mut state = empty_state();
        let check = |(index, section): (u64, Spanned<KeySection>)| {
            let line = line_at(text, section.span().start);
            let mut section = section.into_inner();
            let name = section.name.clone();
            let wrong = |problem: &dyn std::fmt::Display| format!("line {line}, key {name:?}: {problem}");

            let with_host = |signer: &String| Some((signer.clone(), all_hosts.get(signer)?.clone()));
            let hosts = section.signers.iter().filter_map(with_host).collect();
            section.complete_signers().map_err(|problem| wrong(&problem))?;
            section.add_cosigners(&hosts).map_err(|problem| wrong(&problem))?;

            let mut add = section.parse().map_err(|error| wrong(&error))?;
            let policy = add.policy;
            let public_key = add.public_key.clone();
            let id = KeyId::of(&add.chain, &add.public_key);
            // The earlier runs are not in this state.
            if let ChainIdentity::Testnet { run, .. } = &mut add.chain {
                *run = NonZeroU32::MIN;
            }
            let command = add.into_command(state.cluster());
            match state.apply_batch(index, std::slice::from_ref(&command)).pop() {
                Some(Verdict::Changed { .. }) => {
                    Ok(WantedKey { section, policy, id, public_key, hosts, line })
                }
                Some(Verdict::Denied(denial)) => Err(wrong(&denial)),
                _ => Err(wrong(&"it is in the file twice: remove one section")),
            }
        };
        (1..).zip(self.key).map(check).collect()
    }
}

/// A state without keys, with the newest rules.
pub(crate) fn empty_state() -> State {
    State::genesis(ClusterId([1; 16])).with_newest_rules()
}

impl KeySection {
    /// Gives `node` and `threshold` to each `[key.on]`, and names the files after the key unless they have names.
    fn complete_signers(&mut self) -> Result<(), &'static str> {
        if let Some(node) = &self.node {
            let address = node.get("address").and_then(|address| address.as_str()?.parse().ok());
            if address.is_some_and(|address| !is_local(&address)) || node.contains_key("name") {
                return Err(
                    "`node` needs a local address and no name: give any other node in [key.on.SIGNER]",
                );
            }
            for signer in &self.signers {
                let mut own = node.clone();
                own.insert("name".to_owned(), node_name(1, signer).into());
                self.on.entry(signer.clone()).or_default().entry("node").or_insert(vec![own].into());
            }
        }
        if self.threshold.is_some() && self.on.is_empty() {
            return Err("`threshold` needs `node`, or a [key.on.SIGNER] for each signer");
        }

        for table in self.on.values_mut() {
            let has_place = ["key_file", "store", "public_key"].iter().any(|name| table.contains_key(*name));
            match self.threshold {
                Some(_) if has_place => {
                    return Err("with `threshold`, remove `key_file` and `store` from [key.on]");
                }
                Some(threshold) => {
                    let file = format!("{}.share.json", self.name);
                    let threshold = i64::from(threshold);
                    table.extend(toml! { store = { kind = "share", file = file, threshold = threshold } });
                }
                None if has_place => {}
                None => table.extend(toml! { key_file = (format!("{}.key.json", self.name)) }),
            }
        }
        Ok(())
    }

    /// The cosigners of a split key are its other signers. Without hosts, `[[cosigner]]` of each signer applies.
    fn add_cosigners(&mut self, hosts: &BTreeMap<String, SignerHost>) -> Result<(), String> {
        let is_split = |table: &toml::Table| table.get("store").and_then(|it| it.get("threshold")).is_some();
        if hosts.is_empty() || !self.on.values().any(is_split) {
            return Ok(());
        }
        if let Some(missing) = self.signers.iter().find(|signer| !hosts.contains_key(*signer)) {
            return Err(format!("a split key needs the hosts of all its signers: add [signer.{missing}]"));
        }
        if let Some(threshold) = self.threshold {
            check_threshold(threshold, hosts.len())
                .map_err(|error| format!("{error}: correct `threshold` or `signers`"))?;
        }

        for (signer, table) in &mut self.on {
            let others = hosts.iter().filter(|(name, _)| *name != signer);
            let cosigners = others
                .map(|(name, host)| toml! { name = (name.as_str()) address = (host.cosigner_address()) });
            table.entry("cosigner").or_insert(cosigners.collect::<Vec<_>>().into());
        }
        Ok(())
    }

    pub(crate) fn parse(&self) -> Result<AddKey, Box<dyn Error>> {
        let chain = match (self.protocol, self.testnet_run) {
            (ProtocolName::Cometbft, Some(run)) => {
                ChainIdentity::Testnet { chain_id: self.chain_id.parse()?, run }
            }
            (_, Some(_)) => return Err("`testnet_run` is only for CometBFT keys".into()),
            (ProtocolName::Cometbft, _) => ChainIdentity::Cometbft(self.chain_id.parse()?),
            (ProtocolName::Tezos, _) => ChainIdentity::Tezos(self.chain_id.parse()?),
            (ProtocolName::Generic, _) => ChainIdentity::Generic(self.chain_id.parse()?),
            (ProtocolName::Ethereum, _) => {
                return Err("add Ethereum keys with `interlock key add-all`".into());
            }
        };
        let mut signers = Vec::new();
        for signer in &self.signers {
            Identity::new(signer, Role::Signer)?;
            signers.push(signer.parse()?);
        }
        if let Some(primary) = &self.primary
            && !self.signers.contains(primary)
        {
            return Err(format!("the primary {primary:?} is not in `signers`").into());
        }
        let public_key = match public_key(self.protocol, &self.public_key) {
            Err(CliError::PublicKey(problem)) => return Err(format!("`public_key`: {problem}").into()),
            parsed => parsed?,
        };
        let defaults = Policy::of(chain.protocol());
        Ok(AddKey {
            name: self.name.parse()?,
            public_key: PublicKey::new(&public_key)?,
            signers,
            claim: claim(chain.protocol(), &ClaimFlags { never_signed: true, ..ClaimFlags::default() })?,
            policy: Policy {
                max_jump_heights: self.max_jump.unwrap_or(defaults.max_jump_heights),
                lock_rule: self.lock_rule.unwrap_or(defaults.lock_rule),
                window_heights: self.window_heights.unwrap_or(defaults.window_heights),
                lease_ttl_ms: self.lease_ttl_ms,
                shared: self.shared.unwrap_or(defaults.shared),
            },
            chain,
            removed_version: None,
            old_cluster: None,
        })
    }

    /// The section of a key of the guard cluster. `None`: a keys file cannot have it.
    pub(crate) fn describe(key: &v1::Key) -> Option<Self> {
        let protocol = ProtocolName::from_str(&key.protocol, false).ok()?;
        let baker = tezos::PublicKey::from_bytes(&key.public_key);
        let (defaults, public_key) = match (protocol, baker) {
            (ProtocolName::Ethereum, _) => return None,
            (ProtocolName::Cometbft, _) => (Protocol::Cometbft, BASE64.encode(&key.public_key)),
            (ProtocolName::Tezos, Some(baker)) => (Protocol::Tezos, baker.to_string()),
            (ProtocolName::Tezos, None) => (Protocol::Tezos, hex::encode(&key.public_key)),
            (ProtocolName::Generic, _) => (Protocol::Generic, hex::encode(&key.public_key)),
        };
        let defaults = Policy::of(defaults);
        Some(Self {
            name: key.name.clone(),
            protocol,
            chain_id: key.chain_id.clone(),
            testnet_run: NonZeroU32::new(key.testnet_run),
            public_key,
            signers: key.signers.clone(),
            primary: key.primary.clone(),
            max_jump: Some(key.max_jump_heights).filter(|value| *value != defaults.max_jump_heights),
            lock_rule: Some(key.lock_rule).filter(|value| *value != defaults.lock_rule),
            window_heights: Some(key.window_heights).filter(|value| *value != defaults.window_heights),
            lease_ttl_ms: key.lease_ttl_ms,
            shared: Some(key.shared).filter(|value| *value != defaults.shared),
            threshold: None,
            node: None,
            on: BTreeMap::new(),
        })
    }
}
