//! What only a signer knows. This must survive a guard cluster that returns with older disks, a client that hangs up,
//! and an operator who gives the key away.

use super::*;
use crate::states::add_to_new_cluster;
use interlock_core::ClusterId;
use interlock_core::book::Sources;

/// A client with a wrong clock asks while no guard node leads. A message without an approval must not stop a key that
/// never signed.
#[tokio::test]
async fn a_far_epoch_that_nobody_approved_does_not_stop_a_new_key() {
    let world = World::new().await;
    enroll_ethereum(&world.config("alpha"), false).await.unwrap();
    let signer = world.start("alpha").await;
    world.guard.set_leader(None);
    assert_eq!(sign(&signer, world.key(0), &attestation(490_000, 1)).await.0, 500);
    drop(signer);
    world.guard.set_leader(Some(1));
    let signer = world.start("alpha").await;
    let (status, answer) = sign(&signer, world.key(0), &attestation(400_000, 1)).await;
    assert_eq!(status, 200, "{answer}");
}

/// Bug: one request for an epoch in 35 days was signed, and stopped the key until then.
#[tokio::test]
async fn an_epoch_in_the_far_future_is_not_signed() {
    let world = World::new().await;
    enroll_ethereum(&world.config("alpha"), false).await.unwrap();
    let signer = world.start("alpha").await;
    let (status, refusal) = sign(&signer, world.key(0), &attestation(70_000_000, 1)).await;
    assert!(status == 412 && refusal.contains("minutes ahead of this machine's clock"), "{refusal}");
    assert_eq!(sign(&signer, world.key(0), &attestation(400_000, 1)).await.0, 200);
}

/// The mark of a request without an approval is taken back, even if the client has hung up.
#[tokio::test]
async fn a_client_that_hangs_up_leaves_nothing_in_the_way_of_its_next_request() {
    let world = World::new().await;
    enroll_ethereum(&world.config("alpha"), false).await.unwrap();
    let signer = world.start("alpha").await;
    assert_eq!(sign(&signer, world.key(0), &attestation(399_999, 1)).await.0, 200);
    world.guard.set_leader(None);
    let request = attestation(400_000, 1);
    let asked = sign(&signer, world.key(0), &request);
    assert!(timeout(Duration::from_millis(500), asked).await.is_err(), "it waits for the guard cluster");
    // Wait until the signer gives up.
    sleep(Duration::from_secs(3)).await;
    world.guard.set_leader(Some(1));
    let (status, answer) = sign(&signer, world.key(0), &attestation(400_000, 2)).await;
    assert_eq!(status, 200, "{answer}");
}

/// The restored cluster was told too little of one key, and does not know another key. It would approve a second vote
/// of the first key for any other signer. So neither key is used until the cluster knows what was signed.
#[tokio::test]
async fn a_signer_that_trusts_a_new_cluster_keeps_what_it_signed() {
    let world = World::new().await;
    let config = world.config("alpha");
    enroll_ethereum(&config, false).await.unwrap();
    let backup = world.guard.shared.inner().state.clone();
    add_key(&world.guard, "eth-new", OF_KEYSTORE);
    let signer = world.start("alpha").await;
    let import = json!({"keystores": [KEYSTORE], "passwords": ["p\u{e4}ssw\u{f6}rd \u{2460}"]}).to_string();
    let (_, imported) = ask(signer.address(), "POST /eth/v1/keystores", &import).await;
    assert!(imported.contains("imported"), "{imported}");
    assert_eq!(sign(&signer, world.key(0), &attestation(400_000, 1)).await.0, 200);
    drop(signer);
    let (cluster, reason) = (ClusterId([8; 16]), Reason::parse("disks lost").unwrap());
    add_to_new_cluster(&world.guard, &backup, cluster);

    let enrolled = enroll_ethereum(&config, true).await.unwrap();
    assert_eq!((enrolled.cluster, enrolled.already, enrolled.refused.len()), (cluster, KEYS - 1, 2));
    let why = |key: &str| {
        let key = PublicKey::new(&hex::decode(key.trim_start_matches("0x")).unwrap()).unwrap();
        let refused = enrolled.refused.iter().find(|refused| refused.public_key == key);
        refused.unwrap().reason.to_string()
    };
    let less = why(world.key(0));
    assert!(less.contains("key import eth-0 --at-slot none --at-epochs 399999/400000"), "{less}");
    assert!(why(OF_KEYSTORE).contains("key add-all"), "{}", why(OF_KEYSTORE));
    let signer = world.start("alpha").await;
    assert_eq!(signer.key_count(), KEYS - 1);
    super::absent::reload(&signer).await;
    assert_eq!(signer.key_count(), KEYS - 1, "a reload asks the cluster for the same");
    drop(signer);

    let epochs = Some(ClaimedEpochs { source_epoch: 399_999, target_epoch: 400_000 });
    let claim = Claim::Ethereum(EthereumClaim { slot: None, epochs });
    let action = Action::Import { expected_version: 1, claim, jump_confirmed: true, reason };
    changed(&world.guard, &Command { cluster, key: world.key_id(0), action });
    assert_eq!(enroll_ethereum(&config, true).await.unwrap().refused.len(), 1);
    let signer = world.start("alpha").await;
    let (status, refusal) = sign(&signer, world.key(0), &attestation(400_000, 2)).await;
    assert!(status == 412 && refusal.contains("S7"), "{refusal}");
    assert_eq!(sign(&signer, world.key(0), &attestation(400_001, 1)).await.0, 200);
}

