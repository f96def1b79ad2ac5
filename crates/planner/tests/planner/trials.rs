//! The limits within one trial, and what health shows of it.

use crate::{ms, process};
use interlock_core::MoveCause;
use interlock_core::cometbft::{Position, Step};
use interlock_core::{Epoch, KeyId, Protocol};
use interlock_health::Part;
use interlock_planner::leader::{Memory, NodeTime, NodeTrial};
use interlock_planner::lease::{
    Cause, ClusterDelays, KeyReport, Measured, Move, NodeLead, SignerTime, Stall, Trial,
};
use interlock_planner::times::MEASURE_AGAIN;
use interlock_planner::{Failover, SlowParts};
use std::time::{Duration, Instant};

const KEY: KeyId = KeyId([7; 32]);

/// A signer beside the leader, on a chain with blocks of 1 s.
fn signer(name: &str, sync_ms: u64) -> SignerTime {
    let longest_wait = ms(2 * sync_ms);
    let late_wait = (longest_wait > ms(500)).then_some(longest_wait);
    SignerTime {
        process: process(name),
        round_trip: ms(1),
        measured: Measured {
            sync: ms(sync_ms),
            block_time: Some(ms(1_000)),
            late_wait,
            longest_wait,
            ..Measured::default()
        },
        seems_late: late_wait.is_some(),
        node: NodeLead::Ahead(Duration::ZERO),
    }
}

fn trial(holder: SignerTime, standby: SignerTime) -> Trial {
    let now = Instant::now();
    Trial {
        epoch: Epoch(1),
        began: now,
        ended: now,
        holder,
        others: vec![standby],
        cluster: ms(40),
        is_split: false,
        not_included: None,
    }
}

fn reason(trial: &Trial, not_included: Option<(usize, usize)>) -> Option<String> {
    Some(
        crate::world::World::new(0)
            .move_after(Trial { not_included, ..trial.clone() })?
            .evidence?
            .to_string(),
    )
}

#[test]
fn each_cause_is_read_back_from_the_log() {
    for protocol in [Protocol::Cometbft, Protocol::Tezos, Protocol::Ethereum, Protocol::Generic] {
        for cause in Cause::COUNTED.into_iter().chain([Cause::NoHolder, Cause::Primary]) {
            let step =
                Move { to: process("beta"), cause, since: Instant::now(), evidence: None, drain: None };
            assert_eq!(MoveCause::from_text(&step.reason(protocol)), MoveCause::Automatic(cause));
        }
    }
}

#[test]
fn a_wait_for_an_approval_counts_against_the_link_only_if_this_leader_committed_in_time() {
    let start = Instant::now();
    let mut delays = ClusterDelays::default();
    delays.record(ms(300), start + ms(10_000));
    delays.record(ms(150), start + ms(20_000));

    let link = Part::RoundTrip;
    for (at_ms, part, is_explained) in [
        (500, link, true),
        (10_100, link, true),
        (10_100, Part::Disk, false),
        (15_000, link, false),
        (20_100, link, false),
    ] {
        let stall = Stall { at: start + ms(at_ms), takes: ms(400), part, is_late: true };
        assert_eq!(delays.explain(&stall, start), is_explained, "{at_ms} {part:?}");
    }
}

#[test]
fn a_lease_moves_only_from_a_late_holder_to_a_ready_standby_that_is_clearly_faster() {
    let slow = trial(signer("alpha", 550), signer("beta", 2));
    assert_eq!(reason(&slow, None).unwrap(), "a sync on alpha takes 550 ms; blocks take 1 s");

    let stays = [
        trial(signer("alpha", 240), signer("beta", 2)),
        trial(signer("alpha", 300), signer("beta", 240)),
        trial(signer("alpha", 900), signer("beta", 400)),
        trial(signer("alpha", 550), signer("stranger", 2)),
        Trial { cluster: ms(600), ..slow },
    ];
    for times in stays {
        assert_eq!(reason(&times, None), None, "{times:?}");
    }
}

#[test]
fn the_validator_node_of_the_holder_is_blamed_only_if_that_of_the_standby_asks_first() {
    let mut waiting = signer("beta", 9);
    waiting.measured.late_wait = Some(ms(730));
    assert_eq!(reason(&trial(signer("alpha", 10), waiting.clone()), None), None);

    waiting.node = NodeLead::Ahead(ms(700));
    let found = reason(&trial(signer("alpha", 10), waiting), None);
    assert_eq!(found.unwrap(), "the validator node of alpha is late by 700 ms; blocks take 1 s");
}

