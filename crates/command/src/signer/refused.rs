//! Reports the keys that `interlock signer enroll` could not enroll, and what an operator must do for each.

use crate::error::CommandError;
use crate::output;
use interlock_history::ethereum::Interchange;
use interlock_messages::ethereum::Network;
use interlock_signer::{EnrollError, EnrolledKeys, NotGuarded, RefusedKey};
use std::path::Path;

/// How many refused keys are shown.
const SHOWN: usize = 10;
/// This file is written to the state directory, which has the local watermarks.
const HISTORY_FILE: &str = "signed-before-restore.json";

/// Reports refused keys with a lease. It is an error if there is one.
pub(super) fn report_keys(refused: &[EnrollError], keys: usize) -> Result<(), CommandError> {
    if refused.is_empty() {
        return Ok(());
    }
    refused.iter().for_each(|error| output::note(&format!("not enrolled: {error}")));
    output::note("these keys do not sign here until they are enrolled; the others do");
    Err(CommandError::SomeRefused { refused: refused.len(), keys })
}

/// Reports refused Ethereum keys. It is an error if there is one. There may be thousands, so the signing history that
/// the guard cluster lacks is written to a file.
pub(super) fn report_ethereum_keys(enrolled: &EnrolledKeys, state_dir: &Path) -> Result<(), CommandError> {
    let refused = &enrolled.refused;
    if refused.is_empty() {
        return Ok(());
    }
    for key in shown(refused) {
        let public_key = hex::encode(key.public_key.as_bytes());
        output::note(&format!("not enrolled: key 0x{public_key} {}", key.reason));
    }
    let lacking = refused.iter().filter_map(|key| match &key.reason {
        NotGuarded::KnowsLess { ours, .. } => Some((&key.public_key, ours.record())),
        _ => None,
    });
    let lacking: Vec<_> = lacking.collect();
    if lacking.len() > 1 {
        let (root, file) = (enrolled.genesis_validators_root, state_dir.join(HISTORY_FILE));
        let (count, records) = (lacking.len(), lacking.iter().map(|(key, newest)| (*key, newest)));
        std::fs::write(&file, Interchange::of_records(root, records).to_json() + "\n")
            .map_err(|source| CommandError::CannotWrite { path: file.clone(), source })?;
        let network = Network::of_chain(root).map_or_else(
            || format!("--genesis-validators-root {root}"),
            |network| format!("--network {}", network.name()),
        );
        output::note(&format!(
            "for all {count} keys of which the guard cluster knows less: copy {} to your own machine, run `interlock key import-all {network} \
                --eip3076 {HISTORY_FILE} --reason \"signed before the restore\"` there, then repeat this command",
            file.display()
        ));
        output::note(
            "the file has only these keys: the import lists all other keys as \"not in the file\". This is expected",
        );
    }
    output::note("these keys do not sign here until they are enrolled; the others do");
    Err(CommandError::SomeRefused {
        refused: refused.len(),
        keys: enrolled.enrolled + enrolled.already + refused.len(),
    })
}

/// The first refused keys, and always the first one that is behind. If no other key is behind, no file is written, and
/// only its line has the import command.
fn shown(refused: &[RefusedKey]) -> impl Iterator<Item = &RefusedKey> {
    let behind = refused.iter().position(|key| matches!(key.reason, NotGuarded::KnowsLess { .. }));
    refused.iter().enumerate().filter(move |(at, _)| *at < SHOWN || Some(*at) == behind).map(|(_, key)| key)
}

#[cfg(test)]
mod tests {
    use super::*;
    use interlock_core::ethereum::{ClaimedEpochs, EthereumClaim};
    use interlock_core::{ClusterId, Digest, PublicKey};
    use interlock_history::ethereum::HistoryClaims;
    use interlock_signer::Newest;
    use std::collections::BTreeMap;

