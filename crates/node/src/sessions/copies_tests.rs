//! beta has seen a copy at height 20.

use super::*;
use crate::placement::testing::{holder, record};
use interlock_core::Reason;

const KEY: KeyId = KeyId([1; 32]);
const SIGNS: SeenCopy = SeenCopy { height: 20, may_still_sign: true };
const STOPPED: SeenCopy = SeenCopy { may_still_sign: false, ..SIGNS };

fn starting() -> KeyRecord {
    KeyRecord { is_starting: true, ..record(None, None) }
}

fn imported(height: u64) -> KeyRecord {
    KeyRecord { is_starting: true, ..record(None, Some(height)) }
}

/// Bugs: a holder without a witness signed at the height of the copy after a skip. A frozen key named the copy, and
/// not its state.
#[test]
fn a_starting_key_gets_no_approval_beside_a_copy_or_at_its_height() {
    let skipped = KeyRecord { wait_skipped_version: Some(starting().version), ..starting() };
    let frozen = KeyRecord { state: KeyState::Frozen { reason: Reason::lossy("moved") }, ..starting() };
    let without_beta = KeyRecord { signers: [holder("alpha", 1).signer].into(), ..starting() };

    for (copy, record, are_refused) in [
        (SIGNS, starting(), [true, true]),
        (SIGNS, imported(19), [true, true]),
        (STOPPED, starting(), [true, false]),
        (SIGNS, skipped, [true, false]),
        (SIGNS, imported(20), [false, false]),
        (SIGNS, record(None, None), [false, false]),
        (SIGNS, frozen, [false, false]),
        (SIGNS, without_beta, [false, false]),
    ] {
        let (copies, now) = (Copies::default(), Instant::now());
        copies.record(&holder("beta", 1), &[(KEY, copy)].into(), now);
        let [report] = &copies.of_others(KEY, &holder("alpha", 1).signer, now)[..] else {
            panic!("one report")
        };
        assert_eq!(
            [20, 21].map(|height| report.refusal(&record, height).is_some()),
            are_refused,
            "{record:?}"
        );

        assert!(copies.of_others(KEY, &holder("beta", 1).signer, now).is_empty());
        assert!(copies.of_others(KeyId([2; 32]), &holder("alpha", 1).signer, now).is_empty());
    }
}

/// Bug: the wait ended ten seconds after the death of the signer that saw the copy.
#[test]
fn only_its_own_process_or_ten_minutes_without_a_new_vote_end_a_report() {
    let (copies, start) = (Copies::default(), Instant::now());
    let (beta, alpha) = (holder("beta", 1), holder("alpha", 1));
    let restarted = Holder { incarnation: Incarnation([2; 16]), ..beta.clone() };
    let later = SeenCopy { height: 21, ..SIGNS };

    for (second, from, seen, counts) in [
        (0, &beta, Some(SIGNS), true),
        (1, &beta, None, false),
        (2, &beta, Some(SIGNS), true),
        (3, &alpha, None, true),
        (4, &restarted, None, true),
        (601, &restarted, Some(SIGNS), true),
        (602, &restarted, Some(SIGNS), false),
        (603, &restarted, Some(later), true),
    ] {
        let now = start + Duration::from_secs(second);
        copies.record(from, &seen.map(|copy| (KEY, copy)).into_iter().collect(), now);
        assert_eq!(!copies.of_others(KEY, &alpha.signer, now).is_empty(), counts, "{second}");
    }
}
