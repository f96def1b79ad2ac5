//! Learns how often a key signs, and so when its silence is a problem.

use interlock_core::Protocol;
use std::time::{Duration, Instant};

/// How often a guard node looks at all keys, unless it has very many. A measured interval can be too long by this much.
pub const LOOK_EVERY: Duration = Duration::from_secs(2);
/// Heights that follow each other faster are one interval. So a short burst teaches no rhythm.
const INTERVAL_MIN: Duration = Duration::from_millis(1_500);
const INTERVALS_KEPT: usize = 16;
/// With fewer intervals, the key has no rhythm yet.
const INTERVALS_MIN: usize = 4;
/// A key is silent after this many usual intervals. The rest of the promised ten is for the looks.
const SILENT_INTERVALS: u32 = 8;
/// No shorter silence is a problem. A chain needs some seconds for each proposer that is absent.
pub(crate) const SILENCE_MIN: Duration = Duration::from_secs(20);

/// The newest intervals between two signed heights.
#[derive(Debug, Clone, Default)]
pub(crate) struct Rhythm {
    /// In seconds, the newest first. Zero: not measured yet.
    intervals: [u16; INTERVALS_KEPT],
    /// The start of the present interval. `None`: unknown, or an outage interrupted it.
    began: Option<Instant>,
}

impl Rhythm {
    pub(crate) fn record_height(&mut self, at: Instant) {
        if let Some(interval) = self.began.map(|began| at.saturating_duration_since(began)) {
            if interval < INTERVAL_MIN {
                return;
            }
            self.intervals.rotate_right(1);
            self.intervals[0] = u16::try_from(interval.as_secs()).unwrap_or(u16::MAX);
        }
        self.began = Some(at);
    }

    /// The present interval says nothing about the chain, so it must not be learned.
    pub(crate) fn interrupt(&mut self) {
        self.began = None;
    }

    /// After how long a silence is a problem. `None`: the key has no rhythm yet.
    pub(crate) fn silence_max(&self, protocol: Protocol) -> Option<Duration> {
        let mut intervals = self.intervals;
        let count = intervals.iter().take_while(|seconds| **seconds > 0).count();
        let intervals = (count >= INTERVALS_MIN).then_some(&mut intervals[..count])?;
        intervals.sort_unstable();
        let usual = match protocol {
            // A validator attests once in each epoch, in a random slot.
            Protocol::Ethereum => intervals[count / 2],
            // Duties may come at random. One long interval was an outage, but two are the habit of the key.
            Protocol::Cometbft | Protocol::Tezos | Protocol::Generic => intervals[count - 2],
        };
        let usual = Duration::from_secs(usual.into()).saturating_sub(LOOK_EVERY);
        Some((usual * SILENT_INTERVALS).max(SILENCE_MIN))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn limit(protocol: Protocol, intervals_ms: &[u64]) -> Option<u64> {
        let (mut rhythm, mut at) = (Rhythm::default(), Instant::now());
        rhythm.record_height(at);
        for interval in intervals_ms {
            at += Duration::from_millis(*interval);
            rhythm.record_height(at);
        }
        rhythm.silence_max(protocol).map(|limit| limit.as_secs())
    }

    #[test]
    fn a_burst_is_no_rhythm_and_one_outage_does_not_change_it() {
        assert_eq!(limit(Protocol::Cometbft, &[100; 50]), None);
        assert_eq!(limit(Protocol::Cometbft, &[6_000; 3]), None);
        assert_eq!(limit(Protocol::Cometbft, &[100; 60]), Some(20));
        assert_eq!(limit(Protocol::Cometbft, &[6_000, 6_000, 3_600_000, 6_000]), Some(32));
        assert_eq!(limit(Protocol::Tezos, &[6_000, 602_000, 3_600_000, 6_000]), Some(4_800));
        assert_eq!(limit(Protocol::Ethereum, &[12_000, 700_000, 100_000, 386_000, 750_000]), Some(3_072));
    }
}
