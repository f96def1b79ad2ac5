//! Enrollment of Ethereum keys: the first one, later ones, and those after a restore or a mistyped epoch.

use super::absent::reload;
use super::reloads::assert_missing;
use super::support::*;
use super::*;
use interlock_disk::sim::{Fault, FaultKind};
use interlock_disk::{Operation, SimDisk};
use interlock_signer::{EnrolledKeys, NotGuarded, enroll_ethereum_on, read_validator_marks};
use std::sync::Arc;

const MISTYPED: u64 = 70_000_000;

/// Keys that were enrolled now, enrolled before, and refused.
fn counts(enrolled: &EnrolledKeys) -> [usize; 3] {
    [enrolled.enrolled, enrolled.already, enrolled.refused.len()]
}

fn journal(config: &SignerConfig) -> Vec<u8> {
    std::fs::read(config.state_dir.join("validators.journal")).unwrap()
}

/// Enrolls alpha, and lets these keys attest.
async fn enrolled_and_used(world: &World, numbers: &[usize]) -> SignerConfig {
    let config = world.enrolled().await;
    let signer = start(&config).await;
    for number in numbers {
        assert_eq!(status_of(&signer, *number, &attestation(EPOCH, 1)).await, 200);
    }
    config
}

/// The errors of a start and of all kinds of enrollment.
async fn all_errors(config: &SignerConfig) -> [EthereumError; 4] {
    [
        EthereumSigner::start(config, None).await.unwrap_err(),
        enroll_ethereum(config, false).await.unwrap_err(),
        enroll_ethereum(config, true).await.unwrap_err(),
        enroll_ethereum_again(config).await.unwrap_err(),
    ]
}

#[tokio::test]
async fn watermarks_that_are_in_use_foreign_or_damaged_are_neither_used_nor_replaced() {
    let world = World::new().await;
    let config = world.enrolled().await;
    let before = journal(&config);
    world.add(KEYS, NOTHING);
    world.write_key(KEYS);
    let signer = start(&config).await;
    for error in Box::pin(all_errors(&config)).await {
        assert!(matches!(error, EthereumError::Start(_)), "{error}");
    }
    drop(signer);
    let (mut of_beta, mut of_hoodi) = (world.config("beta"), config.clone());
    of_beta.state_dir.clone_from(&config.state_dir);
    ethereum(&mut of_hoodi).network = "hoodi".to_owned();
    for (other, expected) in [(of_beta, "signer"), (of_hoodi, "network")] {
        for error in Box::pin(all_errors(&other)).await {
            assert!(matches!(error, EthereumError::OtherOwner { what, .. } if what == expected), "{error}");
        }
    }
    assert!(journal(&config) == before);
    for damaged in ["", "damaged"] {
        std::fs::write(config.state_dir.join("validators.journal"), damaged).unwrap();
        for error in Box::pin(all_errors(&config)).await {
            assert!(matches!(error, EthereumError::Watermarks { .. }), "{error}");
        }
        assert_eq!(journal(&config), damaged.as_bytes());
    }
}

#[tokio::test]
async fn no_key_is_enrolled_if_the_guard_cluster_cannot_protect_one() {
    let world = World::new().await;
    let config = world.patient();
    let error = enroll_ethereum(&config, true).await.unwrap_err();
    assert!(matches!(error, EthereumError::NotEnrolled { .. }), "{error}");
    world.add_changed(6, |add| add.signers = vec![SignerId::parse("beta").unwrap()]);
    world.add_changed(7, |add| add.policy.shared = false);
    for (number, part) in [(5, "key add-all"), (6, "not registered"), (7, "--shared on")] {
        world.write_key(number);
        let error = enroll_ethereum(&config, false).await.unwrap_err();
        assert!(matches!(error, EthereumError::NotGuarded { count: 1, keys: 6, .. }), "{error}");
        assert!(error.to_string().contains(part) && error.to_string().contains(&hex_key(number)), "{error}");
        world.remove_key(number);
    }
    world.replace_cluster([]);
    let error = enroll_ethereum(&config, false).await.unwrap_err();
    assert!(matches!(error, EthereumError::NotGuarded { count: KEYS, .. }), "{error}");
    (0..KEYS).for_each(|number| world.remove_key(number));
    world.write("keys/damaged.yaml", "type: file-raw\n");
    let error = enroll_ethereum(&config, false).await.unwrap_err();
    assert!(matches!(error, EthereumError::NoKeys { failures: 1 }), "{error}");
    assert!(!config.state_dir.join("validators.journal").exists());
}

