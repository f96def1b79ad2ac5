//! The order of standbys, and the problems of a key that operators see.

use super::Cause;
use super::overrun::is_running;
use super::testing::{KEY, Plain, World, holder, moves, reason, record, report};
use crate::config::Failover;
use crate::sessions::KeyReport;
use interlock_core::{KeyId, KeyRecord, KeyState};
use std::time::Duration;

#[test]
fn a_recent_loss_counts_before_the_region_and_the_region_before_the_order_of_the_key() {
    let (mut world, mut key) = (World::new(), record(None, Some(9)));
    let signers = [("alpha", "asia"), ("beta", "us"), ("gamma", "eu"), ("delta", "eu"), ("omega", "eu")];
    key.signers = signers.map(|(name, _)| holder(name, 1).signer).into();
    world.settings.region_order = vec!["eu".to_owned(), "us".to_owned()];
    for (name, region) in signers {
        world.sessions.open(&holder(name, 1), 1, region, world.at(0)).unwrap();
        world.hear(&holder(name, 1), 0, report(Some(9)));
    }
    world.lost_by("gamma", 0);
    world.lost_by("omega", 0);
    for name in ["delta", "beta", "alpha", "gamma", "omega"] {
        assert_eq!(world.decide(1, &key), moves(holder(name, 1), Cause::NoHolder));
        world.sessions.closed(&holder(name, 1), 1, world.at(1));
    }
}

#[test]
fn of_several_processes_the_one_that_was_heard_last_with_this_key_is_chosen() {
    let (world, key, beta) = (World::new(), record(None, Some(9)), holder("beta", 1).signer);
    for (number, at_ms) in [(1, 10), (2, 30), (3, 20)] {
        world.connect(&holder("beta", number), at_ms, report(Some(9)));
    }
    world.connect(&holder("beta", 4), 40, KeyReport { node_connected: false, ..report(Some(9)) });
    world.connect(&holder("beta", 5), 50, KeyReport { key: KeyId([8; 32]), ..report(Some(9)) });
    assert_eq!(world.decide(60, &key), moves(holder("beta", 2), Cause::NoHolder));
    let live = world.sessions.read(|sessions| world.view(sessions, 60).live_process(KEY, &beta));
    assert_eq!(live, Some(holder("beta", 4)));
}

#[test]
fn a_shared_key_is_missed_from_the_end_of_its_last_signer_or_from_the_election() {
    let (mut world, mut shared) = (World::new(), record(None, None));
    shared.policy.shared = true;
    for (name, closed_ms) in [("alpha", 1_200), ("beta", 1_100)] {
        world.connect(&holder(name, 1), 1_000, report(None));
        world.sessions.closed(&holder(name, 1), 1, world.at(closed_ms));
    }
    world.connect(&holder("beta", 2), 1_600, KeyReport { key: KeyId([8; 32]), ..report(None) });
    let missed = Plain::NoCandidate(Cause::NoSigner);
    assert_eq!((world.decide(1_699, &shared), world.decide(1_700, &shared)), (Plain::Keep, missed.clone()));
    world.watching_since = world.at(2_000);
    assert_eq!((world.decide(2_499, &shared), world.decide(2_500, &shared)), (Plain::Keep, missed));
}

#[test]
fn a_key_is_checked_again_when_the_first_of_its_time_limits_ends() {
    let (world, alpha) = (World::new(), holder("alpha", 1));
    world.connect(&alpha, 0, KeyReport { node_connected: false, catching_up: true, ..report(Some(9)) });
    assert_eq!(world.judge(1, &record(Some(alpha), Some(9))).again_at, Some(world.at(500)));
}

#[test]
fn a_quarantined_key_gets_no_holder_but_its_signatures_are_checked() {
    let world = World::new();
    world.connect(&holder("alpha", 1), 0, report(None));
    for (state, runs) in [
        (KeyState::Quarantined { reason: reason("lost"), frozen: None }, true),
        (KeyState::Quarantined { reason: reason("lost"), frozen: Some(reason("stolen")) }, false),
        (KeyState::Retired { reason: reason("sold") }, false),
    ] {
        let key = KeyRecord { state, ..record(None, None) };
        assert_eq!((world.decide(1, &key), is_running(&key)), (Plain::Keep, runs), "{:?}", key.state);
    }
}

#[test]
fn the_longest_wait_is_that_of_any_signal() {
    let usual = Failover::default;
    for settings in [
        Failover { session_grace_ms: 9_000, ..usual() },
        Failover { heartbeat_timeout_ms: 9_000, ..usual() },
        Failover { node_grace_ms: 9_000, ..usual() },
        Failover { catching_up_grace_ms: 9_000, ..usual() },
        Failover { stalled_ms: 9_000, ..usual() },
    ] {
        assert_eq!(settings.longest_wait(), Duration::from_secs(9), "{settings:?}");
    }
}
