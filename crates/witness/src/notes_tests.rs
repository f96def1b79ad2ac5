//! What is reported, and when a key begins.

use super::*;
use crate::testing::{check, commit_json, vote_json};

fn commit(height: u64, is_signed: bool) -> SeenCommit {
    let number = height.cast_signed();
    check(commit_json(number, is_signed.then(|| vote_json("c-1", number, true))), height).unwrap()
}

fn standing(is_in_set: bool) -> Standing {
    if is_in_set { Standing::InSet } else { Standing::NotInSet }
}

fn vote(height: u64) -> Verified {
    Verified { in_commit: false, ..commit(height, true).vote.unwrap() }
}

fn head(catching_up: bool, looks_old: bool) -> Result<NodeHead, String> {
    Ok(NodeHead {
        height: 10,
        earliest: 1,
        catching_up,
        looks_old,
        names_key: true,
        asked_at: Instant::now(),
    })
}

fn answer(notes: &mut Notes, active: bool, starting: bool) {
    let report = notes.report(false);
    notes.answered(&report, Some(&v1::WitnessResponse { active, starting, ..Default::default() }));
}

/// A starting key on a chain that goes on without it.
fn waiting() -> Notes {
    let mut notes = Notes::new(2, Some(2));
    (notes.nodes[0].head, notes.nodes[0].is_essential) = (head(false, false), Some(false));
    assert!(matches!(notes.start(), Start::Undecided(_)), "the key may have begun long ago");
    answer(&mut notes, true, true);
    notes
}

fn waits(notes: &Notes) -> bool {
    matches!(notes.start(), Start::Later(_))
}

/// Bug: after one request for a far height, the key waited until a node had reached that height.
#[test]
fn a_wrong_first_request_does_not_outlast_a_right_one() {
    let mut notes = Notes::new(1, None);
    (notes.nodes[0].head, notes.nodes[0].is_essential) = (head(false, false), Some(false));
    answer(&mut notes, true, true);
    notes.end_look(0, 10);
    for (height, begins) in [(50_000_000, false), (11, true)] {
        notes.add_request(height, 0);
        assert_eq!(notes.start() == Start::Now, begins);
    }
}

/// Bug: a request that was refused anyway counted as the present. So a node that lags ended the look and the wait.
#[test]
fn an_old_request_lets_no_later_one_pass_a_node_that_lags() {
    for wait_blocks in [None, Some(1)] {
        let mut notes = Notes::new(1, wait_blocks);
        (notes.nodes[0].head, notes.nodes[0].is_essential) = (head(false, false), Some(false));
        answer(&mut notes, true, true);
        notes.add_approved(5);
        notes.add_commit(0, 10, commit(10, false), Standing::InSet, true);
        notes.end_look(0, 10);

        notes.add_request(4, 0);
        assert_eq!(notes.start(), Start::Now);
        notes.begin();
        notes.add_request(20, 0);
        assert!(matches!(notes.start(), Start::Undecided(_)), "{wait_blocks:?}");
    }
}

#[test]
fn other_signers_learn_the_height_of_a_copy_and_its_end_but_only_during_a_start() {
    let mut notes = waiting();
    assert_eq!(notes.copy(), None);
    for (height, may_still_sign) in [(8, true), (9, true), (10, false)] {
        notes.add_commit(0, height, commit(height, height == 8), Standing::InSet, true);
        assert_eq!(notes.copy(), Some(SeenCopy { height: 8, may_still_sign }));
    }

    answer(&mut notes, true, false);
    assert_eq!(notes.copy(), None);
}

/// Bug: a copy below the floor was not seen, because its clock was behind.
#[test]
fn the_time_of_a_block_shows_that_its_vote_is_new() {
    let seen = commit(8, true);
    let asked_at = seen.vote.as_ref().unwrap().content.timestamp.seconds + 15;
    for (block_at, is_copy) in [(asked_at, false), (asked_at + 1, true)] {
        let mut notes = waiting();
        let report = notes.report(false);
        let answer =
            v1::WitnessResponse { active: true, starting: true, reach_height: 20, ..Default::default() };
        notes.answered(&report, Some(&answer));
        notes.add_request(8, asked_at);

        notes.add_commit(
            0,
            8,
            SeenCommit { unix_seconds: block_at, ..commit(8, true) },
            Standing::InSet,
            true,
        );
        assert_eq!(notes.copy().is_some(), is_copy);
    }
}

