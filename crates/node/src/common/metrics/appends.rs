//! Counts the messages with log entries to other nodes, and measures the time until the entries are on their disks.
//!
//! The design promises one round trip for each approval. These metrics show whether that is true.

use interlock_host::Mutex;
use interlock_telemetry::metrics::{Counter, Histogram};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Append requests to one peer.
#[derive(Debug, Default)]
pub(crate) struct Appends {
    pub(crate) with_entries: Counter,
    /// Requests without entries: they announce a commit, or are heartbeats.
    pub(crate) without_entries: Counter,
    /// Time from a request with entries to its answer.
    pub(crate) answered: Histogram,
}

#[derive(Debug, Default)]
pub(crate) struct AppendsByPeer(Mutex<BTreeMap<u64, Arc<Appends>>>);

impl AppendsByPeer {
    /// The counters of one peer. Its sender keeps them.
    pub(crate) fn of(&self, peer: u64) -> Arc<Appends> {
        let mut all = self.0.lock();
        Arc::clone(all.entry(peer).or_default())
    }

    pub(crate) fn read(&self) -> Vec<(u64, Arc<Appends>)> {
        let all = self.0.lock();
        all.iter().map(|(peer, appends)| (*peer, Arc::clone(appends))).collect()
    }
}
