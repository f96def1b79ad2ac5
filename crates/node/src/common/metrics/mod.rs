//! Counters and histograms of this node. Requests update them without a lock.
//!
//! `status_page/metrics.rs` formats them for Prometheus. Only health may depend on them.

mod admission;
mod appends;
mod proposals;
mod receivers;
mod undelivered;

pub(crate) use admission::AdmissionCounts;
pub(crate) use appends::{Appends, AppendsByPeer};
pub(crate) use proposals::{Ending, ProposalMetrics};
pub(crate) use undelivered::UndeliveredAlarms;

use interlock_host::Mutex;
use interlock_store::{Timing, TypeConfig};
use interlock_telemetry::metrics::{Counter, Histogram};
use openraft::metrics::RaftServerMetrics;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::watch;

#[derive(Debug, Default)]
pub(crate) struct Metrics {
    pub(crate) proposals: Arc<ProposalMetrics>,
    /// Time for an fsync of the log.
    pub(crate) sync: Histogram,
    /// Time to apply entries to the state.
    pub(crate) apply: Histogram,
    pub(crate) appends: AppendsByPeer,
    pub(crate) leader_changes: Counter,
    pub(crate) webhook: Arc<WebhookMetrics>,
    round_trips: Mutex<BTreeMap<u64, RoundTrips>>,
}

/// Results of posts to the webhook.
#[derive(Debug, Default)]
pub(crate) struct WebhookMetrics {
    pub(crate) delivered: Counter,
    pub(crate) given_up: Counter,
    pub(crate) dropped: Counter,
    pub(crate) alarms: UndeliveredAlarms,
    pub(crate) receivers: receivers::ReceiverStates,
}

/// Answered requests to one peer.
#[derive(Debug, Clone)]
pub(crate) struct RoundTrips {
    pub(crate) took: Arc<Histogram>,
    /// Time of the newest answer, and how long it took.
    last: (Instant, Duration),
    /// Why the disk probe of the peer failed, according to that answer.
    disk_error: Option<String>,
}

impl Metrics {
    /// Records a round trip to a peer that has just ended.
    pub(crate) fn round_trip(&self, peer: u64, took: Duration, disk_error: Option<String>) {
        let last = (Instant::now(), took);
        let mut trips = self.round_trips.lock();
        let trips =
            trips.entry(peer).or_insert_with(|| RoundTrips { took: Arc::default(), last, disk_error: None });
        trips.took.observe(took);
        trips.last = last;
        trips.disk_error = disk_error;
    }

    pub(crate) fn disk_error_of(&self, peer: u64) -> Option<String> {
        self.round_trips.lock().get(&peer)?.disk_error.clone()
    }

    /// Time of the peer's last answer, and how long it took. `None`: it has never answered.
    pub(crate) fn answered(&self, peer: u64) -> Option<(Instant, Duration)> {
        self.round_trips.lock().get(&peer).map(|trips| trips.last)
    }

    pub(crate) fn round_trips(&self) -> BTreeMap<u64, RoundTrips> {
        self.round_trips.lock().clone()
    }
}

impl Timing for Metrics {
    fn synced(&self, took: Duration) {
        self.sync.observe(took);
    }

    fn applied(&self, took: Duration) {
        self.apply.observe(took);
    }
}

/// Counts changes of the leader while Raft runs.
pub(crate) async fn follow_leader(
    metrics: Arc<Metrics>,
    mut consensus: watch::Receiver<RaftServerMetrics<TypeConfig>>,
) -> String {
    let mut last = None;
    loop {
        let leader = consensus.borrow().current_leader;
        if leader.is_some() && leader != last {
            metrics.leader_changes.add_one();
            last = leader;
        }
        if consensus.changed().await.is_err() {
            return "consensus stopped".to_owned();
        }
    }
}
