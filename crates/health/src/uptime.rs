//! The uptime of a key, from the runs of blocks that its witnesses recorded. Each height is a duty: done, missed, not
//! owed, or unknown. An unknown one counts as missed.
//!
//! Runs can overlap and come in any order. Each height counts once, with its greatest outcome. If one run begins after
//! another has ended, and both have a height, the chain was rolled back: only the later run counts there.

use interlock_core::events::DAY_MS;
use interlock_core::witness::{Block, Outcome, Run};
use std::collections::BTreeMap;
use std::ops::Range;

/// Blocks have the times of other clocks, and are recorded late. So a shorter time without them is no sign of a loss.
const UNSEEN_MIN_MS: u64 = 60_000;
/// The block time of a chain whose blocks do not show it.
const BLOCK_MS_DEFAULT: u64 = 1_000;
/// 100 blocks of 6 s.
const LOSSES_SECONDS: u64 = 600;

/// Heights in a row with one outcome. Those that were seen are on one day.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Stretch {
    pub heights: Range<u64>,
    /// The times of its first and last block. If they were not seen: of the blocks around them.
    pub first_ms: u64,
    pub last_ms: u64,
    /// `None`: unknown.
    pub outcome: Option<Outcome>,
}

/// A time before the first or after the last block that was seen. Its heights are not known.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UnseenTime {
    pub ms: Range<u64>,
    /// By the usual block time. 0 if no block was seen at all.
    pub estimated_blocks: u64,
}

/// The duties of one key in one period.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Duties {
    /// By rising height.
    pub stretches: Vec<Stretch>,
    pub before: Option<UnseenTime>,
    pub after: Option<UnseenTime>,
    /// The same as `after`, however short it is.
    end: Option<UnseenTime>,
}

impl Duties {
    /// Pass the runs around the period too: their heights show whether blocks are missing at its ends. `served_ms` is
    /// the part of the period in which the cluster had the key. No duty outside it is unknown.
    pub fn new(runs: Vec<Run>, period_ms: &Range<u64>, served_ms: &Range<u64>) -> Self {
        let block_ms = mean_block_ms(&runs);
        let parts = valid_parts(runs);
        let Some((first_run, first_heights)) = parts.first() else {
            return Self {
                before: Some(UnseenTime { ms: served_ms.clone(), estimated_blocks: 0 }),
                ..Self::default()
            };
        };
        let first_ms = time_of(first_run, first_heights.start);

        let mut stretches = Vec::new();
        let mut next_height = first_heights.start;
        let mut last_ms = first_ms;
        for (run, heights) in parts {
            let between_ms = last_ms..time_of(&run, heights.start).max(last_ms);
            stretches.extend(unknown(next_height..heights.start, between_ms, served_ms, block_ms));
            next_height = heights.end;
            last_ms = time_of(&run, heights.end - 1);
            add(&mut stretches, &run, heights, period_ms);
        }

        let is_long = |time: &UnseenTime| length(&time.ms) > UNSEEN_MIN_MS;
        let end = unseen(last_ms.max(served_ms.start)..served_ms.end, block_ms);
        Self {
            stretches,
            before: unseen(served_ms.start..first_ms.min(served_ms.end), block_ms).filter(is_long),
            after: end.clone().filter(is_long),
            end,
        }
    }

    /// For a key that does not sign at the end of the period. Then a short time without blocks is a sign of a loss too.
    pub fn end_with_stop(&mut self) {
        self.after.clone_from(&self.end);
    }

    pub fn estimated_blocks(&self) -> u64 {
        self.before.iter().chain(&self.after).map(|time| time.estimated_blocks).sum()
    }

    pub fn total(&self) -> Counts {
        let counts = Counts::of(&self.stretches);
        Counts { unknown: counts.unknown.saturating_add(self.estimated_blocks()), ..counts }
    }

    /// By days since 1970. A day without a seen block is absent.
    pub fn days(&self) -> BTreeMap<u64, Counts> {
        let mut days: BTreeMap<u64, Counts> = BTreeMap::new();
        let unseen = self.before.iter().chain(&self.after);
        let mut unknown: Vec<_> = unseen.map(|time| (time.ms.clone(), time.estimated_blocks)).collect();
        for stretch in &self.stretches {
            if stretch.first_ms / DAY_MS == stretch.last_ms / DAY_MS {
                days.entry(stretch.first_ms / DAY_MS).or_default().add(stretch);
            } else {
                unknown.push((stretch.first_ms..stretch.last_ms, length(&stretch.heights)));
            }
        }

        for (ms, blocks) in unknown {
            for (day, counts) in days.range_mut(ms.start / DAY_MS..=ms.end / DAY_MS) {
                let of_day = overlap(&ms, &(day * DAY_MS..(day + 1).saturating_mul(DAY_MS)));
                counts.unknown = counts.unknown.saturating_add(share(blocks, &of_day, &ms));
            }
        }
        days
    }
}

/// The heights of a period.
pub fn stretches(runs: Vec<Run>, period_ms: &Range<u64>) -> Vec<Stretch> {
    Duties::new(runs, period_ms, period_ms).stretches
}

