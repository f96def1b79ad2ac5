//! The last blocks of a key, as the status page draws them. Pure.

use interlock_core::witness::Block;
use interlock_health::ChainFacts;
use serde::Serialize;

/// Most heights in a strip.
const HEIGHTS: u64 = 100;

#[derive(Debug, Serialize)]
pub(super) struct Strip {
    first_height: u64,
    /// One for each height. `None`: no witness saw the block.
    outcomes: Vec<Option<&'static str>>,
    /// The heights at which the lease moved.
    failovers: Vec<u64>,
    /// The time of the newest block. With `block_ms`, the page estimates the blocks since then.
    newest_unix_seconds: i64,
    /// The mean block time. `None`: the blocks do not show it.
    block_ms: Option<u64>,
}

impl Strip {
    /// `grants_ms`: when the key got a new holder. `None`: no block was seen.
    pub(super) fn new(chain: &ChainFacts, grants_ms: &[u64]) -> Option<Self> {
        let (first, last) = (chain.blocks.first()?, chain.blocks.last()?);
        let newest = last.height;
        let first_height = first.height.max(newest.saturating_sub(HEIGHTS - 1));
        let outcome =
            |height| Some(chain.blocks.iter().find(|block| block.height == height)?.outcome.label());
        // The time of a block is about when the voting on it began.
        let height_at = |ms: &u64| {
            let has_begun =
                |block: &&Block| u64::try_from(block.unix_seconds).is_ok_and(|at| at <= ms / 1000);
            Some(chain.blocks.iter().rfind(has_begun)?.height)
        };
        let failovers = grants_ms.iter().filter_map(height_at).filter(|at| *at >= first_height).collect();
        let span_ms = last.unix_seconds.abs_diff(first.unix_seconds).saturating_mul(1000);
        Some(Self {
            first_height,
            outcomes: (first_height..=newest).map(outcome).collect(),
            failovers,
            newest_unix_seconds: last.unix_seconds,
            block_ms: span_ms.checked_div(newest.abs_diff(first.height)).filter(|ms| *ms > 0),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use interlock_core::witness::Outcome;

    #[test]
    fn a_strip_has_the_newest_heights_with_unknown_ones_and_only_its_own_failovers() {
        let block = |(height, outcome): (u32, _)| Block {
            height: height.into(),
            unix_seconds: i64::from(height) * 5,
            outcome,
        };
        let seen =
            [(7, Outcome::Signed), (101, Outcome::Signed), (198, Outcome::Missed), (200, Outcome::Signed)];
        let chain = ChainFacts { blocks: seen.map(block).to_vec(), ..ChainFacts::default() };
        let strip = Strip::new(&chain, &[1_000, 40_000, 990_000, 994_999]).unwrap();
        assert_eq!((strip.first_height, strip.outcomes.len(), strip.failovers), (101, 100, vec![198, 198]));
        assert_eq!((strip.newest_unix_seconds, strip.block_ms), (1_000, Some(5_000)));
        assert_eq!(strip.outcomes[..2], [Some("signed"), None]);
        assert_eq!(strip.outcomes[97..], [Some("missed"), None, Some("signed")]);
        assert!(Strip::new(&ChainFacts::default(), &[1_000]).is_none());
    }
}
