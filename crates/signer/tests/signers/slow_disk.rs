//! A disk that hangs or fails. The node gets an answer in time, and nothing is signed late. The guard cluster learns of
//! the failure before the next request for a signature.

use crate::rig::{Node, Rig, prevote};
use interlock_client::fake_guard::{Inner, PATIENCE};
use interlock_disk::sim::{Fault, FaultKind, Gate, GatedDisk};
use interlock_disk::{Disk, LockError, Operation, SimDisk};
use interlock_signer::{Signer, enroll_on};
use interlock_testkit::wait::eventually;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Waits until every session reports that the signer is healthy, or that it is not.
async fn wait_fit(rig: &Rig, fit: bool) {
    let heard = |inner: &Inner| {
        let mut keys = inner.sessions.values().flat_map(|(_, keys)| keys).peekable();
        (keys.peek().is_some() && keys.all(|key| key.fit == fit)).then_some(())
    };
    rig.guard.wait(&format!("the signer to be fit: {fit}"), heard).await;
}

async fn probed(rig: &Rig, disk: Arc<dyn Disk>, node: &Node) -> Signer {
    let mut config = rig.config("alpha", &node.address());
    config.state_dir = Path::new("/state").to_owned();
    (config.timing.probe_interval_ms, config.timing.probe_timeout_ms) = (50, 100);
    enroll_on(&*disk, &config).await.unwrap();
    let signer = Signer::start_on(disk, &config, Some(&rig.tap_path("alpha"))).await.unwrap();
    rig.guard.wait_sessions("alpha").await;
    signer
}

#[tokio::test]
async fn an_idle_signer_whose_disk_hangs_says_so_and_comes_back_with_it() {
    let (rig, gate, mut node) = (Rig::new().await, Arc::new(Gate::default()), Node::bind().await);
    let signer = probed(&rig, Arc::new(GatedDisk::new(SimDisk::new(), &gate)), &node).await;
    wait_fit(&rig, true).await;
    gate.set_closed(true);
    let unfit = tokio::time::timeout(PATIENCE, wait_fit(&rig, false)).await;
    // Open the gate before anything can fail, because a thread waits behind it.
    gate.set_closed(false);
    unfit.unwrap();
    wait_fit(&rig, true).await;
    rig.grant("alpha", signer.holder().incarnation);
    node.accept().await;
    node.vote(prevote(5, 1)).await.unwrap();
}

#[tokio::test]
async fn a_failed_probe_lifts_and_a_failed_watermark_does_not() {
    let (rig, disk, mut node) = (Rig::new().await, SimDisk::new(), Node::bind().await);
    let signer = probed(&rig, Arc::new(disk.clone()), &node).await;
    wait_fit(&rig, true).await;
    disk.inject(Fault::from_now(Operation::SyncData, "probe", FaultKind::Io));
    wait_fit(&rig, false).await;
    disk.clear_faults();
    wait_fit(&rig, true).await;

    rig.grant("alpha", signer.holder().incarnation);
    node.accept().await;
    disk.inject(Fault::from_now(Operation::SyncData, "watermark", FaultKind::Io));
    node.vote(prevote(5, 1)).await.unwrap_err();
    wait_fit(&rig, false).await;
    // The probe fails and works again. The content of the watermark file is still as unknown as before.
    disk.clear_faults();
    disk.inject(Fault::from_now(Operation::SyncData, "probe", FaultKind::Io));
    wait_probes(&disk, 2).await;
    disk.clear_faults();
    wait_probes(&disk, 2).await;
    // Cause another report after the probe works again. A request would find the failure by trying to write.
    drop(node);
    let of_later = |inner: &Inner| {
        let mut keys = inner.sessions.values().flat_map(|(_, keys)| keys);
        keys.find(|key| !key.node_connected).map(|key| key.fit)
    };
    assert!(!rig.guard.wait("a heartbeat from after the probe", of_later).await);
    drop(signer);
}

/// Waits until the probe was written this many times more. Then all writes except the last one have ended.
async fn wait_probes(disk: &SimDisk, more: u64) {
    let before = probes(disk);
    eventually("probes of the disk", async || probes(disk) >= before + more).await;
}

/// How often the probe was written.
fn probes(disk: &SimDisk) -> u64 {
    let bytes = disk.contents(Path::new("/state/probe")).unwrap_or_default();
    bytes.try_into().map_or(0, u64::from_le_bytes)
}

