//! Closed and open load over many clients.
//!
//! With closed load, each client sends its next call after it has an answer. This measures a fixed number of callers.
//! With open load, calls are due at fixed times. If a client is still waiting, its next call is sent late, but its
//! latency counts from when it was due. So a stall affects the latency of every delayed call, not only of one.

use crate::error::BenchError;
use crate::histogram::Latencies;
use std::future::Future;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::Instant;

/// A caller that makes one call at a time.
pub trait Client: Send + 'static {
    /// Makes one call. An error describes in one line what went wrong.
    fn call(&mut self) -> impl Future<Output = Result<(), String>> + Send;
}

/// How long to run.
#[derive(Debug, Clone, Copy)]
pub struct Phase {
    /// Calls that start during this time are not counted.
    pub warm_up: Duration,
    /// Calls that start during this time, after the warm-up, are counted.
    pub measure: Duration,
}

/// The result of a load.
#[derive(Debug, Clone, Default)]
pub struct Measured {
    /// Of calls that succeeded.
    pub latencies: Latencies,
    /// Failed calls. The latencies do not include them.
    pub failed: u64,
    pub first_failure: Option<String>,
    /// Time from the first counted call to the last answer.
    pub took: Duration,
}

impl Measured {
    /// Successful calls per second.
    #[must_use]
    pub fn per_second(&self) -> f64 {
        let seconds = self.took.as_secs_f64();
        if seconds > 0.0 { self.latencies.count() as f64 / seconds } else { 0.0 }
    }

    /// Returns this result if any call succeeded.
    pub fn succeeded(self) -> Result<Self, BenchError> {
        if self.latencies.count() > 0 {
            return Ok(self);
        }
        let first = self.first_failure.unwrap_or_else(|| "no call was made".to_owned());
        Err(BenchError::NothingSucceeded { failed: self.failed, first })
    }

    /// Adds the result of another part of the load, which ran at the same time.
    pub fn add(&mut self, other: Self) {
        let took = self.took.max(other.took);
        self.then(other);
        self.took = took;
    }

    /// Adds the result of a later load.
    pub fn then(&mut self, later: Self) {
        self.latencies.add(&later.latencies);
        self.failed += later.failed;
        self.first_failure = self.first_failure.take().or(later.first_failure);
        self.took += later.took;
    }

    /// Counts a successful call. `took` is the time since the start of the measurement.
    pub fn record(&mut self, latency: Duration, took: Duration) {
        self.latencies.record(latency);
        self.took = took;
    }

    pub(crate) fn count(&mut self, outcome: Result<(), String>, latency: Duration) {
        match outcome {
            Ok(()) => self.latencies.record(latency),
            Err(text) => {
                self.failed += 1;
                self.first_failure.get_or_insert(text);
            }
        }
    }
}

/// All clients share this counter, because a histogram for each would use most of the memory.
#[derive(Clone, Default)]
struct Tally(Arc<Mutex<Measured>>);

impl Tally {
    fn measured(&self) -> MutexGuard<'_, Measured> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn count(&self, outcome: Result<(), String>, latency: Duration, counted_from: Instant) {
        let mut measured = self.measured();
        measured.count(outcome, latency);
        measured.took = counted_from.elapsed();
    }
}

/// Runs closed load and returns the clients.
///
/// # Errors
/// If a client panicked.
pub async fn closed<C: Client>(clients: Vec<C>, phase: Phase) -> Result<(Vec<C>, Measured), BenchError> {
    let start = Instant::now();
    let counted_from = start + phase.warm_up;
    let until = counted_from + phase.measure;
    let tally = Tally::default();
    let run = |mut client: C| {
        let tally = tally.clone();
        async move {
            loop {
                let begun = Instant::now();
                if begun >= until {
                    return client;
                }
                let outcome = client.call().await;
                if begun >= counted_from {
                    tally.count(outcome, begun.elapsed(), counted_from);
                }
            }
        }
    };
    let clients = gather(clients.into_iter().map(run)).await?;
    Ok((clients, std::mem::take(&mut tally.measured())))
}

