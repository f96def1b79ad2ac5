//! Waits for a condition with a time limit. Tests use this instead of sleeping for a fixed time.

use std::fmt::Display;
use std::time::{Duration, Instant};

/// The time limit of [`until`] and [`eventually`]. It is long enough for a busy machine.
pub const DEADLINE: Duration = Duration::from_secs(60);
/// The pause between two checks doubles from the first value to the second.
const PAUSE_MIN: Duration = Duration::from_millis(1);
const PAUSE_MAX: Duration = Duration::from_millis(15);

/// The result of one check.
#[derive(Debug)]
pub enum Seen<T> {
    /// The condition holds.
    Done(T),
    /// Not yet. The text describes the current state.
    Pending(String),
    /// The condition can never become true, for example because a process has ended.
    Hopeless(String),
}

/// A condition was not fulfilled.
#[derive(Debug, thiserror::Error)]
pub enum WaitError {
    #[error("waited {timeout_ms} ms for {what}; last seen: {last_seen}")]
    Deadline {
        /// The condition, in words.
        what: String,
        timeout_ms: u128,
        last_seen: String,
    },
    /// The condition became impossible.
    #[error("gave up waiting for {what}: {reason}")]
    Hopeless {
        /// The condition, in words.
        what: String,
        reason: String,
    },
}

/// What a condition returns: `bool`, `Option`, or a `Result` whose error describes the current state.
pub trait Check {
    type Value;

    fn into_result(self) -> Result<Self::Value, String>;
}

impl Check for bool {
    type Value = ();

    fn into_result(self) -> Result<(), String> {
        self.then_some(()).into_result()
    }
}

impl<T> Check for Option<T> {
    type Value = T;

    fn into_result(self) -> Result<T, String> {
        self.ok_or_else(|| "not yet".to_owned())
    }
}

impl<T, E: Display> Check for Result<T, E> {
    type Value = T;

    fn into_result(self) -> Result<T, String> {
        self.map_err(|state| state.to_string())
    }
}

/// The pauses of one wait. It uses the real clock, because a test may pause or advance the clock of its runtime.
struct Timer<'a> {
    what: &'a str,
    timeout: Duration,
    started: Instant,
    pause: Duration,
}

impl<'a> Timer<'a> {
    fn start(what: &'a str, timeout: Duration) -> Self {
        Self { what, timeout, started: Instant::now(), pause: PAUSE_MIN }
    }

    fn next_pause(&mut self, last_seen: String) -> Result<Duration, WaitError> {
        if self.started.elapsed() >= self.timeout {
            let what = self.what.to_owned();
            return Err(WaitError::Deadline { what, timeout_ms: self.timeout.as_millis(), last_seen });
        }
        let pause = self.pause;
        self.pause = PAUSE_MAX.min(pause * 2);
        Ok(pause)
    }
}

/// Checks `condition` until it is done, is hopeless, or `timeout` has passed. Checks it at least once.
pub fn wait_until<T>(
    what: &str,
    timeout: Duration,
    mut condition: impl FnMut() -> Seen<T>,
) -> Result<T, WaitError> {
    let mut timer = Timer::start(what, timeout);
    loop {
        match condition() {
            Seen::Done(value) => return Ok(value),
            Seen::Hopeless(reason) => return Err(WaitError::Hopeless { what: what.to_owned(), reason }),
            Seen::Pending(state) => std::thread::sleep(timer.next_pause(state)?),
        }
    }
}

/// Checks `condition` until it holds, and returns its value.
///
/// # Panics
/// After [`DEADLINE`].
#[track_caller]
pub fn until<C: Check>(what: &str, mut condition: impl FnMut() -> C) -> C::Value {
    match wait_until(what, DEADLINE, || condition().into_result().map_or_else(Seen::Pending, Seen::Done)) {
        Ok(value) => value,
        Err(error) => panic!("{error}"),
    }
}

/// Like [`until`], for async tests.
///
/// # Panics
/// After [`DEADLINE`].
pub async fn eventually<C: Check>(what: &str, mut condition: impl AsyncFnMut() -> C) -> C::Value {
    let mut timer = Timer::start(what, DEADLINE);
    loop {
        let pause = match condition().await.into_result() {
            Ok(value) => return value,
            Err(state) => timer.next_pause(state).unwrap_or_else(|error| panic!("{error}")),
        };
        tokio::time::sleep(pause).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_error_carries_what_was_seen_last() {
        let mut looks = 0;
        let error = wait_until::<()>("a miracle", Duration::from_millis(40), || {
            looks += 1;
            Seen::Pending(format!("look {looks}"))
        })
        .unwrap_err();
        assert!(looks >= 2, "only {looks} looks");
        assert_eq!(error.to_string(), format!("waited 40 ms for a miracle; last seen: look {looks}"));
    }

    #[tokio::test]
    async fn a_wait_ends_only_when_its_condition_holds() {
        let mut answers = [false, false, true].into_iter();
        until("true", || answers.next().unwrap());
        assert_eq!(answers.len(), 0);
        let mut answers = [Err("starting"), Ok(7)].into_iter();
        assert_eq!(eventually("a number", async || answers.next().unwrap()).await, 7);
    }

    #[test]
    fn a_hopeless_wait_ends_at_once() {
        let started = Instant::now();
        let error =
            wait_until::<()>("a node", Duration::from_secs(60), || Seen::Hopeless("it exited".into()));
        assert_eq!(error.unwrap_err().to_string(), "gave up waiting for a node: it exited");
        assert!(started.elapsed() < Duration::from_secs(5));
    }
}
