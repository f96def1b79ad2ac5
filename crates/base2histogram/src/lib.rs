//! Counts of numbers by their power of two, with the interface that openraft has of the crate of this name.
//!
//! The crate that this one stands in for makes tables for sixteen resolutions, of which openraft uses one: 26 MiB in
//! every process with a node, for statistics that we do not even compile. May not live here: anything that
//! openraft 0.10.0-alpha.37, without its feature `runtime-stats`, does not call. Keeps: half a KiB for each histogram,
//! and nothing beside it.

use std::fmt;
use std::marker::PhantomData;

/// One bucket for zero, and one for each power of two.
const BUCKETS: usize = 1 + u64::BITS as usize;

/// How often numbers of each power of two came.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Histogram<T = ()> {
    counts: [u64; BUCKETS],
    /// openraft names a type that its histograms do not use.
    unused: PhantomData<T>,
}

impl<T> Default for Histogram<T> {
    fn default() -> Self {
        Self::new()
    }
}

impl<T> Histogram<T> {
    pub fn new() -> Self {
        Self { counts: [0; BUCKETS], unused: PhantomData }
    }

    pub fn record(&mut self, value: u64) {
        self.record_n(value, 1);
    }

    pub fn record_n(&mut self, value: u64, times: u64) {
        let bucket = (u64::BITS - value.leading_zeros()) as usize;
        self.counts[bucket] = self.counts[bucket].saturating_add(times);
    }

    pub fn total(&self) -> u64 {
        self.counts.iter().fold(0, |total, count| total.saturating_add(*count))
    }

    /// At most so large were all but the largest of what was counted, each told as the largest of its power of two.
    pub fn percentile_stats(&self) -> PercentileStats {
        let at = |per_mille: u64| self.at(per_mille);
        PercentileStats {
            samples: self.total(),
            p0_1: at(1),
            p1: at(10),
            p5: at(50),
            p10: at(100),
            p50: at(500),
            p90: at(900),
            p99: at(990),
            p99_9: at(999),
        }
    }

    fn at(&self, per_mille: u64) -> u64 {
        let wanted = u128::from(self.total()) * u128::from(per_mille);
        let mut seen = 0_u128;
        for (bucket, count) in self.counts.iter().enumerate() {
            seen += u128::from(*count) * 1000;
            if *count > 0 && seen >= wanted {
                return largest(bucket);
            }
        }
        0
    }
}

/// The largest number of a bucket.
fn largest(bucket: usize) -> u64 {
    u64::MAX.checked_shr(u64::BITS.saturating_sub(bucket as u32)).unwrap_or(0)
}

/// What a histogram says in a few numbers; all zero when nothing was counted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PercentileStats {
    /// How many were counted.
    pub samples: u64,
    /// One of a thousand is not larger.
    pub p0_1: u64,
    /// One of a hundred is not larger.
    pub p1: u64,
    /// 5 of a hundred are not larger.
    pub p5: u64,
    /// 10 of a hundred are not larger.
    pub p10: u64,
    /// Half of them are not larger.
    pub p50: u64,
    /// 90 of a hundred are not larger.
    pub p90: u64,
    /// 99 of a hundred are not larger.
    pub p99: u64,
    /// 999 of a thousand are not larger.
    pub p99_9: u64,
}

impl fmt::Display for PercentileStats {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { samples, p50, p90, p99, p99_9, .. } = self;
        write!(f, "{samples} counted, p50 {p50}, p90 {p90}, p99 {p99}, p99.9 {p99_9}")
    }
}

/// Histograms under their names. openraft puts them together for a display that it compiles only with `runtime-stats`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AsciiChart {
    series: Vec<(String, Histogram)>,
}

impl AsciiChart {
    pub fn new() -> Self {
        Self::default()
    }

    #[must_use]
    pub fn add(mut self, name: &str, histogram: Histogram) -> Self {
        self.series.push((name.to_owned(), histogram));
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_histogram_takes_half_a_kib() {
        assert!(size_of::<Histogram>() <= 520, "{}", size_of::<Histogram>());
    }

    #[test]
    fn what_was_counted_is_told_to_its_power_of_two() {
        let mut histogram = Histogram::<()>::new();
        assert_eq!(histogram.percentile_stats().p99_9, 0);
        histogram.record_n(3, 90);
        histogram.record_n(1000, 9);
        histogram.record(u64::MAX);
        let PercentileStats { samples, p0_1, p50, p90, p99, p99_9, .. } = histogram.percentile_stats();
        assert_eq!((samples, p0_1, p50, p90), (100, 3, 3, 3));
        assert_eq!((p99, p99_9), (1023, u64::MAX));
    }

    #[test]
    fn zero_and_one_are_told_exactly() {
        for value in [0, 1] {
            let mut histogram = Histogram::<()>::new();
            histogram.record(value);
            assert_eq!(histogram.percentile_stats().p50, value);
        }
    }
}
