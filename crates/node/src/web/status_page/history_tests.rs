//! What the status page shows about applied commands.

use super::*;
use crate::placement::testing::{KEY, holder, intent, position};
use interlock_core::{Approval, Approved, ClusterId, Command, Denial, Digest, Epoch, Grant, Reason};

fn at(log_index: u64) -> LogPosition {
    LogPosition { log_index, item: 0 }
}

fn take(history: &mut History, log_index: u64, action: Action, verdict: &Verdict) {
    let command = Command { cluster: ClusterId([1; 16]), key: KEY, action };
    let item = Item { at: at(log_index), command: &command, verdict, at_ms: Some(log_index * 100) };
    history.take(&item, || "val".to_owned());
}

fn approve(history: &mut History, log_index: u64, height: u64) {
    let approved = Approved {
        cluster: ClusterId([1; 16]),
        key: KEY,
        position: interlock_core::Position::Cometbft(position(height)),
        payload: Digest([2; 32]),
        timestamp: None,
        epoch: Epoch(1),
        at: at(log_index),
        approval: Approval::Fresh,
    };
    let action =
        Action::Approve { holder: holder("alpha", 1), epoch: Epoch(1), intent: intent(position(height)) };
    take(history, log_index, action, &Verdict::Approved(approved));
}

fn hand_over(history: &mut History, log_index: u64, why: &str) {
    let reason = Reason::parse(why).unwrap();
    let action = Action::Handover {
        expected_epoch: Epoch(1),
        to: holder("beta", 2),
        reason,
        grounds: None,
        cause: None,
    };
    let grant = Grant { holder: holder("beta", 2), epoch: Epoch(2), previous: Some(holder("alpha", 1)) };
    take(history, log_index, action, &Verdict::Granted(grant));
}

fn newest(history: &History) -> Move {
    history.moves(1).remove(0)
}

#[test]
fn a_failover_says_why_from_whom_to_whom_and_how_long_nobody_signed() {
    let mut history = History::default();
    approve(&mut history, 4, 7);
    hand_over(&mut history, 9, "automatic: session closed");
    let open = newest(&history);
    assert!(open.waiting && open.by_itself);
    assert_eq!((open.last_before_ms, open.first_after_ms), (Some(400), None));
    assert!(
        open.from.as_ref().unwrap().starts_with("alpha/") && open.to.as_ref().unwrap().starts_with("beta/")
    );
    approve(&mut history, 12, 8);
    approve(&mut history, 13, 9);
    let over = newest(&history);
    assert_eq!((over.waiting, over.last_before_ms, over.first_after_ms), (false, Some(400), Some(1200)));
    assert_eq!(history.approved_at_ms(KEY), Some(1300));
    assert_eq!((history.grants_ms("val"), history.grants_ms("other")), (vec![900], Vec::new()));
}

#[test]
fn an_operator_cannot_pretend_to_be_the_detector() {
    let mut history = History::default();
    hand_over(&mut history, 1, "operator ops: automatic");
    assert!(!newest(&history).by_itself);
}

#[test]
fn what_was_not_seen_is_unknown_and_not_zero() {
    let mut history = History::default();
    hand_over(&mut history, 9, "automatic: session closed");
    assert_eq!(newest(&history).last_before_ms, None);
    history.lost_some();
    assert!(!newest(&history).waiting, "perhaps it has signed since");
    approve(&mut history, 12, 8);
    assert_eq!(newest(&history).first_after_ms, None, "perhaps not the first");
    assert_eq!(history.starts_at(), (Some(9), true));
}

#[test]
fn the_trail_and_the_channel_overlap_and_nothing_counts_twice() {
    let mut history = History::default();
    let refuse = |history: &mut History, log_index| {
        let reason = Reason::parse("operator ops: drill").unwrap();
        let action = Action::Handover {
            expected_epoch: Epoch(3),
            to: holder("beta", 2),
            reason,
            grounds: None,
            cause: None,
        };
        let denial = Denial::EpochMoved { current: Epoch(4), expected: Epoch(3) };
        take(history, log_index, action, &Verdict::Denied(denial));
    };
    refuse(&mut history, 5);
    refuse(&mut history, 5);
    refuse(&mut history, 6);
    let refusals = history.refusals();
    assert_eq!((refusals.len(), refusals[0].count, refusals[0].last_at_ms), (1, 2, Some(600)));
    assert_eq!((refusals[0].name, refusals[0].last_key.as_str()), ("EpochExpected", "val"));
}

#[test]
fn lists_are_bounded() {
    let mut history = History::default();
    for log_index in 1..=300 {
        hand_over(&mut history, log_index, "operator ops: drill");
    }
    assert_eq!(history.moves(1000).len(), MOVES_MAX);
    assert_eq!((newest(&history).at.log_index, history.waiting.len()), (300, 1));
    assert_eq!(
        history.moves(1000).iter().filter(|known| known.waiting).count(),
        1,
        "only the last lease waits"
    );
}

#[test]
fn a_returned_lease_waits_for_no_signature_and_ends_the_wait_of_its_grant() {
    let mut history = History::default();
    hand_over(&mut history, 1, "operator ops: drill");
    let action = Action::Release { holder: holder("beta", 2), epoch: Epoch(2), give_back: None };
    take(&mut history, 2, action, &Verdict::Released { epoch: Epoch(2) });
    approve(&mut history, 3, 7);
    let moves = history.moves(9);
    assert!(moves.iter().all(|known| !known.waiting && !known.by_itself && known.first_after_ms.is_none()));
    assert_eq!((&moves[0].from, &moves[0].to, moves[0].epoch), (&moves[1].to, &None, 2));
}

#[test]
fn an_approval_before_missed_entries_is_not_shown_as_the_last() {
    let mut history = History::default();
    approve(&mut history, 4, 7);
    assert_eq!(history.starts_at(), (Some(4), false));
    history.lost_some();
    hand_over(&mut history, 9, "automatic: session closed");
    assert_eq!((newest(&history).last_before_ms, history.approved_at_ms(KEY)), (None, None));
}

#[test]
fn every_command_of_an_entry_is_listed_and_the_newest_change_is_first() {
    let (mut history, verdict) = (History::default(), Verdict::RulesRaised { rules: 2 });
    let action = Action::RaiseRules { expected_rules: 1, rules: 2 };
    let command = Command { cluster: ClusterId([1; 16]), key: KEY, action };
    for item in [0, 1, 2, 1] {
        let at = LogPosition { log_index: 5, item };
        history.take(&Item { at, command: &command, verdict: &verdict, at_ms: None }, || item.to_string());
    }
    assert_eq!(history.changes(2).iter().map(|change| &*change.key).collect::<Vec<_>>(), ["2", "1"]);
}
