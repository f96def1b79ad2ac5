//! Finds signers that are registered for a key but have no session with this node. Without this list, a failure of all
//! signers would look like a cluster without signers.

use crate::api::Team;
use crate::consensus::cluster::Cluster;
use crate::sessions::KEYS_AT_ONCE;
use interlock_core::{KeyId, KeyRecord, KeyState, SignerId};
use interlock_proto::v1;
use std::collections::{BTreeMap, BTreeSet};

/// Number of keys that are named for each signer. The others are only counted.
const KEYS_NAMED: usize = 16;
/// Largest number of signers in one answer.
const SIGNERS_MAX: usize = 1_000;

/// Returns the signers without a session. It reads all keys in small steps, because `apply` waits for each step.
pub(super) fn disconnected(
    cluster: &Cluster,
    connected: &BTreeSet<&SignerId>,
    team: Option<&Team>,
) -> Vec<v1::DisconnectedSigner> {
    let leads = cluster.raft.is_leader();
    let keys: Vec<KeyId> = match team {
        Some(team) => team.keys.iter().copied().collect(),
        None => cluster.state.read(|applied| applied.state.keys().map(|(key, _)| key).collect()),
    };
    let mut missing = BTreeMap::new();
    for some in keys.chunks(KEYS_AT_ONCE) {
        cluster.state.read(|applied| {
            let records = some.iter().filter_map(|key| Some((*key, applied.state.key(*key)?)));
            records.for_each(|(key, record)| add(&mut missing, connected, key, record, leads));
        });
    }
    missing.into_values().collect()
}

fn add(
    missing: &mut BTreeMap<SignerId, v1::DisconnectedSigner>,
    connected: &BTreeSet<&SignerId>,
    key: KeyId,
    record: &KeyRecord,
    leads: bool,
) {
    // Agents have no session and call only the leader. The other nodes know nothing about them.
    let known_here = leads || record.policy.lease_ttl_ms.is_none();
    if matches!(record.state, KeyState::Retired { .. }) || !known_here {
        return;
    }
    for signer in record.signers.iter().filter(|signer| !connected.contains(signer)) {
        if missing.len() >= SIGNERS_MAX && !missing.contains_key(signer) {
            continue;
        }
        let new = || v1::DisconnectedSigner { signer: signer.to_string(), key_count: 0, key_ids: Vec::new() };
        let of_signer = missing.entry(signer.clone()).or_insert_with(new);
        of_signer.key_count += 1;
        if of_signer.key_ids.len() < KEYS_NAMED {
            of_signer.key_ids.push(key.0.to_vec());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::placement::testing::{KEY, record};
    use interlock_core::Reason;

    #[test]
    fn a_signer_is_missing_when_it_is_registered_and_has_no_session() {
        let (alpha, mut key) = ("alpha".parse().unwrap(), record(None, None));
        let names = |connected: &[&SignerId], key: &KeyRecord, leads| {
            let mut missing = BTreeMap::new();
            add(&mut missing, &connected.iter().copied().collect(), KEY, key, leads);
            missing.keys().map(ToString::to_string).collect::<Vec<_>>()
        };
        assert_eq!(names(&[], &key, false), ["alpha", "beta"]);
        assert_eq!(names(&[&alpha], &key, false), ["beta"]);
        key.policy.lease_ttl_ms = Some(15_000);
        assert_eq!((names(&[], &key, false).len(), names(&[], &key, true).len()), (0, 2));
        key.state = KeyState::Retired { reason: Reason::parse("operator ops: old").unwrap() };
        assert_eq!(names(&[], &key, true), [""; 0]);
    }

    #[test]
    fn a_full_list_takes_no_new_signer_but_counts_all_keys_of_the_listed_ones() {
        let other = |number: usize| {
            (SignerId::parse(&format!("s{number}")).unwrap(), v1::DisconnectedSigner::default())
        };
        let mut missing: BTreeMap<SignerId, v1::DisconnectedSigner> = (1..SIGNERS_MAX).map(other).collect();
        for key in 0..20 {
            add(&mut missing, &BTreeSet::new(), KeyId([key; 32]), &record(None, None), true);
        }
        let alpha = SignerId::parse("alpha").unwrap();
        let listed = &missing[&alpha];
        assert_eq!((missing.len(), listed.key_count, listed.key_ids.len()), (SIGNERS_MAX, 20, KEYS_NAMED));
    }
}
