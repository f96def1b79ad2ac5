//! Answers the trials of the leader: measures the disk and the key store of one key. A trial signs no vote.

use super::pace::{Pace, Wait};
use super::{KeyBoard, Reporter};
use interlock_client::Trial;
use interlock_core::{Epoch, KeyId};
use interlock_health::times::TRIAL_PART_MAX;
use interlock_host::{Mutex, Stopwatch};
use interlock_proto::{short_millis, v1};
use std::fmt;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, timeout};

type Measuring<T> = Pin<Box<dyn Future<Output = T> + Send>>;

/// Returns the time of one signature. `None`: it failed.
type StoreTimer = Box<dyn Fn() -> Measuring<Option<Duration>> + Send + Sync>;

/// What is measured for one key.
#[derive(Default)]
pub(super) struct Timings {
    pace: Mutex<Pace>,
    /// Empty for a key in memory, or in a program.
    pub(super) store: Mutex<Option<StoreTimer>>,
}

impl fmt::Debug for Timings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Timings").finish_non_exhaustive()
    }
}

impl Timings {
    async fn signature_time(&self) -> Duration {
        let Some(timing) = self.store.lock().as_ref().map(|timer| timer()) else { return Duration::ZERO };
        timeout(TRIAL_PART_MAX, timing).await.ok().flatten().unwrap_or(TRIAL_PART_MAX)
    }
}

impl KeyBoard {
    pub(crate) fn begin_wait(&self, wait: Wait) {
        self.timings.pace.lock().begin(wait);
    }

    /// Records an answered request, and reports whether the key is late.
    pub(crate) fn record_wait(&self, wait: Wait, is_own: bool) {
        let mut pace = self.timings.pace.lock();
        if is_own {
            pace.record_own(wait);
        } else {
            pace.record(wait);
        }
        let is_late = pace.late_wait(wait.epoch, wait.ended).is_some() || pace.stalls.need_trial();
        self.reporter.set_late(self.key, is_late);
    }

    pub(crate) fn record_sync(&self, took: Duration) {
        self.timings.pace.lock().own.sync += took;
    }

    pub(crate) fn record_signature(&self, took: Duration) {
        self.timings.pace.lock().own.signature += took;
    }

    /// Lets trials measure the key store.
    pub fn time_store_with(&self, timer: StoreTimer) {
        *self.timings.store.lock() = Some(timer);
    }

    pub(crate) fn trial(&self, disk: Arc<Stopwatch>) -> Box<dyn Trial> {
        Box::new(KeyTrial {
            key: self.key,
            reporter: self.reporter.clone(),
            timings: Arc::clone(&self.timings),
            disk,
        })
    }
}

#[derive(Debug, Clone)]
struct KeyTrial {
    key: KeyId,
    reporter: Reporter,
    timings: Arc<Timings>,
    disk: Arc<Stopwatch>,
}

impl Trial for KeyTrial {
    fn run(&self, trial: &v1::Trial) -> Measuring<v1::TrialResult> {
        Box::pin(self.clone().measure(trial.number, Epoch(trial.epoch)))
    }
}

impl KeyTrial {
    async fn measure(self, number: u64, epoch: Epoch) -> v1::TrialResult {
        let began = Instant::now();
        let (sync, signature) =
            tokio::join!(self.disk.measure(TRIAL_PART_MAX), self.timings.signature_time());

        let mut pace = self.timings.pace.lock();
        let late_wait = pace.late_wait(epoch, Instant::now());
        // A former holder may get no further request that would end its report.
        self.reporter.set_late(self.key, late_wait.is_some());
        v1::TrialResult {
            number,
            took_ms: short_millis(began.elapsed()),
            sync_ms: short_millis(sync),
            signature_ms: short_millis(signature),
            block_ms: pace.block_time.map(short_millis),
            late_wait_ms: late_wait.map(short_millis),
            longest_wait_ms: short_millis(pace.longest_wait(Instant::now())),
            on_time_since: pace.on_time_since(epoch),
            stalls: pace.stalls.report(Instant::now()),
        }
    }
}
