//! From a request to its signature: the marks that it leaves, and what happens if the disk or the guard cluster fails.

use super::support::*;
use super::*;
use interlock_client::fake_guard::Answer;
use interlock_disk::sim::{Fault, FaultKind, Gate, GatedDisk};
use interlock_disk::{Operation, RealDisk};
use std::sync::Arc;
use tokio::time::Instant;

const SLOT: u64 = EPOCH * 32;

/// A near request may be approved, so its mark stays. The mark of a far request would stop the key for a long time.
#[tokio::test]
async fn an_unknown_outcome_leaves_a_mark_only_near_what_was_signed() {
    let world = World::new().await;
    let both = |block_epoch: u64, epoch| EthereumClaim { slot: Some(block_epoch * 32), ..attested(epoch) };
    let cases = [
        (both(EPOCH - 50, EPOCH), attestation(EPOCH + 8, 1), Some(both(EPOCH - 50, EPOCH + 8))),
        (both(EPOCH - 50, EPOCH), attestation(EPOCH + 9, 1), None),
        (both(EPOCH - 50, EPOCH), block(SLOT + 8 * 32, 1), Some(both(EPOCH + 8, EPOCH))),
        (both(EPOCH - 50, EPOCH), block(SLOT + 9 * 32, 1), None),
        (both(EPOCH, EPOCH - 50), attestation(EPOCH + 8, 1), Some(both(EPOCH, EPOCH + 8))),
        (both(EPOCH, EPOCH - 50), attestation(EPOCH + 9, 1), None),
        (both(EPOCH, EPOCH - 50), attestation(EPOCH - 20, 1), Some(both(EPOCH, EPOCH - 20))),
    ];
    for (number, (signed, ..)) in (KEYS..).zip(&cases) {
        world.add(number, *signed);
        world.write_key(number);
    }
    let config = world.enrolled().await;
    let signer = start(&config).await;
    for (number, (signed, request, marked)) in (KEYS..).zip(&cases) {
        world.guard.script(1, Answer::Empty);
        assert_eq!(status_of(&signer, number, request).await, 500, "key {number}");
        assert_eq!(mark(&config, number), Some(marked.unwrap_or(*signed)), "key {number}");
    }
    assert_refused_here(&signer, KEYS, &attestation(EPOCH + 8, 2)).await;
    assert_eq!(status_of(&signer, KEYS, &attestation(EPOCH + 8, 1)).await, 200);
    assert_eq!(status_of(&signer, KEYS + 1, &attestation(EPOCH + 1, 1)).await, 200);
}

#[tokio::test]
async fn a_refusal_takes_back_only_the_mark_of_its_own_request() {
    let world = World::new().await;
    let signer = start(&world.enrolled().await).await;
    for request in [attestation(EPOCH, 1), block(SLOT, 1)] {
        assert_eq!(status_of(&signer, 0, &request).await, 200);
    }
    // A repetition, a near request and a far request.
    for refused in [attestation(EPOCH, 1), attestation(EPOCH + 1, 1), attestation(EPOCH + 99, 1)] {
        world.guard.script(1, Answer::Deny);
        assert_eq!(status_of(&signer, 0, &refused).await, 412);
        assert_refused_here(&signer, 0, &attestation(EPOCH, 2)).await;
        assert_refused_here(&signer, 0, &block(SLOT, 2)).await;
    }
    assert_eq!(status_of(&signer, 0, &attestation(EPOCH + 1, 2)).await, 200);
}

#[tokio::test]
async fn each_signed_message_is_refused_in_another_form_after_a_power_cut() {
    let world = World::new().await;
    let (disk, config, signer) = world.simulated().await;
    // The first request of a key is far from its marks. The later ones are near.
    for (number, request) in [
        (0, attestation(EPOCH, 1)),
        (1, block(SLOT, 1)),
        (1, attestation(EPOCH, 1)),
        (1, attestation(EPOCH + 1, 1)),
    ] {
        assert_eq!(status_of(&signer, number, &request).await, 200);
    }
    let durable = disk.durable_copy(&config.state_dir);
    drop(signer);
    let signer = EthereumSigner::start_on(Arc::new(durable), &config, None).await.unwrap();
    for (number, request) in [(0, attestation(EPOCH, 2)), (1, block(SLOT, 2)), (1, attestation(EPOCH + 1, 2))]
    {
        assert_refused_here(&signer, number, &request).await;
    }
    assert_eq!(status_of(&signer, 1, &block(SLOT, 1)).await, 200, "a repetition is safe");
}

