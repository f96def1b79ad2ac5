//! Counters and histograms. Each use costs only a few atomic additions, and no lock.
//!
//! A reader may see the buckets of a histogram at slightly different times, but no value is lost.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// The upper limits of the buckets double from 50 µs up to 6.5 s.
const FIRST_BOUND_NANOS: u64 = 50_000;
const BUCKETS: usize = 18;

/// Only grows.
#[derive(Debug, Default)]
pub struct Counter(AtomicU64);

impl Counter {
    pub fn add_one(&self) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }

    pub fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

/// The current number of something.
#[derive(Debug, Default)]
pub struct Level(AtomicU64);

impl Level {
    pub fn rise(&self) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }

    pub fn fall(&self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }

    pub fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

/// How long things took.
#[derive(Debug, Default)]
pub struct Histogram {
    /// One more than there are limits: the last bucket is for values above all limits.
    buckets: [AtomicU64; BUCKETS + 1],
    sum_nanos: AtomicU64,
}

/// The values of a histogram at one time.
#[derive(Debug, Clone, PartialEq)]
pub struct Reading {
    /// The upper limit of each bucket in seconds, and how many values were at or below it.
    pub buckets: Vec<(f64, u64)>,
    pub count: u64,
    pub sum_seconds: f64,
}

fn bound_nanos(bucket: usize) -> u64 {
    FIRST_BOUND_NANOS << bucket
}

impl Histogram {
    pub fn observe(&self, took: Duration) {
        // This holds more than 500 years. Longer durations count as the maximum.
        let nanos = u64::try_from(took.as_nanos()).unwrap_or(u64::MAX);
        let bucket = (0..BUCKETS).find(|bucket| nanos <= bound_nanos(*bucket)).unwrap_or(BUCKETS);
        self.buckets[bucket].fetch_add(1, Ordering::Relaxed);
        self.sum_nanos.fetch_add(nanos, Ordering::Relaxed);
    }

    pub fn read(&self) -> Reading {
        let sum_seconds = Duration::from_nanos(self.sum_nanos.load(Ordering::Relaxed)).as_secs_f64();
        let mut count = 0;
        let mut below = Vec::with_capacity(BUCKETS);
        for (at, bucket) in self.buckets.iter().enumerate() {
            count += bucket.load(Ordering::Relaxed);
            if at < BUCKETS {
                below.push((Duration::from_nanos(bound_nanos(at)).as_secs_f64(), count));
            }
        }
        Reading { buckets: below, count, sum_seconds }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_observation_counts_in_its_bucket_and_in_all_above() {
        let histogram = Histogram::default();
        for micros in [1, 50, 51, 10_000_000] {
            histogram.observe(Duration::from_micros(micros));
        }
        let reading = histogram.read();
        assert_eq!(reading.buckets[..3], [(0.00005, 2), (0.0001, 3), (0.0002, 3)]);
        assert_eq!((reading.buckets[BUCKETS - 1].1, reading.count), (3, 4), "10 s is above all bounds");
        assert!((reading.sum_seconds - 10.000_102).abs() < 1e-9, "{}", reading.sum_seconds);
    }
}
