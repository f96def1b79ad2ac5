//! Fewer heartbeats change no failover, wherever in the pause of a signer the fault begins.

use super::Cause;
use super::testing::{KEY, Plain, World, holder, moves, record, report};
use super::view::dropped_together;
use crate::sessions::Cadence;
use interlock_core::KeyRecord;

fn beat(world: &World, signer: &str, at_ms: u64, cadence: Cadence) {
    world.connect(&holder(signer, 1), at_ms, report(Some(9)));
    world.sessions.set_cadence(&holder(signer, 1), cadence.scaled(&world.settings), world.at(at_ms));
}

fn held_by_alpha() -> KeyRecord {
    let signers = ["alpha", "beta", "gamma"].map(|name| holder(name, 1).signer).into();
    KeyRecord { signers, ..record(Some(holder("alpha", 1)), Some(9)) }
}

#[test]
fn a_pause_may_be_half_a_timeout_late_and_a_dead_signer_is_gone_before_the_second_survey() {
    for timeout_ms in (150..2_000).step_by(50) {
        for cadence in [Cadence::FULL, Cadence::STANDBY, Cadence::RELAYED, Cadence::FOLLOWER] {
            let mut world = World::new();
            world.settings.heartbeat_timeout_ms = timeout_ms;
            beat(&world, "beta", 0, cadence);
            let is_live = |at_ms| {
                world
                    .sessions
                    .read(|table| world.view(table, at_ms).facts(KEY, &held_by_alpha()).any_can_sign())
            };

            let cadence = cadence.scaled(&world.settings);
            assert!(is_live(cadence.rest_ms.max(cadence.idle_ms) + timeout_ms / 2 - 1), "{cadence:?}");
            assert!(!is_live(timeout_ms * 5 / 2), "{cadence:?}");
        }
    }
}

#[test]
fn a_new_leader_has_its_standbys_immediately_and_waits_no_longer_for_a_holder() {
    for elected_ms in (100..=950).step_by(10) {
        for is_closed in [false, true] {
            let mut world = World::new();
            world.watching_since = world.at(elected_ms);
            for signer in ["alpha", "beta"] {
                beat(&world, signer, 0, Cadence::FOLLOWER);
                world.sessions.set_cadence(&holder(signer, 1), Cadence::FULL, world.watching_since);
            }

            let decide = |after_ms| world.decide(elected_ms + after_ms, &held_by_alpha());
            if is_closed {
                world.sessions.closed(&holder("alpha", 1), 1, world.at(0));
                assert_eq!(decide(0), moves(holder("beta", 1), Cause::SessionClosed));
            } else {
                beat(&world, "beta", elected_ms + 400, Cadence::STANDBY);
                assert_eq!(decide(499), Plain::Keep);
                assert_eq!(decide(500), moves(holder("beta", 1), Cause::HeartbeatsMissed));
            }
        }
    }
}

#[test]
fn a_standby_that_was_lost_with_the_holder_differs_from_one_that_pauses() {
    // The network fails before the next heartbeat of the holder, at 1,100 ms.
    for lost_ms in (700..=1_100).step_by(10) {
        for pause_ms in (0..=Cadence::STANDBY.idle_ms).step_by(10) {
            let world = World::new();
            let is_suspected =
                || world.sessions.read(|table| dropped_together(table, &world.settings, world.at(1_500)));
            beat(&world, "alpha", 1_000, Cadence::FULL);
            beat(&world, "gamma", 1_500 - pause_ms, Cadence::STANDBY);
            assert!(!is_suspected(), "{pause_ms}");

            beat(&world, "beta", lost_ms, Cadence::STANDBY);
            assert!(is_suspected(), "{lost_ms}");
            let expected = moves(holder("gamma", 1), Cause::HeartbeatsMissed);
            assert_eq!(world.decide(1_500, &held_by_alpha()), expected, "{lost_ms}, {pause_ms}");
        }
    }
}