#[tokio::test]
async fn a_later_enrollment_adds_new_keys_and_changes_no_other() {
    let world = World::new().await;
    let older = world.backup();
    let mut config = enrolled_and_used(&world, &[0, 1]).await;
    world.go_back(older);
    world.remove_key(1);
    let claim = EthereumClaim { slot: Some(700), ..attested(20) };
    world.add(5, claim);
    world.write_key(5);
    world.write_client_key(6);
    world.write("keys/damaged.yaml", "type: file-raw\n");
    world.write("client/validators/0x01/keystore.json", "{");
    ethereum(&mut config).validator_client = Some(world.path("client"));
    let error = enroll_ethereum(&config, false).await.unwrap_err();
    assert!(matches!(error, EthereumError::NotGuarded { reason: NotGuarded::Unknown, .. }), "{error}");
    assert_eq!(mark(&config, 5), None);

    world.add(6, NOTHING);
    let enrolled = enroll_ethereum(&config, false).await.unwrap();
    assert_eq!((counts(&enrolled), enrolled.failures), ([2, KEYS - 1, 0], 2));
    let expected = [attested(EPOCH), attested(EPOCH), claim, NOTHING];
    assert_eq!([0, 1, 5, 6].map(|number| mark(&config, number)), expected.map(Some));
    let error = enroll_ethereum(&config, true).await.unwrap_err();
    assert!(matches!(error, EthereumError::AlreadyEnrolled { .. }), "{error}");
    world.write_key(1);
    assert_eq!(start(&config).await.key_count(), KEYS + 2);
}

#[tokio::test]
async fn another_cluster_is_trusted_only_on_request_and_only_with_its_answer() {
    let world = World::new().await;
    let config = world.enrolled().await;
    let before = journal(&config);
    world.replace_cluster(0..=KEYS);
    world.write_key(KEYS);
    let error = enroll_ethereum(&config, false).await.unwrap_err();
    assert!(
        matches!(error, EthereumError::OtherCluster { pinned: CLUSTER, answered: OTHER_CLUSTER }),
        "{error}"
    );
    world.remove(0);
    world.add(0, attested(EPOCH));
    let error = enroll_ethereum_again(&config).await.unwrap_err();
    assert!(
        matches!(error, EthereumError::OtherCluster { pinned: CLUSTER, answered: OTHER_CLUSTER }),
        "{error}"
    );
    world.guard.set_leader(None);
    let error = hurry(enroll_ethereum(&config, true)).await.unwrap_err();
    assert!(matches!(error, EthereumError::Report(_)), "{error}");
    let error = hurry(enroll_ethereum_again(&config)).await.unwrap_err();
    assert!(matches!(error, EthereumError::NotGuarded { reason: NotGuarded::NoAnswer(_), .. }), "{error}");
    assert!(journal(&config) == before);
    world.guard.set_leader(Some(1));
    let enrolled = enroll_ethereum(&config, true).await.unwrap();
    assert_eq!((enrolled.cluster, counts(&enrolled)), (OTHER_CLUSTER, [1, KEYS, 0]));
    assert_eq!(mark(&config, 0), Some(EthereumClaim::default()), "it does not keep what an operator stated");
    assert_eq!(status_of(&start(&config).await, KEYS, &attestation(EPOCH, 1)).await, 200);
}

#[tokio::test]
async fn keys_that_a_new_cluster_may_not_know_stay_left_out_until_it_knows_them() {
    let world = World::new().await;
    let config = enrolled_and_used(&world, &[0, 1, 2, 3]).await;
    // Key 0 is known too little, key 1 has no file, and key 2 is retired. Key 5 is new and unknown.
    world.replace_cluster(0..KEYS);
    world.remove_key(1);
    world.retire(2);
    world.raise(3, attested(EPOCH));
    world.write_key(5);
    assert_eq!(counts(&enroll_ethereum(&config, true).await.unwrap()), [0, 3, 2]);
    let assert_signing = async |numbers: &[usize]| {
        let (_, keys) = ask_json(&start(&config).await, "GET /api/v1/eth2/publicKeys", &Value::Null).await;
        let keys: BTreeSet<String> = serde_json::from_value(keys).unwrap();
        assert_eq!(keys, numbers.iter().copied().map(hex_key).collect(), "{numbers:?}");
        assert_eq!([0, 1, 2, 3].map(|number| mark(&config, number)), [Some(attested(EPOCH)); 4]);
    };
    world.add(5, NOTHING);
    assert_eq!(counts(&enroll_ethereum(&config, false).await.unwrap()), [1, 3, 1]);
    world.write_key(1);
    assert_signing(&[2, 3, 4, 5]).await;
    world.raise(1, attested(EPOCH));
    assert_eq!(counts(&enroll_ethereum(&config, false).await.unwrap()), [1, 4, 1]);
    assert_signing(&[1, 2, 3, 4, 5]).await;
    world.raise(0, attested(EPOCH));
    assert_missing(&start(&config).await, 0).await;
    assert_signing(&[0, 1, 2, 3, 4, 5]).await;
}

