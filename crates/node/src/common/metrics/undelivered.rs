//! Alarms that did not reach the webhook. Operators learn of them from the metrics and the status page.

use interlock_host::Mutex;
use std::collections::VecDeque;
use std::time::{Duration, Instant};

/// How long a lost alarm is counted.
const REMEMBERED: Duration = Duration::from_secs(60 * 60);
/// Number of lost alarms that are counted.
const LOST_MAX: usize = 1_000;

#[derive(Debug, Default)]
struct Inner {
    waiting: usize,
    lost: VecDeque<Instant>,
    why: String,
}

#[derive(Debug, Default)]
pub(crate) struct UndeliveredAlarms(Mutex<Inner>);

impl UndeliveredAlarms {
    /// Changes how many alarms of one receiver failed and wait for another attempt. `why`: the newest failure.
    pub(crate) fn wait(&self, before: usize, waiting: usize, why: Option<&str>) {
        let mut inner = self.0.lock();
        inner.waiting = inner.waiting.saturating_sub(before) + waiting;
        if let Some(why) = why {
            why.clone_into(&mut inner.why);
        }
    }

    /// An alarm will not be delivered any more.
    pub(crate) fn lose(&self, why: &str, now: Instant) {
        let mut inner = self.0.lock();
        if inner.lost.len() == LOST_MAX {
            inner.lost.pop_front();
        }
        inner.lost.push_back(now);
        why.clone_into(&mut inner.why);
    }

    /// The number of alarms that failed and wait, or were lost in the last hour, with the newest reason.
    pub(crate) fn read(&self, now: Instant) -> (usize, String) {
        let mut inner = self.0.lock();
        inner.lost.retain(|at| now.saturating_duration_since(*at) < REMEMBERED);
        (inner.waiting + inner.lost.len(), inner.why.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lost_alarm_counts_for_an_hour_and_a_late_one_until_it_arrives() {
        let (alarms, start) = (UndeliveredAlarms::default(), Instant::now());
        assert_eq!(alarms.read(start).0, 0);
        alarms.wait(0, 2, Some("it answered 429"));
        alarms.lose("it answered 404", start);
        assert_eq!(alarms.read(start), (3, "it answered 404".to_owned()));
        alarms.wait(2, 0, None);
        assert_eq!(alarms.read(start + REMEMBERED - Duration::from_secs(1)).0, 1);
        assert_eq!(alarms.read(start + REMEMBERED).0, 0);
    }
}
