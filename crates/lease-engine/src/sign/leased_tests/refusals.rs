//! Which refusals are final, and how each is counted.

use super::mark;
use crate::sign::{Refused, SignMetrics};
use interlock_client::Refusal;
use interlock_core::{Digest, KeyId, Position, Rule};
use interlock_gate::watermark::LocalRefusal;
use interlock_gate::{SignError, StoreError};
use std::time::Duration;

fn denied(rule: Rule) -> Refused {
    Refused::Denied(Refusal { rule: rule.number(), message: String::new() })
}

/// Checks whether the same request may be signed later, and the labels that count the refusal.
#[track_caller]
fn check(refused: Refused, is_undecided: bool, labels: &[&str]) {
    assert_eq!(refused.is_undecided(), is_undecided, "{refused:?}");
    let metrics = SignMetrics::default();
    metrics.decided::<()>(&Err(refused), Duration::ZERO);
    let counts = metrics.outcomes().chain(metrics.refusals().map(|(_, name, count)| (name, count)));
    assert_eq!(counts.filter(|(_, count)| *count > 0).map(|(label, _)| label).collect::<Vec<_>>(), labels);
}

#[test]
fn of_all_rules_only_those_about_the_lease_may_decide_differently_later() {
    for rule in Rule::ALL {
        check(
            denied(*rule),
            matches!(rule, Rule::HolderMatches | Rule::EpochCurrent | Rule::NoLease),
            &["refused", rule.name()],
        );
    }
}

#[test]
fn a_refusal_of_the_local_watermark_is_final_unless_its_disk_failed() {
    let (at, slot, payload) = (mark(5, 1).exact(), Position::EthereumBlock { slot: 5 }, Digest([1; 32]));
    for (refusal, name) in [
        (LocalRefusal::BelowFloor { floor_height: 5, asked: at }, "BelowFloor"),
        (LocalRefusal::Below { newest: at, asked: at }, "Below"),
        (LocalRefusal::Conflict { at, recorded: payload, asked: payload }, "Conflict"),
        (LocalRefusal::Slashable { newest: slot, asked: slot }, "Conflict"),
        (LocalRefusal::FarAhead { asked: slot, minutes: 7 }, "FarAhead"),
        (LocalRefusal::Failed { reason: String::new() }, "Failed"),
    ] {
        check(refusal.into(), name == "Failed", &["refused_here", name]);
    }
}

#[test]
fn a_failure_that_may_pass_is_not_final() {
    let (text, key) = (String::new, KeyId([1; 32]));
    let store = |error| Refused::from(SignError::Store(error));
    for (refused, is_undecided, label) in [
        (Refused::NoLease { text: text(), may_change: true }, true, "no_lease"),
        (Refused::NoLease { text: text(), may_change: false }, false, "no_lease"),
        (Refused::Unavailable(text()), true, "unavailable"),
        (Refused::Unknown(text()), true, "unknown"),
        (Refused::Late, true, "late"),
        (Refused::Busy, true, "busy"),
        (store(StoreError::Unavailable(text())), true, "key_store"),
        (store(StoreError::Refused(text())), true, "key_store"),
        (store(StoreError::Declined(text())), true, "key_store"),
        (store(StoreError::TooLong { length: 2, most: 1 }), false, "key_store"),
        (SignError::Key { permitted: key, ours: key }.into(), false, "internal"),
    ] {
        check(refused, is_undecided, &[label]);
    }
}
