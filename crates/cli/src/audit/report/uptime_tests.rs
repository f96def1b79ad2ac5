//! The uptime equals a count of single blocks, however the records are cut, repeated and ordered.

use super::*;
use interlock_core::witness::Block;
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
            for height in heights.filter(|height| period.contains(ms(*height))) {
                seen.insert(height, seen.get(&height).map_or(outcome, |known| outcome.max(*known)));
            }
        }
        let found = uptimes.finish(period, &BTreeMap::new()).remove(0);
        let ends = seen.keys().next().zip(seen.keys().next_back());
        let label = |height| (height, seen.get(&height).map_or("unknown", |outcome| outcome.label()));
        let blocks: Vec<_> = ends.into_iter().flat_map(|(first, last)| *first..=*last).map(label).collect();
        let count = |label| blocks.iter().filter(|block| block.1 == label).count() as u64;
        assert_eq!(found.blocks, BTreeMap::from(OUTCOMES.map(|label| (label, count(label)))), "seed {seed}");

        let gaps = blocks.chunk_by(|one, next| one.1 == next.1).filter(|same| same[0].1 != "signed");
        let gaps: Vec<_> = gaps.map(|same| (same[0].1, [same[0].0, same[same.len() - 1].0])).collect();
        let listed: Vec<_> = found.gaps.iter().filter_map(|gap| Some((gap.outcome, gap.heights?))).collect();
        assert_eq!(listed, gaps, "seed {seed}");
        let unseen_ends = ends.map_or(1, |(first, last)| {
            usize::from(ms(*first) - period.from_ms > MARGIN_MS)
                + usize::from(period.to_ms - ms(*last) > MARGIN_MS)
        });
        assert_eq!(found.gaps.len() - listed.len(), unseen_ends, "seed {seed}");

        let in_set = blocks.len() as u64 - count("not_in_set");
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
