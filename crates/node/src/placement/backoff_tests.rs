//! Leases that move back and forth.

use super::Cause;
use super::testing::{Plain, World, holder, moves, record, report};
use crate::sessions::KeyReport;
use interlock_core::SignerId;

fn signer(name: &str) -> SignerId {
    SignerId::parse(name).unwrap()
}

/// How long after `moved_ms` the next failover may follow, in seconds.
fn wait(world: &World, problem: KeyReport, moved_ms: u64) -> u64 {
    world.connect(&holder("alpha", 1), 0, problem);
    world.connect(&holder("alpha", 1), moved_ms, problem);
    world.connect(&holder("beta", 1), moved_ms, report(Some(9)));
    let until = world.judge(moved_ms, &record(Some(holder("alpha", 1)), Some(9))).again_at.unwrap();
    (until - world.at(moved_ms)).as_secs()
}

fn catching_up() -> KeyReport {
    KeyReport { catching_up: true, ..report(Some(9)) }
}

#[test]
fn each_further_move_waits_twice_as_long_up_to_the_cap() {
    let mut world = World::new();
    let mut now_ms = 10_000;
    let mut waits = Vec::new();
    for _ in 0..12 {
        world.lost_by("alpha", now_ms);
        let seconds = wait(&world, catching_up(), now_ms);
        waits.push((seconds, wait(&world, KeyReport { node_connected: false, ..report(Some(9)) }, now_ms)));
        now_ms += seconds * 1_000;
    }
    // At the limit, one doubling is removed in the time of one wait.
    let expected = [
        (1, 1),
        (2, 2),
        (4, 4),
        (8, 8),
        (16, 10),
        (32, 10),
        (64, 10),
        (128, 10),
        (256, 10),
        (300, 10),
        (300, 10),
        (300, 10),
    ];
    assert_eq!(waits, expected);
}

#[test]
fn the_wait_falls_while_nothing_moves_and_ends() {
    for (minutes, expected) in [(0, 16), (4, 16), (5, 8), (10, 4), (15, 2), (20, 1), (600, 1)] {
        let mut world = World::new();
        (0..4).for_each(|_| world.lost_by("alpha", 10_000));
        let now_ms = 10_000 + minutes * 60_000;
        world.lost_by("beta", now_ms);
        assert_eq!(wait(&world, catching_up(), now_ms), expected, "{minutes}");
    }
}

#[test]
fn the_first_failover_never_waits_and_an_off_switch_is_one() {
    let mut world = World::new();
    world.connect(&holder("alpha", 1), 0, KeyReport { fit: false, ..report(Some(9)) });
    world.connect(&holder("beta", 1), 0, report(Some(9)));
    let record = record(Some(holder("alpha", 1)), Some(9));
    assert_eq!(world.decide(1, &record), moves(holder("beta", 1), Cause::Unfit));
    world.lost_by("beta", 0);
    assert_eq!(world.decide(1, &record), Plain::Wait(Cause::Unfit));
    assert_eq!(world.judge(1, &record).again_at, Some(world.at(1000)));
    world.settings.backoff_ms = 0;
    assert_eq!(world.decide(1, &record), moves(holder("beta", 1), Cause::Unfit));
}

/// Bug: after one or two restarts, the only signer of a key waited up to ten seconds for its own lease.
#[test]
fn a_key_whose_holder_has_ended_never_waits() {
    let mut world = World::new();
    world.lost_by("alpha", 0);
    (0..9).for_each(|_| world.lost_by("alpha", 0));
    world.connect(&holder("alpha", 2), 1_000, report(Some(9)));
    let alpha = |cause| moves(holder("alpha", 2), cause);
    assert_eq!(world.decide(1_001, &record(None, Some(9))), alpha(Cause::NoHolder));
    assert_eq!(world.decide(1_001, &record(Some(holder("beta", 1)), Some(9))), alpha(Cause::SessionClosed));
    world.connect(&holder("alpha", 1), 0, report(Some(9)));
    let silent = record(Some(holder("alpha", 1)), Some(9));
    assert_eq!(world.decide(1_001, &silent), alpha(Cause::HeartbeatsMissed), "it was started again");
}

