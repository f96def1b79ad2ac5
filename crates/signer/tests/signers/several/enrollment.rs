//! The first enrollment of each key.

use super::{STATE, World, names};
use crate::rig::{CHAIN, FLOOR, prevote, write_key_file};
use ed25519_dalek::SigningKey;
use interlock_client::fake_guard::{CLUSTER, new_state};
use interlock_core::Incarnation;
use interlock_disk::sim::{Fault, FaultKind};
use interlock_disk::{Disk as _, LockError, Operation, SimDisk};
use interlock_signer::{EnrollError, StartError, StateDirError, WatermarkError, enroll_on, repin_on};
use std::path::Path;

#[tokio::test]
async fn each_file_begins_with_the_record_of_its_own_key_and_survives_a_power_cut() {
    let mut world = World::of_three().await;
    world.add_split();
    world.raise_floor("hub", 40);
    let (guard, val) = (&world.rig.guard, world.rig.key_id);
    guard.allow_windows(val, 4);
    guard.grant(val, "beta", Incarnation([9; 16]));
    guard.reserve_as(val, 5, 9);
    assert_eq!(names(&world.enroll().await), ["val", "two", "three", "hub"]);
    let files = ["val.watermark", "two.watermark", "three.watermark", "hub.watermark", "hub.share-watermark"];
    assert_eq!(files.map(|file| world.durable(file).0), [9, 20, 30, 40, 40]);
    assert_eq!(world.watermarks(), files.len());
}

#[tokio::test]
async fn the_newest_approval_counts_as_signed_with_its_payload() {
    let mut world = World::new().await;
    let (beta, mut of_beta) = world.rig.start_holder("beta").await;
    let signed = of_beta.vote(prevote(7, 1)).await.unwrap();
    beta.shutdown().await;
    let mut node = world.node(0).await;
    world.enroll().await;
    assert_eq!(world.durable("val.watermark"), (FLOOR, Some(7)));
    // These nodes pass no signature on, so alpha itself decides.
    world.rig.guard.shared.inner().withholds_signatures = true;
    let _alpha = world.start(&["val"]).await;
    node.accept().await;
    let error = node.vote(prevote(7, 2)).await.unwrap_err();
    assert!(error.starts_with("S7 local watermark: double sign"), "{error}");
    assert_eq!(node.vote(prevote(7, 1)).await.unwrap(), signed);
}

#[tokio::test]
async fn one_wrong_key_leaves_all_without_a_watermark() {
    let world = World::of_three().await;
    write_key_file(&world.rig.path("three.json"), &SigningKey::from_bytes(&[31; 32]), 0o600);
    let error = enroll_on(&world.disk, &world.config).await.unwrap_err();
    assert!(matches!(error, EnrollError::WrongKey { .. }), "{error}");
    assert_eq!(world.watermarks(), 0);
}

/// The guard cluster is not asked, because a new one would not know the key.
#[tokio::test]
async fn a_key_that_was_enrolled_without_a_testnet_run_gets_none_under_any_name() {
    let mut world = World::new().await;
    world.enroll().await;
    world.config.keys[0].testnet_run = Some(std::num::NonZeroU32::MIN);
    enroll_on(&world.disk, &world.config).await.unwrap_err();
    world.config.keys[0].name = "again".parse().unwrap();
    let error = enroll_on(&world.disk, &world.config).await.unwrap_err();
    assert!(matches!(error, EnrollError::EnrolledWithoutRun { .. }), "{error}");
    assert_eq!(world.watermarks(), 1);
}

#[tokio::test]
async fn a_testnet_run_that_only_the_signer_has_is_refused() {
    let mut world = World::new().await;
    world.config.keys[0].testnet_run = Some(std::num::NonZeroU32::MIN);
    let error = enroll_on(&world.disk, &world.config).await.unwrap_err().to_string();
    assert!(error.contains("testnet_run is absent in the guard cluster, but 1 here"), "{error}");
}

