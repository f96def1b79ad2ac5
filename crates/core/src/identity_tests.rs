//! The gate case by case, with time as data. `chaos-tests/model` checks all orders of a small world.

use super::*;
use crate::invariant::tests::{holder, identity_record, reason, record};
use crate::key::KeyRecord;

const KEY: KeyId = KeyId([7; 32]);
const TERM: u64 = 4;

fn at(ms: u64) -> Duration {
    Duration::from_millis(ms)
}

fn handover(epoch: u64, grounds: Option<Grounds>) -> Action {
    Action::Handover { expected_epoch: Epoch(epoch), to: holder(2), reason: reason(), grounds, cause: None }
}

/// Leader since time 0. The record: process 1 holds the lease with epoch 3 for 8 s.
fn leading() -> (Gate, KeyRecord) {
    let mut gate = Gate::default();
    gate.look(TERM, at(0));
    (gate, identity_record())
}

fn moves(gate: &mut Gate, record: &KeyRecord, now: u64) -> Result<Option<Move>, Refused> {
    gate.admit(TERM, KEY, Some(record), &handover(3, Some(Grounds::Automatic)), at(now))
}

fn renews(gate: &mut Gate, record: &KeyRecord, now: u64) -> Receipt {
    gate.receive(TERM, KEY, record, (&holder(1), Epoch(3)), at(now)).unwrap()
}