#[tokio::test]
async fn after_a_failed_write_nothing_new_is_signed_and_the_signer_reports_it() {
    for target in [EPOCH + 1, EPOCH + 99] {
        let world = World::new().await;
        let (disk, _, signer) = world.simulated().await;
        assert_eq!(status_of(&signer, 0, &attestation(EPOCH, 1)).await, 200);
        assert_refused_here(&signer, 0, &attestation(EPOCH, 2)).await;
        timeout(Duration::ZERO, signer.lost()).await.expect_err("a refusal is no failure");
        disk.inject(Fault::from_now(Operation::SyncData, "validators.journal", FaultKind::Io));
        assert_eq!(status_of(&signer, 0, &attestation(target, 1)).await, 500);
        let lost = timeout(PATIENCE, signer.lost()).await.expect("the failure is not reported");
        assert!(matches!(&lost, EthereumError::Lost { reason } if reason.contains("injected")), "{lost}");
        disk.clear_faults();
        for number in [0, 1] {
            assert_eq!(status_of(&signer, number, &attestation(target, 1)).await, 500, "key {number}");
        }
    }
}

/// Opens its gate when the test ends, so that no thread waits forever.
struct Closed(Arc<Gate>);

impl Drop for Closed {
    fn drop(&mut self) {
        self.0.set_closed(false);
    }
}

#[tokio::test]
async fn a_request_gets_an_answer_but_no_signature_while_the_disk_hangs() {
    let world = World::new().await;
    world.raise(0, attested(EPOCH));
    let (config, gate) = (world.enrolled().await, Arc::new(Gate::default()));
    let disk = Arc::new(GatedDisk::new(RealDisk, &gate));
    let signer = EthereumSigner::start_on(disk, &config, None).await.unwrap();
    gate.set_closed(true);
    let closed = Closed(gate);
    let request = attestation(EPOCH + 1, 1);
    let time_passes = async {
        world.guard.wait("a request", |inner| inner.asked.first().map(drop)).await;
        skip(Duration::from_secs(3)).await;
    };
    let (status, ()) = tokio::join!(status_of(&signer, 0, &request), time_passes);
    assert_eq!(status, 500);
    // The first request still has the key. Clients may repeat a request after this status.
    let (status, answer) = hurry(sign(&signer, world.key(0), &request)).await;
    assert_eq!(status, 500, "{answer}");
    drop(closed);
    let refused = async { while status_of(&signer, 0, &attestation(EPOCH + 1, 2)).await != 412 {} };
    timeout(PATIENCE, refused).await.expect("the key stays busy");
    assert_refused_here(&signer, 0, &attestation(EPOCH + 1, 2)).await;
}

/// Stops the clock of this runtime until the work is done.
async fn at_one_instant<T>(work: impl Future<Output = T>) -> T {
    tokio::time::pause();
    // A paused clock jumps forward whenever the runtime is idle.
    let keep_busy = async {
        let began = std::time::Instant::now();
        while began.elapsed() < PATIENCE {
            tokio::task::yield_now().await;
        }
    };
    let done = tokio::select! {
        done = Box::pin(work) => done,
        () = keep_busy => panic!("it waits for the clock"),
    };
    tokio::time::resume();
    done
}

#[tokio::test]
async fn an_approved_request_is_not_signed_if_its_answer_might_come_too_late() {
    let world = World::new().await;
    world.raise(0, attested(EPOCH));
    let (config, gate) = (world.enrolled().await, Arc::new(Gate::default()));
    let disk = Arc::new(GatedDisk::new(RealDisk, &gate));
    let signer = EthereumSigner::start_on(disk, &config, None).await.unwrap();
    gate.set_closed(true);
    let closed = Closed(gate);
    let (what, body) =
        (format!("POST /api/v1/eth2/sign/{}", world.key(0)), attestation(EPOCH + 1, 1).to_string());
    let address = signer.address();
    let asking = tokio::spawn(async move { ask(address, &what, &body).await });
    world.guard.wait("a request", |inner| inner.asked.first().map(drop)).await;
    let too_late = Instant::now() + Duration::from_millis(2_450);
    sleep(Duration::from_millis(100)).await;
    let answered = at_one_instant(async {
        tokio::time::advance(too_late.saturating_duration_since(Instant::now())).await;
        drop(closed);
        asking.await.unwrap()
    });
    let (status, answer) = answered.await;
    assert_eq!(status, 500, "{answer}");
}

