//! Cases for the failure detector, with time as data.

use super::Cause;
use super::testing::{KEY, Plain, World, holder, moves, record, report};
use crate::sessions::KeyReport;
use interlock_core::key::Unused;
use interlock_core::{KeyRecord, KeyState, Reason};

#[test]
fn the_first_grant_goes_to_the_highest_priority() {
    let world = World::new();
    world.connect(&holder("beta", 1), 0, report(None));
    world.connect(&holder("alpha", 1), 0, report(None));
    assert_eq!(world.decide(1, &record(None, None)), moves(holder("alpha", 1), Cause::NoHolder));
}

#[test]
fn a_returning_primary_does_not_take_the_lease_back() {
    let world = World::new();
    world.connect(&holder("beta", 1), 0, report(Some(9)));
    world.connect(&holder("alpha", 2), 0, report(Some(9)));
    assert_eq!(world.decide(1, &record(Some(holder("beta", 1)), Some(9))), Plain::Keep);
}

#[test]
fn a_closed_session_moves_the_lease_after_the_grace() {
    let world = World::new();
    world.connect(&holder("alpha", 1), 0, report(Some(9)));
    world.connect(&holder("beta", 1), 0, report(Some(9)));
    world.sessions.closed(&holder("alpha", 1), 1, world.at(10));
    let record = record(Some(holder("alpha", 1)), Some(9));
    assert_eq!(world.decide(109, &record), Plain::Keep);
    assert_eq!(world.decide(110, &record), moves(holder("beta", 1), Cause::SessionClosed));
}

#[test]
fn silence_moves_the_lease_after_the_timeout() {
    let world = World::new();
    world.connect(&holder("alpha", 1), 0, report(Some(9)));
    world.connect(&holder("beta", 1), 400, report(Some(9)));
    let record = record(Some(holder("alpha", 1)), Some(9));
    assert_eq!(world.decide(499, &record), Plain::Keep);
    assert_eq!(world.decide(500, &record), moves(holder("beta", 1), Cause::HeartbeatsMissed));
}

#[test]
fn a_lost_validator_node_moves_the_lease_after_its_grace() {
    let world = World::new();
    world.connect(&holder("alpha", 1), 0, KeyReport { node_connected: false, ..report(Some(9)) });
    let record = record(Some(holder("alpha", 1)), Some(9));
    for heard_ms in [200, 400] {
        world.hear(&holder("alpha", 1), heard_ms, KeyReport { node_connected: false, ..report(Some(9)) });
    }
    world.connect(&holder("beta", 1), 400, report(Some(9)));
    assert_eq!(world.decide(499, &record), Plain::Keep);
    assert_eq!(world.decide(500, &record), moves(holder("beta", 1), Cause::NodeGone));
}

/// A key counts for another node if that node has a session with a signer that could sign.
#[test]
fn a_key_is_heard_of_while_somebody_connected_could_sign_with_it() {
    let (world, record) = (World::new(), record(Some(holder("alpha", 1)), Some(9)));
    let can_sign = |at_ms| {
        world.sessions.read(|sessions| world.view(sessions, at_ms).facts(KEY, &record).any_can_sign())
    };
    assert!(!can_sign(0));
    world.connect(&holder("alpha", 1), 0, report(Some(9)));
    assert!(can_sign(499), "the holder itself");
    assert!(!can_sign(500), "silent");
    world.connect(&holder("alpha", 2), 500, KeyReport { fit: false, ..report(Some(9)) });
    world.connect(&holder("gamma", 1), 500, report(Some(9)));
    assert!(!can_sign(501), "not fit, and not registered");
    world.connect(&holder("beta", 1), 500, report(Some(9)));
    assert!(can_sign(501), "a standby");
    world.sessions.closed(&holder("beta", 1), 1, world.at(502));
    assert!(!can_sign(503), "gone");
}

#[test]
fn an_unfit_signer_is_replaced_at_once_and_never_chosen() {
    let world = World::new();
    world.connect(&holder("alpha", 1), 0, KeyReport { fit: false, ..report(Some(9)) });
    let record = record(Some(holder("alpha", 1)), Some(9));
    assert_eq!(world.decide(1, &record), Plain::NoCandidate(Cause::Unfit));
    world.connect(&holder("beta", 1), 0, KeyReport { fit: false, ..report(Some(9)) });
    assert_eq!(world.decide(1, &record), Plain::NoCandidate(Cause::Unfit));
    world.connect(&holder("beta", 1), 0, report(Some(9)));
    assert_eq!(world.decide(1, &record), moves(holder("beta", 1), Cause::Unfit));
}

