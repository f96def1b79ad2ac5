//! Adapts the settings of one machine to another. Pure.
//!
//! Invariant: a setting that is not named here stays as it is. So a webhook or a timeout cannot get lost.

use super::args::{Listing, SignerArg};
use super::config_files::{CHAIN_DIR, COSIGNER_PORT, any_address};
use super::nodes::is_local;
use super::present::PresentKey;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use toml::{Table, Value};

/// Parsed configuration files, by their path in the directory of a machine.
pub(super) type Files = BTreeMap<String, Table>;

/// The sections `[[name]]` of a table.
pub(super) fn sections<'a>(table: &'a Table, name: &str) -> impl Iterator<Item = &'a Table> + use<'a> {
    table.get(name).and_then(Value::as_array).into_iter().flatten().filter_map(Value::as_table)
}

fn sections_mut<'a>(table: &'a mut Table, name: &str) -> impl Iterator<Item = &'a mut Table> + use<'a> {
    table.get_mut(name).and_then(Value::as_array_mut).into_iter().flatten().filter_map(Value::as_table_mut)
}

/// The text at a path such as `tls.cert`. Empty if there is none.
pub(super) fn text<'a>(table: &'a Table, path: &str) -> &'a str {
    match path.split_once('.') {
        Some((name, rest)) => table.get(name).and_then(Value::as_table).map_or("", |inner| text(inner, rest)),
        None => table.get(path).and_then(Value::as_str).unwrap_or_default(),
    }
}

/// The address at which others reach a listener of this configuration.
pub(super) fn address(config: &Table, listener: &str, host: &str) -> String {
    format!("{host}:{}", text(config, listener).rsplit(':').next().unwrap_or_default())
}

/// Sets what differs on each machine: certificate, region, and the interfaces of listeners.
pub(super) fn moved(like: &Table, certificate: &str, host: &str, region: Option<&String>) -> Table {
    let mut config = like.clone();
    let (cert, key) = (format!("{certificate}.pem"), format!("{certificate}.key"));
    config.extend(toml::toml! { tls = { ca = "ca.pem", cert = cert, key = key } });
    config.remove("region");
    config.extend(region.map(|region| ("region".to_owned(), region.as_str().into())));
    for (name, value) in config.get_mut("listen").and_then(Value::as_table_mut).into_iter().flatten() {
        let Some(old) = value.as_str().and_then(|old| old.parse::<SocketAddr>().ok()) else { continue };
        let own = format!("{host}:{}", old.port());
        if !old.ip().is_loopback() || !name.starts_with("http") {
            let is_bound = !old.ip().is_unspecified() && own.parse::<SocketAddr>().is_ok();
            *value = if is_bound { own } else { format!("{}:{}", any_address(host), old.port()) }.into();
        }
    }
    config
}

/// The new signer, and what only the operator knows about it.
pub(super) struct NewSigner<'a> {
    pub(super) own: &'a SignerArg,
    /// The name of the signer whose settings are adapted.
    pub(super) like: &'a str,
    pub(super) cosigners: &'a [SignerArg],
    pub(super) nodes: &'a [Listing],
}

impl NewSigner<'_> {
    /// The chain file of a key, from the section that another signer has for it.
    pub(super) fn chain_file(&self, name: &str, like: &Files) -> Result<Table, String> {
        let mut all = like.values().flat_map(|file| sections(file, "key"));
        let missing =
            || format!("key {name} has no settings: give --keys-file, or --like a signer of this key");
        let mut key = all.find(|key| text(key, "name") == name).ok_or_else(missing)?.clone();
        let chain_id = text(&key, "chain_id").to_owned();
        let given = self.nodes.iter().filter(|node| node.chain_id.as_ref() == Some(&chain_id));
        let given: Vec<String> = given.map(|node| node.address.to_string()).collect();
        if !given.is_empty() {
            let kept =
                |address: &String| sections(&key, "node").find(|node| text(node, "address") == address);
            let node = |address| kept(address).cloned().unwrap_or(toml::toml! { address = (&**address) });
            let nodes: Vec<Table> = given.iter().map(node).collect();
            key.insert("node".to_owned(), nodes.into());
        }
        for (number, node) in (1..).zip(sections_mut(&mut key, "node")) {
            let is_own = text(node, "address").parse().is_ok_and(|address| is_local(&address));
            if !is_own && given.is_empty() && self.like != self.own.name {
                let like = self.like;
                return Err(format!(
                    "{like} has a node of key {name} on another host: give --node {chain_id}=ADDRESS"
                ));
            }
            node.insert("name".to_owned(), super::config_files::node_name(number, &self.own.name).into());
        }
        Ok(toml::toml! { key = [key] })
    }

    /// Replaces the keys and cosigners of `signer.toml`. `keys` are those of this signer.
    pub(super) fn complete(
        &self,
        config: &mut Table,
        keys: &[&PresentKey],
        is_split: bool,
    ) -> Result<(), String> {
        let known =
            sections(config, "cosigner").map(|it| (text(it, "name").into(), text(it, "address").into()));
        let mut addresses: BTreeMap<String, String> = known.collect();
        let given =
            self.cosigners.iter().map(|it| (it.name.clone(), format!("{}:{COSIGNER_PORT}", it.host())));
        addresses.extend(given);
        addresses.remove(&self.own.name);
        addresses.retain(|name, _| keys.iter().any(|key| key.signers.contains(name)));
        config.retain(|name, _| name != "key" && name != "cosigner");
        config.insert("chain_dir".to_owned(), CHAIN_DIR.into());
        if !is_split {
            config.get_mut("listen").and_then(Value::as_table_mut).map(|listen| listen.remove("cosigners"));
            return Ok(());
        }
        let split = keys.iter().filter(|key| key.thresholds.len() > 1).flat_map(|key| &key.signers);
        let mut others = split.map(String::as_str).chain([self.like]).filter(|name| *name != self.own.name);
        if let Some(name) = others.find(|name| !addresses.contains_key(*name)) {
            return Err(format!("the address of cosigner {name} is unknown: give --cosigner {name}=HOST"));
        }
        let section = |(name, address): (String, String)| toml::toml! { name = name address = address };
        config.insert("cosigner".to_owned(), addresses.into_iter().map(section).collect::<Vec<_>>().into());
        Ok(())
    }
}

/// The share file of a chain file, if its key is split. Settings that are older than the split are an error.
pub(super) fn share_file(file: &Table, key: &PresentKey) -> Result<Option<String>, String> {
    let store = sections(file, "key").filter_map(|key| key.get("store")?.as_table()).next();
    let share = store.filter(|store| text(store, "kind") == "share");
    let ours = share.and_then(|share| share.get("threshold")?.as_integer()).unwrap_or_default();
    match key.thresholds.iter().min().filter(|_| key.thresholds.len() > 1) {
        Some(threshold) if ours < i64::from(*threshold) => Err(format!(
            "key {} is split with threshold {threshold}, and these settings are older: use those of a signer that runs",
            key.name
        )),
        _ => Ok(share.map(|share| text(share, "file").to_owned())),
    }
}

/// The files that settings name, such as keys and tokens.
pub(super) fn named_files(name: &str, value: &Value) -> Vec<String> {
    match value {
        Value::String(path) if name == "file" || name.ends_with("_file") => vec![path.clone()],
        Value::Array(values) => values.iter().flat_map(|value| named_files(name, value)).collect(),
        Value::Table(table) => table.iter().flat_map(|(name, value)| named_files(name, value)).collect(),
        _ => Vec::new(),
    }
}
