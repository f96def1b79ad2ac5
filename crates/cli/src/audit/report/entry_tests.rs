//! Who gave a reason, and why a lease moved.

use super::*;
use interlock_core::{Epoch, Holder, Incarnation};

fn reason(text: &str) -> Reason {
    Reason::parse(text).unwrap()
}

fn moved_because(text: &str, grounds: Option<Grounds>) -> Move {
    let to = Holder { signer: SignerId::parse("beta").unwrap(), incarnation: Incarnation([1; 16]) };
    let action = Action::Handover { expected_epoch: Epoch(1), to, reason: reason(text), grounds };
    lease_move(&action, None, "beta".to_owned(), 2)
}

#[test]
fn a_reason_names_who_gave_it_only_if_a_guard_node_wrote_that() {
    let read = |text: &str| split_author(&reason(text));
    let by = |by: &str, text: &str| (Some(by.to_owned()), text.to_owned());
    assert_eq!(read("operator ops: stolen: call the police"), by("operator ops", "stolen: call the police"));
    assert_eq!(read("automatic: alpha is unreachable"), by("automatic", "alpha is unreachable"));
    for text in ["stolen", "see: the ticket", "operator: stolen", "friend ops: stolen", ""] {
        assert_eq!(read(text), (None, text.to_owned()));
    }
}

#[test]
fn a_failover_has_its_cause() {
    let cause = |text: &str| moved_because(text, None).cause;
    assert_eq!(cause("operator ops: kernel"), "operator");
    assert_eq!(cause("operator ops: Fire-Drill of the third quarter"), "drill");
    assert_eq!(cause("automatic: drilled through"), "automatic");
    let fenced =
        moved_because("operator ops: dead", Some(Grounds::Fenced(reason("operator ops: power is off"))));
    assert_eq!((fenced.cause, fenced.fenced.as_deref()), ("operator", Some("power is off")));
    let holder = Holder { signer: SignerId::parse("beta").unwrap(), incarnation: Incarnation([1; 16]) };
    let taken = lease_move(&Action::Acquire { holder, expected_epoch: Epoch(1) }, None, "beta".to_owned(), 2);
    assert_eq!((taken.cause, taken.by, taken.reason), ("free", None, None));
}
