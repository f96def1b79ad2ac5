//! A key that starts beside a copy, with nodes that lag or stand still.

use super::*;
use proptest::prelude::*;

/// The guard cluster has approved this height, and the key was then frozen.
const APPROVED: u64 = 100;

fn unfrozen(wait_blocks: Option<usize>) -> StartWait {
    let mut wait = StartWait { approved_height: APPROVED, ..StartWait::new(wait_blocks) };
    let reach_height = APPROVED;
    wait.follow(&v1::WitnessResponse { active: true, starting: true, reach_height, ..Default::default() });
    wait
}

fn sight(is_essential: bool, stands_still: bool) -> Sight {
    Sight {
        has_looked: true,
        has_read_all: true,
        stands_still,
        is_essential: Some(is_essential),
        blindness: None,
    }
}

/// Each block takes one second, so its height is also its time.
impl StartWait {
    fn read(&mut self, height: u64, is_signed: bool) {
        if is_signed {
            self.add_vote(height, height.cast_signed());
        }
        self.add_block(height, true);
    }

    fn ask(&mut self, height: u64, sight: &Sight) -> Start {
        self.add_request(height, height.cast_signed());
        self.decide(height, sight)
    }
}

proptest! {
    /// Bug: by default, a key began beside a copy. With `wait_blocks`, old blocks of a lagging node ended the wait.
    ///
    /// The copy has signed since the freeze, with pauses. At the unfreeze, it has been back for two blocks.
    #[test]
    fn no_key_begins_beside_a_copy_and_each_begins_after_its_stop(
        pauses in prop::collection::btree_set(APPROVED + 2..146, 0..40),
        lag in 0..15_u64,
        wait_blocks in prop::option::of(1..5_usize),
        stop in 150..180_u64,
    ) {
        let is_signed = |height| height <= stop && !pauses.contains(&height);
        let mut wait = unfrozen(wait_blocks);
        (APPROVED..148 - lag).for_each(|height| wait.read(height, is_signed(height)));

        let mut began = None;
        for asked in 150..300 {
            let shown = asked - FINAL_BELOW_ASKED - lag;
            wait.read(shown, is_signed(shown));
            if wait.ask(asked, &sight(false, false)) == Start::Now {
                began = Some(asked);
                break;
            }
        }
        let needed = wait_blocks.map_or(QUIET_BLOCKS, |blocks| blocks as u64);
        prop_assert_eq!(began, Some(stop + needed + FINAL_BELOW_ASKED + lag));
    }
}

#[test]
fn by_default_only_a_vote_without_an_approval_costs_a_block() {
    let mut wait = unfrozen(None);
    wait.read(APPROVED, true);
    let lagging = Sight { has_looked: false, ..sight(false, false) };
    let blind = Sight { has_looked: false, blindness: Some("down".to_owned()), ..sight(false, false) };
    assert!(matches!(wait.ask(APPROVED + 1, &blind), Start::Undecided(_)));
    assert_eq!(wait.ask(APPROVED + 1, &sight(false, false)), Start::Now);

    let partial = Sight { has_read_all: false, ..sight(false, true) };
    assert!(matches!(wait.ask(APPROVED + 1, &partial), Start::Undecided(_)), "another node may show a copy");

    wait.has_look_ended = true;
    assert_eq!(wait.ask(APPROVED + 1, &partial), Start::Now);
    assert_eq!(wait.ask(APPROVED + 1, &blind), Start::Now);
    assert!(
        matches!(wait.ask(APPROVED + 1, &lagging), Start::Undecided(_)),
        "its next block may show a copy"
    );
}

#[test]
fn a_skip_ends_each_wait_but_allows_no_height_of_a_copy() {
    for wait_blocks in [None, Some(3)] {
        let mut wait = unfrozen(wait_blocks);
        wait.read(120, true);
        assert!(matches!(wait.ask(121, &sight(false, false)), Start::Later(_)));

        let (active, starting, reach_height) = (true, true, APPROVED);
        wait.follow(&v1::WitnessResponse {
            active,
            starting,
            reach_height,
            skips_wait: true,
            ..Default::default()
        });
        assert_eq!(wait.ask(121, &sight(false, false)), Start::Now);
        assert!(matches!(wait.ask(120, &sight(false, false)), Start::Later(_)));
    }
}

