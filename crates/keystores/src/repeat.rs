//! Repeats a request to a key store after a failure that usually passes in moments.

use interlock_gate::StoreError;
use std::thread::sleep;
use std::time::{Duration, Instant};

/// Pause before the first repeat. Each further one is twice as long. A service may ask for a longer pause, but only in
/// whole seconds, and no vote can wait that long.
const PAUSE: Duration = Duration::from_millis(50);

/// Calls `ask` until its result is final, or until there is no time for another call. Then the last failure counts.
pub(super) fn repeated<T>(
    until: Instant,
    mut ask: impl FnMut() -> Result<T, StoreError>,
) -> Result<T, StoreError> {
    let mut pause = PAUSE;
    let mut first_problem = None;
    loop {
        let problem = match ask() {
            Err(StoreError::Interrupted(problem)) => problem,
            result => {
                if let (Ok(_), Some(problem)) = (&result, first_problem) {
                    tracing::warn!("the key store answered only after a repeat: {problem}");
                }
                return result;
            }
        };
        let wait = spread(pause);
        if Instant::now() + wait >= until {
            return Err(StoreError::Unavailable(problem));
        }
        first_problem.get_or_insert(problem);
        sleep(wait);
        pause *= 2;
    }
}

/// A random time between half and all of a pause. So requests that failed together are not repeated together.
pub(super) fn spread(pause: Duration) -> Duration {
    let mut random = [0];
    // Without random bytes, this is the whole pause.
    let part = getrandom::fill(&mut random).map_or(255, |()| random[0]);
    pause / 2 + pause.mul_f64(f64::from(part) / 510.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_grow_and_the_last_failure_counts() {
        let mut count = 0;
        let failed = repeated(Instant::now() + 7 * PAUSE, || -> Result<(), StoreError> {
            count += 1;
            Err(StoreError::Interrupted(count.to_string()))
        });
        // The first four pauses take at least 7.5 times `PAUSE`.
        assert!(count <= 4, "{count}");
        assert_eq!(failed, Err(StoreError::Unavailable(count.to_string())));
    }
}