proptest::proptest! {
    /// Bugs: with a clock that was ahead, a key began beside its copy. A node that invented block times held a key
    /// permanently.
    ///
    /// Each block takes a second. The chain makes none without a key that it needs.
    #[test]
    fn no_clock_lets_a_key_begin_beside_its_copy_and_none_holds_it_permanently(
        clock_ahead in -200..200_i64,
        block_times_ahead in proptest::sample::select(vec![0, 30_000_000]),
        floor in proptest::sample::select(vec![5, 20]),
        is_essential: bool,
        wait_blocks in proptest::option::of(1..4_usize),
    ) {
        const FIRST: u64 = 10;
        const STOP: u64 = 100;
        let (mut notes, began) = (Notes::new(1, wait_blocks), Instant::now());
        notes.nodes[0].is_essential = Some(is_essential);
        let answer =
            v1::WitnessResponse { active: true, starting: true, reach_height: floor, ..Default::default() };
        let report = notes.report(false);
        notes.answered(&report, Some(&answer));

        let begins = |now: &u64| {
            let height = if is_essential { STOP.min(*now) } else { *now };
            let clock = now.cast_signed() + clock_ahead;
            let unix_seconds = height.cast_signed() + block_times_ahead;
            let asked_at = began + Duration::from_secs(*now);
            let looks_old = clock - unix_seconds > 60;
            notes.set_head(0, head(false, looks_old).map(|head| NodeHead { height, asked_at, ..head }));

            let mut seen = SeenCommit { unix_seconds, ..commit(height - 1, height <= STOP) };
            seen.vote.iter_mut().for_each(|vote| vote.content.timestamp.seconds = height.cast_signed() - 1);
            notes.add_commit(0, height - 1, seen, Standing::InSet, true);
            notes.end_look(0, height);
            notes.add_request(height + 1, clock);
            height >= floor && notes.start() == Start::Now
        };
        let began_at = (FIRST..=STOP + 60).find(begins);
        proptest::prop_assert!(began_at.is_some_and(|at| at > STOP), "{began_at:?}");
    }
}

/// Bug: with a clock that was ahead, each chain stood still, so `wait_blocks` had no effect.
#[test]
fn a_node_with_old_blocks_stands_still_only_if_it_has_no_new_height_for_a_minute() {
    let (mut notes, began) = (waiting(), Instant::now());
    for (seconds, height, is_still) in
        [(0, 10, true), (1, 11, false), (2, 10, false), (60, 11, false), (61, 11, true)]
    {
        let asked_at = began + Duration::from_secs(seconds);
        notes.set_head(0, head(false, true).map(|head| NodeHead { height, asked_at, ..head }));
        assert_eq!(notes.start() == Start::Now, is_still, "after {seconds} s");
    }
}

/// Bug: a signer that had missed the freeze signed beside the copy, as soon as it reached the guard cluster again.
#[test]
fn a_signer_that_is_cut_off_signs_beside_an_unknown_vote_only_after_an_answer() {
    for (approved, is_cut_off, may_sign) in [(9, false, true), (9, true, false), (10, true, true)] {
        let mut notes = Notes::new(1, None);
        answer(&mut notes, true, false);
        notes.add_approved(approved);
        notes.add_commit(0, 10, commit(10, true), Standing::InSet, true);
        if is_cut_off {
            let report = notes.report(false);
            notes.answered(&report, None);
        }

        assert_eq!(!notes.may_have_missed_start(), may_sign, "{approved} {is_cut_off}");
        answer(&mut notes, true, false);
        assert!(!notes.may_have_missed_start());
    }
}