/// If the holder is unreachable and a standby is ready, the lease moves within the limit, even after many failovers.
#[test]
fn no_history_keeps_a_key_with_a_silent_holder() {
    let mut world = World::new();
    world.lost_by("alpha", 0);
    for _ in 0..1000 {
        world.lost_by("beta", 0);
        world.lost_by("alpha", 0);
    }
    let record = record(Some(holder("alpha", 1)), Some(9));
    let dead_max_ms = world.settings.backoff_dead_max_ms;
    world.connect(&holder("alpha", 1), 0, report(Some(9)));
    world.connect(&holder("beta", 1), dead_max_ms - 1, report(Some(9)));
    assert_eq!(world.decide(dead_max_ms - 1, &record), Plain::Wait(Cause::HeartbeatsMissed));
    assert_eq!(world.decide(dead_max_ms, &record), moves(holder("beta", 1), Cause::HeartbeatsMissed));
    let max_ms = world.settings.backoff_max_ms;
    let behind = KeyReport { catching_up: true, ..report(Some(9)) };
    world.connect(&holder("alpha", 1), max_ms - 10_000, behind);
    world.hear(&holder("alpha", 1), max_ms - 1, behind);
    world.hear(&holder("beta", 1), max_ms - 1, report(Some(9)));
    assert_eq!(world.decide(max_ms - 1, &record), Plain::Wait(Cause::CatchingUp));
    assert_eq!(world.decide(max_ms, &record), moves(holder("beta", 1), Cause::CatchingUp));
}

/// Bug: after seven failovers in a minute, the holder lost its validator node. A healthy standby then had to wait half
/// a minute. The wait could have been five minutes.
#[test]
fn a_holder_that_cannot_sign_is_waited_for_no_longer_than_a_dead_one() {
    let mut world = World::new();
    world.lost_by("alpha", 0);
    for _ in 0..20 {
        world.lost_by("beta", 0);
    }
    let record = record(Some(holder("alpha", 1)), Some(9));
    let dead_max_ms = world.settings.backoff_dead_max_ms;
    world.connect(&holder("alpha", 1), dead_max_ms - 1, KeyReport { fit: false, ..report(Some(9)) });
    world.connect(&holder("beta", 1), dead_max_ms - 1, report(Some(9)));
    assert_eq!(world.decide(dead_max_ms - 1, &record), Plain::Wait(Cause::Unfit));
    assert_eq!(world.decide(dead_max_ms, &record), moves(holder("beta", 1), Cause::Unfit));
}

/// Alpha is the first signer of the key, and fails again and again. When beta fails too, gamma is preferred to alpha.
#[test]
fn a_signer_that_flaps_does_not_take_the_key_with_it() {
    let mut world = World::new();
    let mut of_beta = record(Some(holder("beta", 1)), Some(9));
    of_beta.signers = [signer("alpha"), signer("beta"), signer("gamma")].into();
    for name in ["alpha", "beta", "gamma"] {
        world.connect(&holder(name, 1), 2000, report(Some(9)));
    }
    world.lost_by("alpha", 0);
    assert_eq!(world.decide(2001, &of_beta), Plain::Keep, "its return changes nothing");
    world.hear(&holder("beta", 1), 2001, KeyReport { fit: false, ..report(Some(9)) });
    assert_eq!(world.decide(2002, &of_beta), moves(holder("gamma", 1), Cause::Unfit));
    world.sessions.closed(&holder("gamma", 1), 1, world.at(2003));
    assert_eq!(world.decide(2004, &of_beta), moves(holder("alpha", 1), Cause::Unfit), "better than nobody");
    let later = world.settings.backoff_max_ms;
    for name in ["alpha", "beta", "gamma"] {
        let fit = name != "beta";
        world.connect(&holder(name, 2), later, KeyReport { fit, ..report(Some(9)) });
    }
    of_beta.holder = Some(holder("beta", 2));
    assert_eq!(world.decide(later + 1, &of_beta), moves(holder("alpha", 2), Cause::Unfit), "forgotten");
}
