//! Enrollment of all keys at once. Only enrollment creates their local watermarks (S6).

use super::guarded::{Guarded, Newest, NotGuarded, read, read_cluster};
use super::load::public_keys;
use super::{EthereumError, check_owner, open_journal};
use crate::config::SignerConfig;
use crate::enroll::{ReportError, make_state_dir, report};
use crate::open::{lock_state_dir, open_certificate};
use interlock_client::{KeyState, LeaderClient};
use interlock_core::ethereum::EthereumRecord;
use interlock_core::local_history::add_cluster;
use interlock_core::{ChainIdentity, ClusterId, Digest, KeyId, PublicKey, SignerId};
use interlock_disk::{DirectoryLock, Disk, RealDisk};
use interlock_gate::watermark::LocalRefusal;
use interlock_gate::watermark::validators::{Journal, KeyNotes, Marks, Opened, Owner, raised};
use std::collections::BTreeMap;
use std::sync::Arc;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EnrolledKeys {
    /// The cluster that this signer trusts from now on.
    pub cluster: ClusterId,
    /// The network of the keys.
    pub genesis_validators_root: Digest,
    /// Keys that were enrolled now.
    pub enrolled: usize,
    /// Keys that were enrolled before.
    pub already: usize,
    /// Files and entries whose keys cannot be used; the log names them.
    pub failures: usize,
    /// Keys that do not sign, because the cluster does not know them or knows less than this signer. Their local
    /// watermarks stay.
    pub refused: Vec<RefusedKey>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RefusedKey {
    pub public_key: PublicKey,
    pub reason: NotGuarded,
}

/// Creates the local watermarks of all keys that have none. With `repin`, this signer trusts the cluster that answers
/// now. It keeps its local watermarks, and they still count. If this cluster does not know a key, or knows less of it
/// than this signer, the key is left out and does not sign. After an error, nothing was changed.
pub async fn enroll_ethereum(config: &SignerConfig, repin: bool) -> Result<EnrolledKeys, EthereumError> {
    enroll_ethereum_on(Arc::new(RealDisk), config, repin).await
}

/// Like [`enroll_ethereum`], with the state directory on another disk.
pub async fn enroll_ethereum_on(
    disk: Arc<dyn Disk>,
    config: &SignerConfig,
    repin: bool,
) -> Result<EnrolledKeys, EthereumError> {
    let Enrolling { signer, genesis_validators_root, keys, failures, leader, disk, lock } =
        Enrolling::begin(disk, config).await?;
    let opened = open_journal(Arc::clone(&disk), &config.state_dir, Arc::downgrade(&lock));
    let known = match opened.map_err(EthereumError::from) {
        Err(EthereumError::NotEnrolled { .. }) if !repin => None,
        opened => Some(opened?),
    };
    if let Some(known) = &known {
        check_owner(&known.owner, &signer, genesis_validators_root)?;
    }
    let (old_marks, mut noted, pinned) = match &known {
        Some(known) => (known.marks().clone(), known.noted.clone(), Some(known.owner.cluster)),
        None => (Marks::new(), KeyNotes::default(), None),
    };
    let left_out = noted.left_out.clone();
    let is_enrolled = |key: &KeyId| old_marks.contains_key(key) && !left_out.contains(key);
    let all_enrolled = || EthereumError::AlreadyEnrolled { keys: keys.len() };
    let to_enroll: Vec<KeyId> = keys.keys().filter(|key| repin || !is_enrolled(key)).copied().collect();
    if to_enroll.is_empty() && known.is_some() && !repin {
        return Err(all_enrolled());
    }
    let enrolling: Vec<_> = keys.keys().filter(|key| !old_marks.contains_key(key)).copied().collect();
    let report = |pinned| report(&*disk, &config.state_dir, &leader, pinned, enrolling.clone());
    if known.is_some() {
        report(pinned.filter(|_| !repin)).await?;
    }
    let mut answers = read(&leader, &signer, to_enroll).await;
    let cluster = match one_cluster(answers.values().flatten())? {
        Some(cluster) => cluster,
        None if keys.is_empty() => read_cluster(&leader).await.map_err(ReportError::from)?,
        None => return Err(all_guarded(answers, &keys).err().unwrap_or_else(all_enrolled)),
    };
    match pinned {
        Some(pinned) if pinned == cluster => answers.retain(|key, _| !is_enrolled(key)),
        Some(pinned) if !repin => return Err(EthereumError::OtherCluster { pinned, answered: cluster }),
        _ => {}
    }
    if answers.is_empty() && pinned == Some(cluster) {
        return Err(all_enrolled());
    }
    let (answers, refused) = without_refused(answers, &keys, &old_marks, repin);
    let guarded = all_guarded(answers, &keys)?;
    if known.is_none() {
        report(Some(cluster)).await?;
    }
    let new_mark = |(key, guarded): (&KeyId, &Guarded)| (*key, new_mark(old_marks.get(key), guarded.newest));
    let mut new_marks: Marks = guarded.iter().map(new_mark).collect();
    let enrolled = new_marks.keys().filter(|key| !is_enrolled(key)).count();
    note_left_out(&mut noted, &mut new_marks, &old_marks, pinned != Some(cluster));
    let owner =
        Owner { cluster, signer, genesis_validators_root, clusters: clusters(known.as_ref(), cluster) };
    match known {
        None => Journal::create(&*disk, &config.state_dir, &owner, &new_marks)
            .map_err(|error| EthereumError::Watermarks { reason: error.to_string() })?,
        Some(Opened { journal, .. }) => {
            journal.enroll(Some(&owner), &new_marks, &noted).await.map_err(not_written)?;
        }
    }
    let already = keys.len() - enrolled - refused.len();
    Ok(EnrolledKeys { cluster, genesis_validators_root, enrolled, already, failures, refused })
}

/// The clusters of the journal after an enrollment in `cluster`.
fn clusters(known: Option<&Opened>, cluster: ClusterId) -> Vec<ClusterId> {
    let Some(Opened { owner, .. }) = known else { return vec![cluster] };
    let mut clusters = owner.clusters.clone();
    if owner.cluster != cluster {
        add_cluster(&mut clusters, owner.cluster);
        add_cluster(&mut clusters, cluster);
    }
    clusters
}

/// Notes which keys with old marks stay without a new one. A new cluster was not asked about keys without files, so
/// these are left out too.
fn note_left_out(noted: &mut KeyNotes, new_marks: &mut Marks, old_marks: &Marks, is_new_cluster: bool) {
    let is_left_out =
        |key: &&KeyId| !new_marks.contains_key(key) && (is_new_cluster || noted.left_out.contains(key));
    noted.left_out = old_marks.keys().filter(is_left_out).copied().collect();
    noted.given_up.retain(|key| !new_marks.contains_key(key));
    new_marks.extend(old_marks.iter().filter(|(key, _)| noted.left_out.contains(key)));
}

/// A key with marks learns only signatures from the guard cluster. An operator has stated the rest, and a new restore
/// must be able to correct it.
fn new_mark(known: Option<&EthereumRecord>, guard: EthereumRecord) -> EthereumRecord {
    let block = guard.block.filter(|block| block.signing_root.is_some());
    let attestation = guard.attestation.filter(|attestation| attestation.signing_root.is_some());
    known.map_or(guard, |known| raised(known, &EthereumRecord { block, attestation }))
}

/// What the guard cluster knows of each key, or why the key cannot be used with it.
type Answers = BTreeMap<KeyId, Result<Guarded, NotGuarded>>;

/// Takes out the keys that must not stop the others: those that this cluster does not know, or knows less of, after a
/// restore.
fn without_refused(
    found: Answers,
    keys: &BTreeMap<KeyId, PublicKey>,
    marks: &Marks,
    repin: bool,
) -> (Answers, Vec<RefusedKey>) {
    let (mut others, mut refused) = (Answers::new(), Vec::new());
    for (key, found) in found {
        match found.and_then(|guarded| check_known(marks.get(&key), guarded)) {
            Err(reason) if !reason.is_unanswered() && (repin || marks.contains_key(&key)) => {
                refused.extend(keys.get(&key).map(|key| RefusedKey { public_key: key.clone(), reason }));
            }
            checked => drop(others.insert(key, checked)),
        }
    }
    (others, refused)
}

/// A restored guard cluster may know less than this signer. Then other signers of the key could sign what this one
/// refuses.
fn check_known(known: Option<&EthereumRecord>, guarded: Guarded) -> Result<Guarded, NotGuarded> {
    match known {
        Some(known) if guarded.state != KeyState::Retired && !guarded.newest.covers(&known.claim()) => {
            let Guarded { name, newest, .. } = guarded;
            let ours = Box::new(Newest(known.claim()));
            Err(NotGuarded::KnowsLess { name, ours, guard: Box::new(Newest(newest.claim())) })
        }
        _ => Ok(guarded),
    }
}

/// Reads keys that were removed and added again from the guard cluster, and replaces their local watermarks. If a
/// request was ever marked for a key, its watermark stays: a signer keeps what it signed or may have signed (S7).
/// Fails if there is no such key.
pub async fn enroll_ethereum_again(config: &SignerConfig) -> Result<EnrolledKeys, EthereumError> {
    let Enrolling { signer, genesis_validators_root, keys, failures, leader, disk, lock } =
        Enrolling::begin(Arc::new(RealDisk), config).await?;
    let opened = open_journal(disk, &config.state_dir, Arc::downgrade(&lock))?;
    let Opened { journal, owner, noted, .. } = &opened;
    let marks = opened.marks();
    check_owner(owner, &signer, genesis_validators_root)?;
    let is_unused =
        |key: &&KeyId| marks.contains_key(key) && !noted.used.contains(key) && !noted.left_out.contains(key);
    let unused = keys.keys().filter(is_unused).copied().collect();
    let guarded = added_again(read(&leader, &signer, unused).await, &keys, marks)?;
    let answered = one_cluster(guarded.values())?.unwrap_or(owner.cluster);
    if answered != owner.cluster {
        return Err(EthereumError::OtherCluster { pinned: owner.cluster, answered });
    }
    let begun: Marks = guarded.iter().map(|(key, guarded)| (*key, guarded.newest)).collect();
    journal.enroll(None, &begun, noted).await.map_err(not_written)?;
    let enrolled = begun.len();
    let already = keys.len() - enrolled;
    let refused = Vec::new();
    Ok(EnrolledKeys { cluster: answered, genesis_validators_root, enrolled, already, failures, refused })
}

/// The keys that were removed and added again with another history. An error if there is none, or an answer is missing.
fn added_again(
    answers: Answers,
    keys: &BTreeMap<KeyId, PublicKey>,
    marks: &Marks,
) -> Result<BTreeMap<KeyId, Guarded>, EthereumError> {
    // A key that was removed from the guard cluster permanently must not stop the others.
    let (found, others): (BTreeMap<_, _>, _) = answers.into_iter().partition(|(_, found)| found.is_ok());
    let mut guarded = all_guarded(found, keys)?;
    guarded.retain(|key, guarded| guarded.was_removed && marks.get(key) != Some(&guarded.newest));
    let has_no_answer =
        |found: &Result<Guarded, NotGuarded>| found.as_ref().is_err_and(NotGuarded::is_unanswered);
    if guarded.is_empty() || others.values().any(has_no_answer) {
        all_guarded(others, keys)?;
    }
    if guarded.is_empty() {
        return Err(EthereumError::NothingAgain);
    }
    Ok(guarded)
}

fn not_written(refusal: LocalRefusal) -> EthereumError {
    EthereumError::Watermarks { reason: refusal.to_string() }
}

/// What each enrollment needs: this signer, its keys, the guard cluster, and the lock of the state directory.
struct Enrolling {
    signer: SignerId,
    genesis_validators_root: Digest,
    keys: BTreeMap<KeyId, PublicKey>,
    /// Files and entries whose keys cannot be used.
    failures: usize,
    leader: LeaderClient,
    disk: Arc<dyn Disk>,
    lock: Arc<DirectoryLock>,
}

impl Enrolling {
    async fn begin(disk: Arc<dyn Disk>, config: &SignerConfig) -> Result<Self, EthereumError> {
        let ethereum = config.check_ethereum()?;
        let (tls, signer) = open_certificate(config)?;
        let genesis_validators_root = ethereum.network()?.genesis_validators_root();
        let (keys, failures) = public_keys(&ethereum.folders()?).await?;
        let chain = ChainIdentity::Ethereum { genesis_validators_root };
        let keys: BTreeMap<KeyId, PublicKey> =
            keys.into_iter().map(|key| (KeyId::of(&chain, &key), key)).collect();
        // A key manager adds the keys later. Without it, an empty folder is more likely the wrong one.
        if keys.is_empty() && (failures > 0 || !ethereum.key_manager) {
            return Err(EthereumError::NoKeys { failures });
        }
        make_state_dir(&*disk, &config.state_dir).map_err(EthereumError::CreateStateDir)?;
        let lock = Arc::new(lock_state_dir(&*disk, &config.state_dir)?);
        let leader = config.find_guards(&tls)?;
        Ok(Self { signer, genesis_validators_root, keys, failures, leader, disk, lock })
    }
}

/// Returns all keys, or the error of the first one that cannot be used with the guard cluster.
fn all_guarded(
    found: Answers,
    keys: &BTreeMap<KeyId, PublicKey>,
) -> Result<BTreeMap<KeyId, Guarded>, EthereumError> {
    let count = found.values().filter(|found| found.is_err()).count();
    let check = |(key, found): (KeyId, Result<Guarded, NotGuarded>)| match found {
        Ok(guarded) => Ok((key, guarded)),
        Err(reason) => {
            let example = keys.get(&key).map(|key| hex::encode(key.as_bytes())).unwrap_or_default();
            Err(EthereumError::NotGuarded { count, keys: keys.len(), example, reason })
        }
    };
    found.into_iter().map(check).collect()
}

/// Checks that all keys are in one cluster. `None`: no cluster knows any of the keys.
fn one_cluster<'a>(guarded: impl Iterator<Item = &'a Guarded>) -> Result<Option<ClusterId>, EthereumError> {
    let mut clusters = guarded.map(|guarded| guarded.cluster);
    let Some(pinned) = clusters.next() else { return Ok(None) };
    match clusters.find(|cluster| *cluster != pinned) {
        Some(answered) => Err(EthereumError::OtherCluster { pinned, answered }),
        None => Ok(Some(pinned)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use interlock_client::GetKeyError;
    use interlock_core::ethereum::{AttestationMark, BlockMark};

    /// A restored cluster can know later attestations, but not the last block. Another signer could then sign a second
    /// block for the slot.
    #[test]
    fn a_cluster_must_know_both_the_newest_block_and_the_newest_attestation() {
        let record = |slot, target_epoch: u64| EthereumRecord {
            block: Some(BlockMark { slot, signing_root: None }),
            attestation: Some(AttestationMark {
                source_epoch: target_epoch - 1,
                target_epoch,
                signing_root: None,
            }),
        };
        let ours = record(100, 4);
        let knows_less = |newest| {
            let name = "eth-0".to_owned();
            let state = KeyState::Active;
            let guarded = Guarded { cluster: ClusterId([1; 16]), name, state, newest, was_removed: false };
            matches!(check_known(Some(&ours), guarded), Err(NotGuarded::KnowsLess { .. }))
        };
        assert!(knows_less(record(99, 9)) && knows_less(record(500, 3)));
        assert!(!knows_less(record(100, 4)) && !knows_less(record(101, 5)));
    }

    /// The guard cluster can fail in the middle of an enrollment. That says nothing about the remaining keys.
    #[test]
    fn a_key_without_an_answer_is_never_left_out() {
        let (key, marks) = (KeyId([1; 32]), Marks::from([(KeyId([1; 32]), EthereumRecord::default())]));
        let keys = BTreeMap::from([(key, PublicKey::new(&[1; 48]).unwrap())]);
        let malformed = interlock_proto::ConversionError::Missing { field: "key" };
        for (error, is_left_out) in [
            (GetKeyError::Unavailable { message: "no leader".to_owned() }, false),
            (GetKeyError::Malformed(malformed), false),
            (GetKeyError::Refused { message: "not registered".to_owned(), is_key_missing: false }, true),
        ] {
            for repin in [false, true] {
                let found = Answers::from([(key, Err(NotGuarded::NoAnswer(error.clone())))]);
                let (others, refused) = without_refused(found, &keys, &marks, repin);
                assert_eq!((others.is_empty(), !refused.is_empty()), (is_left_out, is_left_out), "{error}");
            }
        }
    }

    #[test]
    fn all_answers_must_be_of_one_cluster() {
        let guarded = |cluster| Guarded {
            cluster: ClusterId([cluster; 16]),
            name: "eth-0".to_owned(),
            state: KeyState::Active,
            newest: EthereumRecord::default(),
            was_removed: false,
        };
        assert_eq!(one_cluster([1, 1, 1].map(guarded).iter()).unwrap(), Some(ClusterId([1; 16])));
        for clusters in [[2, 1, 1], [1, 2, 1], [1, 1, 2]] {
            one_cluster(clusters.map(guarded).iter()).unwrap_err();
        }
    }

    /// Otherwise, the command would report success, and some keys would keep their mistyped watermarks.
    #[test]
    fn no_key_begins_again_while_the_answer_for_another_is_missing() {
        let again = Guarded {
            cluster: ClusterId([1; 16]),
            name: "eth-0".to_owned(),
            state: KeyState::Active,
            newest: EthereumRecord::default(),
            was_removed: true,
        };
        let unanswered = NotGuarded::NoAnswer(GetKeyError::Unavailable { message: "no leader".to_owned() });
        let mut answers =
            Answers::from([(KeyId([1; 32]), Ok(again)), (KeyId([2; 32]), Err(NotGuarded::Unknown))]);
        let begin = |answers| added_again(answers, &BTreeMap::new(), &Marks::new());
        assert_eq!(begin(answers.clone()).unwrap().into_keys().collect::<Vec<_>>(), [KeyId([1; 32])]);
        answers.insert(KeyId([3; 32]), Err(unanswered));
        assert!(matches!(begin(answers), Err(EthereumError::NotGuarded { .. })));
    }
}
