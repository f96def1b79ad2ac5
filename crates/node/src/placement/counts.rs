//! Counts automatic failovers and their durations, for metrics. The counters are only in memory.

use crate::placement::Cause;
use interlock_host::Mutex;
use interlock_telemetry::metrics::Histogram;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// Automatic failovers by cause. Each node counts only those that it decided as the leader.
#[derive(Debug, Default)]
pub(crate) struct FailoverCounts {
    durations: Mutex<BTreeMap<Cause, Arc<Histogram>>>,
}

impl FailoverCounts {
    /// `took`: from the signal to the new lease. The signal is the end of the session, the last heartbeat or the first
    /// unsigned request.
    pub(crate) fn moved(&self, cause: Cause, took: Duration) {
        self.durations.lock().entry(cause).or_default().observe(took);
    }

    /// Durations by cause, including causes that never occurred.
    pub(crate) fn durations(&self) -> BTreeMap<Cause, Arc<Histogram>> {
        let mut durations = self.durations.lock();
        for cause in Cause::COUNTED {
            durations.entry(cause).or_default();
        }
        durations.clone()
    }

    /// The counts of all causes that occurred.
    pub(crate) fn all(&self) -> BTreeMap<Cause, u64> {
        let counts = self.durations().into_iter().map(|(cause, durations)| (cause, durations.read().count));
        counts.filter(|(_, count)| *count > 0).collect()
    }
}