fn left(refused: Result<Option<Move>, Refused>) -> u64 {
    match refused {
        Err(Refused::NotRunOut { left, .. }) => u64::try_from(left.as_millis()).unwrap(),
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_new_leader_waits_longer_than_the_whole_lease() {
    let (mut gate, record) = leading();
    assert_eq!(left(moves(&mut gate, &record, 9_999)), 1);
    assert!(moves(&mut gate, &record, 10_000).unwrap().is_some());
    let mut unasked = Gate::default();
    assert_eq!(unasked.left(KEY, at(8_000), at(99_000)), at(10_000));
    assert_eq!(left(moves(&mut unasked, &record, 99_000)), 10_000);
}

#[test]
fn a_renewal_counts_from_its_receipt_whether_or_not_it_was_acknowledged() {
    let (mut gate, record) = leading();
    drop(renews(&mut gate, &record, 5_000));
    assert_eq!(left(moves(&mut gate, &record, 14_999)), 1);
    assert!(moves(&mut gate, &record, 15_000).unwrap().is_some());
}

#[test]
fn another_term_of_the_same_node_begins_anew() {
    let (mut gate, record) = leading();
    let receipt = renews(&mut gate, &record, 9_000);
    gate.look(TERM + 2, at(9_500));
    let lease = (&holder(1), Epoch(3));
    let other = Refused::OtherTerm { received_in: TERM, term: TERM + 2 };
    assert_eq!(gate.acknowledge(receipt, TERM + 2, &record, lease), Err(other));
    let admitted = gate.admit(TERM + 2, KEY, Some(&record), &handover(3, None), at(19_499));
    assert_eq!(left(admitted), 1);
}

#[test]
fn while_the_lease_is_being_moved_nothing_is_acknowledged_and_no_second_move_begins() {
    let (mut gate, record) = leading();
    let moved = moves(&mut gate, &record, 10_000).unwrap().unwrap();
    assert_eq!(moved.term, TERM);
    let lease = (&holder(1), Epoch(3));
    let receipt = renews(&mut gate, &record, 10_001);
    assert_eq!(gate.acknowledge(receipt, TERM, &record, lease), Err(Refused::Moving { epoch: Epoch(3) }));
    assert_eq!(moves(&mut gate, &record, 99_000), Err(Refused::Moving { epoch: Epoch(3) }));
    gate.settle(Move { epoch: Epoch(2), ..moved });
    gate.settle(Move { term: TERM - 1, ..moved });
    assert_eq!(moves(&mut gate, &record, 99_000), Err(Refused::Moving { epoch: Epoch(3) }));
    gate.settle(moved);
    let receipt = renews(&mut gate, &record, 99_000);
    assert_eq!(gate.acknowledge(receipt, TERM, &record, lease), Ok(at(8_000)));
}

#[test]
fn only_the_holder_of_a_running_key_is_noted_or_acknowledged() {
    let (mut gate, record) = leading();
    let frozen = KeyRecord { state: KeyState::Frozen { reason: reason() }, ..record.clone() };
    let moved = KeyRecord { holder: Some(holder(2)), epoch: Epoch(4), ..record.clone() };
    let free = KeyRecord { holder: None, ..record.clone() };
    let sign_path = crate::invariant::tests::record();
    let lease = (&holder(1), Epoch(3));
    for other in [&frozen, &moved, &free, &sign_path] {
        assert!(gate.receive(TERM, KEY, other, lease, at(5_000)).is_err());
        let receipt = renews(&mut gate, &record, 1);
        assert!(gate.acknowledge(receipt, TERM, other, lease).is_err());
    }
    assert!(gate.receive(TERM, KEY, &record, (&holder(1), Epoch(2)), at(5_000)).is_err());
    assert_eq!(gate.left(KEY, at(8_000), at(5_000)), at(5_001), "nothing was noted of strangers");
}

#[test]
fn a_lease_that_nobody_holds_and_one_of_the_sign_path_move_at_once() {
    let (mut gate, held) = leading();
    let free = KeyRecord { holder: None, ..held.clone() };
    for record in [&free, &record()] {
        assert_eq!(moves(&mut gate, record, 1), Ok(None));
    }
    let acquire = Action::Acquire { holder: holder(2), expected_epoch: Epoch(3) };
    assert_eq!(gate.admit(TERM, KEY, Some(&free), &acquire, at(1)), Ok(None));
    let to_holder = Action::Handover {
        expected_epoch: Epoch(3),
        to: holder(1),
        reason: reason(),
        grounds: None,
        cause: None,
    };
    assert_eq!(gate.admit(TERM, KEY, Some(&held), &to_holder, at(1)), Ok(None));
    assert_eq!(gate.admit(TERM, KEY, Some(&held), &handover(2, None), at(1)), Ok(None), "refused by R21");
}

#[test]
fn only_a_fencing_attestation_shortens_the_wait() {
    let (mut gate, record) = leading();
    for grounds in [None, Some(Grounds::Automatic)] {
        let admitted = gate.admit(TERM, KEY, Some(&record), &handover(3, grounds), at(1));
        assert_eq!(left(admitted), 9_999);
    }
    let fenced = handover(3, Some(Grounds::Fenced(reason())));
    assert!(gate.admit(TERM, KEY, Some(&record), &fenced, at(1)).unwrap().is_some());
}

/// An entry that this leader has not applied yet may have changed the holder, or given the key an identity lease.
#[test]
fn an_epoch_that_is_not_applied_yet_is_not_judged() {
    let (mut gate, held) = leading();
    for (record, applied) in [(Some(&held), 3), (Some(&record()), 3), (None, 0)] {
        let refused = Refused::NotApplied { applied: Epoch(applied), expected: Epoch(4) };
        assert_eq!(gate.admit(TERM, KEY, record, &handover(4, None), at(99_000)), Err(refused));
    }
    assert_eq!(gate.admit(TERM, KEY, None, &handover(0, None), at(1)), Ok(None));
}

#[test]
fn a_holder_counts_from_when_it_sent() {
    assert_eq!(runs_until(at(5), at(8_000)), at(8_005));
    assert_eq!(wait(at(1_000)), at(1_250));
}

/// Bug: a caller that had read its term before an election made the gate forget a started move. The gate would then
/// have acknowledged the holder's next renewal while the lease was moving.
#[test]
fn a_term_that_is_over_changes_nothing() {
    let (mut gate, record) = leading();
    let lease = (&holder(1), Epoch(3));
    let receipt = renews(&mut gate, &record, 1);
    let moving = moves(&mut gate, &record, 20_000).unwrap().unwrap();
    gate.look(TERM - 1, at(20_001));
    let over = Refused::OtherTerm { received_in: TERM - 1, term: TERM };
    assert_eq!(gate.receive(TERM - 1, KEY, &record, lease, at(20_001)), Err(over.clone()));
    assert_eq!(gate.admit(TERM - 1, KEY, Some(&record), &handover(3, None), at(40_000)), Err(over));
    assert_eq!(gate.acknowledge(receipt, TERM, &record, lease), Err(Refused::Moving { epoch: Epoch(3) }));
    gate.settle(moving);
}

/// The caller has read its term before the election.
#[test]
fn a_renewal_is_not_acknowledged_in_a_term_that_has_ended() {
    let (mut gate, record) = leading();
    let receipt = renews(&mut gate, &record, 9_000);
    gate.look(TERM + 1, at(9_500));
    let refused = gate.acknowledge(receipt, TERM, &record, (&holder(1), Epoch(3)));
    assert_eq!(refused, Err(Refused::OtherTerm { received_in: TERM, term: TERM + 1 }));
}