/// The mark of a far request is written only after its approval. Until then, no other request may pass the check.
#[tokio::test]
async fn requests_for_one_key_wait_for_each_other() {
    let world = World::new().await;
    let signer = start(&world.enrolled().await).await;
    world.guard.script(1, Answer::Late(Duration::from_millis(200)));
    let request = attestation(EPOCH, 1);
    let others = async {
        world.guard.wait("a request", |inner| inner.asked.first().map(drop)).await;
        let other = attestation(EPOCH, 2);
        tokio::join!(assert_refused_here(&signer, 0, &other), status_of(&signer, 0, &request)).1
    };
    assert_eq!(tokio::join!(status_of(&signer, 0, &request), others), (200, 200));
}

#[tokio::test]
async fn a_signer_that_yields_asks_the_guard_cluster_later() {
    let world = World::new().await;
    let mut config = world.enrolled().await;
    ethereum(&mut config).yield_ms = 300;
    let signer = start(&config).await;
    let (request, since) = (attestation(EPOCH, 1), std::time::Instant::now());
    let asked = world.guard.wait("a request", |inner| inner.asked.first().map(|_| since.elapsed()));
    let (status, waited) = tokio::join!(status_of(&signer, 0, &request), asked);
    assert_eq!(status, 200);
    assert!(waited >= Duration::from_millis(300), "{waited:?}");
}

/// One request of each type that cannot cause slashing.
fn harmless(world: &World) -> Vec<&Value> {
    let vectors = world.vectors.iter().filter(|vector| vector["name"].as_str().unwrap().contains("mainnet"));
    let mut by_type: BTreeMap<&str, &Value> =
        vectors.map(|vector| (vector["request"]["type"].as_str().unwrap(), &vector["request"])).collect();
    by_type.retain(|kind, _| !["BLOCK", "BLOCK_V2", "ATTESTATION"].contains(kind));
    assert!(by_type.len() > 10, "{}", by_type.len());
    by_type.into_values().collect()
}

#[tokio::test]
async fn harmless_messages_need_no_guard_cluster_but_a_key_that_was_not_stopped() {
    let world = World::new().await;
    let config = world.config_without_time("alpha");
    enroll_ethereum(&config, false).await.unwrap();
    let (signer, requests) = (start(&config).await, harmless(&world));
    wait_for_description(&world, &signer, 0).await;
    (1..=3).for_each(|node| world.guard.set_up(node, false));
    for request in &requests {
        let kind = request["type"].as_str().unwrap();
        // Messages that cannot be taken back need the leader. Duties do not.
        let is_final = ["VOLUNTARY_EXIT", "DEPOSIT"].contains(&kind);
        let asking = status_of(&signer, 0, request);
        let status = if is_final { hurry(asking).await } else { at_one_instant(asking).await };
        assert_eq!(status, if is_final { 500 } else { 200 }, "{kind}");
    }
    world.guard.freeze(id(0));
    (1..=3).for_each(|node| world.guard.set_up(node, true));
    let refused = async {
        while status_of(&signer, 0, requests[0]).await != 412 {
            sleep(Duration::from_millis(20)).await;
        }
    };
    timeout(PATIENCE, refused).await.expect("it signs on");
    for request in &requests {
        let statuses = (status_of(&signer, 0, request).await, status_of(&signer, 1, request).await);
        let kind = request["type"].as_str().unwrap();
        let is_batched =
            ["AGGREGATION_SLOT", "SYNC_COMMITTEE_SELECTION_PROOF", "VALIDATOR_REGISTRATION"].contains(&kind);
        assert_eq!(statuses, (if is_batched { 200 } else { 412 }, 200), "{kind}");
    }
}

#[tokio::test]
async fn a_shutdown_completes_running_requests_and_closes_idle_connections() {
    let world = World::new().await;
    let signer = start(&world.enrolled().await).await;
    let address = signer.address();
    let mut idle = TcpStream::connect(address).await.unwrap();
    world.guard.script(1, Answer::Late(Duration::from_millis(200)));
    let (what, body) =
        (format!("POST /api/v1/eth2/sign/{}", world.key(0)), attestation(EPOCH, 1).to_string());
    let stop = async {
        world.guard.wait("a request", |inner| inner.asked.first().map(drop)).await;
        timeout(PATIENCE, signer.shutdown()).await.expect("it does not stop");
    };
    let ((status, answer), ()) = tokio::join!(ask(address, &what, &body), stop);
    assert_eq!(status, 200, "{answer}");
    assert_eq!(timeout(PATIENCE, idle.read(&mut [0])).await.unwrap().unwrap_or(0), 0);
}
