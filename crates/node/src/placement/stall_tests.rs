//! Holders that do not sign requested positions.

use super::Cause;
use super::testing::{Plain, World, holder, moves, position, record, report};
use crate::sessions::KeyReport;
use interlock_core::Epoch;
use interlock_core::cometbft::{Position, Step};

fn asking(height: u64) -> KeyReport {
    let prevote = Some(Position { step: Step::Prevote, ..position(height) });
    KeyReport { asked: prevote, waiting: prevote, ..report(None) }
}

fn signed(height: u64) -> KeyReport {
    KeyReport { asked: Some(position(height)), signed: Some(position(height)), ..report(None) }
}

/// Alpha has the lease and has signed height 9. All signers are connected and send heartbeats.
fn world() -> World {
    let mut world = World::new();
    world.settings.stalled_ms = 1_300;
    world.connect(&holder("alpha", 1), 0, signed(9));
    world.connect(&holder("beta", 1), 0, signed(9));
    world
}

/// Both signers send heartbeats, and the key is checked each time.
fn run(world: &mut World, from_ms: u64, to_ms: u64, alpha: KeyReport, beta: KeyReport) -> Plain {
    let record = record(Some(holder("alpha", 1)), Some(9));
    let mut last = Plain::Keep;
    for at_ms in (from_ms..=to_ms).step_by(100) {
        world.hear(&holder("alpha", 1), at_ms, alpha);
        world.hear(&holder("beta", 1), at_ms, beta);
        last = world.tick(at_ms, &record);
        if last != Plain::Keep {
            break;
        }
    }
    last
}

#[test]
fn a_holder_that_does_not_sign_what_a_standby_is_asked_for_is_replaced() {
    let mut world = world();
    assert_eq!(run(&mut world, 100, 1300, signed(9), asking(10)), Plain::Keep);
    assert_eq!(run(&mut world, 1400, 1400, signed(9), asking(10)), moves(holder("beta", 1), Cause::Stalled));
    world.settings.stalled_ms = 0;
    assert_eq!(run(&mut world, 1500, 9000, signed(9), asking(10)), Plain::Keep, "off");
}

/// A request is refused after 300 ms, and a new one follows. The time counts from the first one.
#[test]
fn the_time_counts_from_the_first_of_many_requests() {
    let mut world = world();
    for (height, at_ms) in [(10, 100), (11, 500), (12, 900), (13, 1300)] {
        assert_eq!(run(&mut world, at_ms, at_ms, signed(9), asking(height)), Plain::Keep);
        let refused = KeyReport { waiting: None, ..asking(height) };
        assert_eq!(
            run(&mut world, at_ms + 100, at_ms + 300, signed(9), refused),
            match height {
                13 => moves(holder("beta", 1), Cause::Stalled),
                _ => Plain::Keep,
            }
        );
    }
}

#[test]
fn a_holder_that_signs_a_little_later_than_asked_is_left_alone() {
    let mut world = world();
    for height in 10..30 {
        let at_ms = (height - 9) * 1000;
        assert_eq!(run(&mut world, at_ms, at_ms + 400, signed(height - 1), asking(height)), Plain::Keep);
        assert_eq!(run(&mut world, at_ms + 500, at_ms + 900, signed(height), asking(height)), Plain::Keep);
    }
}

#[test]
fn a_jailed_or_idle_validator_raises_nothing() {
    let mut world = world();
    assert_eq!(run(&mut world, 100, 60_000, signed(9), signed(9)), Plain::Keep);
}

/// The holder got an approval for the position and then hung. The standby's request is refused immediately, but it must
/// count.
#[test]
fn an_approval_that_was_never_used_hides_nothing() {
    let mut world = world();
    let approved = record(Some(holder("alpha", 1)), Some(10));
    let refused = KeyReport { waiting: None, ..asking(10) };
    for at_ms in (100..=1400).step_by(100) {
        world.hear(&holder("alpha", 1), at_ms, signed(9));
        world.hear(&holder("beta", 1), at_ms, refused);
        let expected = if at_ms < 1400 { Plain::Keep } else { moves(holder("beta", 1), Cause::Stalled) };
        assert_eq!(world.tick(at_ms, &approved), expected);
    }
}

