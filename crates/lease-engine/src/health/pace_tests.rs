//! When a key is late.

use super::*;
use interlock_core::cometbft::Step;

const EPOCH: Epoch = Epoch(1);

fn ms(ms: u64) -> Duration {
    Duration::from_millis(ms)
}

/// A chain on which each vote of a block takes the given time, with two validator nodes. Also returns its end.
fn after(block_ms: u64, vote_ms: &[u64]) -> (Pace, Instant) {
    let (mut pace, start) = (Pace::default(), Instant::now());
    let mut now = start;
    for (height, vote_ms) in (1..).zip([&[10; 16], vote_ms].concat()) {
        now = now.max(start + ms(height * block_ms));
        for step in [Step::Prevote, Step::Precommit] {
            let position = Position { height, round: 0, step };
            let asked = interlock_core::Position::Cometbft(position);
            let wait = Wait { asked, position, epoch: EPOCH, began: now, ended: now + ms(vote_ms) };
            pace.record(wait);
            pace.record(wait);
            now = wait.ended;
        }
    }
    (pace, now)
}

#[test]
fn a_key_is_late_if_long_waits_last_and_its_block_time_decides_what_is_long() {
    let cases: [(u64, &[u64], Option<u64>); 11] = [
        (1_000, &[240; 8], None),
        (1_000, &[260; 3], None),
        (1_000, &[260; 4], Some(520)),
        (1_000, &[550; 2], Some(1_100)),
        (1_000, &[850], None),
        (1_000, &[400, 400, 10, 400, 400], None),
        (1_000, &[550, 550, 10, 10], None),
        (1_000, &[800, 100, 400], Some(800)),
        (6_000, &[450; 8], None),
        (6_000, &[950], Some(1_900)),
        (400, &[150; 7], Some(300)),
    ];
    for (block_ms, vote_ms, expected) in cases {
        let (pace, now) = after(block_ms, vote_ms);
        assert_eq!(pace.late_wait(EPOCH, now), expected.map(ms), "{block_ms}: {vote_ms:?}");
        assert_eq!(pace.block_time, Some(ms(block_ms)));
    }
}

#[test]
fn waits_count_neither_against_the_next_holder_nor_on_a_halted_chain() {
    let (pace, now) = after(1_000, &[550; 4]);
    assert_eq!(pace.late_wait(Epoch(2), now), None);
    assert_eq!(pace.late_wait(EPOCH, now + CURRENT_FOR), None);

    let (pace, _) = after(1_000, &[550, 10, 10]);
    assert_eq!((pace.on_time_since(EPOCH), pace.on_time_since(Epoch(2))), (Some(18), None));
}

#[test]
fn a_request_counts_from_its_first_attempt_also_while_it_is_open() {
    let (mut pace, now) = after(1_000, &[]);
    let position = Position { height: 17, round: 0, step: Step::Prevote };
    let asked = interlock_core::Position::Cometbft(position);
    let attempt = |began| Wait { asked, position, epoch: EPOCH, began, ended: began };
    let second = attempt(now + ms(2_000));
    pace.begin(attempt(now));
    pace.begin(second);
    assert_eq!(pace.longest_wait(second.began), ms(2_000));

    pace.record(Wait { ended: now + ms(2_010), ..second });
    pace.begin(attempt(now + ms(2_020)));
    assert_eq!(pace.longest_wait(now + ms(9_000)), ms(2_010));
}

/// Otherwise, the leader would blame the node for the time that it waited for the guard cluster.
#[test]
fn a_long_wait_counts_for_the_same_time_however_fast_the_node_catches_up() {
    for block_ms in [400, 640, 1_000, 6_000] {
        for percent in [5, 25, 50, 100] {
            let (mut pace, recovered_at) = after(block_ms, &[block_ms; 3]);
            for count in 1..=7 {
                let now = recovered_at + ms(count * block_ms * percent / 100);
                let position = Position { height: 19 + count, round: 0, step: Step::Precommit };
                let asked = interlock_core::Position::Cometbft(position);
                pace.record(Wait { asked, position, epoch: EPOCH, began: now, ended: now });

                let expected_ms = if count * percent < 400 { block_ms * 2 } else { 0 };
                assert_eq!(pace.longest_wait(now), ms(expected_ms), "{block_ms} ms, {percent} %, {count}");
            }
        }
    }
}
