//! Compares a keys file with the guard cluster. A plan can only set signers, primaries and policies: no step lowers
//! a watermark, changes the state of a key, or removes one.

use crate::operator::keys_file::{KeySection, WantedKey};
use interlock_client::KeyState;
use interlock_core::Policy;
use interlock_proto::v1;
use std::collections::{BTreeMap, BTreeSet};

/// How one key differs.
#[derive(Debug)]
pub(super) enum Step<'a> {
    Update {
        wanted: &'a WantedKey,
        found: &'a v1::Key,
    },
    /// Only the file has it. An operator must state its signing history.
    Waits(&'a WantedKey),
    /// Only the guard cluster has it, and it stays there.
    Unlisted(&'a v1::Key),
    /// The file has a key that never signs again.
    Retired(&'a v1::Key),
}

/// Whether a file that describes the whole guard cluster has this key.
pub(super) fn belongs_in_file(key: &v1::Key) -> bool {
    KeyState::from(key) != KeyState::Retired && KeySection::describe(key).is_some()
}

/// The steps, in the order of the file. It is an error if file and cluster give a name to different keys.
pub(super) fn plan<'a>(file: &'a [WantedKey], cluster: &'a [v1::Key]) -> Result<Vec<Step<'a>>, String> {
    let mut by_id: BTreeMap<&[u8], &v1::Key> = cluster.iter().map(|key| (&key.key_id[..], key)).collect();
    let names: BTreeSet<&str> = cluster.iter().map(|key| key.name.as_str()).collect();
    let mut steps = Vec::new();
    for wanted in file {
        let name = &wanted.section.name;
        match by_id.remove(&wanted.id.0[..]) {
            None if names.contains(name.as_str()) => {
                return Err(format!(
                    "key {name} has another chain, testnet run or public key in the guard cluster: correct the file, or use a new name"
                ));
            }
            None => steps.push(Step::Waits(wanted)),
            Some(found) if found.name != *name => {
                return Err(format!(
                    "key {name} is called {} in the guard cluster: use that name",
                    found.name
                ));
            }
            Some(found) if KeyState::from(found) == KeyState::Retired => steps.push(Step::Retired(found)),
            Some(found) if changes(wanted, found).is_empty() => {}
            Some(found) => steps.push(Step::Update { wanted, found }),
        }
    }
    steps.extend(by_id.into_values().filter(|key| belongs_in_file(key)).map(Step::Unlisted));
    Ok(steps)
}

pub(super) fn policy_of(key: &v1::Key) -> Policy {
    let v1::Key { max_jump_heights, lock_rule, window_heights, lease_ttl_ms, shared, .. } = *key;
    Policy { max_jump_heights, lock_rule, window_heights, lease_ttl_ms, shared }
}

/// Each setting that differs, as `name: before -> after`.
pub(super) fn changes(wanted: &WantedKey, found: &v1::Key) -> Vec<String> {
    let before = settings(&found.signers, found.primary.as_deref(), policy_of(found));
    let after = settings(&wanted.section.signers, wanted.section.primary.as_deref(), wanted.policy);
    let differences = before.into_iter().zip(after).filter(|(before, after)| before != after);
    differences.map(|((name, before), (_, after))| format!("{name}: {before} -> {after}")).collect()
}

fn settings(signers: &[String], primary: Option<&str>, policy: Policy) -> [(&'static str, String); 7] {
    let Policy { max_jump_heights, lock_rule, window_heights, lease_ttl_ms, shared } = policy;
    [
        ("signers", signers.join(", ")),
        ("primary", primary.unwrap_or("(none)").to_owned()),
        ("max_jump", max_jump_heights.to_string()),
        ("lock_rule", lock_rule.to_string()),
        ("window_heights", window_heights.to_string()),
        ("lease_ttl_ms", lease_ttl_ms.map_or_else(|| "none".to_owned(), |ms| ms.to_string())),
        ("shared", shared.to_string()),
    ]
}