#[test]
fn a_key_begins_after_new_blocks_without_its_signature_and_waits_again_after_a_freeze() {
    let mut notes = waiting();
    for (height, is_signed, is_new) in
        [(8, false, false), (9, false, false), (10, false, true), (11, true, true), (12, false, true)]
    {
        notes.add_commit(0, height, commit(height, is_signed), Standing::InSet, is_new);
        assert!(waits(&notes), "{height}");
    }
    notes.add_vote(vote(14));
    for height in [13, 14, 15, 15] {
        notes.add_commit(0, height, commit(height, false), Standing::InSet, true);
        assert!(
            waits(&notes) && notes.report(false).waiting.is_some(),
            "{height}: a node had a vote at height 14"
        );
    }
    notes.add_commit(0, 16, commit(16, false), Standing::InSet, true);
    assert_eq!(notes.start(), Start::Now);
    notes.begin();
    notes.add_vote(vote(17));
    answer(&mut notes, true, true);
    assert_eq!(notes.start(), Start::Now, "its own vote, and an answer from before its approval");
    (18..21).for_each(|height| notes.add_commit(0, height, commit(height, false), Standing::InSet, true));
    answer(&mut notes, false, true);
    answer(&mut notes, true, true);
    assert!(waits(&notes));
    answer(&mut notes, true, false);
    assert_eq!(notes.start(), Start::Now, "another signer has begun");
}

#[test]
fn a_key_does_not_wait_for_a_chain_that_waits_for_it() {
    assert_eq!(Notes::new(1, Some(0)).start(), Start::Now);
    let with = |first, second, is_essential| {
        let mut notes = waiting();
        (notes.nodes[0].head, notes.nodes[1].head, notes.nodes[0].is_essential) =
            (first, second, is_essential);
        notes.start()
    };
    let (moving, still, down) = (|| head(false, false), || head(false, true), || Err("down".to_owned()));
    assert_eq!(with(moving(), down(), Some(true)), Start::Now);
    assert_eq!(with(still(), down(), Some(false)), Start::Now);
    assert!(matches!(with(still(), moving(), Some(false)), Start::Later(_)), "only this node stands still");
    for (first, is_essential) in [(down(), Some(true)), (head(true, true), Some(true)), (moving(), None)] {
        assert!(matches!(with(first, down(), is_essential), Start::Undecided(_)));
    }
}

#[test]
fn a_vote_is_reported_until_it_arrives_and_again_when_our_own_contradicts_it() {
    let mut notes = Notes::new(1, Some(0));
    notes.add_own(vote(5).position, vote(5).content);
    notes.add_vote(vote(5));
    assert!(!notes.is_urgent());
    notes.add_vote(vote(6));
    let lost = notes.report(false);
    notes.answered(&lost, None);
    assert_eq!((lost.votes.len(), notes.report(false).votes), (1, lost.votes));
    notes.add_vote(vote(6));
    assert!(!notes.is_urgent(), "a second node has the same vote");
    notes.add_own(vote(6).position, vote(5).content);
    assert!(notes.is_urgent());
    assert_eq!(notes.report(false).votes[0].own, Some(content_to_wire(vote(5).content)));
}

#[test]
fn blocks_stay_until_they_are_recorded_and_the_greatest_outcome_counts() {
    use BlockOutcome::{Missed, NotInSet, NotIncluded, Signed};
    let mut notes = Notes::new(1, Some(0));
    notes.add_own(vote(3).position, vote(3).content);
    for (height, is_signed, is_in_set) in
        [(1, false, false), (2, false, true), (3, false, true), (4, true, true), (4, false, true)]
    {
        notes.add_commit(0, height, commit(height, is_signed), standing(is_in_set), true);
    }
    let outcomes =
        |report: &v1::ChainReport| report.blocks.iter().map(v1::SeenBlock::outcome).collect::<Vec<_>>();
    answer(&mut notes, true, false);
    let recorded = notes.report(true);
    assert_eq!(outcomes(&recorded), [NotInSet, Missed, NotIncluded, Signed]);
    notes.add_commit(0, 2, commit(2, true), Standing::InSet, true);
    notes.answered(&recorded, Some(&v1::WitnessResponse::default()));
    assert_eq!(outcomes(&notes.report(false)), [Signed]);
}

#[test]
fn an_old_status_says_nothing_about_the_height() {
    let notes = waiting();
    assert_eq!(notes.heads(2, Instant::now()).collect::<Vec<_>>(), [(10, false)]);
    assert_eq!(
        (notes.heads(0, Instant::now()).count(), notes.heads(2, Instant::now() + HEAD_LASTS).count()),
        (0, 0)
    );
}

#[test]
fn only_a_block_that_could_show_a_copy_is_quiet() {
    for (is_in_set, asked_height, begins) in [(true, 13, true), (false, 13, false), (true, 500, false)] {
        let mut notes = waiting();
        notes.asked_height = asked_height;
        (10..13)
            .for_each(|height| notes.add_commit(0, height, commit(height, false), standing(is_in_set), true));
        assert_eq!(notes.start() == Start::Now, begins, "{is_in_set} {asked_height}");
    }
    let mut notes = waiting();
    notes.asked_height = 500;
    notes.set_head(0, head(false, true));
    assert!(matches!(notes.start(), Start::Undecided(_)), "a stuck node is no halted chain");
}