/// Runs open load with `per_second` calls, evenly distributed over the clients. Returns the clients.
///
/// # Errors
/// If a client panicked.
pub async fn open<C: Client>(
    clients: Vec<C>,
    per_second: f64,
    phase: Phase,
) -> Result<(Vec<C>, Measured), BenchError> {
    let interval = Duration::from_secs_f64(clients.len() as f64 / per_second);
    let count = clients.len();
    let start = Instant::now();
    let counted_from = start + phase.warm_up;
    let until = counted_from + phase.measure;
    let tally = Tally::default();
    let run = |(index, mut client): (usize, C)| {
        let tally = tally.clone();
        async move {
            let mut due = start + interval.mul_f64(index as f64 / count as f64);
            while due < until {
                tokio::time::sleep_until(due).await;
                let outcome = client.call().await;
                if due >= counted_from {
                    tally.count(outcome, due.elapsed(), counted_from);
                }
                due += interval;
            }
            client
        }
    };
    let clients = gather(clients.into_iter().enumerate().map(run)).await?;
    Ok((clients, std::mem::take(&mut tally.measured())))
}

async fn gather<C, F>(running: impl Iterator<Item = F>) -> Result<Vec<C>, BenchError>
where
    C: Client,
    F: Future<Output = C> + Send + 'static,
{
    let mut tasks: JoinSet<C> = running.collect();
    let mut clients = Vec::new();
    while let Some(ended) = tasks.join_next().await {
        clients.push(ended?);
    }
    Ok(clients)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Answers after `takes`, but one call stalls.
    struct Stalling {
        calls: u64,
        stalls_at: u64,
        stall: Duration,
    }

    impl Client for Stalling {
        async fn call(&mut self) -> Result<(), String> {
            self.calls += 1;
            let stalls = self.calls == self.stalls_at;
            tokio::time::sleep(if stalls { self.stall } else { Duration::from_millis(1) }).await;
            if self.calls % 10 == 9 { Err("refused".to_owned()) } else { Ok(()) }
        }
    }

    fn stalling() -> Vec<Stalling> {
        vec![Stalling { calls: 0, stalls_at: 20, stall: Duration::from_millis(500) }]
    }

    const PHASE: Phase = Phase { warm_up: Duration::ZERO, measure: Duration::from_secs(1) };

    /// The stall of half a second delays about fifty calls. Closed load measures one slow call, and open load must
    /// measure all of them.
    #[tokio::test(start_paused = true)]
    async fn open_load_counts_every_call_that_a_stall_delayed() {
        let (_, measured) = open(stalling(), 100.0, PHASE).await.unwrap();
        assert_eq!(measured.latencies.count() + measured.failed, 100);
        let open_p90 = measured.latencies.quantiles().unwrap().p90_us;
        assert!(open_p90 > 300_000.0, "{open_p90}");
        let (_, measured) = closed(stalling(), PHASE).await.unwrap();
        let closed_p90 = measured.latencies.quantiles().unwrap().p90_us;
        assert!(closed_p90 < 5_000.0, "{closed_p90}");
    }

    #[tokio::test(start_paused = true)]
    async fn failures_are_counted_and_named_and_in_no_latency() {
        let (clients, measured) = open(stalling(), 100.0, PHASE).await.unwrap();
        assert_eq!((clients.len(), measured.failed), (1, 10));
        assert_eq!(measured.first_failure.as_deref(), Some("refused"));
        assert!(Measured::default().succeeded().is_err());
    }

    #[tokio::test(start_paused = true)]
    async fn what_begins_in_the_warm_up_is_not_counted() {
        let phase = Phase { warm_up: Duration::from_millis(500), measure: Duration::from_millis(100) };
        let client = Stalling { calls: 0, stalls_at: 1, stall: Duration::from_millis(400) };
        let (_, measured) = open(vec![client], 100.0, phase).await.unwrap();
        assert_eq!(measured.latencies.count() + measured.failed, 10);
        assert!(measured.latencies.quantiles().unwrap().max_us < 50_000.0);
    }
}