#[test]
fn no_chain_node_can_move_a_lease_to_a_standby_that_could_lose_a_block() {
    let behind = |node| SignerTime { node, ..signer("beta", 2) };
    for standby in [signer("beta", 250), behind(NodeLead::Behind(ms(450))), behind(NodeLead::Unknown)] {
        assert_eq!(reason(&trial(signer("alpha", 2), standby), Some((3, 3))), None);
    }
}

#[test]
fn the_leadership_moves_only_to_a_fast_voter_that_hears_the_signers() {
    let cases = [
        ((250, 1, 8), (40, 1, 8), Some(2)),
        ((40, 550, 8), (40, 1, 8), Some(2)),
        ((110, 200, 8), (1, 1, 8), None),
        ((130, 1, 8), (80, 1, 8), None),
        ((900, 1, 8), (40, 300, 8), None),
        ((250, 1, 8), (40, 1, 7), None),
    ];
    for (leader, other, expected) in cases {
        let times = nodes(leader, other);
        assert_eq!(times.successor(), expected, "{times:?}");
    }
}

#[test]
fn bursts_of_slow_trials_move_the_leadership_and_one_stall_does_not() {
    let mut memory = Memory::default();
    let mut is_decided = |round_trip_ms, took_ms| {
        memory
            .record_trial(&Failover::default(), &nodes((round_trip_ms, 1, 8), (40, 1, 8)), ms(took_ms))
            .is_none()
    };
    assert!(!is_decided(400, 5_000));
    assert!(is_decided(40, 4_000));

    for _ in 0..2 {
        assert!(!is_decided(400, 500));
        assert!(!is_decided(40, 400));
    }
    assert!(is_decided(400, 500));
}

/// Each node has its round trip, its sync, and the keys that it reaches.
fn nodes(leader: (u64, u64, u64), other: (u64, u64, u64)) -> NodeTrial {
    let node = |id, (round_trip_ms, sync_ms, heard_keys)| NodeTime {
        id,
        round_trip: ms(round_trip_ms),
        sync: ms(sync_ms),
        heard_keys,
        was_slow: false,
        loses_large_packets_to: Vec::new(),
    };
    NodeTrial { leader: node(1, leader), others: vec![node(2, other)], lease: ms(240), has_late_keys: false }
}

/// A trial of three nodes. Each pair is a sender and a receiver.
fn with_bad_links(leader: u64, links: &[(u64, u64)], slow: Option<u64>) -> NodeTrial {
    let node = |id| NodeTime {
        id,
        round_trip: ms(if slow == Some(id) { 400 } else { 40 }),
        loses_large_packets_to: links.iter().filter(|link| link.0 == id).map(|link| link.1).collect(),
        ..nodes((0, 1, 1), (0, 1, 1)).leader
    };
    let others = (1..=3).filter(|id| *id != leader).map(node).collect();
    NodeTrial { leader: node(leader), others, lease: ms(240), has_late_keys: false }
}

#[test]
fn the_leadership_comes_to_rest_at_a_fast_node_with_the_fewest_links_that_drop_large_packets() {
    let all = [(1, 2), (1, 3), (2, 1), (2, 3), (3, 1), (3, 2)];
    for (case, slow) in (0..1_u8 << all.len()).flat_map(|case| [(case, None), (case, Some(3))]) {
        let links: Vec<_> = (0..).zip(all).filter(|(bit, _)| case >> bit & 1 == 1).map(|it| it.1).collect();
        let count = |id| links.iter().filter(|link| link.0 == id).count();
        let fewest = (1..=3).filter(|id| slow != Some(*id)).map(count).min();

        for first in 1..=3 {
            let last = with_bad_links(first, &links, slow).successor().unwrap_or(first);
            assert_eq!(with_bad_links(last, &links, slow).successor(), None, "{links:?}");
            assert!(Some(count(last)) == fewest && slow != Some(last), "{links:?}: {last}");
            assert!(last == first || Some(count(first)) > fewest || slow == Some(first), "{links:?}");
        }
    }
}

#[test]
fn health_names_the_node_whose_links_drop_large_packets_and_not_their_other_ends() {
    let texts = |links: &[(u64, u64)]| -> Vec<String> {
        with_bad_links(2, links, None).slow_parts().iter().map(ToString::to_string).collect()
    };
    assert!(texts(&[]).is_empty());
    assert_eq!(texts(&[(1, 3)]), ["large packets from guard node 1 to guard node 3 are lost: check the MTU"]);
    let of_one_uplink = [(1, 2), (1, 3), (2, 1), (3, 1)];
    assert_eq!(
        texts(&of_one_uplink),
        ["large packets from guard node 1 to the other nodes are lost: check the MTU"]
    );
}