#[test]
fn only_the_node_that_showed_a_block_can_roll_it_back() {
    let mut notes = Notes::new(2, Some(0));
    notes.add_commit(0, 5, commit(5, true), Standing::InSet, true);
    let recorded = notes.report(true);
    notes.answered(&recorded, Some(&v1::WitnessResponse::default()));
    for (node, reported) in [(1, 0), (0, 1)] {
        notes.add_commit(
            node,
            5,
            SeenCommit { unix_seconds: 900, ..commit(5, false) },
            Standing::InSet,
            true,
        );
        assert_eq!(notes.report(false).blocks.len(), reported);
    }
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum Process {
    Down,
    /// It listens for a signer, so it names the key, whichever key file it has.
    WithSigner,
    WithOtherKeyFile,
    WithKeyFile,
}

proptest::proptest! {
    /// In each second, the signer reads the status. It dials too, unless an earlier dial still waits.
    #[test]
    fn only_a_local_node_with_the_key_file_holds_the_key(
        is_local: bool,
        runs in proptest::collection::vec((0..4_usize, 1..8_u32, 0..4_u32), 1..8),
    ) {
        use Process::{Down, WithKeyFile, WithOtherKeyFile, WithSigner};
        let mut notes = Notes::new(1, Some(0));
        notes.nodes[0].is_local = is_local;
        let mut now = Instant::now();

        for (process, seconds, dial_waits) in runs {
            let process = [Down, WithSigner, WithOtherKeyFile, WithKeyFile][process];
            notes.set_head(0, Err("it restarts".to_owned()));
            for second in 0..seconds {
                now += Duration::from_secs(1);
                let names_key = process != WithOtherKeyFile;
                let status = head(false, false).map(|it| NodeHead { names_key, asked_at: now, ..it });
                notes.set_head(0, if process == Down { Err("down".to_owned()) } else { status });
                if process != WithSigner || second >= dial_waits {
                    notes.dialed("", process != WithSigner, now);
                }

                let is_held = notes.hold_reason(now).is_some();
                let report = notes.report(false);
                let is_found = report.nodes[0].has_key_file;
                assert!(process == WithKeyFile || !is_found, "{process:?}");
                assert!(process != WithKeyFile || second < 2 || is_found);
                assert_eq!([is_held, report.confirmed_key_file.is_some()], [is_found && is_local; 2]);
            }
        }
    }
}

#[test]
fn a_node_that_stops_has_no_key_file_and_a_finding_is_reported_at_once() {
    let (mut notes, now) = (Notes::new(1, Some(0)), Instant::now());
    notes.dialed("", true, now);
    for (seconds, is_found) in [(1, false), (2, true)] {
        let asked_at = now + Duration::from_secs(seconds);
        notes.set_head(0, head(false, false).map(|it| NodeHead { asked_at, ..it }));
        notes.dialed("", true, asked_at);
        assert_eq!(notes.is_urgent(), is_found);
        assert_eq!(notes.report(false).nodes[0].has_key_file, is_found);
        assert!(!notes.is_urgent());
    }
}

#[test]
fn only_blocks_with_our_own_vote_are_routine() {
    let after = |change: fn(&mut Notes), record| {
        let mut notes = waiting();
        let last = notes.report(false);
        notes.add_own(vote(11).position, vote(11).content);
        notes.add_commit(0, 11, commit(11, true), Standing::InSet, true);
        change(&mut notes);
        is_routine(&notes.report(record), &last)
    };
    assert!(after(|_| (), false));
    assert!(!after(|_| (), true));
    assert!(!after(|notes| notes.add_commit(0, 12, commit(12, false), Standing::InSet, true), false));
    assert!(!after(|notes| notes.add_commit(0, 12, commit(12, true), Standing::InSet, true), false));
    assert!(!after(|notes| notes.add_vote(vote(12)), false));
    assert!(!after(|notes| notes.set_head(0, Err("gone".to_owned())), false));
    assert!(!after(|notes| notes.nodes[0].standing = Ok(Standing::Jailed), false));
}
