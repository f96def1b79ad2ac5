//! Adapts the settings of one machine to another. Pure.
//!
//! Invariant: a setting that is not named here stays as it is. So a webhook or a timeout cannot get lost.

use super::args::Listing;
use crate::base::toml_file::TomlFile;
use crate::operator::hosts::{any_address, is_local, node_name};
use interlock_proto::v1;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use toml::{Table, Value, toml};

/// Parsed configuration files, by their path in the directory of a machine.
pub(super) type Files = BTreeMap<String, TomlFile>;

/// The sections `[[name]]` of a table.
pub(super) fn sections<'a>(table: &'a Table, name: &str) -> impl Iterator<Item = &'a Table> + use<'a> {
    table.get(name).and_then(Value::as_array).into_iter().flatten().filter_map(Value::as_table)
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
pub(super) fn move_to(config: &mut Table, certificate: &str, host: &str, region: Option<&String>) {
    let (cert, key) = (format!("{certificate}.pem"), format!("{certificate}.key"));
    config.extend(toml! { tls = { ca = "ca.pem", cert = cert, key = key } });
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
}

/// The chain file of the signer `own`, from the section that the signer `model` has for this key.
pub(super) fn chain_file(
    key: &v1::Key,
    like: &Files,
    (model, own): (&str, &str),
    given: &[Listing],
) -> Result<Table, String> {
    let v1::Key { name, chain_id, .. } = key;
    let found = like.values().flat_map(|file| sections(file, "key")).find(|it| text(it, "name") == name);
    let missing = format!(
        "key {name} has no settings: if `apply` wrote them, give --keys-file; otherwise give --like a signer of this key"
    );
    let mut section = found.ok_or(missing)?.clone();
    let given = given.iter().filter(|node| node.chain_id.as_ref() == Some(chain_id));
    let mut nodes: Vec<Table> = given.map(|node| toml! { address = (node.address.to_string()) }).collect();
    if nodes.is_empty() {
        nodes = sections(&section, "node").cloned().collect();
        if model != own && !nodes.iter().all(|it| text(it, "address").parse().is_ok_and(|at| is_local(&at))) {
            return Err(format!("{model} has its node on another host: give --node {chain_id}=ADDRESS"));
        }
    } else if let Some(witness) = section.get_mut("witness").and_then(Value::as_table_mut) {
        // It belongs to a node that is replaced.
        witness.remove("rpc_address");
    }
    for (number, node) in (1..).zip(&mut nodes) {
        node.insert("name".to_owned(), node_name(number, own).into());
    }
    section.insert("node".to_owned(), nodes.into());
    Ok(toml! { key = [section] })
}

/// The share file of a chain file, if its key is split. Settings that are older than the split are an error.
pub(super) fn share_file<'a>(file: &'a Table, key: &v1::Key) -> Result<Option<&'a str>, String> {
    let share = sections(file, "key").find(|section| text(section, "store.kind") == "share");
    let ours = share.and_then(|share| share["store"].get("threshold")?.as_integer()).unwrap_or_default();
    match key.shares.iter().map(|share| share.threshold).min() {
        Some(threshold) if key.shares.len() > 1 && ours < threshold.into() => Err(format!(
            "key {} is split with threshold {threshold}, and these settings are older: use those of a signer that runs",
            key.name
        )),
        _ => Ok(share.map(|share| text(share, "store.file"))),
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