#[tokio::test]
async fn a_disk_that_hangs_keeps_no_node_waiting_and_signs_nothing_late() {
    let rig = Rig::new().await;
    let gate = Arc::new(Gate::default());
    let disk = GatedDisk::new(SimDisk::new(), &gate);
    let mut node = Node::bind().await;
    let mut config = rig.config("alpha", &node.address());
    config.state_dir = Path::new("/state").to_owned();
    enroll_on(&disk, &config).await.unwrap();
    config.timing.answer_deadline_ms = 1_000;
    config.timing.hold_ms = 500;
    let signer = Signer::start_on(Arc::new(disk), &config, Some(&rig.tap_path("alpha"))).await.unwrap();
    rig.guard.wait_sessions("alpha").await;
    rig.grant("alpha", signer.holder().incarnation);
    node.accept().await;

    gate.set_closed(true);
    let started = Instant::now();
    let late = node.vote(prevote(5, 1)).await;
    let busy = node.vote(prevote(6, 1)).await;
    let took = started.elapsed();
    // Open the gate before anything can fail, because a thread waits behind it.
    gate.set_closed(false);
    assert!(late.unwrap_err().contains("timeout; no signature was sent"));
    assert!(busy.unwrap_err().contains("earlier request"));
    assert!(took < Duration::from_millis(4_500), "took {took:?}");

    // The guard cluster has the approval of the late request, and the disk has its mark. Only the signature is missing.
    node.vote(prevote(5, 1)).await.unwrap();
    assert_eq!(rig.tap("alpha").len(), 1);
}

/// Otherwise, this write could end after the next process has started, and undo what that process wrote.
#[tokio::test]
async fn a_write_that_hangs_keeps_the_next_process_out() {
    let (rig, gate, mut node) = (Rig::new().await, Arc::new(Gate::default()), Node::bind().await);
    let disk: Arc<dyn Disk> = Arc::new(GatedDisk::new(SimDisk::new(), &gate));
    let mut config = rig.config("alpha", &node.address());
    config.state_dir = Path::new("/state").to_owned();
    (config.timing.answer_deadline_ms, config.timing.hold_ms) = (1_000, 500);
    // With this, no probe is written.
    config.timing.probe_interval_ms = 60_000;
    enroll_on(&*disk, &config).await.unwrap();
    // A write of the keys' states would hang too, and hold the lock itself. With this, it fails at once.
    disk.create_dir(&config.state_dir.join("key-states.tmp")).unwrap();
    let signer = Signer::start_on(Arc::clone(&disk), &config, None).await.unwrap();
    rig.guard.wait_sessions("alpha").await;
    rig.grant("alpha", signer.holder().incarnation);
    node.accept().await;
    node.vote(prevote(5, 1)).await.unwrap();
    gate.set_closed(true);
    let late = node.vote(prevote(6, 1)).await;
    drop(signer);
    let lock = || disk.lock(&config.state_dir.join("lock"));
    let next = lock();
    // Open the gate before anything can fail, because a thread waits behind it.
    gate.set_closed(false);
    late.unwrap_err();
    assert!(matches!(next, Err(LockError::Held { .. })), "{next:?}");
    eventually("a free lock after the write", async || lock().is_ok()).await;
}

#[tokio::test]
async fn only_a_lost_watermark_asks_for_the_end_and_the_end_gives_the_lease_back() {
    let (rig, disk, mut node) = (Rig::new().await, SimDisk::new(), Node::bind().await);
    let signer = probed(&rig, Arc::new(disk.clone()), &node).await;
    rig.grant("alpha", signer.holder().incarnation);
    node.accept().await;
    node.vote(prevote(5, 1)).await.unwrap();
    disk.inject(Fault::from_now(Operation::SyncData, "probe", FaultKind::Io));
    wait_fit(&rig, false).await;
    let early = tokio::time::timeout(Duration::ZERO, signer.lost()).await;
    assert!(early.is_err(), "a probe that fails may work again");

    disk.clear_faults();
    disk.inject(Fault::from_now(Operation::SyncData, "watermark", FaultKind::Io));
    node.vote(prevote(6, 1)).await.unwrap_err();
    let lost = tokio::time::timeout(PATIENCE, signer.lost()).await.expect("nobody is told");
    assert_eq!(lost.key.as_str(), "val");
    // Even if the disk works again, this process signs nothing more.
    disk.clear_faults();
    assert!(node.vote(prevote(5, 1)).await.unwrap_err().contains("nothing is signed until"));
    signer.shutdown().await;
    assert_eq!(rig.guard.holder(rig.key_id), None);
    assert_eq!(rig.tap("alpha").len(), 1);
}
