//! Lets other tasks start a regular probe early, and learn how long it took.

use std::time::Duration;
use tokio::sync::{Notify, watch};
use tokio::time::timeout;

/// Callers share the probe that is running. So many of them add no load, and a hung disk blocks only one thread.
#[derive(Debug, Default)]
pub struct Stopwatch {
    wanted: Notify,
    took: watch::Sender<Duration>,
}

impl Stopwatch {
    /// The duration of the next probe that ends, but at most `limit`.
    pub async fn measure(&self, limit: Duration) -> Duration {
        let mut took = self.took.subscribe();
        self.wanted.notify_one();
        match timeout(limit, took.changed()).await {
            Ok(_) => limit.min(*took.borrow()),
            Err(_) => limit,
        }
    }

    /// For the task that probes: waits until a measurement is wanted.
    pub async fn wanted(&self) {
        self.wanted.notified().await;
    }

    /// A probe that is not recorded counts as one that has not ended.
    pub fn record(&self, took: Duration) {
        self.took.send_replace(took);
    }
}
