//! When a failover of a drill was good, and what is reported if it was not.

use super::*;
use interlock_core::{Epoch, Holder, Incarnation, SignerId};

fn moved(drain: DrainOutcome) -> Moved {
    let holder = Holder { signer: SignerId::parse("beta").unwrap(), incarnation: Incarnation([1; 16]) };
    Moved {
        holder,
        epoch: Epoch(4),
        previous: None,
        drain,
        drain_ms: Some(30),
        grant_ms: Some(2),
        already: false,
    }
}

fn leg(drain: DrainOutcome, last: Option<u64>, first: Option<u64>, waited: bool) -> OneFailoverView {
    let seen = Timing { last_height: last, first_height: first, first_approval_ms: first.map(|_| 7) };
    OneFailoverView::read("alpha", &moved(drain), Ok(seen), waited)
}

#[test]
fn a_way_is_good_when_the_holder_finished_and_no_height_was_missed() {
    let good = leg(DrainOutcome::Finished, Some(9), Some(10), true);
    assert_eq!((good.heights_missed, good.problem), (Some(0), None));
    // The new holder may still have to sign a vote of the same height.
    assert_eq!(leg(DrainOutcome::GaveBack, Some(9), Some(9), true).heights_missed, Some(0));
    assert_eq!(
        leg(DrainOutcome::Finished, Some(9), None, false).problem,
        None,
        "nobody waited for an approval"
    );
}

#[test]
fn whatever_did_not_go_well_is_said() {
    let problem = |leg: OneFailoverView| leg.problem.unwrap();
    assert!(problem(leg(DrainOutcome::Finished, Some(9), Some(12), true)).contains("2 heights were missed"));
    assert!(problem(leg(DrainOutcome::Finished, Some(9), None, true)).contains("no approval within --wait"));
    let only_renews = leg(DrainOutcome::NotAsked, Some(9), Some(10), true);
    assert_eq!((only_renews.drain, only_renews.problem), ("not-asked", None));
    assert!(problem(leg(DrainOutcome::NotAsked, Some(9), Some(12), true)).contains("2 heights were missed"));
    let late = problem(leg(DrainOutcome::TimedOut, Some(9), Some(10), true));
    assert!(late.starts_with("alpha did not finish its height within 30 ms"), "{late}");
    assert!(problem(leg(DrainOutcome::Gone, Some(9), Some(10), true)).contains("no session"));
    let unread = OneFailoverView::read("alpha", &moved(DrainOutcome::Finished), Err("disk".into()), true);
    assert!(problem(unread).contains("no data about beta: disk"));
}

#[test]
fn one_missed_height_in_either_failover_fails_the_drill() {
    let [good, missed] = [10, 11].map(|first| leg(DrainOutcome::GaveBack, Some(9), Some(first), true));
    assert!(problems_of(None, &good, Some(&good)).is_empty());
    for (there, back) in [(&missed, &good), (&good, &missed)] {
        assert_eq!(problems_of(None, there, Some(back)), ["1 heights were missed before beta signed"]);
    }
    assert_eq!(problems_of(Some("it did not return".to_owned()), &good, None), ["it did not return"]);
}