/// Each run with the heights at which it counts, by rising height.
fn valid_parts(mut runs: Vec<Run>) -> Vec<(Run, Range<u64>)> {
    let end_of = |run: &Run| run.first_height.saturating_add(run.count.into());
    runs.sort_unstable();
    let mut edges: Vec<u64> = runs.iter().flat_map(|run| [run.first_height, end_of(run)]).collect();
    edges.sort_unstable();
    edges.dedup();

    let (mut found, mut open) = (Vec::new(), Vec::new());
    let mut runs = runs.iter().peekable();
    for (&start, &end) in edges.iter().zip(edges.iter().skip(1)) {
        open.extend(std::iter::from_fn(|| runs.next_if(|run| run.first_height <= start)));
        open.retain(|run| end_of(run) > start);
        let latest = open.iter().map(|run| run.first_ms()).max();
        let valid = open.iter().filter(|run| Some(run.last_ms()) >= latest);
        if let Some(run) = valid.max_by_key(|run| run.outcome) {
            found.push((*run, start..end));
        }
    }
    found
}

fn add(found: &mut Vec<Stretch>, run: &Run, heights: Range<u64>, period_ms: &Range<u64>) {
    let mut start = first_at(run, heights.clone(), period_ms.start);
    let stop = first_at(run, heights, period_ms.end);

    while start < stop {
        let first_ms = time_of(run, start);
        let end = first_at(run, start + 1..stop, (first_ms - first_ms % DAY_MS).saturating_add(DAY_MS));
        found.push(Stretch {
            heights: start..end,
            first_ms,
            last_ms: time_of(run, end - 1),
            outcome: Some(run.outcome).filter(|outcome| *outcome != Outcome::Unexplained),
        });
        start = end;
    }
}

/// The heights of a gap that can be in the period. `ms` has the times of the blocks around the gap. The chain may have
/// halted anywhere between them, so only the heights that cannot fit at its usual block time are left out.
fn unknown(
    heights: Range<u64>,
    ms: Range<u64>,
    period_ms: &Range<u64>,
    block_ms: Option<u64>,
) -> Option<Stretch> {
    if period_ms.is_empty() || ms.end < period_ms.start || ms.start >= period_ms.end {
        return None;
    }

    let block_ms = block_ms.unwrap_or(u64::MAX).min(length(&ms) / length(&heights).saturating_add(1)).max(1);
    let mut possible = heights.clone();
    if ms.start < period_ms.start {
        possible.start = heights.end.saturating_sub((ms.end - period_ms.start) / block_ms);
    }
    if ms.end >= period_ms.end {
        possible.end = heights.start.saturating_add((period_ms.end - 1 - ms.start) / block_ms);
    }

    let heights = overlap(&heights, &possible);
    let ms = overlap(&ms, period_ms);
    (!heights.is_empty()).then_some(Stretch { heights, first_ms: ms.start, last_ms: ms.end, outcome: None })
}

fn unseen(ms: Range<u64>, block_ms: Option<u64>) -> Option<UnseenTime> {
    let block_ms = block_ms.unwrap_or(BLOCK_MS_DEFAULT);
    (!ms.is_empty()).then(|| UnseenTime { estimated_blocks: length(&ms).div_ceil(block_ms), ms })
}

/// No run has a long pause of the chain in it.
fn mean_block_ms(runs: &[Run]) -> Option<u64> {
    let ms = runs.iter().map(|run| run.last_ms() - run.first_ms()).fold(0, u64::saturating_add);
    let steps = runs.iter().map(|run| u64::from(run.count.saturating_sub(1))).sum();
    ms.checked_div(steps).filter(|ms| *ms > 0)
}

/// 0 if it ends before it starts.
pub fn length(range: &Range<u64>) -> u64 {
    range.end.saturating_sub(range.start)
}

/// Without a common part, the result is empty, and can end before it starts.
pub fn overlap(one: &Range<u64>, other: &Range<u64>) -> Range<u64> {
    one.start.max(other.start)..one.end.min(other.end)
}

/// Rounded up.
fn share(count: u64, part: &Range<u64>, whole: &Range<u64>) -> u64 {
    count.saturating_mul(length(part)).div_ceil(length(whole).max(1))
}

/// A run has only the times of its ends, so the others are interpolated.
fn time_of(run: &Run, height: u64) -> u64 {
    let steps = u64::from(run.count).saturating_sub(1).max(1);
    run.first_ms() + (run.last_ms() - run.first_ms()).saturating_mul(height - run.first_height) / steps
}

/// The first of these heights that is not before `ms`, or their end.
fn first_at(run: &Run, Range { mut start, mut end }: Range<u64>, ms: u64) -> u64 {
    while start < end {
        let middle = start.midpoint(end);
        if time_of(run, middle) < ms {
            start = middle + 1;
        } else {
            end = middle;
        }
    }
    start
}

/// Blocks, as a customer counts them.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Counts {
    /// The chain counts the signature of a copy too.
    pub signed: u64,
    pub missed: u64,
    pub jailed: u64,
    pub not_in_set: u64,
    pub unknown: u64,
}

