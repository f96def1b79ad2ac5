//! The primary of a key, and its suspension.

use crate::build::{CLUSTER, COMETBFT, Machine, holder, key_id, reason, signer};
use interlock_core::{Action, Command, Grounds, KeyId, KeyRecord, Policy, Rule};

fn record(machine: &Machine) -> &KeyRecord {
    machine.state.key(key_id(COMETBFT)).unwrap()
}

fn change_cluster(machine: &mut Machine, action: Action) {
    assert!(
        !machine.apply(&Command { cluster: CLUSTER, key: KeyId::of_cluster(CLUSTER), action }).is_denied()
    );
}

fn set_signers(machine: &mut Machine, count: u8) {
    let expected_version = record(machine).version;
    machine.act(
        COMETBFT,
        Action::SetSigners {
            expected_version,
            signers: (0..count).map(signer).collect(),
            reason: reason(""),
        },
    );
}

fn set_primary(machine: &mut Machine, number: Option<u8>) -> Rule {
    let expected_version = record(machine).version;
    machine
        .act(
            COMETBFT,
            Action::SetPrimary { expected_version, signer: number.map(signer), reason: reason("") },
        )
        .rule()
}

/// Signer 0 of three has the lease.
fn with_three_signers() -> Machine {
    let mut machine = Machine::holding(10, Policy::default());
    set_signers(&mut machine, 3);
    machine
}

fn is_suspended_after_move(machine: &mut Machine, to: u8, grounds: Option<Grounds>) -> bool {
    let expected_epoch = record(machine).epoch;
    let action =
        Action::Handover { expected_epoch, to: holder(to, 1), reason: reason(""), grounds, cause: None };
    assert_eq!(machine.act(COMETBFT, action).rule(), Rule::LeaseGranted);
    record(machine).primary.as_ref().unwrap().is_suspended
}

#[test]
fn a_primary_is_always_registered() {
    let mut machine = with_three_signers();
    assert_eq!(set_primary(&mut machine, Some(2)), Rule::KeyChanged);
    let stale = Action::SetPrimary {
        expected_version: record(&machine).version - 1,
        signer: None,
        reason: reason(""),
    };
    assert!(machine.act(COMETBFT, stale).is_denied());

    set_signers(&mut machine, 2);
    assert_eq!(record(&machine).primary, None);
    assert_eq!(set_primary(&mut machine, Some(2)).number(), 20);
}

#[test]
fn only_the_choice_of_an_operator_suspends_a_primary() {
    let mut machine = with_three_signers();
    set_primary(&mut machine, Some(2));
    let automatic = || Some(Grounds::Automatic);
    for (to, grounds, expected) in
        [(1, automatic(), false), (0, None, true), (1, automatic(), true), (2, None, false), (0, None, true)]
    {
        assert_eq!(is_suspended_after_move(&mut machine, to, grounds), expected, "to {to}");
    }
    set_primary(&mut machine, Some(2));
    assert!(!is_suspended_after_move(&mut machine, 1, automatic()));
}

/// An identity lease and a lease with a reserved window are returned before they move.
#[test]
fn maintenance_of_the_holder_or_the_primary_suspends_nothing_even_if_the_lease_was_returned() {
    for is_returned in [false, true] {
        for (number, expected) in [(0, false), (2, false), (1, true)] {
            let mut machine = with_three_signers();
            set_primary(&mut machine, Some(2));
            let (signer, reason) = (signer(number), reason(""));
            change_cluster(
                &mut machine,
                Action::SetMaintenance { expected_version: 0, signer, begins: true, reason },
            );

            if is_returned {
                let KeyRecord { holder, epoch, .. } = record(&machine).clone();
                let release = Action::Release { holder: holder.unwrap(), epoch, give_back: None };
                assert_eq!(machine.act(COMETBFT, release).rule(), Rule::LeaseReleased);
            }
            let is_suspended = is_suspended_after_move(&mut machine, 1, None);
            assert_eq!(is_suspended, expected, "{number} is in maintenance, returned: {is_returned}");
        }
    }
}
