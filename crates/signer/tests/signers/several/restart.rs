//! After a watermark failed, a process that signs with other keys ends only if the next one can start.

use super::{World, section, share_of};
use crate::rig::{FLOOR, Node, prevote, write_key_file};
use ed25519_dalek::SigningKey;
use interlock_client::fake_guard::PATIENCE;
use interlock_disk::Disk as _;
use interlock_signer::{CosignerConfig, Signer};
use std::path::Path;
use std::time::Duration;
use tokio::time::timeout;

/// A process that ends too early has ended after this time.
const EARLY: Duration = Duration::from_millis(400);

impl World {
    /// Starts a signer that signs with `val`. `file` of its second key has failed, and the disk works again.
    async fn lose(&mut self, file: &str, restart_after_ms: u64) -> Signer {
        let (mut first, mut second) = (self.node(0).await, self.node(1).await);
        self.config.timing.restart_after_ms = restart_after_ms;
        self.enroll().await;
        let signer = self.start(&["val", self.config.keys[1].name.as_str()]).await;
        first.accept().await;
        first.vote(prevote(5, 1)).await.unwrap();
        second.accept().await;
        self.fail(file);
        let error = second.vote(prevote(21, 1)).await.unwrap_err();
        assert!(error.contains("cannot write it"), "{error}");
        self.disk.clear_faults();
        signer
    }
}

async fn stays(signer: &Signer, why: &str) {
    timeout(EARLY, signer.lost()).await.expect_err(why);
}

async fn ends(signer: &Signer, key: &str) {
    assert_eq!(timeout(PATIENCE, signer.lost()).await.expect("it does not end").key.as_str(), key);
}

#[tokio::test]
async fn the_process_waits_for_the_configured_time() {
    let mut world = World::of_three().await;
    let signer = world.lose("two.watermark", 600_000).await;
    stays(&signer, "another key signs").await;
}

#[tokio::test]
async fn the_process_stays_while_any_file_of_a_start_is_missing_or_of_another_key() {
    let mut world = World::of_three().await;
    let signer = world.lose("two.watermark", 50).await;
    for file in [world.rig.path("three.json"), world.config.tls.key.clone()] {
        std::fs::rename(&file, world.rig.path("away")).unwrap();
        stays(&signer, "a file is missing").await;
        std::fs::rename(world.rig.path("away"), &file).unwrap();
    }
    for (name, seed) in [("two.json", 20), ("three.json", 30)] {
        write_key_file(&world.rig.path(name), &SigningKey::from_bytes(&[99; 32]), 0o600);
        stays(&signer, "a key file has another key").await;
        write_key_file(&world.rig.path(name), &SigningKey::from_bytes(&[seed; 32]), 0o600);
    }
    let in_use = || world.disk.contents(Path::new("/state/val.watermark"));
    let before = in_use();
    ends(&signer, "two").await;
    assert_eq!(in_use(), before, "a watermark that is in use is only read");
}

/// Bug: the share signs no trial after its watermark failed. That counted as a key store that prevents a start, so the
/// process never ended.
#[tokio::test]
async fn a_failed_share_watermark_ends_the_process_once_it_can_be_written() {
    let mut world = World::new().await;
    let hub = world.add_split();
    let signer = world.lose("hub.share-watermark", 50).await;
    world.wait_health("alpha", hub, |key| !key.fit).await;
    world.fail("hub.share-watermark");
    stays(&signer, "a start writes this file too").await;
    world.disk.clear_faults();
    ends(&signer, "hub").await;
}

/// Bug: each check rewrote the share watermark, which the process still used. Its next marks were then lost.
#[tokio::test]
async fn the_check_for_a_start_does_not_disturb_a_share_watermark_in_use() {
    let (mut world, mut node) = (World::new().await, Node::bind().await);
    let hub = world.add_split();
    let mut config = world.rig.config("beta", &node.address());
    config.keys = vec![section("hub", &share_of("beta"), &node.address())];
    config.resolve_paths(world.rig.directory.path());
    config.listen.cosigners = world.config.cosigners[0].address.parse().ok();
    let address = world.config.listen.cosigners.unwrap().to_string();
    config.cosigners = vec![CosignerConfig { name: "alpha".parse().unwrap(), address }];
    config.timing.key_store_timeout_ms = 3_000;
    let beta = world.rig.start_with("beta", &config).await;
    let alpha = world.lose("hub.watermark", 50).await;
    let (file, away) = (Path::new("/state/hub.share-watermark"), Path::new("/state/away"));
    world.disk.rename(file, away).unwrap();
    stays(&alpha, "a start needs this file").await;
    world.disk.rename(away, file).unwrap();
    for _ in 0..3 {
        ends(&alpha, "hub").await;
    }
    world.wait_health("beta", hub, |key| key.fit).await;
    world.rig.guard.grant(hub, "beta", beta.holder().incarnation);
    node.accept().await;
    node.vote(prevote(22, 1)).await.unwrap();
    assert_eq!(world.durable("hub.share-watermark"), (FLOOR, Some(22)));
}
