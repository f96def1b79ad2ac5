//! The decisions, without a cluster. `chaos-tests/turmoil` tests them with all parts together.

use super::key_times::{KeyTimes, NodeLead, SignerTime};
use super::moves::Moves;
use super::ms;
use super::node_times::{NodeTime, NodeTimes, Suspicion};
use crate::failover::Cause;
use crate::failover::testing::{KEY, holder};
use crate::health::slow_parts::{MEASURE_AGAIN, SlowParts};
use interlock_core::KeyId;
use interlock_proto::raft::TrialResponse;
use interlock_proto::v1::TrialResult;
use std::time::{Duration, Instant};

/// A signer beside the leader, on a chain with blocks of 1 s.
fn signer(name: &str, sync_ms: u32) -> SignerTime {
    let wait_ms = 2 * sync_ms;
    let late_wait_ms = (wait_ms > 500).then_some(wait_ms);
    SignerTime {
        process: holder(name, 1),
        round_trip: ms(1),
        measured: TrialResult {
            sync_ms,
            block_ms: Some(1_000),
            late_wait_ms,
            longest_wait_ms: wait_ms,
            ..TrialResult::default()
        },
        seems_late: late_wait_ms.is_some(),
        is_ready: true,
        node: NodeLead::Ahead(Duration::ZERO),
    }
}

fn trial(holder: SignerTime, standby: SignerTime) -> KeyTimes {
    KeyTimes { holder, others: vec![standby], cluster: ms(40), is_split: false }
}

fn reason(times: &KeyTimes, not_included: Option<(usize, usize)>) -> Option<String> {
    Moves::default().choose(times, not_included, Instant::now()).map(|chosen| chosen.detail)
}

#[test]
fn a_lease_moves_only_from_a_late_holder_to_a_ready_standby_that_is_clearly_faster() {
    let slow = trial(signer("alpha", 550), signer("beta", 2));
    assert_eq!(reason(&slow, None).unwrap(), "a sync on alpha takes 550 ms; blocks take 1 s");

    let stays = [
        trial(signer("alpha", 240), signer("beta", 2)),
        trial(signer("alpha", 300), signer("beta", 240)),
        trial(signer("alpha", 900), signer("beta", 400)),
        trial(signer("alpha", 550), SignerTime { is_ready: false, ..signer("beta", 2) }),
        KeyTimes { cluster: ms(600), ..slow },
    ];
    for times in stays {
        assert_eq!(reason(&times, None), None, "{times:?}");
    }
}

#[test]
fn the_validator_node_of_the_holder_is_blamed_only_if_that_of_the_standby_asks_first() {
    let mut waiting = signer("beta", 9);
    waiting.measured.late_wait_ms = Some(730);
    assert_eq!(reason(&trial(signer("alpha", 10), waiting.clone()), None), None);

    waiting.node = NodeLead::Ahead(ms(700));
    let found = reason(&trial(signer("alpha", 10), waiting), None);
    assert_eq!(found.unwrap(), "the validator node of alpha is late by 700 ms; blocks take 1 s");
}

/// The seconds at which the lease moves in one hour, if the fault always follows the lease.
fn moves_in_an_hour(sync_ms: u32, not_included: Option<(usize, usize)>) -> Vec<u64> {
    let (mut moves, mut names, start) = (Moves::default(), ["alpha", "beta"], Instant::now());
    let moves_at = |second: &u64| {
        let now = start + Duration::from_secs(*second);
        let times = trial(signer(names[0], sync_ms), signer(names[1], 2));
        let Some(chosen) = moves.choose(&times, not_included, now) else { return false };
        assert_eq!(chosen.cause == Cause::NotIncluded, not_included.is_some());
        moves.record(times.holder.process.signer, chosen.cause, now);
        names.reverse();
        true
    };
    (0..3_600).filter(moves_at).collect()
}

#[test]
fn moves_that_do_not_help_become_rare_or_end() {
    assert_eq!(moves_in_an_hour(300, None), [0, 600, 1_200, 2_400]);
    assert_eq!(moves_in_an_hour(600, None)[..6], [0, 5, 10, 20, 30, 50]);
    assert_eq!(moves_in_an_hour(2, Some((3, 3))), [0, 1]);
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
    let node = |id, (round_trip_ms, sync_ms, heard_keys)| NodeTime {
        id,
        measured: TrialResponse { round_trip_ms, sync_ms, heard_keys, ..TrialResponse::default() },
    };
    let cases = [
        ((250, 1, 8), (40, 1, 8), Some(2)),
        ((40, 550, 8), (40, 1, 8), Some(2)),
        ((110, 200, 8), (1, 1, 8), None),
        ((130, 1, 8), (80, 1, 8), None),
        ((900, 1, 8), (40, 300, 8), None),
        ((250, 1, 8), (40, 1, 7), None),
    ];
    for (leader, other, expected) in cases {
        let times = NodeTimes {
            leader: node(1, leader),
            others: vec![node(2, other)],
            lease: ms(240),
            has_late_keys: false,
        };
        assert_eq!(times.successor(), expected, "{times:?}");
    }
}

#[test]
fn bursts_of_slow_trials_move_the_leadership_and_one_stall_does_not() {
    let mut suspicion = Suspicion::default();
    assert!(!suspicion.is_confirmed_by(ms(5_000)));
    assert!(suspicion.is_cleared_by(ms(4_000)));

    for _ in 0..2 {
        assert!(!suspicion.is_confirmed_by(ms(500)));
        assert!(!suspicion.is_cleared_by(ms(500)));
    }
    assert!(suspicion.is_confirmed_by(ms(500)));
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
        times.holder.measured.block_ms = Some(block_ms);
        times.others[0].measured.block_ms = None;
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
fn the_cosigners_are_not_blamed_for_a_slow_disk() {
    for (sync_ms, text) in [(400, "a sync on beta"), (2, "a signature on beta")] {
        let mut times = KeyTimes { is_split: true, ..trial(signer("alpha", 2), signer("beta", sync_ms)) };
        times.others[0].measured.signature_ms = 1_000;
        assert!(times.slow_parts()[0].to_string().starts_with(text), "{times:?}");
    }
}
