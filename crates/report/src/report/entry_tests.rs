//! Who gave a reason, and why a lease moved.

use super::*;
use interlock_core::cometbft::CometbftClaim;
use interlock_core::{Claim, ClusterId, Epoch, Holder, Incarnation, KeyId, Policy};

fn reason(text: &str) -> Reason {
    Reason::parse(text).unwrap()
}

fn moved_because(text: &str, grounds: Option<Grounds>) -> Move {
    let to = Holder { signer: SignerId::parse("beta").unwrap(), incarnation: Incarnation([1; 16]) };
    let action =
        Action::Handover { expected_epoch: Epoch(1), to, reason: reason(text), grounds, cause: None };
    lease_move(&action, None, "beta".to_owned(), 2)
}

#[test]
fn a_reason_names_who_gave_it_only_if_a_guard_node_wrote_that() {
    let read = |text: &str| split_author(&reason(text));
    let by = |by: &str, text: &str| (Some(by.to_owned()), text.to_owned());
    assert_eq!(read("operator ops: stolen: call the police"), by("operator ops", "stolen: call the police"));
    assert_eq!(read("automatic: alpha is unreachable"), by("automatic", "alpha is unreachable"));
    assert_eq!(read("witness: live in epoch 7"), by("witness", "live in epoch 7"));
    for text in ["stolen", "see: the ticket", "operator: stolen", "friend ops: stolen", ""] {
        assert_eq!(read(text), (None, text.to_owned()));
    }
}

#[test]
fn a_failover_has_its_cause() {
    let cause = |text: &str| moved_because(text, None).cause.to_string();
    assert_eq!(cause("operator ops: kernel"), "operator");
    assert_eq!(cause("operator ops: this is not a drill"), "operator");
    assert_eq!(["operator ops: after the incident [drill]", "operator ops: drill"].map(cause), ["drill"; 2]);
    assert_eq!(cause("automatic: drilled through"), "automatic");
    let fenced =
        moved_because("operator ops: dead", Some(Grounds::Fenced(reason("operator ops: power is off"))));
    assert_eq!((fenced.cause, fenced.fenced.as_deref()), (MoveCause::Operator, Some("power is off")));
    let holder = Holder { signer: SignerId::parse("beta").unwrap(), incarnation: Incarnation([1; 16]) };
    let taken = lease_move(&Action::Acquire { holder, expected_epoch: Epoch(1) }, None, "beta".to_owned(), 2);
    assert_eq!((taken.cause, taken.by, taken.reason), (MoveCause::Free, None, None));
}

#[test]
fn every_change_is_listed_with_its_own_kind_and_author() {
    let (expected_version, why) = (1, || reason("operator ops: why"));
    let import = |jump_confirmed| {
        let claim = Claim::Cometbft(CometbftClaim::floor(9));
        Action::Import { expected_version, claim, jump_confirmed, reason: why() }
    };
    let lift = |never_in_old_cluster| Action::LiftQuarantine {
        expected_version,
        attestation: why(),
        never_in_old_cluster,
        lost_signers: Vec::new(),
    };
    let pause = |paused| Action::SetAutomation { expected_version, paused, reason: why() };
    let signers = ["alpha", "beta"].map(|name| SignerId::parse(name).unwrap()).into();
    let command = |action| Command { cluster: ClusterId([1; 16]), key: KeyId([2; 32]), action };
    for (action, kind, detail) in [
        (Action::Remove { expected_version, reason: why() }, "removed", None),
        (Action::Freeze { expected_version, reason: why(), note: None }, "frozen", None),
        (Action::Unfreeze { expected_version, reason: why() }, "unfrozen", None),
        (Action::Retire { expected_version, reason: why() }, "retired", None),
        (import(false), "history-imported", None),
        (import(true), "history-imported", Some("a large jump was confirmed")),
        (lift(false), "quarantine-lifted", None),
        (lift(true), "quarantine-lifted", Some("never in the old cluster")),
        (
            Action::SetPolicy { expected_version, policy: Policy::default(), reason: why() },
            "policy-set",
            None,
        ),
        (
            Action::SetSigners { expected_version, signers, reason: why() },
            "signers-set",
            Some("signers: alpha, beta"),
        ),
        (pause(Some(why())), "automation-paused", None),
        (pause(None), "automation-resumed", None),
    ] {
        let command = command(action);
        let (by, reason) = (Some("operator ops".to_owned()), Some("why".to_owned()));
        let expected = Entry::Change(Change { kind, by, reason, detail: detail.map(str::to_owned) });
        assert_eq!(Entry::read(&command, &Verdict::Changed { version: 2 }), expected);
        let repeated = Verdict::AlreadyDone { rule: Rule::NoConflict, epoch: Epoch(1), version: 2 };
        assert_eq!(Entry::read(&command, &repeated), Entry::Routine, "{kind}");
    }
    let raise = command(Action::RaiseRules { expected_rules: 2, rules: 3 });
    let expected =
        Change { kind: "rules-raised", by: None, reason: None, detail: Some("rule version 3".to_owned()) };
    assert_eq!(Entry::read(&raise, &Verdict::RulesRaised { rules: 3 }), Entry::Change(expected));
}