impl Counts {
    pub fn of(stretches: &[Stretch]) -> Self {
        let mut counts = Self::default();
        stretches.iter().for_each(|stretch| counts.add(stretch));
        counts
    }

    pub fn add(&mut self, stretch: &Stretch) {
        let count = match stretch.outcome {
            Some(Outcome::Signed | Outcome::Foreign) => &mut self.signed,
            Some(Outcome::Missed | Outcome::NotIncluded) => &mut self.missed,
            Some(Outcome::Jailed) => &mut self.jailed,
            Some(Outcome::NotInSet) => &mut self.not_in_set,
            Some(Outcome::Unexplained) | None => &mut self.unknown,
        };
        *count += stretch.heights.end - stretch.heights.start;
    }

    /// The uptime, rounded down to 0.001. `None`: the key had to sign no block.
    pub fn percent(self) -> Option<f64> {
        let due = [self.signed, self.missed, self.jailed, self.unknown].map(u128::from).iter().sum();
        let thousandths = u32::try_from((u128::from(self.signed) * 100_000).checked_div(due)?).ok()?;
        Some(f64::from(thousandths) / 1000.0)
    }

    /// Without the unknown blocks.
    pub fn percent_of_seen(self) -> Option<f64> {
        Self { unknown: 0, ..self }.percent()
    }

    /// If all unknown blocks were signed.
    pub fn percent_at_most(self) -> Option<f64> {
        Self { signed: self.signed.saturating_add(self.unknown), ..self }.percent_of_seen()
    }
}

/// How often a key has begun to miss blocks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Losses {
    gaps: usize,
    /// At least 100, so that the first gaps after a start raise no warning.
    blocks: usize,
}

impl Losses {
    /// Of blocks by rising height.
    pub(crate) fn of(blocks: &[Block]) -> Self {
        let is_missed = |block: Block| matches!(block.outcome, Outcome::Missed | Outcome::NotIncluded);
        let gaps = blocks.windows(2).filter(|pair| !is_missed(pair[0]) && is_missed(pair[1])).count();
        Self { gaps, blocks: blocks.len().max(100) }
    }

    /// Of the last 10 minutes. On a fast chain, 100 blocks would often have some gaps by chance. `None`: the chain is
    /// not fast, or less than half of that time is known.
    pub fn of_fast_chain(blocks: &[Block]) -> Option<Self> {
        let newest = blocks.last()?;
        let age = |block: &Block| newest.unix_seconds.abs_diff(block.unix_seconds);
        let window = &blocks[blocks.iter().position(|block| age(block) <= LOSSES_SECONDS)?..];
        (window.len() > 100 && age(&window[0]) >= LOSSES_SECONDS / 2).then(|| Self::of(window))
    }

    pub(crate) fn in_100_blocks(self) -> usize {
        self.gaps * 100 / self.blocks
    }
}

/// About how long the chain needs for `count` blocks, by its newest ones. Its pauses are left out.
pub(crate) fn seconds_for(count: u64, blocks: &[Block]) -> Option<u64> {
    let in_a_row = blocks.windows(2).filter(|pair| pair[1].height.abs_diff(pair[0].height) == 1);
    let mut steps: Vec<u64> =
        in_a_row.map(|pair| pair[1].unix_seconds.abs_diff(pair[0].unix_seconds)).collect();
    steps.sort_unstable();

    // Times are whole seconds, so the median of a fast chain is 0.
    let pause = (*steps.get(steps.len() / 2)?).max(1).saturating_mul(10);
    steps.retain(|step| *step <= pause);
    Some(count.saturating_mul(steps.iter().copied().fold(0, u64::saturating_add)) / steps.len() as u64)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn chain(block_ms: u64, is_missed: fn(u64) -> bool) -> Vec<Block> {
        let block = |height: u64| Block {
            height,
            unix_seconds: (height * block_ms / 1000).cast_signed(),
            outcome: if is_missed(height) { Outcome::Missed } else { Outcome::Signed },
        };
        (0..2_000).map(block).collect()
    }

    #[test]
    fn a_fast_chain_is_judged_by_ten_minutes() {
        let rate = |blocks: &[Block]| Losses::of_fast_chain(blocks).map(Losses::in_100_blocks);
        let by_chance = chain(400, |height| height > 1_900 && height % 20 == 1);
        assert_eq!((Losses::of(&by_chance[1_900..]).in_100_blocks(), rate(&by_chance)), (5, Some(0)));
        assert_eq!(rate(&chain(400, |height| height % 19 == 1)), Some(5));
        assert_eq!((rate(&by_chance[1_800..]), rate(&chain(12_000, |_| false))), (None, None));
    }

    #[test]
    fn a_halt_does_not_stretch_the_time_until_a_jail() {
        for block_ms in [400, 1_000, 6_000] {
            let mut blocks = chain(block_ms, |_| true);
            blocks[50..].iter_mut().for_each(|block| block.unix_seconds += 1_200);
            assert!(seconds_for(1_000, &blocks[..100]).unwrap().abs_diff(block_ms) < 20, "{block_ms}");
        }
    }
}