#[tokio::test]
async fn an_enrollment_that_fails_at_any_file_says_so_and_can_be_finished() {
    let mut world = World::new().await;
    world.add_split();
    // The number of syncs that succeed. Each file needs at least one.
    for after in 0..3 {
        world.disk = SimDisk::new();
        let fault = Fault::from_now(Operation::SyncData, "", FaultKind::Full);
        world.disk.inject(Fault { after, once: true, ..fault });
        enroll_on(&world.disk, &world.config).await.unwrap_err();
        world.enroll().await;
        for file in ["val.watermark", "hub.watermark", "hub.share-watermark"] {
            assert_eq!(world.durable(file), (FLOOR, None));
        }
    }
}

#[tokio::test]
async fn a_later_key_is_enrolled_alone_and_only_in_the_same_cluster() {
    let mut world = World::new().await;
    world.enroll().await;
    world.raise_floor("val", 9);
    world.add("two", 20);
    world.config.keys.reverse();
    let backup = world.backup();
    world.restore(&backup);
    let error = enroll_on(&world.disk, &world.config).await.unwrap_err();
    assert!(matches!(error, EnrollError::OtherCluster { pinned: CLUSTER, .. }), "{error}");
    assert_eq!(world.watermarks(), 1);
    world.rig.guard.shared.inner().state = backup;
    assert_eq!(names(&world.enroll().await), ["two"]);
    assert_eq!((world.durable("val.watermark").0, world.durable("two.watermark").0), (FLOOR, 20));
}

#[tokio::test]
async fn a_damaged_file_is_never_replaced_or_taken_for_a_missing_one() {
    let mut world = World::new().await;
    world.add_split();
    for file in ["val.watermark", "hub.share-watermark"] {
        world.disk = SimDisk::new();
        world.enroll().await;
        let (path, zeros) = (Path::new(STATE).join(file), vec![0; 16 * 1024]);
        world.disk.damage(&path, 0, &zeros);
        let errors = [
            enroll_on(&world.disk, &world.config).await.unwrap_err(),
            repin_on(&world.disk, &world.config).await.unwrap_err(),
        ];
        for error in errors.map(|error| error.to_string()) {
            assert!(error.starts_with("unusable local watermark"), "{error}");
        }
        assert_eq!(world.disk.contents(&path), Some(zeros));
    }
}

#[tokio::test]
async fn a_renamed_split_key_keeps_both_watermarks() {
    let mut world = World::new().await;
    world.add_split();
    world.raise_floor("hub", 40);
    world.enroll().await;
    world.rig.guard.shared.inner().state = new_state(CLUSTER);
    let public = SigningKey::from_bytes(&[43; 32]).verifying_key();
    world.rig.guard.add_key("moved", CHAIN, public.as_bytes(), &["alpha"], FLOOR);
    world.config.keys[1].name = "moved".parse().unwrap();
    assert_eq!(names(&world.enroll().await), ["moved"]);
    assert_eq!(["moved.watermark", "moved.share-watermark"].map(|file| world.durable(file).0), [40, 40]);
    let error = enroll_on(&world.disk, &world.config).await.unwrap_err();
    assert!(matches!(error, EnrollError::Watermark(WatermarkError::Exists { .. })), "{error}");
}

#[tokio::test]
async fn no_enrollment_runs_beside_a_signer_and_no_signer_beside_an_enrollment() {
    let mut world = World::new().await;
    world.enroll().await;
    let signer = world.start(&[]).await;
    world.add("two", 20);
    let errors = [
        enroll_on(&world.disk, &world.config).await.unwrap_err(),
        repin_on(&world.disk, &world.config).await.unwrap_err(),
    ];
    for error in errors {
        assert!(matches!(error, EnrollError::Start(StartError::StateDir(StateDirError::Lock(_)))), "{error}");
    }
    signer.shutdown().await;
    // The enrollment waits for its first answer when the second branch runs.
    let lock = async { world.disk.lock(Path::new("/state/lock")) };
    let (enrolled, lock) = tokio::join!(biased; Box::pin(world.enroll()), lock);
    assert!(enrolled.len() == 1 && matches!(lock, Err(LockError::Held { .. })), "{lock:?}");
}
