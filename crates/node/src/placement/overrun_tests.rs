//! A signature without an approval freezes the key. An outdated state does not.

use super::*;
use crate::placement::testing::{holder, position, record};
use interlock_core::intent::Watermark;
use std::cell::RefCell;

fn claim_of(signer: &str, height: u64) -> ReportedSignature {
    ReportedSignature { key: KeyId([7; 32]), by: holder(signer, 1), signed: position(height) }
}

async fn confirmed(
    reported: &ReportedSignature,
    up_to_date: bool,
    record: Option<KeyRecord>,
) -> Option<Freeze> {
    confirm(reported, ClusterId([1; 16]), async { up_to_date }, || record).await
}

#[test]
fn only_what_is_neither_approved_nor_excluded_nor_in_the_window_is_beyond() {
    let mut record = record(Some(holder("alpha", 1)), Some(9));
    assert!(!is_unapproved(&record, position(9)));
    assert!(is_unapproved(&record, position(10)));
    let later_in_the_height = Position { round: 1, ..position(9) };
    assert!(is_unapproved(&record, later_in_the_height));
    record.window_height = Some(12);
    assert!(!is_unapproved(&record, position(12)));
    assert!(is_unapproved(&record, position(13)));
    record.window_height = None;
    let Watermark::Cometbft(watermark) = &mut record.watermark else { panic!("another protocol") };
    watermark.floor_height = 20;
    assert!(!is_unapproved(&record, position(20)));
    assert!(is_unapproved(&record, position(21)));
}

#[tokio::test]
async fn a_true_claim_freezes_and_names_both_positions() {
    let record = record(Some(holder("alpha", 1)), Some(9));
    let freeze = confirmed(&claim_of("beta", 10), true, Some(record.clone())).await.unwrap();
    assert!(freeze.text.contains("height 10 round 0") && freeze.text.contains("height 9 round 0"));
    let Action::Freeze { expected_version, reason, note: None } = freeze.command.action else {
        panic!("another action")
    };
    assert_eq!((expected_version, reason.as_str()), (record.version, freeze.text.as_str()));
}

/// The approval was committed before the signature was reported, but this node has not applied it yet.
#[tokio::test]
async fn a_view_that_lags_behind_freezes_nothing() {
    let applied = RefCell::new(record(Some(holder("alpha", 1)), Some(9)));
    let reported = claim_of("alpha", 10);
    assert!(is_unapproved(&applied.borrow(), reported.signed), "as this node sees it now");
    let catches_up = async {
        applied.replace(record(Some(holder("alpha", 1)), Some(10)));
        true
    };
    let read = || Some(applied.borrow().clone());
    assert_eq!(confirm(&reported, ClusterId([1; 16]), catches_up, read).await, None);
}

#[tokio::test]
async fn nothing_is_frozen_on_the_word_of_a_stranger_or_without_a_majority() {
    let record = record(Some(holder("alpha", 1)), Some(9));
    assert_eq!(confirmed(&claim_of("gamma", 10), true, Some(record.clone())).await, None);
    assert_eq!(confirmed(&claim_of("alpha", 10), false, Some(record.clone())).await, None);
    assert_eq!(confirmed(&claim_of("alpha", 10), true, None).await, None);
    let frozen = KeyRecord { state: KeyState::Frozen { reason: Reason::parse("x").unwrap() }, ..record };
    assert_eq!(confirmed(&claim_of("alpha", 10), true, Some(frozen)).await, None);
}
