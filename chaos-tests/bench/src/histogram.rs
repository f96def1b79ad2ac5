//! Latencies, stored with a precision of three digits and shown in microseconds.

use hdrhistogram::Histogram;
use serde::Serialize;
use std::time::Duration;

/// Longest latency that is stored. Longer ones count as this value.
const LONGEST: Duration = Duration::from_secs(120);
const DIGITS: u8 = 3;

/// Latencies of calls that succeeded.
#[derive(Debug, Clone)]
pub struct Latencies {
    /// In nanoseconds.
    histogram: Histogram<u64>,
}

/// The quantiles of the latencies, in microseconds.
#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
pub struct Quantiles {
    pub p50_us: f64,
    pub p90_us: f64,
    pub p99_us: f64,
    pub p999_us: f64,
    pub max_us: f64,
    pub mean_us: f64,
}

fn nanoseconds(latency: Duration) -> u64 {
    u64::try_from(latency.min(LONGEST).as_nanos()).unwrap_or(u64::MAX)
}

impl Default for Latencies {
    fn default() -> Self {
        let histogram = Histogram::new_with_bounds(1, nanoseconds(LONGEST), DIGITS);
        Self { histogram: histogram.expect("these bounds are valid") }
    }
}

impl Latencies {
    pub fn record(&mut self, latency: Duration) {
        self.histogram.saturating_record(nanoseconds(latency).max(1));
    }

    /// Adds all latencies of another histogram.
    ///
    /// # Panics
    /// Never, because all histograms have the same limits.
    pub fn add(&mut self, other: &Self) {
        self.histogram.add(&other.histogram).expect("the bounds are the same");
    }

    #[must_use]
    pub fn count(&self) -> u64 {
        self.histogram.len()
    }

    /// The quantiles; `None` if there are no latencies, because missing is not zero.
    #[must_use]
    pub fn quantiles(&self) -> Option<Quantiles> {
        if self.histogram.is_empty() {
            return None;
        }
        let at = |quantile| self.histogram.value_at_quantile(quantile) as f64 / 1_000.0;
        Some(Quantiles {
            p50_us: at(0.5),
            p90_us: at(0.9),
            p99_us: at(0.99),
            p999_us: at(0.999),
            max_us: self.histogram.max() as f64 / 1_000.0,
            mean_us: self.histogram.mean() / 1_000.0,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantiles_are_those_of_what_was_counted() {
        let mut latencies = Latencies::default();
        assert_eq!(latencies.quantiles(), None);
        for micros in 1..=1000 {
            latencies.record(Duration::from_micros(micros));
        }
        assert_eq!(latencies.count(), 1000);
        let found = latencies.quantiles().unwrap();
        let near = |value: f64, wanted: f64| (value - wanted).abs() <= wanted / 500.0;
        assert!(
            near(found.p50_us, 500.0) && near(found.p99_us, 990.0) && near(found.max_us, 1000.0),
            "{found:?}"
        );
        assert!(near(found.mean_us, 500.5), "{found:?}");
    }

    #[test]
    fn what_is_off_the_scale_counts_as_the_longest() {
        let mut latencies = Latencies::default();
        latencies.record(Duration::from_secs(100_000));
        latencies.record(Duration::ZERO);
        assert_eq!(latencies.count(), 2);
        assert!(latencies.quantiles().unwrap().max_us >= 119_000_000.0);
    }
}
