//! What heartbeats report about each key.

use super::*;
use interlock_client::fake_guard::PATIENCE;
use interlock_core::cometbft::{Step, Timestamp};
use interlock_disk::sim::{Fault, FaultKind, Gate, GatedDisk};
use interlock_disk::{Operation, SimDisk};
use std::path::Path;
use std::time::Duration;
use tokio::time::timeout;

impl KeyBoard {
    /// Whether the disk works, whatever is wrong with the key.
    fn is_disk_fit(&self) -> bool {
        !self.faults.disk.load(Ordering::Acquire)
    }
}

const KEYS: [KeyId; 3] = [KeyId([1; 32]), KeyId([2; 32]), KeyId([3; 32])];

fn at(height: u64) -> Position {
    Position { height, round: 0, step: Step::Prevote }
}

async fn wait_fit(health: &mut watch::Receiver<Vec<KeyHealth>>, fit: [bool; 3]) {
    let reported = health.wait_for(|keys| keys.iter().map(|key| key.fit).eq(fit));
    timeout(PATIENCE, reported).await.expect("it is not reported").unwrap();
}

#[tokio::test]
async fn a_key_is_healthy_only_without_any_fault_of_its_own() {
    for faults in 0..8 {
        let [watermark, disk, store] = [1, 2, 4].map(|bit| faults & bit != 0);
        let (boards, mut health) = boards(&KEYS, &Default::default());
        let board = &boards[1];
        if watermark {
            board.unfit();
        }
        board.set_disk_works(false);
        board.close();
        board.set_disk_works(!disk);
        assert!(!board.is_fit(), "it has no key");
        let works = watch::channel(!store).1;
        board.clone().follow_store(works).await;
        assert_eq!((board.is_lost(), board.is_disk_fit(), board.is_fit()), (watermark, !disk, faults == 0));
        for other in [&boards[0], &boards[2]] {
            other.set_disk_works(true);
            assert!(other.is_fit() && !other.is_lost());
        }
        wait_fit(&mut health, [true, faults == 0, true]).await;
    }
}

#[tokio::test]
async fn each_change_of_a_key_store_is_reported() {
    let ((boards, mut health), (store, works)) = (boards(&KEYS, &Default::default()), watch::channel(true));
    tokio::spawn(boards[2].clone().follow_store(works));
    for works in [false, true, false] {
        store.send_replace(works);
        wait_fit(&mut health, [true, true, works]).await;
    }
}

#[test]
fn a_key_has_a_node_until_the_last_one_leaves() {
    let (boards, health) = boards(&KEYS, &Default::default());
    let connected = || [0, 1, 2].map(|key| health.borrow()[key].node_connected);
    let (first, second, _other) = (boards[1].connected(), boards[1].connected(), boards[2].connected());
    drop(first);
    assert_eq!(connected(), [false, true, true]);
    drop(second);
    assert_eq!(connected(), [false, false, true]);
}

#[test]
fn the_latest_request_and_the_highest_signature_are_reported() {
    let (boards, mut health) = boards(&KEYS, &Default::default());
    let (board, timestamp) = (&boards[1], Timestamp { seconds: 1, nanos: 0 });
    for height in [9, 7] {
        board.asked(at(height));
        let (position, signature) = (at(height), vec![1; 64]);
        board.signed(HolderSignature { position, signature, timestamp, extension_signature: Vec::new() });
    }
    assert!(health.has_changed().unwrap());
    let now = health.borrow_and_update()[1].clone();
    assert_eq!((now.asked, now.signed), (Some(at(7)), Some(at(9))));
    assert!(now.signatures.at(at(9)).is_some());
    assert_eq!(board.now(), Some(now));
    board.asked(at(7));
    assert!(!health.has_changed().unwrap(), "sessions wake only for a change");

    let (older, newer) = (board.waiting(at(10)), board.waiting(at(11)));
    drop(older);
    assert_eq!(board.now().unwrap().waiting, Some(at(11)));
    drop(newer);
    assert_eq!(board.now().unwrap().waiting, None);
}

#[tokio::test]
async fn the_probe_reports_each_failure_and_each_recovery_for_all_keys() {
    let ((boards, mut health), disk) = (boards(&KEYS, &Default::default()), SimDisk::new());
    let open = || Probe::open(&disk, Path::new("/"), boards.clone(), Duration::from_millis(2), PATIENCE);
    drop(open().unwrap());
    tokio::spawn(open().unwrap().run());
    for operation in [Operation::Write, Operation::SyncData] {
        disk.inject(Fault::from_now(operation, "probe", FaultKind::Full));
        wait_fit(&mut health, [false; 3]).await;
        assert!(boards.iter().all(|board| !board.is_disk_fit() && !board.is_lost()));
        disk.clear_faults();
        wait_fit(&mut health, [true; 3]).await;
    }
}

/// Without the time of the write, a trial would report its own limit.
#[tokio::test]
async fn a_write_that_ends_too_late_is_still_measured() {
    let ((boards, mut health), gate) = (boards(&KEYS, &Default::default()), Arc::new(Gate::default()));
    let (disk, patience) = (GatedDisk::new(SimDisk::new(), &gate), Duration::from_millis(20));
    let mut probe = Probe::open(&disk, Path::new("/"), boards, PATIENCE, patience).unwrap();
    let stopwatch = Arc::clone(&probe.stopwatch);
    gate.set_closed(true);

    let release = async {
        wait_fit(&mut health, [false; 3]).await;
        gate.set_closed(false);
    };
    let (took, (), ()) = tokio::join!(stopwatch.measure(PATIENCE), probe.probe_once(), release);

    assert!((patience..PATIENCE).contains(&took), "{took:?}");
    assert!(health.borrow().iter().all(|key| !key.fit), "a late write is no recovery");
}
