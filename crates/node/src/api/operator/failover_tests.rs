//! Tests which failovers are answered from the record, before any drain starts.

use super::*;
use crate::placement::testing::{self, holder};
use interlock_core::{Epoch, KeyRecord, KeyState, Reason, Rule};

fn record(state: KeyState) -> KeyRecord {
    KeyRecord { state, epoch: Epoch(5), ..testing::record(Some(holder("beta", 1)), None) }
}

fn request(to: Option<&str>, expected_epoch: Option<u64>) -> v1::FailoverRequest {
    v1::FailoverRequest {
        name: "val".into(),
        to: to.map(str::to_owned),
        force: false,
        reason: "drill".into(),
        expected_epoch,
        fencing_attestation: None,
    }
}

fn denied(outcome: Option<Outcome>) -> (u32, String) {
    let Some(Outcome::Denied(denied)) = outcome else { panic!("{outcome:?}") };
    (denied.rule, denied.message)
}

#[test]
fn a_key_that_is_not_active_is_refused_with_its_state_and_the_reason() {
    let why = || Reason::parse("operator ops: stolen laptop").unwrap();
    for (state, word) in [
        (KeyState::Frozen { reason: why() }, "frozen"),
        (KeyState::Quarantined { reason: why(), frozen: None }, "quarantined"),
        (KeyState::Retired { reason: why() }, "retired"),
    ] {
        let (rule, message) = denied(decided_already(&request(None, Some(4)), &record(state)));
        assert_eq!(rule, Rule::KeyActive.number());
        assert!(message.contains(word) && message.contains("stolen laptop"), "{message}");
    }
}

#[test]
fn a_request_that_saw_another_epoch_is_done_when_it_was_this_one_and_refused_otherwise() {
    let active = record(KeyState::Active);
    assert_eq!(decided_already(&request(Some("alpha"), Some(5)), &active), None);
    assert_eq!(decided_already(&request(Some("alpha"), None), &active), None);
    let done = decided_already(&request(Some("beta"), Some(4)), &active);
    assert!(matches!(done, Some(Outcome::Lease(v1::Lease { epoch: 5, .. }))), "{done:?}");
    for other in [
        request(Some("alpha"), Some(4)),
        request(None, Some(4)),
        request(Some("beta"), Some(3)),
        request(Some("beta"), Some(6)),
    ] {
        let (rule, message) = denied(decided_already(&other, &active));
        assert_eq!(rule, Rule::EpochExpected.number());
        assert!(message.contains("the lease epoch is 5"), "{message}");
    }
}