#[test]
fn a_candidate_that_is_behind_is_not_chosen() {
    let world = World::new();
    let record = record(None, Some(9));
    world.connect(&holder("alpha", 1), 0, report(Some(7)));
    assert_eq!(world.decide(1, &record), Plain::NoCandidate(Cause::NoHolder));
    world.connect(&holder("beta", 1), 0, report(None));
    assert_eq!(world.decide(1, &record), Plain::NoCandidate(Cause::NoHolder));
    world.connect(&holder("alpha", 1), 0, report(Some(8)));
    assert_eq!(world.decide(1, &record), moves(holder("alpha", 1), Cause::NoHolder));
}

/// Bug: inside a reserved window, the watermark of the cluster does not change. A standby was chosen that was thousands
/// of heights behind.
#[test]
fn a_candidate_that_is_behind_the_holders_window_is_not_chosen() {
    let world = World::new();
    let record = KeyRecord { window_height: Some(5_008), ..record(None, Some(9)) };
    world.connect(&holder("alpha", 1), 0, report(Some(4_998)));
    assert_eq!(world.decide(1, &record), Plain::NoCandidate(Cause::NoHolder));
    world.connect(&holder("alpha", 1), 0, report(Some(4_999)));
    assert_eq!(world.decide(1, &record), moves(holder("alpha", 1), Cause::NoHolder));
}

#[test]
fn a_new_leader_gives_an_unseen_holder_time_to_connect() {
    let mut world = World::new();
    world.watching_since = world.at(1000);
    world.connect(&holder("beta", 1), 1400, report(Some(9)));
    let record = record(Some(holder("alpha", 1)), Some(9));
    assert_eq!(world.decide(1499, &record), Plain::Keep);
    assert_eq!(world.decide(1500, &record), moves(holder("beta", 1), Cause::SessionClosed));
}

#[test]
fn a_restarted_process_of_the_holder_is_another_holder() {
    let world = World::new();
    world.connect(&holder("alpha", 1), 0, report(Some(9)));
    world.sessions.closed(&holder("alpha", 1), 1, world.at(10));
    world.connect(&holder("alpha", 2), 50, report(Some(9)));
    let record = record(Some(holder("alpha", 1)), Some(9));
    assert_eq!(world.decide(110, &record), moves(holder("alpha", 2), Cause::SessionClosed));
}

#[test]
fn a_frozen_key_is_left_alone() {
    let world = World::new();
    world.connect(&holder("alpha", 1), 0, report(None));
    let mut record = record(None, None);
    record.state = KeyState::Frozen { reason: Reason::parse("drill").unwrap() };
    assert_eq!(world.decide(1, &record), Plain::Keep);
}

#[test]
fn a_height_no_chain_has_does_not_break_the_detector() {
    let world = World::new();
    world.connect(&holder("alpha", 1), 0, report(Some(u64::MAX)));
    assert_eq!(world.decide(1, &record(None, Some(9))), moves(holder("alpha", 1), Cause::NoHolder));
}

#[test]
fn a_node_that_catches_up_is_replaced_after_its_grace_and_never_chosen() {
    let mut world = World::new();
    let catching_up = KeyReport { catching_up: true, ..report(Some(9)) };
    world.settings.catching_up_grace_ms = 400;
    world.connect(&holder("alpha", 1), 0, catching_up);
    world.connect(&holder("beta", 1), 0, catching_up);
    let record = record(Some(holder("alpha", 1)), Some(9));
    assert_eq!(world.decide(399, &record), Plain::Keep);
    assert_eq!(world.decide(400, &record), Plain::NoCandidate(Cause::CatchingUp));
    world.hear(&holder("beta", 1), 390, report(Some(9)));
    assert_eq!(world.decide(400, &record), moves(holder("beta", 1), Cause::CatchingUp));
}

#[test]
fn each_signal_can_be_turned_off_and_candidates_stay_what_they_are() {
    let mut world = World::new();
    let sick = KeyReport { fit: false, node_connected: false, catching_up: true, ..report(Some(9)) };
    world.connect(&holder("alpha", 1), 0, sick);
    let of_alpha = record(Some(holder("alpha", 1)), Some(9));
    assert_eq!(world.decide(450, &of_alpha), Plain::NoCandidate(Cause::Unfit));
    world.settings.unfit = false;
    world.settings.node_grace_ms = 100;
    assert_eq!(world.decide(450, &of_alpha), Plain::NoCandidate(Cause::NodeGone));
    world.settings.node_grace_ms = 0;
    world.settings.catching_up_grace_ms = 100;
    assert_eq!(world.decide(450, &of_alpha), Plain::NoCandidate(Cause::CatchingUp));
    world.settings.catching_up_grace_ms = 0;
    assert_eq!(world.decide(450, &of_alpha), Plain::Keep);
    assert_eq!(world.decide(450, &record(None, Some(9))), Plain::NoCandidate(Cause::NoHolder));
}

