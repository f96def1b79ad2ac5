//! A standby that restarts, and guard nodes that lag or go back.

use super::*;
use interlock_core::cometbft::{Content, Step, Timestamp};
use interlock_core::{Digest, Epoch, Holder, Incarnation};
use interlock_disk::SimDisk;
use interlock_proto::HolderSignatures;
use proptest::prelude::*;

const CLUSTER: ClusterId = ClusterId([1; 16]);
const RESTORED: ClusterId = ClusterId([9; 16]);
const KEY: KeyId = KeyId([2; 32]);

fn process(name: &str) -> Holder {
    Holder { signer: name.parse().unwrap(), incarnation: Incarnation([3; 16]) }
}

/// alpha has the lease. The key is frozen at each even version.
fn view(height: u64, version: u64) -> KeyView {
    let timestamp = Timestamp { seconds: 1, nanos: 0 };
    KeyView {
        holder: Some(process("alpha")),
        epoch: Epoch(1),
        active: !version.is_multiple_of(2),
        stays_stopped: version.is_multiple_of(2),
        version: Some(version),
        shared: false,
        approved: Some(Position { height, round: 0, step: Step::Prevote }),
        content: Some(Content { payload: Digest([4; 32]), timestamp }),
        window_heights: 0,
        signed: None,
        signatures: HolderSignatures::default(),
        log_index: 1,
    }
}

proptest! {
    /// Each step of the history is a vote or a change. The standby sees its states in any order.
    #[test]
    fn a_cluster_has_gone_back_if_and_only_if_it_lacks_a_state_that_the_standby_saw(
        is_vote in prop::collection::vec(any::<bool>(), 20),
        seen in prop::collection::vec(0..=20_usize, 1..10),
        present in 0..=20_usize,
    ) {
        let after = |steps: usize| {
            let votes = is_vote[..steps].iter().filter(|is_vote| **is_vote).count();
            view(votes as u64, (1 + steps - votes) as u64)
        };
        let mut memory = KeyMemory::default();
        for steps in &seen {
            memory.learn(KEY, CLUSTER, Duty::StandsBy, &after(*steps));
        }

        let (remembered, newest) = (memory.0[&KEY], seen.into_iter().max().unwrap());
        prop_assert_eq!(remembered.is_stopped, after(newest).stays_stopped);
        prop_assert_eq!(remembered.lost_by(CLUSTER, &after(present)).is_some(), present < newest);
        prop_assert_eq!(remembered.lost_by(RESTORED, &after(present)), None);
    }
}

#[test]
fn a_holder_writes_for_a_freeze_and_not_for_its_votes() {
    let mut memory = KeyMemory::default();
    let changes = [(1, 1), (2, 1), (2, 2)]
        .map(|(height, version)| memory.learn(KEY, CLUSTER, Duty::Signs, &view(height, version)));
    assert_eq!(changes, [true, false, true]);
}

#[test]
fn a_new_holder_keeps_the_approval_that_it_saw_as_a_standby_but_only_in_that_cluster() {
    for (cluster, expected) in [(CLUSTER, view(5, 1).approved), (RESTORED, None)] {
        let mut memory = KeyMemory::default();
        memory.learn(KEY, CLUSTER, Duty::StandsBy, &view(5, 1));
        memory.learn(KEY, cluster, Duty::Signs, &view(6, 1));
        assert_eq!(memory.0[&KEY].approved, expected);
    }
}

#[test]
fn only_a_stop_in_another_cluster_is_repeated_and_only_a_change_is_written() {
    let mut memory = KeyMemory::default();
    for (is_stopped, has_changed) in [(false, false), (true, true), (true, false), (false, true)] {
        assert_eq!(memory.learn_stop(KEY, CLUSTER, is_stopped), has_changed);
        assert_eq!(memory.was_stopped_before(KEY, RESTORED), is_stopped);
        assert!(!memory.was_stopped_before(KEY, CLUSTER));
    }

    memory.learn(KEY, CLUSTER, Duty::Signs, &view(1, 1));
    assert!(!memory.was_stopped_before(KEY, RESTORED));
}

#[test]
fn the_next_process_reads_the_stops_of_100_000_keys() {
    let mut memory = KeyMemory::default();
    for number in 0..100_000_u32 {
        let mut key = KEY;
        key.0[..4].copy_from_slice(&number.to_be_bytes());
        memory.learn_stop(key, CLUSTER, true);
    }

    let (disk, state_dir) = (SimDisk::new(), Path::new("/"));
    memory.write(&disk, state_dir).unwrap();
    assert!(KeyMemory::read_or_forget(&disk, state_dir) == memory);
}

/// Bug: a restore froze a key that had been frozen only while one of its hosts was replaced.
#[test]
fn a_stop_counts_unless_the_same_cluster_has_a_newer_record() {
    let stop = Remembered { cluster: CLUSTER, is_stopped: true, version: Some(4), approved: None };
    assert_eq!([3, 4, 5].map(|version| stop.stops(CLUSTER, version)), [true, true, false]);
    assert!(stop.stops(RESTORED, 5) && Remembered { version: None, ..stop }.stops(CLUSTER, 5));
    assert!(!Remembered { is_stopped: false, ..stop }.stops(CLUSTER, 3));
}