#[test]
fn health_names_a_part_once_it_has_lasted_and_keeps_its_text_until_its_own_key_is_fast() {
    let (mut known, start) = (SlowParts::default(), Instant::now());
    let mut after = |key, sync_ms, turn| {
        let now = start + MEASURE_AGAIN * turn;
        known.record(Some(key), trial(signer("alpha", 2), signer("beta", sync_ms)).slow_parts(), now);
        known.problems(now).pop().map(|problem| format!("{}: {}", problem.kind.label(), problem.text))
    };
    assert_eq!(after(KEY, 300, 0), None);
    assert_eq!(after(KEY, 320, 1).unwrap(), "slow: a sync on beta takes 300 ms; blocks take 1 s");
    assert_eq!(after(KEY, 550, 2).unwrap(), "too_slow: a sync on beta takes 550 ms; blocks take 1 s");
    assert!(after(KeyId([1; 32]), 2, 3).is_some());
    assert_eq!(after(KEY, 2, 3), None);
}

#[test]
fn a_finding_stays_while_the_part_is_too_slow_for_short_blocks() {
    let found = |sync_ms, block_ms| {
        let mut times = trial(signer("alpha", 2), signer("beta", sync_ms));
        times.holder.measured.block_time = Some(ms(block_ms));
        times.others[0].measured.block_time = None;
        times.slow_parts()
    };
    let (fast, slow) = ((Some(KEY), 1_000), (Some(KeyId([8; 32])), 6_000));
    for keys in [[fast, slow], [slow, fast]] {
        let (mut parts, now) = (SlowParts::default(), Instant::now());
        for (sync_ms, at) in [(1_000, now), (400, now + MEASURE_AGAIN)] {
            for (key, block_ms) in keys {
                parts.record(key, found(sync_ms, block_ms), at);
            }
        }
        assert_eq!(parts.problems(now + MEASURE_AGAIN).len(), 1, "{keys:?}");
    }
}

#[test]
fn a_finding_stays_while_the_part_is_slow_only_for_a_split_key() {
    let (split, whole) = ((Some(KEY), true), (Some(KeyId([8; 32])), false));
    for keys in [[split, whole], [whole, split]] {
        let (mut parts, now) = (SlowParts::default(), Instant::now());
        for (round_trip_ms, at) in [(260, now), (230, now + MEASURE_AGAIN)] {
            for (key, is_split) in keys {
                let mut times = Trial { is_split, ..trial(signer("alpha", 2), signer("beta", 15)) };
                times.others[0].round_trip = ms(round_trip_ms);
                parts.record(key, times.slow_parts(), at);
            }
        }
        assert_eq!(parts.problems(now + MEASURE_AGAIN).len(), 1, "{keys:?}");
    }
}

#[test]
fn the_cosigners_are_not_blamed_for_a_slow_disk() {
    for (sync_ms, text) in [(400, "a sync on beta"), (2, "a signature on beta")] {
        let mut times = Trial { is_split: true, ..trial(signer("alpha", 2), signer("beta", sync_ms)) };
        times.others[0].measured.signature = ms(1_000);
        assert!(times.slow_parts()[0].to_string().starts_with(text), "{times:?}");
    }
}

#[test]
fn the_lag_of_a_validator_node_is_the_same_at_each_moment_of_a_block() {
    let start = Instant::now();
    let health = |lag_ms: u64, now_ms: u64| {
        let mut health = None;
        for height in 0..=(now_ms - lag_ms) / 1_000 {
            let report = KeyReport {
                key: KEY,
                fit: true,
                node_connected: true,
                catching_up: false,
                chain_height: None,
                asked: Some(Position { height, round: 0, step: Step::Prevote }),
                signed: None,
                waiting: None,
                drained_epoch: None,
            };
            health = Some(report.after(health.as_ref(), start + ms(height * 1_000 + lag_ms)));
        }
        health.unwrap()
    };

    for lag_ms in [20, 450, 900] {
        for now_ms in 5_000..6_000 {
            let (early, late, now) = (health(0, now_ms), health(lag_ms, now_ms), start + ms(now_ms));
            assert_eq!(NodeLead::of(&late, &early, now), NodeLead::Behind(ms(lag_ms)), "at {now_ms} ms");
            assert_eq!(NodeLead::of(&early, &late, now), NodeLead::Ahead(ms(lag_ms)), "at {now_ms} ms");
        }
    }

    let (has_hung, runs, now) = (health(20, 4_500), health(0, 5_700), start + ms(5_700));
    assert_eq!(NodeLead::of(&has_hung, &runs, now), NodeLead::Behind(ms(700)));
    assert_eq!(NodeLead::of(&runs, &has_hung, now), NodeLead::Ahead(ms(700)));
}