#[test]
fn a_judgement_says_when_time_alone_can_change_it() {
    let world = World::new();
    let record = record(Some(holder("alpha", 1)), Some(9));
    assert_eq!(world.judge(0, &record).again_at, Some(world.at(500)), "never seen");
    world.connect(&holder("alpha", 1), 0, KeyReport { node_connected: false, ..report(Some(9)) });
    assert_eq!(world.judge(1, &record).again_at, Some(world.at(500)));
    world.hear(&holder("alpha", 1), 20, report(Some(9)));
    assert_eq!(world.judge(21, &record).again_at, None, "all is well until somebody says otherwise");
    world.sessions.closed(&holder("alpha", 1), 1, world.at(30));
    assert_eq!(world.judge(31, &record).again_at, Some(world.at(130)));
}

#[test]
fn regions_rank_before_the_keys_own_order_and_only_when_they_are_set() {
    let mut world = World::new();
    let open = |name: &str, region: &str| {
        world.sessions.open(&holder(name, 1), 1, region, world.at(0)).unwrap();
        world.hear(&holder(name, 1), 0, report(Some(9)));
    };
    open("alpha", "us");
    open("beta", "eu");
    let record = record(None, Some(9));
    let chosen = |world: &World| match world.decide(1, &record) {
        Plain::Move(to, _) => to.signer.to_string(),
        other => panic!("{other:?}"),
    };
    assert_eq!(chosen(&world), "alpha");
    for (order, expected) in [("eu", "beta"), ("us", "alpha"), ("asia", "alpha")] {
        world.settings.region_order = vec![order.to_owned()];
        assert_eq!(chosen(&world), expected, "{order}");
    }
    world.settings.region_order = vec!["eu".to_owned()];
    world.hear(&holder("beta", 1), 0, report(Some(7)));
    assert_eq!(chosen(&world), "alpha", "a region helps nobody who is behind");
}

/// After the machine slept for an hour, all signers seem unreachable. None of them may be replaced for that.
#[test]
fn an_hour_that_this_process_slept_is_held_against_nobody() {
    let mut world = World::new();
    let mut watch = super::watch::Watch::new(world.at(0));
    world.connect(&holder("alpha", 1), 0, report(Some(9)));
    world.connect(&holder("beta", 1), 0, report(Some(9)));
    let record = record(Some(holder("alpha", 1)), Some(9));
    world.watching_since = watch.tick(true, world.at(20)).unwrap();
    assert_eq!(world.decide(20, &record), Plain::Keep);
    let hour = 3_600_000;
    world.watching_since = watch.tick(true, world.at(hour)).unwrap();
    assert_eq!(world.decide(hour, &record), Plain::Keep);
    world.hear(&holder("alpha", 1), hour + 80, report(Some(9)));
    world.hear(&holder("beta", 1), hour + 80, report(Some(9)));
    world.watching_since = watch.tick(true, world.at(hour + 100)).unwrap();
    assert_eq!(world.decide(hour + 100, &record), Plain::Keep);
    world.hear(&holder("beta", 1), hour + 560, report(Some(9)));
    assert_eq!(world.decide(hour + 580, &record), moves(holder("beta", 1), Cause::HeartbeatsMissed));
}

/// A wall clock may jump by an hour, so this code must not read one.
#[test]
fn no_part_of_the_detector_knows_a_wall_clock() {
    let sources = [
        include_str!("attention.rs"),
        include_str!("view.rs"),
        include_str!("driver.rs"),
        include_str!("tick.rs"),
        include_str!("lease_checker.rs"),
        include_str!("watch.rs"),
        include_str!("../sessions/mod.rs"),
    ];
    for source in sources {
        assert!(!source.contains("SystemTime") && !source.contains("UNIX_EPOCH"));
    }
}

/// A shared key has no lease that could move. If no signer can sign with it, that is reported only after its first use.
#[test]
fn a_shared_key_is_never_moved_and_missed_only_when_all_its_signers_are_gone() {
    let (world, alpha) = (World::new(), holder("alpha", 1));
    let mut shared = record(None, None);
    shared.policy.shared = true;
    let new = KeyRecord { unused: Some(Unused::Yes), ..shared.clone() };
    let late = world.settings.heartbeat_timeout_ms;
    assert_eq!(world.decide(0, &shared), Plain::Keep, "its signers may be connecting");
    assert_eq!(world.decide(late, &shared), Plain::NoCandidate(Cause::NoSigner));
    assert_eq!(world.decide(late, &new), Plain::Keep, "its signers may not have been started yet");
    world.connect(&alpha, late, report(None));
    assert_eq!(world.decide(late + 1, &shared), Plain::Keep);
    world.sessions.closed(&alpha, 1, world.at(late + 10));
    assert_eq!(world.judge(late + 20, &shared).again_at, Some(world.at(2 * late + 10)), "it may come back");
    assert_eq!(world.decide(2 * late + 10, &shared), Plain::NoCandidate(Cause::NoSigner));
}