#[test]
fn a_node_that_stands_still_ends_no_wait_for_a_copy_unless_the_chain_needs_the_key() {
    let mut wait = unfrozen(None);
    wait.read(120, true);
    let seen_at = Instant::now();
    wait.add_look(seen_at);
    wait.add_look(seen_at + STILL_AFTER / 2);
    assert!(matches!(wait.ask(121, &sight(true, true)), Start::AfterCopy(_)), "our clock may be ahead");

    // Another node shows the same vote.
    wait.read(120, true);
    wait.add_look(seen_at + STILL_AFTER);
    assert!(matches!(wait.ask(121, &sight(false, true)), Start::Later(_)));
    assert_eq!(wait.ask(121, &sight(true, false)), Start::Now);

    // An operator has imported the history of the copy.
    wait.reach_height = 120;
    assert_eq!(wait.ask(121, &sight(false, true)), Start::Now);
    assert_eq!(wait.ask(121, &sight(true, false)), Start::Now);
}

#[test]
fn a_key_that_its_chain_needs_does_not_begin_beside_a_copy_below_its_floor() {
    let mut wait = unfrozen(None);
    wait.reach_height = 130;
    for asked in 110..=131 {
        wait.read(asked - 1, true);
        let start = wait.ask(asked, &sight(true, false));
        assert!(start != Start::Now || asked <= wait.reach_height, "{asked}");
    }
}

/// Bug: the node of a standby asked for an old height. So the key's own votes counted as a copy, and held the holder.
#[test]
fn a_vote_below_the_floor_is_a_copy_only_if_it_was_made_after_the_first_request() {
    for (signed_at, expected) in [(120, None), (200, None), (201, Some(120))] {
        let mut wait = unfrozen(None);
        wait.reach_height = 130;
        wait.add_request(110, 200);
        wait.add_vote(120, signed_at);
        wait.add_request(121, 300);
        assert_eq!(wait.copy_height(), expected, "{signed_at}");
        assert_eq!(wait.text().contains("a copy signs it"), expected.is_some());
    }
}

/// The nodes can have the votes of the next heights from before the request.
#[test]
fn a_vote_below_the_floor_is_a_copy_if_it_is_well_above_the_first_head() {
    for (signed, expected) in [(112, None), (113, Some(113))] {
        let mut wait = unfrozen(None);
        wait.reach_height = 130;
        wait.add_head(105);
        wait.add_request(111, 200);
        wait.add_head(110);
        wait.add_head(113);
        wait.add_vote(signed, 120);
        assert_eq!(wait.copy_height(), expected);
    }
}

/// The first answer only says what was imported before.
#[test]
fn only_an_import_or_a_stop_makes_the_next_request_the_first() {
    for (was_answered, active, reach_height, is_forgotten) in [
        (true, true, APPROVED + 1, true),
        (true, false, APPROVED, true),
        (true, true, APPROVED, false),
        (false, true, APPROVED + 1, false),
    ] {
        let mut wait = if was_answered { unfrozen(None) } else { StartWait::new(None) };
        wait.add_request(110, 0);
        wait.follow(&v1::WitnessResponse { active, starting: true, reach_height, ..Default::default() });
        assert_eq!(wait.present_height().is_none(), is_forgotten, "{was_answered} {active} {reach_height}");
    }
}

/// A second node can show a vote after the first has shown later blocks.
#[test]
fn a_late_vote_cancels_only_the_quiet_blocks_up_to_its_height() {
    for (signed, begins) in [(110, true), (111, false)] {
        let mut wait = unfrozen(None);
        (111..=112).for_each(|height| wait.read(height, false));
        wait.read(signed, true);
        assert_eq!(wait.ask(114, &sight(false, false)) == Start::Now, begins);
    }
}

/// A validator node that restarts can ask for an old height.
#[test]
fn no_height_of_a_copy_is_signed_before_the_first_approval() {
    let mut wait = unfrozen(None);
    (110..130).for_each(|height| wait.read(height, height <= 120));
    assert_eq!(wait.ask(130, &sight(false, false)), Start::Now);
    wait.begin(130);
    assert!(matches!(wait.ask(120, &sight(true, true)), Start::Later(_)));
}
