//! An enrollment in a restored guard cluster reports the whole state directory.

use super::{RESTORED, World, names, reason};
use crate::rig::prevote;
use crate::states::add_to_new_cluster;
use interlock_core::{Action, Command, StateName};
use interlock_signer::{EnrollError, Signer, StartError};

impl World {
    /// A lift that lacks reports is stored. The last report then ends the quarantine.
    fn lift(&self, name: &str) -> StateName {
        let (key, attestation) = (self.id(name), reason());
        let expected_version = self.backup().key(key).unwrap().version;
        let action = Action::LiftQuarantine {
            expected_version,
            attestation,
            never_in_old_cluster: false,
            lost_signers: Vec::new(),
        };
        self.rig.guard.shared.apply(&Command { cluster: RESTORED, key, action });
        self.state_of(name)
    }

    fn state_of(&self, name: &str) -> StateName {
        let key = self.id(name);
        self.backup().key(key).unwrap().state.name()
    }

    pub(super) fn reach_height(&self, name: &str) -> u64 {
        let key = self.id(name);
        self.backup().key(key).unwrap().reach_height()
    }
}

/// Bug: the new cluster learned the position without its payload, so a chain that waited for this vote never continued.
#[tokio::test]
async fn the_newest_vote_can_be_signed_again_and_no_other_one() {
    let mut world = World::new().await;
    let (mut node, backup) = (world.node(0).await, world.backup());
    world.enroll().await;
    let signer = world.start(&["val"]).await;
    node.accept().await;
    node.vote(prevote(7, 1)).await.unwrap();
    signer.shutdown().await;

    world.restore(&backup);
    assert_eq!(names(&world.repin().await.unwrap().enrolled), ["val"]);
    assert_eq!(world.lift("val"), StateName::Quarantined);
    let action = Action::Report {
        signer: "beta".parse().unwrap(),
        claim: Some(super::floor(4)),
        clusters: Vec::new(),
    };
    world.rig.guard.shared.apply(&Command { cluster: RESTORED, key: world.id("val"), action });
    assert_eq!(world.state_of("val"), StateName::Active);
    let _signer = world.start(&["val"]).await;
    node.accept().await;
    node.vote(prevote(7, 2)).await.unwrap_err();
    node.vote(prevote(7, 1)).await.unwrap();
}

/// Bug: the watermark of a share was neither read nor pinned.
#[tokio::test]
async fn shares_and_keys_without_a_section_are_reported_too() {
    let mut world = World::of_three().await;
    let three = world.config.keys.pop().unwrap();
    world.enroll().await;
    world.add_split();
    let backup = world.backup();
    world.raise_floor("three", 35);
    world.config.keys.push(three);
    world.enroll().await;
    world.config.keys.pop();
    interlock_disk::Disk::remove(&world.disk, std::path::Path::new("/state/hub.share-watermark")).unwrap();
    world.raise_floor("hub", 40);
    world.enroll().await;

    world.restore(&backup);
    assert_eq!(names(&world.repin().await.unwrap().enrolled), ["val", "two", "hub"]);
    assert_eq!((world.reach_height("three"), world.reach_height("hub")), (35, 40));
    let share =
        interlock_signer::read_watermark(&world.disk, std::path::Path::new("/state/hub.share-watermark"));
    assert_eq!(share.unwrap().cluster, RESTORED);
    assert_eq!(world.lift("three"), StateName::Active);
}

#[tokio::test]
async fn a_far_report_stops_its_key_which_is_pinned_only_if_the_cluster_has_stored_it() {
    let world = World::of_three().await;
    let backup = world.backup();
    world.raise_floor("two", 9_000);
    world.raise_floor("two", 18_000);
    world.enroll().await;
    add_to_new_cluster(&world.rig.guard, &backup, RESTORED);
    let refused = world.repin().await.unwrap().refused;
    assert!(matches!(&refused[..], [EnrollError::KnowsLess { .. }]), "{refused:?}");

    world.restore(&backup);
    assert!(world.repin().await.unwrap().refused.is_empty());
    assert_eq!(world.cluster_of("two"), RESTORED);
    assert_eq!(world.lift("two"), StateName::Quarantined);
}

#[tokio::test]
async fn a_first_enrollment_reports_that_the_signer_has_nothing() {
    let mut world = World::of_three().await;
    world.config.keys.pop();
    world.restore(&world.backup());
    world.raise_floor("two", 50);
    world.raise_floor("three", 50);
    world.repin().await.unwrap_err();
    assert_eq!(world.lift("two"), StateName::Quarantined, "--repin in an empty directory is no report");
    world.enroll().await;
    assert_eq!(world.state_of("two"), StateName::Active);
    assert_eq!(world.lift("three"), StateName::Quarantined, "another state directory may have this key");
}

#[tokio::test]
async fn a_key_that_stays_in_the_replaced_cluster_fails_alone() {
    for place in 0..2 {
        let mut world = World::new().await;
        world.config.state_dir = world.rig.path("real-state");
        let (mut node, backup) = (world.node(0).await, world.backup());
        world.add("late", 20);
        world.config.keys.swap(1, place);
        interlock_signer::enroll(&world.config).await.unwrap();

        world.restore(&backup);
        assert_eq!(interlock_signer::repin(&world.config).await.unwrap().refused.len(), 1);
        world.raise_floor("val", 5);
        crate::states::lift_quarantine(&world.rig.guard, world.id("val"));
        let (signer, failures) = Signer::start_whole_keys(&world.config, None).await.unwrap();
        assert!(matches!(&failures[..], [(key, StartError::TwoClusters { .. })] if key.as_str() == "late"));

        world.rig.guard.grant(world.id("val"), "alpha", signer.holder().incarnation);
        node.accept().await;
        node.vote(prevote(7, 1)).await.unwrap();
    }
}
