//! Reports how long the store's own work takes. No decision depends on it.

use std::sync::Arc;
use std::time::Duration;

/// Receives durations, on the thread that did the work. So its methods must be fast and must not wait.
pub trait Timing: Send + Sync {
    /// One sync of the log, for all records that waited for it.
    fn synced(&self, took: Duration);
    /// One entry was applied to the state.
    fn applied(&self, took: Duration);
}

#[derive(Clone, Default, derive_more::Debug)]
#[debug("{}", if self.0.is_some() { "TimingHook(set)" } else { "TimingHook(unset)" })]
pub struct TimingHook(Option<Arc<dyn Timing>>);

impl TimingHook {
    pub fn new(listener: Arc<dyn Timing>) -> TimingHook {
        TimingHook(Some(listener))
    }

    pub(crate) fn synced(&self, took: Duration) {
        if let Some(listener) = &self.0 {
            listener.synced(took);
        }
    }

    pub(crate) fn applied(&self, took: Duration) {
        if let Some(listener) = &self.0 {
            listener.applied(took);
        }
    }
}