/// An exit needs no approval, and it cannot be taken back.
#[tokio::test]
async fn a_frozen_key_signs_no_exit_either() {
    let world = World::new().await;
    enroll_ethereum(&world.config("alpha"), false).await.unwrap();
    let signer = world.start("alpha").await;
    let exit = &world.vectors.iter().find(|vector| vector["request"]["type"] == "VOLUNTARY_EXIT").unwrap();
    assert_eq!(
        (exit["public_key"].as_str(), sign(&signer, world.key(0), &exit["request"]).await.0),
        (Some(world.key(0)), 200)
    );
    world.guard.freeze(world.key_id(0));
    assert_eq!(sign(&signer, world.key(0), &exit["request"]).await.0, 412);
}

/// The next client of the key relies on this history. A guard cluster on older disks knows less than this signer.
#[tokio::test]
async fn the_history_of_a_deleted_key_has_what_only_its_signer_knows() {
    let world = World::new().await;
    add_key(&world.guard, "eth-new", OF_KEYSTORE);
    enroll_ethereum(&world.config("alpha"), false).await.unwrap();
    let signer = world.start("alpha").await;
    let import = json!({"keystores": [KEYSTORE], "passwords": ["p\u{e4}ssw\u{f6}rd \u{2460}"]}).to_string();
    let (_, imported) = ask(signer.address(), "POST /eth/v1/keystores", &import).await;
    assert!(imported.contains("imported"), "{imported}");
    let older = world.guard.shared.inner().state.clone();
    assert_eq!(sign(&signer, OF_KEYSTORE, &attestation(400_000, 1)).await.0, 200);
    world.guard.shared.inner().state = older;
    let public_key = PublicKey::new(&hex::decode(OF_KEYSTORE).unwrap()).unwrap();
    world.guard.freeze(KeyId::of(&mainnet(), &public_key));
    let delete = json!({"pubkeys": [OF_KEYSTORE]}).to_string();
    let (_, deleted) = ask(signer.address(), "DELETE /eth/v1/keystores", &delete).await;
    assert!(deleted.contains("\\\"target_epoch\\\": \\\"400000\\\""), "{deleted}");
}

/// The key does not sign here, but other signers use it.
#[tokio::test]
async fn a_key_that_others_sign_with_is_not_given_away() {
    let world = World::new().await;
    enroll_ethereum(&world.config("alpha"), false).await.unwrap();
    std::fs::remove_file(world.directory.path().join("keys/0.yaml")).unwrap();
    let signer = world.start("alpha").await;
    let delete = json!({"pubkeys": [world.key(0)]}).to_string();
    let (_, deleted) = ask(signer.address(), "DELETE /eth/v1/keystores", &delete).await;
    assert!(deleted.contains("the key is active"), "{deleted}");
}

/// A guard cluster on older disks knows less, but no operator removed the key. So the local watermark must stay.
#[tokio::test]
async fn only_a_removal_lowers_what_a_signer_was_enrolled_with() {
    let world = World::new().await;
    let older = world.guard.shared.inner().state.clone();
    let epochs = Some(ClaimedEpochs { source_epoch: 399_999, target_epoch: 400_000 });
    let claim = Claim::Ethereum(EthereumClaim { slot: None, epochs });
    let reason = Reason::parse("moved here").unwrap();
    let action = Action::Import { expected_version: 1, claim, jump_confirmed: true, reason };
    changed(&world.guard, &Command { cluster: CLUSTER, key: world.key_id(0), action });
    let config = world.config("alpha");
    enroll_ethereum(&config, false).await.unwrap();
    world.guard.shared.inner().state = older;
    let nothing = enroll_ethereum_again(&config).await.unwrap_err();
    assert!(matches!(nothing, EthereumError::NothingAgain), "{nothing}");
}

/// Bug: a quarantined key was given away. When an operator lifted the quarantine, the key signed here again, too.
#[tokio::test]
async fn a_quarantined_key_is_given_away_only_if_it_is_frozen_too() {
    let world = World::new().await;
    let config = world.config("alpha");
    enroll_ethereum(&config, false).await.unwrap();
    std::fs::remove_file(world.directory.path().join("keys/0.yaml")).unwrap();
    let (cluster, reason) = (ClusterId([8; 16]), Reason::parse("disks lost").unwrap());
    {
        let mut inner = world.guard.shared.inner();
        inner.state = inner.state.restored(cluster, &reason, Sources::default());
    }
    enroll_ethereum(&config, true).await.unwrap();
    let signer = world.start("alpha").await;
    let delete = json!({"pubkeys": [world.key(0)]}).to_string();
    let (_, refused) = ask(signer.address(), "DELETE /eth/v1/keystores", &delete).await;
    assert!(refused.contains("the key is quarantined: run `interlock key freeze eth-0"), "{refused}");
    world.guard.freeze(world.key_id(0));
    let (_, deleted) = ask(signer.address(), "DELETE /eth/v1/keystores", &delete).await;
    assert!(deleted.contains("not_active"), "{deleted}");
}