#[tokio::test]
async fn a_deleted_key_is_missed_again_after_a_new_cluster_enrolled_it() {
    let world = World::new().await;
    let config = world.enrolled().await;
    world.remove_key(0);
    world.guard.freeze(id(0));
    assert_eq!(delete(&start(&config).await, 0).await.0["status"], "not_active");
    world.write_key(0);
    world.replace_cluster(0..KEYS);
    enroll_ethereum(&config, true).await.unwrap();
    world.remove_key(0);
    assert_missing(&start(&config).await, 1).await;
}

#[tokio::test]
async fn only_keys_that_this_signer_never_used_begin_again() {
    let world = World::new().await;
    world.add(5, attested(MISTYPED));
    world.add(6, attested(MISTYPED));
    (5..7).for_each(|number| world.write_key(number));
    let unused = world.backup();
    let config = enrolled_and_used(&world, &[0]).await;
    world.go_back(unused);
    // Key 1 is removed permanently. Key 7 was never enrolled.
    world.add(7, NOTHING);
    world.write_key(7);
    world.remove(1);
    for number in [0, 5, 6, 7] {
        world.remove(number);
        world.add(number, attested(20));
    }
    assert_eq!(enroll_ethereum_again(&config).await.unwrap().enrolled, 2);
    let expected = [Some(attested(EPOCH)), Some(NOTHING), Some(attested(20)), Some(attested(20)), None];
    assert_eq!([0, 1, 5, 6, 7].map(|number| mark(&config, number)), expected);
    let error = enroll_ethereum_again(&config).await.unwrap_err();
    assert!(matches!(error, EthereumError::NotGuarded { reason: NotGuarded::Unknown, .. }), "{error}");
}

/// A new cluster can remove a key for which only the old cluster approved something. Key 0 is enrolled with it at once,
/// and key 1 by a reload. Key 2 never signed here, but it is left out.
#[tokio::test]
async fn no_watermark_is_lowered_that_a_new_cluster_had_to_confirm() {
    let world = World::new().await;
    world.raise(2, attested(EPOCH));
    let config = enrolled_and_used(&world, &[0, 1]).await;
    world.replace_cluster(1..KEYS);
    world.add(0, attested(EPOCH + 1));
    assert_eq!(counts(&enroll_ethereum(&config, true).await.unwrap()), [0, 3, 2]);
    let add_again = |number, claim| {
        world.remove(number);
        world.add(number, claim);
    };
    add_again(1, attested(EPOCH + 1));
    assert_eq!(reload(&start(&config).await).await["lastError"], "1 keys not loaded");
    (0..3).for_each(|number| add_again(number, attested(20)));
    let again = enroll_ethereum_again(&config).await;
    let expected = [EPOCH, EPOCH + 1, EPOCH].map(|epoch| Some(attested(epoch)));
    assert_eq!([0, 1, 2].map(|number| mark(&config, number)), expected);
    assert!(matches!(again, Err(EthereumError::NothingAgain)), "{again:?}");
}

#[tokio::test]
async fn an_enrollment_succeeds_only_if_its_marks_are_durable() {
    let world = World::new().await;
    let (disk, mut config) = (SimDisk::new(), world.patient());
    config.state_dir = "/state".into();
    for keys in [KEYS + 1, KEYS + 2] {
        world.add(keys - 1, NOTHING);
        world.write_key(keys - 1);
        disk.inject(Fault::from_now(Operation::Write, "validators.journal", FaultKind::Io));
        let error = enroll_ethereum_on(Arc::new(disk.clone()), &config, false).await.unwrap_err();
        assert!(matches!(error, EthereumError::Watermarks { .. }), "{error}");
        disk.clear_faults();
        enroll_ethereum_on(Arc::new(disk.clone()), &config, false).await.unwrap();
        let durable = disk.durable_copy(&config.state_dir);
        assert_eq!(read_validator_marks(&durable, &config.state_dir).unwrap().len(), keys);
    }
}