    #[test]
    fn what_the_guard_cluster_lacks_comes_in_with_one_command() {
        let claim = |slot| {
            let epochs = Some(ClaimedEpochs { source_epoch: 8, target_epoch: 9 });
            EthereumClaim { slot, epochs }
        };
        let key = |number: u8| PublicKey::new(&[number; 48]).unwrap();
        let refused = |number: u8, slot| {
            let (ours, guard) = (Box::new(Newest(claim(slot))), Box::new(Newest(EthereumClaim::default())));
            let reason = NotGuarded::KnowsLess { name: format!("eth-{number}"), ours, guard };
            RefusedKey { public_key: key(number), reason }
        };
        let genesis_validators_root = Digest([9; 32]);
        let enrolled = EnrolledKeys {
            cluster: ClusterId([1; 16]),
            genesis_validators_root,
            enrolled: 0,
            already: 1,
            failures: 0,
            refused: vec![refused(1, Some(300)), refused(2, None)],
        };
        let state_dir = tempfile::tempdir().unwrap();
        let error = report_ethereum_keys(&enrolled, state_dir.path()).unwrap_err();
        assert!(matches!(error, CommandError::SomeRefused { refused: 2, keys: 3 }), "{error}");
        let text = std::fs::read_to_string(state_dir.path().join(HISTORY_FILE)).unwrap();
        let claims =
            HistoryClaims::read(text.as_bytes()).unwrap().of_network(genesis_validators_root).unwrap();
        assert_eq!(claims, BTreeMap::from([(key(1), claim(Some(300))), (key(2), claim(None))]));
    }

    #[test]
    fn the_file_has_every_key_that_is_behind_and_no_other() {
        let key = |number: u8| PublicKey::new(&[number; 48]).unwrap();
        let claim = |number: u8| EthereumClaim { slot: Some(number.into()), epochs: None };
        let behind = |number: u8| {
            let (ours, guard) = (Box::new(Newest(claim(number))), Box::new(Newest(claim(0))));
            RefusedKey {
                public_key: key(number),
                reason: NotGuarded::KnowsLess { name: "eth".into(), ours, guard },
            }
        };
        let unknown = RefusedKey { public_key: key(99), reason: NotGuarded::Unknown };
        let genesis_validators_root = Digest([9; 32]);
        let (cluster, refused) = (ClusterId([1; 16]), vec![unknown]);
        let mut enrolled =
            EnrolledKeys { cluster, genesis_validators_root, enrolled: 2, already: 1, failures: 0, refused };
        let state_dir = tempfile::tempdir().unwrap();
        let error = report_ethereum_keys(&enrolled, state_dir.path()).unwrap_err();
        assert!(matches!(error, CommandError::SomeRefused { refused: 1, keys: 4 }), "{error}");

        // More keys than are shown. The file of an earlier try is replaced.
        enrolled.refused.extend((1..=12).map(behind));
        std::fs::write(state_dir.path().join(HISTORY_FILE), " x".repeat(9_000)).unwrap();
        report_ethereum_keys(&enrolled, state_dir.path()).unwrap_err();
        let text = std::fs::read_to_string(state_dir.path().join(HISTORY_FILE)).unwrap();
        let claims =
            HistoryClaims::read(text.as_bytes()).unwrap().of_network(genesis_validators_root).unwrap();
        assert_eq!(claims, (1..=12).map(|number| (key(number), claim(number))).collect());
        let error = report_ethereum_keys(&enrolled, &state_dir.path().join("missing")).unwrap_err();
        assert!(matches!(error, CommandError::CannotWrite { .. }), "{error}");
    }

    /// Bug: after ten other refusals, the only key that was behind had neither a command nor a file.
    #[test]
    fn the_only_key_that_is_behind_is_always_shown_once() {
        for (behind, last) in [(3, vec![9]), (9, vec![9]), (10, vec![9, 10]), (12, vec![9, 12])] {
            let newest = || Box::new(Newest(EthereumClaim::default()));
            let key = |number: u8| {
                let reason = if number == behind {
                    NotGuarded::KnowsLess { name: "eth".into(), ours: newest(), guard: newest() }
                } else {
                    NotGuarded::Unknown
                };
                RefusedKey { public_key: PublicKey::new(&[number; 48]).unwrap(), reason }
            };
            let refused: Vec<RefusedKey> = (0..14).map(key).collect();
            let numbers: Vec<u8> = shown(&refused).map(|key| key.public_key.as_bytes()[0]).collect();
            assert_eq!(numbers, (0..9).chain(last).collect::<Vec<u8>>());
        }
    }
}
