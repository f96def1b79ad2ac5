//! Decides what happens to each signer and agent that the script has found. Pure.

use super::fleet::{Fleet, Gap, Service, Unit};
use super::layout::{Endpoint, NewCluster};
use crate::base::toml_file::TomlFile;
use crate::fleet::setup::like::{sections, text};
use crate::fleet::setup::one_machine::{guard_section, host_of};
use interlock_client::KeyState;
use interlock_proto::v1;
use std::collections::{BTreeMap, BTreeSet};
use toml::Table;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Action {
    /// It runs in the new cluster, or the script cannot tell.
    Leave,
    /// The new cluster has no use for it, or cannot trust its state.
    KeepStopped,
    /// A signer that has lost its state directory.
    Enroll,
    Repin,
    /// An agent has nothing to enroll.
    Configure,
}

/// `is_wanted`: its certificate stays valid, and no other machine takes its name.
pub(super) fn action(service: &Service, cluster: &NewCluster, keys: &[v1::Key], is_wanted: bool) -> Action {
    if service.unit == Unit::Node {
        return if cluster.is_named_by(service) { Action::Leave } else { Action::KeepStopped };
    }

    let own: BTreeSet<&[u8]> = keys
        .iter()
        .filter(|key| {
            key.signers.iter().any(|it| it == service.name()) && KeyState::from(*key) != KeyState::Retired
        })
        .map(|key| key.key_id.as_slice())
        .collect();
    if !is_wanted || own.is_empty() {
        return Action::KeepStopped;
    }

    if service.unit == Unit::Agent {
        return if service.was_active && cluster.is_named_by(service) {
            Action::Leave
        } else {
            Action::Configure
        };
    }
    match &service.watermarks {
        Ok(watermarks) => {
            let known: Vec<_> = watermarks.iter().filter(|it| own.contains(it.key.0.as_slice())).collect();
            let is_pinned = known.iter().all(|it| it.cluster.to_string() == cluster.id && !it.is_left_out);
            if service.was_active && is_pinned && !known.is_empty() { Action::Leave } else { Action::Repin }
        }
        Err(Gap::NoState) => Action::Enroll,
        Err(_) => Action::Leave,
    }
}

/// The signers that start first: of each key, the one that signed last. Only its node can repeat a pending vote.
pub(super) fn holders<'a>(fleet: &Fleet, keys: &'a [v1::Key]) -> BTreeSet<&'a str> {
    let mut heights = BTreeMap::new();
    for service in fleet.current() {
        for watermark in service.watermarks.iter().flatten() {
            heights.insert((service.name(), watermark.key.0.as_slice()), watermark.claim.reach_height());
        }
    }

    let holder = |key: &'a v1::Key| {
        key.signers
            .iter()
            .rev()
            .max_by_key(|signer| heights.get(&(signer.as_str(), key.key_id.as_slice())).copied())
    };
    keys.iter().filter_map(holder).map(String::as_str).collect()
}

/// The configuration of a client for the new cluster. `None`: it needs no change.
pub(super) fn updated_config(old: &str, cluster: &NewCluster) -> Option<String> {
    let mut config: TomlFile = old.parse().ok()?;
    if let Some(id) = config.get_mut("cluster_id") {
        *id = cluster.id.as_str().into();
    }

    update_guards(&mut config, &cluster.endpoints);
    let cosigners = config.get_mut("cosigner").and_then(toml::Value::as_array_mut);
    for cosigner in cosigners.into_iter().flatten().filter_map(toml::Value::as_table_mut) {
        if let Some(host) = cluster.moved.get(text(cosigner, "name")) {
            let address = text(cosigner, "address");
            let address = address.replacen(host_of(address), host, 1);
            cosigner.insert("address".to_owned(), address.into());
        }
    }

    let new = config.to_string();
    (new != old).then_some(new)
}

/// A client keeps its own address of a guard node that has not moved: it may be that of a proxy.
fn update_guards(config: &mut Table, endpoints: &[Endpoint]) {
    let old: Vec<_> = sections(config, "guard").cloned().collect();
    let section = |Endpoint { id, address, is_new, .. }: &Endpoint| {
        let kept = old.iter().find(|it| !is_new && it.get("id") == Some(&id.cast_signed().into()));
        kept.cloned().unwrap_or_else(|| guard_section(*id, address))
    };
    let new: Vec<_> = endpoints.iter().map(section).collect();
    if new.len() != old.len() || !new.iter().all(|section| old.contains(section)) {
        config.insert("guard".to_owned(), new.into());
    }
}
