//! A standby that restarts, and guard nodes that lag or go back.

use super::*;
use interlock_core::cometbft::{Content, Step, Timestamp};
use interlock_core::{Digest, Epoch, Holder, Incarnation};
use interlock_proto::HolderSignatures;
use proptest::prelude::*;

const CLUSTER: ClusterId = ClusterId([1; 16]);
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
        prop_assert_eq!(remembered.lost_by(ClusterId([9; 16]), &after(present)), None, "a restored cluster");
    }
}

#[test]
fn a_holder_writes_for_a_freeze_and_not_for_its_votes() {
    let mut memory = KeyMemory::default();
    let changes = [(1, 1), (2, 1), (2, 2)]
        .map(|(height, version)| memory.learn(KEY, CLUSTER, Duty::Signs, &view(height, version)));
    assert_eq!(changes, [true, false, true]);
}
