//! The uptime equals a count of single blocks, however the records are cut, repeated and ordered.

use super::*;
use interlock_core::witness::Block;
use interlock_health::uptime::stretches;
use sha2::{Digest as _, Sha256};

const KEY: KeyId = KeyId([1; 32]);
const ALL: [Outcome; 6] = [
    Outcome::NotInSet,
    Outcome::Jailed,
    Outcome::Missed,
    Outcome::NotIncluded,
    Outcome::Signed,
    Outcome::Foreign,
];

/// A block every 10 s.
fn ms(height: u64) -> u64 {
    height * 10_000
}

fn run(heights: std::ops::Range<u64>, outcome: Outcome) -> Run {
    let block = |height| Block { height, unix_seconds: i64::try_from(ms(height) / 1000).unwrap(), outcome };
    Run::of(&heights.map(block).collect::<Vec<_>>()).remove(0)
}

#[test]
fn the_uptime_equals_a_count_of_single_blocks() {
    let mut labels = std::collections::BTreeSet::new();
    for seed in 0..=255 {
        let dice = <[u8; 32]>::from(Sha256::digest([seed])).map(u64::from);
        let period =
            Period { from_ms: ms(dice[0] % 40) + dice[1] % 2, to_ms: ms(60 + dice[2] % 80) + dice[3] % 2 };
        let mut uptimes = Uptimes::default();
        uptimes.add_runs(period, KEY, &[]);
        let mut seen = BTreeMap::new();
        for step in 0..seed % 24 {
            let dice = Sha256::digest([seed, step]);
            let first = u64::from(dice[0] % 24) * 5;
            let heights = first..first + [1, 5, 10, u64::from(dice[1] % 30) + 1][usize::from(dice[2] % 4)];
            let outcome = ALL[usize::from(dice[3] % 6)];
            uptimes.add_runs(period, KEY, &[run(heights.clone(), outcome)]);
            for height in heights {
                seen.insert(height, seen.get(&height).map_or(outcome, |known| outcome.max(*known)));
            }
        }
        let found = uptimes.finish(period, &BTreeMap::new()).remove(0);
        let ends = seen.keys().next().zip(seen.keys().next_back());
        let label = |height| (height, seen.get(&height).map_or("unknown", |outcome| outcome.label()));
        let blocks: Vec<_> = ends
            .into_iter()
            .flat_map(|(first, last)| *first..=*last)
            .filter(|height| period.contains(ms(*height)))
            .map(label)
            .collect();
        let count = |label| blocks.iter().filter(|block| block.1 == label).count() as u64;
        assert_eq!(found.blocks, BTreeMap::from(OUTCOMES.map(|label| (label, count(label)))), "seed {seed}");

        let gaps = blocks.chunk_by(|one, next| one.1 == next.1).filter(|same| same[0].1 != "signed");
        let gaps: Vec<_> = gaps.map(|same| (same[0].1, [same[0].0, same[same.len() - 1].0])).collect();
        let listed: Vec<_> = found.gaps.iter().filter_map(|gap| Some((gap.outcome, gap.heights?))).collect();
        assert_eq!(listed, gaps, "seed {seed}");
        let unseen_ends = ends.map_or(1, |(first, last)| {
            usize::from(ms(*first).saturating_sub(period.from_ms) > MARGIN_MS)
                + usize::from(period.to_ms.saturating_sub(ms(*last)) > MARGIN_MS)
        });
        assert_eq!(found.gaps.len() - listed.len(), unseen_ends, "seed {seed}");

        let in_set = blocks.len() as u64 - count("not_in_set") + found.unknown_estimated;
        let expected = ((count("signed") + count("foreign")) * 100_000).checked_div(in_set);
        let expected = expected.map(|it| format!("{}.{:03}", it / 1000, it % 1000));
        assert_eq!(found.percent.map(|percent| format!("{percent:.3}")), expected, "seed {seed}");
        labels.extend(gaps.iter().map(|gap| gap.0));
    }
    assert_eq!(labels.len(), 6, "{labels:?}");
}

#[test]
fn blocks_that_were_rolled_back_do_not_count() {
    let period = Period { from_ms: 0, to_ms: ms(1_000) };
    let again = Run { first_height: 40, ..run(200..210, Outcome::Missed) };
    for runs in [[run(0..50, Outcome::Signed), again], [again, run(0..50, Outcome::Signed)]] {
        assert_eq!(
            Counts::of(&stretches(runs.into(), &period.range())),
            Counts { signed: 40, missed: 10, ..Counts::default() }
        );
    }
}

/// The chain halts for an hour at some height. Some heights around an end of the period are not recorded.
#[test]
fn a_halt_is_no_gap_and_no_gap_makes_the_uptime_better() {
    for seed in 0..=255 {
        let dice = <[u8; 32]>::from(Sha256::digest([seed])).map(u64::from);
        let time_ms = |height| ms(height) + if height > dice[0] { 3_600_000 } else { 0 };
        let period = Period { from_ms: ms(dice[1]), to_ms: ms(300 + dice[2]) };
        let lost = [0..0, dice[3]..dice[3] + dice[4], dice[3] + 9..600][usize::from(seed % 3)].clone();

        let block = |height| Block {
            height,
            unix_seconds: (time_ms(height) / 1000).cast_signed(),
            outcome: Outcome::Signed,
        };
        let mut uptimes = Uptimes::default();
        uptimes.add_runs(period, KEY, &[]);
        for heights in [0..dice[0] + 1, dice[0] + 1..600] {
            let blocks: Vec<_> = heights.filter(|height| !lost.contains(height)).map(block).collect();
            uptimes.add_runs(period, KEY, &Run::of(&blocks));
        }

        let found = uptimes.finish(period, &BTreeMap::new()).remove(0);
        let count =
            |heights: std::ops::Range<u64>| heights.filter(|it| period.contains(time_ms(*it))).count() as u64;
        assert_eq!(found.total.signed, count(0..600) - count(lost.clone()), "seed {seed}");
        assert!(found.gaps.is_empty() || !lost.is_empty(), "seed {seed}: {found:?}");
        let tolerated = if lost.end == 600 { MARGIN_MS / ms(1) } else { 0 };
        assert!(found.total.unknown + tolerated >= count(lost), "seed {seed}: {found:?}");
    }
}
