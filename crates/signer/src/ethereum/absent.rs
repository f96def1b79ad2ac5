//! Enrolled keys that have no private key on this machine, for example because a volume is not mounted.
//!
//! Such a signer must not look healthy: a load balancer would send it duties that it cannot sign. The guard cluster
//! knows which keys an operator removed on purpose: they are frozen or retired, or this signer is not registered for
//! them. Many operators only delete the files of validators that have exited. This must not make all signers unhealthy,
//! so a key that signed nothing for a day is not missed. Neither is a key that was gone before the first start.

use super::EthereumError;
use super::guarded::read;
use interlock_client::{KeyState, LeaderClient, unix_seconds};
use interlock_core::ethereum::EthereumRecord;
use interlock_core::{ChainIdentity, KeyId, SignerId};
use interlock_disk::{Disk, replace_file};
use interlock_gate::watermark::validators::{Marks, Opened};
use interlock_keystores::LoadedKeys;
use interlock_messages::ethereum::{EthereumEpoch, Network};
use std::collections::BTreeSet;
use std::path::Path;
use std::time::{Duration, SystemTime};

/// An empty file in the state directory. It exists after the first start with keys. No release before 0.2.0 creates it.
const STARTED_FILE: &str = "validators.started";
/// A validator attests in each epoch. After this time without any approval, its key is idle.
const IDLE_AFTER: Duration = Duration::from_secs(24 * 3600);

/// At the first start with keys, notes in the journal that this signer need not have the others. With an earlier
/// release, an operator removed a key by deleting its file. The local watermarks stay.
pub(super) async fn give_up_at_first_start(
    disk: &dyn Disk,
    state_dir: &Path,
    opened: &mut Opened,
    loaded: &LoadedKeys,
) -> Result<(), EthereumError> {
    let mut gone: Marks = opened.marks().clone();
    let Opened { journal, owner, noted, .. } = opened;
    let path = state_dir.join(STARTED_FILE);
    let is_first = disk.open_to_read(&path).is_err_and(|error| error.is_not_found());
    let chain = ChainIdentity::Ethereum { genesis_validators_root: owner.genesis_validators_root };
    let here: BTreeSet<KeyId> = loaded.keys.keys().map(|key| KeyId::of(&chain, key)).collect();
    // If all keys are absent, their volume may be missing. A key whose place cannot be read may come later.
    if !is_first || !loaded.unread.is_empty() || !gone.keys().any(|key| here.contains(key)) {
        return Ok(());
    }
    gone.retain(|key, _| !here.contains(key) && !noted.given_up.contains(key));
    if !gone.is_empty() {
        noted.given_up.extend(gone.keys());
        let written = journal.enroll(None, &gone, noted).await;
        written.map_err(|error| EthereumError::Lost { reason: error.to_string() })?;
        tracing::warn!(
            "{} enrolled keys were not loaded at this first start, and do not count as missing: if they must sign here, bring \
             their files back and reload the keys",
            gone.len()
        );
    }
    if let Err(error) = replace_file(disk, &path, &[]) {
        tracing::error!("cannot write to the state directory: {error}");
    }
    Ok(())
}

/// What is known about absent keys.
#[derive(Debug, Default)]
pub(super) struct Absent {
    /// This signer should have them, as far as is known.
    keys: BTreeSet<KeyId>,
    /// Keys that this signer need not have: the guard cluster says so, a key manager removed them, their validator
    /// client disabled them, or they were gone before the first start.
    given_up: BTreeSet<KeyId>,
    /// Keys that no signer uses now.
    idle: BTreeSet<KeyId>,
}

impl Absent {
    pub(super) fn new(given_up: BTreeSet<KeyId>) -> Self {
        Self { given_up, ..Self::default() }
    }

    /// Compares the keys that are here with all enrolled keys.
    pub(super) fn compare(&mut self, enrolled: impl Iterator<Item = KeyId>, here: &BTreeSet<KeyId>) {
        self.given_up.retain(|key| !here.contains(key));
        self.keys = enrolled.filter(|key| !here.contains(key) && !self.given_up.contains(key)).collect();
    }

    /// Does the same for one key that has arrived.
    pub(super) fn arrived(&mut self, key: KeyId) {
        self.given_up.remove(&key);
        self.keys.remove(&key);
    }

    pub(super) fn contains(&self, key: KeyId) -> bool {
        self.keys.contains(&key)
    }

    /// The absent keys that this signer should have, including idle ones.
    pub(super) fn keys(&self) -> Vec<KeyId> {
        self.keys.iter().copied().collect()
    }

    /// The keys that are missed if the guard cluster lets them sign.
    pub(super) fn used(&self) -> Vec<KeyId> {
        self.keys.difference(&self.idle).copied().collect()
    }

