//! `enroll --repin` after a restore of the guard cluster.

use super::{RESTORED, World, names, reason};
use crate::rig::CHAIN;
use crate::states::{add_to_new_cluster, one_in_each_state, retire};
use ed25519_dalek::SigningKey;
use interlock_client::fake_guard::{CLUSTER, new_state};
use interlock_core::{Action, ClusterId};
use interlock_disk::Operation;
use interlock_disk::sim::{Fault, FaultKind};
use interlock_signer::{EnrollError, Repinned, ReportError, Signer, StartError, WatermarkError, repin_on};
use std::sync::Arc;

impl World {
    pub(super) async fn repin(&self) -> Result<Repinned, EnrollError> {
        repin_on(&self.disk, &self.config).await
    }

    fn clusters(&self) -> [ClusterId; 3] {
        ["val", "two", "three"].map(|name| self.cluster_of(name))
    }
}

/// Bug: a mistyped height stayed in the signer, so that a new restore could not correct it.
#[tokio::test]
async fn every_key_is_pinned_once_and_keeps_its_own_floor() {
    let mut world = World::of_three().await;
    world.enroll().await;
    assert!(matches!(world.repin().await, Err(EnrollError::AlreadyPinned { cluster: CLUSTER })));
    world.add("new", 50);
    world.config.keys.rotate_right(1);
    world.restore(&world.backup());
    world.raise_floor("two", 25);
    let Repinned { enrolled, refused } = world.repin().await.unwrap();
    assert_eq!((names(&enrolled), refused.len()), (vec!["val", "two", "three"], 0));
    assert_eq!((world.clusters(), world.durable("two.watermark").0), ([RESTORED; 3], 20));
    assert!(matches!(world.repin().await, Err(EnrollError::AlreadyPinned { cluster: RESTORED })));
    world.config.keys.truncate(1);
    assert!(matches!(world.repin().await, Err(EnrollError::Watermark(WatermarkError::Missing { .. }))));
    assert_eq!(world.watermarks(), 3);
}

#[tokio::test]
async fn an_error_of_one_key_does_not_end_the_repin_of_the_others() {
    let mut world = World::new().await;
    let backup = world.backup();
    let wrong = ["signer", "chain", "public", "protocol", "absent"];
    for (floor, name) in (10..).zip(wrong) {
        world.add(name, floor);
    }
    world.config.keys.rotate_left(1);
    world.enroll().await;

    // In the backup, each key differs in what its name says.
    let guard = &world.rig.guard;
    let public = |seed| SigningKey::from_bytes(&[seed; 32]).verifying_key().to_bytes();
    guard.shared.inner().state = backup;
    guard.add_key("signer", CHAIN, &public(10), &["beta"], 10);
    guard.add_key("chain", "chain-2", &public(11), &["alpha"], 11);
    guard.add_key("public", CHAIN, &public(99), &["alpha"], 12);
    guard.add_shared_key("protocol", &[7; 48], &["alpha"]);
    world.restore(&world.backup());

    let Repinned { enrolled, refused } = world.repin().await.unwrap();
    assert_eq!((names(&enrolled), world.cluster_of("val")), (vec!["val"], RESTORED));
    assert_eq!(wrong.map(|name| world.cluster_of(name)), [CLUSTER; 5]);
    let [
        EnrollError::NotInCluster { .. },
        EnrollError::OtherChain { .. },
        EnrollError::WrongKey { .. },
        EnrollError::Differs { .. },
        EnrollError::NotInCluster { .. },
    ] = &refused[..]
    else {
        panic!("{refused:?}")
    };
}

#[tokio::test]
async fn a_cluster_that_knows_less_is_pinned_only_for_a_retired_key() {
    let world = World::of_three().await;
    let backup = world.backup();
    world.raise_floor("two", 25);
    world.raise_floor("three", 35);
    world.enroll().await;
    add_to_new_cluster(&world.rig.guard, &backup, RESTORED);
    world.change("two", |expected_version| Action::Retire { expected_version, reason: reason() });
    let Repinned { enrolled, refused } = world.repin().await.unwrap();
    assert_eq!((names(&enrolled), world.clusters()), (vec!["val", "two"], [RESTORED, RESTORED, CLUSTER]));
    assert_eq!(world.durable("two.watermark").0, 25);
    let [EnrollError::KnowsLess { command, .. }] = &refused[..] else { panic!("{refused:?}") };
    assert!(command.contains("import three") && command.ends_with("--at-height 35"), "{command}");

    let error = Signer::start_on(Arc::new(world.disk.clone()), &world.config, None).await.unwrap_err();
    assert!(matches!(&error, StartError::TwoClusters { key, .. } if key.as_str() == "three"), "{error}");
    let Repinned { enrolled, refused } = world.repin().await.unwrap();
    assert_eq!((enrolled.len(), refused.len()), (0, 1), "the refusal is not hidden by the pinned keys");
}

