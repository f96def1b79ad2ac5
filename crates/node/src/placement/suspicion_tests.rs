//! Many sessions that are lost together.

use super::testing::{World, holder, report};
use super::view::dropped_together;
use crate::config::Failover;
use interlock_planner::leader::{Response, Suspicion};

const NAMES: [&str; 5] = ["alpha", "beta", "gamma", "delta", "epsilon"];

/// Creates this many signers, with heartbeats at `at_ms`.
fn signers(count: usize, at_ms: u64) -> World {
    let world = World::new();
    NAMES[..count].iter().for_each(|name| world.connect(&holder(name, 1), at_ms, report(Some(9))));
    world
}

fn close(world: &World, names: &[&str], at_ms: u64) {
    for name in names {
        world.sessions.closed(&holder(name, 1), 1, world.at(at_ms));
    }
}

fn dropped(world: &World, at_ms: u64) -> bool {
    world.sessions.read(|table| dropped_together(table, &world.settings, world.at(at_ms)))
}

#[test]
fn more_than_half_means_more_than_half_and_more_than_one() {
    // Number of signers, number of lost sessions, and whether the leader assumes that it is disconnected.
    let cases = [
        (1, 1, false),
        (2, 1, false),
        (2, 2, true),
        (3, 1, false),
        (3, 2, true),
        (4, 2, false),
        (4, 3, true),
        (5, 2, false),
        (5, 3, true),
    ];
    for (count, gone, expected) in cases {
        let world = signers(count, 1000);
        close(&world, &NAMES[..gone], 1100);
        assert_eq!(dropped(&world, 1200), expected, "{gone} of {count} closed");
        let world = signers(count, 1000);
        NAMES[gone..count].iter().for_each(|name| world.hear(&holder(name, 1), 1500, report(Some(9))));
        assert_eq!(dropped(&world, 1510), expected, "{gone} of {count} silent");
    }
}

#[test]
fn sessions_that_dropped_at_other_times_are_no_news() {
    let world = signers(3, 1000);
    close(&world, &["alpha"], 1000);
    NAMES[1..3].iter().for_each(|name| world.hear(&holder(name, 1), 2500, report(Some(9))));
    close(&world, &["beta"], 2600);
    assert!(!dropped(&world, 2700), "1.6 s apart");
    let world = signers(3, 1000);
    world.hear(&holder("gamma", 1), 9000, report(Some(9)));
    assert!(!dropped(&world, 9000), "long silent");
}

#[test]
fn a_leader_doubts_itself_once_and_then_judges() {
    let world = signers(3, 10_000);
    close(&world, &["alpha", "beta"], 10_000);
    let mut suspicion = Suspicion::default();
    let mut respond = |at_ms| {
        let leading_since = world.at(0);
        let response =
            suspicion.respond(dropped(&world, at_ms), &world.settings, leading_since, world.at(at_ms));
        if response == Response::TransferLeadership {
            suspicion.transfer_began(world.at(at_ms));
        }
        response
    };
    assert_eq!(respond(10_100), Response::TransferLeadership);
    assert_eq!((respond(10_120), respond(11_099)), (Response::Wait, Response::Wait));
    assert_eq!((respond(11_100), respond(12_000)), (Response::ReplaceHolders, Response::ReplaceHolders));
    close(&world, &["gamma"], 20_000);
    world.connect(&holder("delta", 1), 20_000, report(Some(9)));
    close(&world, &["delta"], 20_000);
    assert_eq!(respond(20_050), Response::ReplaceHolders, "not again so soon");
    world.connect(&holder("alpha", 2), 50_000, report(Some(9)));
    world.connect(&holder("beta", 2), 50_000, report(Some(9)));
    close_second(&world, 50_000);
    assert_eq!(respond(50_050), Response::TransferLeadership);
}

fn close_second(world: &World, at_ms: u64) {
    for name in ["alpha", "beta"] {
        world.sessions.closed(&holder(name, 2), 1, world.at(at_ms));
    }
}

#[test]
fn who_has_just_been_elected_or_cannot_yield_judges() {
    let world = signers(2, 10_000);
    close(&world, &["alpha", "beta"], 10_000);
    let mut suspicion = Suspicion::default();
    let respond = |suspicion: &Suspicion, settings: &Failover, since, at_ms| {
        suspicion.respond(dropped(&world, at_ms), settings, world.at(since), world.at(at_ms))
    };
    assert_eq!(
        respond(&suspicion, &world.settings, 9_500, 10_100),
        Response::ReplaceHolders,
        "newly elected"
    );
    let off = Failover { suspicion_ms: 0, ..Failover::default() };
    assert_eq!(respond(&suspicion, &off, 0, 10_100), Response::ReplaceHolders, "turned off");
    assert_eq!(respond(&suspicion, &world.settings, 0, 10_100), Response::TransferLeadership);
    suspicion.transfer_failed(world.at(10_110), &world.settings);
    assert_eq!(
        respond(&suspicion, &world.settings, 0, 10_120),
        Response::ReplaceHolders,
        "nobody to yield to"
    );
}