    /// Stores what the guard cluster said. Returns whether this changes the keys that this signer should have.
    pub(super) fn apply(&mut self, Findings { unneeded, idle, .. }: Findings) -> bool {
        self.idle = idle;
        let has_changed = !unneeded.is_empty();
        self.give_up(unneeded);
        has_changed
    }

    pub(super) fn is_given_up(&self, key: KeyId) -> bool {
        self.given_up.contains(&key)
    }

    /// This signer need not have these keys any more.
    pub(super) fn give_up(&mut self, keys: impl IntoIterator<Item = KeyId>) {
        for key in keys {
            self.keys.remove(&key);
            self.given_up.insert(key);
        }
    }
}

/// What the guard cluster says about absent keys.
pub(super) struct Findings {
    /// Keys that this signer need not have.
    pub(super) unneeded: Vec<KeyId>,
    pub(super) idle: BTreeSet<KeyId>,
    /// Names of the keys that it should have and that are active.
    pub(super) missing: Vec<String>,
}

/// Asks the guard cluster whether this signer should have these keys. Without an answer, it should.
pub(super) async fn check(
    leader: &LeaderClient,
    signer: &SignerId,
    network: &Network,
    keys: Vec<KeyId>,
) -> Findings {
    let mut findings = Findings { unneeded: Vec::new(), idle: BTreeSet::new(), missing: Vec::new() };
    for (key, found) in read(leader, signer, keys).await {
        match found {
            Ok(guarded) if guarded.state == KeyState::Retired => findings.unneeded.push(key),
            Ok(guarded) if is_idle(network, &guarded.newest, SystemTime::now()) => {
                findings.idle.insert(key);
            }
            Ok(guarded) if guarded.state == KeyState::Active => findings.missing.push(guarded.name),
            // It may become active again.
            Ok(_) => {}
            Err(error) if error.is_unanswered() => findings.missing.push(key.to_string()),
            Err(_) => findings.unneeded.push(key),
        }
    }
    findings
}

/// Whether no signer used the key for a long time. If the time of the network is unknown, it may be in use.
fn is_idle(network: &Network, newest: &EthereumRecord, now: SystemTime) -> bool {
    let since = newest.attestation.and_then(|newest| network.time_of(EthereumEpoch(newest.target_epoch)));
    let now = u64::try_from(unix_seconds(now)).unwrap_or(0);
    since.is_some_and(|since| now.saturating_sub(since) > IDLE_AFTER.as_secs())
}

#[cfg(test)]
mod tests {
    use super::*;
    use interlock_core::ethereum::AttestationMark;

    #[test]
    fn a_key_is_idle_after_a_day_without_an_attestation() {
        let network = Network::named("mainnet").unwrap();
        let attestation = AttestationMark { source_epoch: 1, target_epoch: 400_000, signing_root: None };
        let newest = EthereumRecord { block: None, attestation: Some(attestation) };
        let start = Duration::from_secs(network.time_of(EthereumEpoch(400_000)).unwrap());
        let after = |hours: u64| SystemTime::UNIX_EPOCH + start + Duration::from_secs(hours * 3600);
        assert_eq!([23, 25].map(|hours| is_idle(&network, &newest, after(hours))), [false, true]);
        assert!(!is_idle(&network, &EthereumRecord::default(), after(25)), "it never signed");
    }

    #[test]
    fn only_a_used_key_is_missed() {
        let [used, idle, gone, here] = [1, 2, 3, 4].map(|key| KeyId([key; 32]));
        let mut absent = Absent::new(BTreeSet::from([here]));
        let compare = |absent: &mut Absent| {
            absent.compare([used, idle, gone, here].into_iter(), &BTreeSet::from([here]));
        };
        compare(&mut absent);
        assert_eq!(absent.used(), [used, idle, gone], "nothing is known about them");
        let findings =
            Findings { unneeded: vec![gone], idle: BTreeSet::from([idle]), missing: vec!["used".to_owned()] };
        assert!(absent.apply(findings));
        compare(&mut absent);
        assert_eq!((absent.keys(), absent.used()), (vec![used, idle], vec![used]));
    }

    #[test]
    fn a_key_that_came_back_is_missed_again() {
        let key = KeyId([1; 32]);
        let mut absent = Absent::default();
        absent.compare([key].into_iter(), &BTreeSet::new());
        absent.give_up([key]);
        assert_eq!(absent.keys(), []);
        for (here, missed) in [(None, None), (Some(key), None), (None, Some(key))] {
            absent.compare([key].into_iter(), &here.into_iter().collect());
            assert_eq!(absent.keys().first().copied(), missed);
        }

        absent.arrived(key);
        assert!(!absent.contains(key));
        absent.give_up([key]);
        absent.arrived(key);
        assert!(!absent.is_given_up(key));
    }
}