/// The new holder cannot sign what the previous one had approved. That must not count against it.
#[test]
fn what_was_approved_before_the_grant_or_lies_below_the_floor_does_not_count() {
    let mut world = world();
    world.lost_by("beta", 0);
    world.tick(0, &record(Some(holder("alpha", 1)), Some(10)));
    assert_eq!(run(&mut world, 100, 3000, signed(9), asking(10)), Plain::Keep);
    assert_eq!(run(&mut world, 3100, 4300, signed(9), asking(11)), Plain::Keep);
    assert_eq!(run(&mut world, 4400, 4400, signed(9), asking(11)), moves(holder("beta", 1), Cause::Stalled));
    let mut world = self::world();
    let mut floored = record(Some(holder("alpha", 1)), Some(9));
    let interlock_core::intent::Watermark::Cometbft(watermark) = &mut floored.watermark else {
        panic!("another protocol")
    };
    watermark.floor_height = 17;
    world.hear(&holder("beta", 1), 100, asking(17));
    assert_eq!(world.tick(100, &floored), Plain::Keep);
    assert_eq!(world.judge(100, &floored).again_at, None);
    world.hear(&holder("beta", 1), 200, asking(18));
    world.tick(200, &floored);
    assert!(world.judge(200, &floored).again_at.is_some());
}

#[test]
fn a_request_that_made_no_sense_does_not_stick() {
    let mut world = world();
    assert_eq!(run(&mut world, 100, 200, signed(9), asking(1_000_000)), Plain::Keep);
    assert_eq!(run(&mut world, 300, 1000, signed(10), asking(10)), Plain::Keep);
    assert_eq!(run(&mut world, 1100, 1500, signed(11), asking(11)), Plain::Keep);
}

/// Bug: the validator node of a standby repeatedly requested a height far above the chain. The lease moved to that
/// standby and back, again and again.
#[test]
fn a_standby_whose_node_asks_far_above_the_chain_takes_nothing() {
    let mut world = world();
    let nonsense = asking(1_000_000_000_000_000);
    assert_eq!(run(&mut world, 100, 60_000, signed(9), nonsense), Plain::Keep);
    // This standby has priority, but it does not get the lease either when another request is valid.
    let confused = holder("alpha", 2);
    world.connect(&confused, 60_000, nonsense);
    for at_ms in (60_100..=61_300).step_by(100) {
        world.hear(&confused, at_ms, nonsense);
        assert_eq!(run(&mut world, at_ms, at_ms, signed(9), asking(10)), Plain::Keep);
    }
    world.hear(&confused, 61_400, nonsense);
    assert_eq!(
        run(&mut world, 61_400, 61_400, signed(9), asking(10)),
        moves(holder("beta", 1), Cause::Stalled)
    );
}

#[test]
fn only_a_fit_standby_can_accuse_and_only_one_that_is_asked_can_take_over() {
    let mut world = world();
    let behind = KeyReport { catching_up: true, ..asking(10) };
    assert_eq!(run(&mut world, 100, 5000, signed(9), behind), Plain::Keep);
    assert_eq!(run(&mut world, 5100, 6300, signed(9), asking(10)), Plain::Keep);
    // Its validator node is now behind the position that it requested before.
    assert_eq!(run(&mut world, 6400, 6400, signed(9), asking(9)), Plain::Keep);
}

#[test]
fn a_new_lease_begins_anew_and_a_drained_holder_is_silent_for_a_reason() {
    let mut world = world();
    assert_eq!(run(&mut world, 100, 1300, signed(9), asking(10)), Plain::Keep);
    let mut regranted = record(Some(holder("alpha", 1)), Some(9));
    regranted.epoch = Epoch(2);
    world.hear(&holder("beta", 1), 1400, asking(10));
    assert_eq!(world.tick(1400, &regranted), Plain::Keep);
    assert_eq!(world.tick(1700, &regranted), Plain::Keep);
    let drained = KeyReport { drained_epoch: Some(Epoch(1)), ..signed(9) };
    let mut world = self::world();
    assert_eq!(run(&mut world, 100, 5000, drained, asking(10)), Plain::Keep);
}

/// Bug: the holder restarted, so its report that it had signed was gone. Then the chain stopped, and the cluster got a
/// new leader. An old request to a standby counted against the holder.
#[test]
fn a_request_of_before_this_leader_watched_is_held_against_nobody() {
    let mut world = World::new();
    let (asked, unsaid) = (KeyReport { waiting: None, ..asking(10) }, report(None));
    world.connect(&holder("alpha", 1), 0, unsaid);
    world.connect(&holder("beta", 1), 0, asked);
    assert_eq!(run(&mut world, 100, 5000, unsaid, asked), Plain::Keep, "it said so from the first");
    world.hear(&holder("beta", 1), 5050, KeyReport { waiting: None, ..asking(11) });
    world.watching_since = world.at(5060);
    let asked = KeyReport { waiting: None, ..asking(11) };
    assert_eq!(run(&mut world, 5100, 9000, unsaid, asked), Plain::Keep, "another leader heard it");
    let asked = asking(12);
    assert_eq!(run(&mut world, 9100, 10_300, unsaid, asked), Plain::Keep);
    assert_eq!(run(&mut world, 10_400, 10_400, unsaid, asked), moves(holder("beta", 1), Cause::Stalled));
}
