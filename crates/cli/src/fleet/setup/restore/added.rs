//! Finds the signers and keys that are newer than the saved state. Pure.
//!
//! The restore registers such a signer before any lift. So the guard cluster demands its report, or a statement.

use super::fleet::{Fleet, Service, Unit};
use super::{RestoreError, StepArgs};
use crate::fleet::setup::like::text;
use interlock_client::KeyState;
use interlock_core::SignerId;
use interlock_core::text::word;
use interlock_proto::v1;
use std::collections::{BTreeMap, BTreeSet};

/// The signers to register, by the name of their key.
pub(super) type AddedSigners = BTreeMap<String, BTreeSet<SignerId>>;

/// The keys that the settings of a signer or an agent name.
fn key_names(service: &Service) -> impl Iterator<Item = &str> {
    let of_agent = (service.unit == Unit::Agent).then(|| text(&service.config, "key"));
    service.keys.iter().map(|key| text(key, "name")).chain(of_agent)
}

/// Those of `--added-signer`, and those whose settings have a key. `valid` has the owners of valid certificates.
pub(super) fn signers(
    args: &StepArgs,
    fleet: &Fleet,
    keys: &[v1::Key],
    valid: &BTreeSet<String>,
) -> Result<AddedSigners, RestoreError> {
    let find = |name: &str| keys.iter().find(|key| key.name == name);
    let given = args.added_signers.iter().map(|(name, _)| name);
    if let Some(name) =
        given.chain(&args.frozen_keys).chain(&args.floors.skipped_keys).find(|name| find(name).is_none())
    {
        return Err(RestoreError::UnknownKey(name.clone()));
    }

    let mut pairs = args.added_signers.clone();
    for service in fleet.current().filter(|service| valid.contains(&service.owner)) {
        let Ok(signer) = SignerId::parse(service.name()) else { continue };
        pairs.extend(key_names(service).map(|name| (name.to_owned(), signer.clone())));
    }

    let mut added = AddedSigners::new();
    for (name, signer) in pairs {
        if let Some(key) = find(&name)
            && KeyState::from(key) != KeyState::Retired
            && !key.signers.iter().any(|it| it == signer.as_str())
        {
            added.entry(name).or_default().insert(signer);
        }
    }
    Ok(added)
}

pub(super) fn render(added: &AddedSigners) -> String {
    let mut text = String::new();
    for (name, signers) in added {
        text.extend(signers.iter().map(|signer| format!("To register: signer {signer} for key {name}\n")));
    }
    text
}

/// The names of the keys that only the machines know. Ethereum keys have no sections, so they have their IDs.
pub(super) fn keys(fleet: &Fleet, known: &[v1::Key], valid: &BTreeSet<String>) -> BTreeSet<String> {
    let ids: BTreeSet<_> = known.iter().map(|key| key.key_id.as_slice()).collect();
    let mut newer = BTreeSet::new();
    for service in fleet.current().filter(|service| valid.contains(&service.owner)) {
        newer.extend(key_names(service).filter(|name| !known.iter().any(|key| key.name == *name)).map(word));
        if service.config.contains_key("ethereum") {
            let unknown = service.watermarks.iter().flatten().filter(|it| !ids.contains(it.key.0.as_slice()));
            newer.extend(unknown.map(|it| it.key.to_string()));
        }
    }
    newer
}
