//! A token bucket limits the requests per second, and the burst after a pause. The caller passes the time in.

use std::time::{Duration, Instant};

#[derive(Debug)]
pub(super) struct Bucket {
    per_second: f64,
    tokens_max: f64,
    tokens: f64,
    refilled_at: Instant,
}

impl Bucket {
    /// Starts full. `per_second` must not be zero.
    pub(super) fn new(per_second: u32, burst: u32, now: Instant) -> Self {
        let tokens_max = f64::from(burst);
        Self { per_second: f64::from(per_second), tokens_max, tokens: tokens_max, refilled_at: now }
    }

    /// Takes one token, or returns the time until the next one.
    pub(super) fn take(&mut self, now: Instant) -> Result<(), Duration> {
        let passed = now.saturating_duration_since(self.refilled_at);
        self.refilled_at = self.refilled_at.max(now);
        self.tokens = (self.tokens + passed.as_secs_f64() * self.per_second).min(self.tokens_max);
        if self.tokens >= 1.0 {
            self.tokens -= 1.0;
            return Ok(());
        }
        Err(Duration::from_secs_f64((1.0 - self.tokens) / self.per_second))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_burst_is_let_through_and_then_so_many_a_second() {
        let start = Instant::now();
        let at = |ms: u64| start + Duration::from_millis(ms);
        let mut bucket = Bucket::new(10, 3, start);
        for _ in 0..3 {
            bucket.take(start).unwrap();
        }
        assert_eq!(bucket.take(start), Err(Duration::from_millis(100)));
        assert!(bucket.take(at(50)).is_err());
        bucket.take(at(101)).unwrap();
        assert!(bucket.take(at(102)).is_err());
        // Two threads read the clock, so time can seem to go back.
        assert!(bucket.take(start).is_err());
        assert_eq!(
            (0..100).filter(|_| bucket.take(at(60_000)).is_ok()).count(),
            3,
            "a pause saves up a burst"
        );
    }
}