/// Neither cluster has replaced the other, so the signer cannot tell which key is wrong.
#[tokio::test]
async fn keys_of_two_unrelated_clusters_stop_the_start() {
    let mut world = World::new().await;
    world.enroll().await;

    world.rig.guard.shared.inner().state = new_state(ClusterId([77; 16]));
    world.add("two", 20);
    let first = world.config.keys.remove(0);
    world.enroll().await;
    world.config.keys.insert(0, first);

    let error = Signer::start_on(Arc::new(world.disk.clone()), &world.config, None).await.unwrap_err();
    assert!(matches!(&error, StartError::TwoClusters { key, .. } if key.as_str() == "two"), "{error}");
}

#[tokio::test]
async fn a_key_that_is_another_one_in_the_new_cluster_stops_no_other_key() {
    let world = World::of_three().await;
    world.enroll().await;
    for (cluster, chain, seed, signer) in
        [(1, "chain-2", 20, "alpha"), (2, "chain-1", 21, "alpha"), (3, "chain-1", 20, "beta")]
    {
        let guard = &world.rig.guard;
        guard.shared.inner().state = new_state(ClusterId([cluster; 16]));
        let public = |seed| SigningKey::from_bytes(&[seed; 32]).verifying_key().to_bytes();
        guard.add_key("val", "chain-1", &public(42), &["alpha"], 4);
        guard.add_key("two", chain, &public(seed), &[signer], 20);
        guard.add_key("three", "chain-1", &public(30), &["alpha"], 30);
        let Repinned { refused, .. } = world.repin().await.unwrap();
        assert_eq!((world.clusters(), refused.len()), ([guard.cluster(), CLUSTER, guard.cluster()], 1));
    }
}

#[tokio::test]
async fn a_pin_that_is_not_on_disk_is_an_error() {
    let world = World::of_three().await;
    world.enroll().await;
    world.restore(&world.backup());
    // Opening the file syncs it twice.
    world
        .disk
        .inject(Fault { after: 2, ..Fault::from_now(Operation::SyncData, "two.watermark", FaultKind::Io) });
    assert!(matches!(world.repin().await, Err(EnrollError::Watermark(WatermarkError::Unusable { .. }))));
    world.disk.clear_faults();
    world.disk.power_cut(1);
    world.repin().await.unwrap();
    assert_eq!(world.clusters(), [RESTORED; 3]);
}

/// Otherwise the operator would be told to add keys again that the cluster has.
#[tokio::test]
async fn a_cluster_without_a_leader_is_an_error_of_the_whole_command() {
    let world = World::new().await;
    world.enroll().await;
    world.rig.guard.set_leader(None);
    tokio::time::pause();
    assert!(matches!(world.repin().await, Err(EnrollError::Report(ReportError::Guard(_)))));
}

/// A key in any other state can sign again, and then other signers rely on what the cluster knows.
#[tokio::test]
async fn in_each_state_but_retired_a_repin_tells_the_cluster_what_a_key_may_have_signed() {
    let mut world = World::of_three().await;
    world.add("four", 31);
    world.add("five", 32);
    let (all, backup) = (["val", "two", "three", "four", "five"], world.backup());
    for name in all {
        world.raise_floor(name, 40);
    }
    world.enroll().await;
    world.rig.guard.shared.inner().state = backup;
    one_in_each_state(&world.rig.guard, RESTORED, all.map(|name| world.id(name)));
    let Repinned { enrolled, refused } = world.repin().await.unwrap();
    assert_eq!((names(&enrolled), refused.len()), (all.to_vec(), 0));
    assert_eq!(all.map(|name| world.reach_height(name)), [40, 40, 40, 40, 32]);
    assert_eq!(all.map(|name| world.durable(&format!("{name}.watermark")).0), [40; 5]);
}

/// Such a cluster takes no report. After an unfreeze, another signer would sign the heights that it lacks.
#[tokio::test]
async fn a_new_cluster_that_knows_less_is_trusted_only_for_a_retired_key() {
    let world = World::of_three().await;
    let backup = world.backup();
    for name in ["val", "two", "three"] {
        world.raise_floor(name, 40);
    }
    world.enroll().await;

    add_to_new_cluster(&world.rig.guard, &backup, RESTORED);
    world.rig.guard.freeze(world.id("two"));
    retire(&world.rig.guard, world.id("three"));

    let Repinned { refused, .. } = world.repin().await.unwrap();
    assert!(
        matches!(refused[..], [EnrollError::KnowsLess { .. }, EnrollError::KnowsLess { .. }]),
        "{refused:?}"
    );
    assert_eq!(world.clusters(), [CLUSTER, CLUSTER, RESTORED]);
}
