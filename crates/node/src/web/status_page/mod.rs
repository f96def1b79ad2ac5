//! Data for the status page at `/`: the recent history (`history`), the state of each key (`keys`, `groups`,
//! `strip`), and the members, signers and problems (`overview`). `metrics` is for Prometheus.
//!
//! This folder contains no decisions, no HTML and no guesses. An unknown value is absent in the answer, never zero. All
//! data has a limit. No reader delays `apply` or heartbeats for longer than a look at
//! [`KEYS_AT_ONCE`](crate::sessions::KEYS_AT_ONCE) keys.
//!
//! Other nodes learn the findings of the leader from the log. They fetch nothing, because then the page would show
//! less when it is needed most.

mod groups;
mod history;
mod key_counts;
mod keys;
mod metrics;
mod overview;
mod strip;

pub(crate) use keys::{Filter, key_page};
pub(crate) use metrics::Scraped;
pub(crate) use overview::overview;

use crate::common::audit_wire::Item;
use crate::common::wall_clock::unix_ms;
use crate::consensus::cluster::Cluster;
use crate::consensus::raft::PeerAsker;
use crate::consensus::trail::{newest_events, uptimes};
use history::History;
use interlock_core::{Action, Command, KeyId};
use interlock_health::uptime::Counts;
use interlock_host::Mutex;
use interlock_store::AuditReader;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::broadcast::error::RecvError;

/// Number of audit records that are read for the time before this process started.
const OLD_RECORDS: usize = 2_000;
const OLD_EVENTS: usize = 500;
/// The uptimes are counted again at least this often. Below that, it takes a hundredth of the time.
const UPTIMES_AGAIN: Duration = Duration::from_secs(60);
/// Pause before a known region is requested again. A missing region is requested at every look.
const REGIONS_AGAIN: Duration = Duration::from_secs(60);
/// Pause between two looks for missing regions.
const REGIONS_LOOK: Duration = Duration::from_secs(5);

/// Of 24 hours, and of 30 days.
type Uptimes = BTreeMap<KeyId, [Counts; 2]>;

/// The data that the status page keeps between requests.
#[derive(Debug, Default)]
pub(crate) struct StatusPage {
    history: Mutex<History>,
    /// The regions of the other nodes, and when they reported them. A node that has not reported lately is absent.
    regions: Mutex<BTreeMap<u64, (String, Instant)>>,
    /// Only one request at a time looks at all keys.
    scans: tokio::sync::Mutex<keys::Scans>,
    /// With the time until which they are shown.
    uptimes: tokio::sync::Mutex<Option<(Instant, Arc<Uptimes>)>>,
}

/// Collects the applied commands while the node runs.
pub(crate) async fn follow(
    status_page: Arc<StatusPage>,
    cluster: Arc<Cluster>,
    reader: AuditReader,
) -> String {
    // The order matters: entries that are applied after the audit trail is read arrive through the channel.
    let mut applied = cluster.state.subscribe();
    let history = read_history(&cluster, reader.clone()).await;
    *status_page.history.lock() = history;
    let mut chain = None;
    loop {
        let entry = match applied.recv().await {
            Ok(entry) => entry,
            // The chain of the next entry will show it.
            Err(RecvError::Lagged(_)) => continue,
            Err(RecvError::Closed) => return "no more events from the state".to_owned(),
        };
        let known = chain.replace(entry.chain.last().copied().unwrap_or(entry.chain_before));
        if known != Some(entry.chain_before) && entry.batch.stamp().is_some() {
            let history = read_history(&cluster, reader.clone()).await;
            *status_page.history.lock() = history;
        } else if known.is_some_and(|known| known != entry.chain_before) {
            status_page.history.lock().lost_some();
        }

        let mut history = status_page.history.lock();
        for item in Item::of_entry(&entry, entry.unix_ms()) {
            history.take(&item, || name_of(&cluster, item.command));
        }
    }
}

/// Only the audit trail has approvals, and only the event trail has what this node missed. If they cannot be read, the
/// history starts with the next entry, and the page shows that.
async fn read_history(cluster: &Cluster, reader: AuditReader) -> History {
    let outline = cluster.state.read(|applied| Some(applied.state.trail()?.outline.clone()));
    let pages = cluster.state.event_pages();
    let read = interlock_host::try_blocking(move || {
        let events =
            outline.map(|it| newest_events(&pages, &it, OLD_EVENTS, |it| Item::of_event(it).is_some()).0);
        reader.tail(OLD_RECORDS).map(|records| (records, events.unwrap_or_default()))
    });
    let (records, events) = read.await.unwrap_or_else(|error| {
        tracing::warn!(%error, "status page: cannot read the audit trail");
        Default::default()
    });

    let events = events.iter().filter_map(Item::of_event).map(|item| (item.at, (item, false)));
    let items: BTreeMap<_, _> =
        events.chain(records.iter().map(|it| (it.at, (Item::of_record(it), true)))).collect();
    let mut history = History::default();
    for (item, has_approvals) in items.values() {
        history.take(item, || name_of(cluster, item.command));
        if !has_approvals {
            history.forget_approvals();
        }
    }
    history
}

impl StatusPage {
    async fn uptimes(&self, cluster: &Cluster) -> Arc<Uptimes> {
        let mut known = self.uptimes.lock().await;
        if let Some((_, uptimes)) = known.as_ref().filter(|(until, _)| Instant::now() < *until) {
            return Arc::clone(uptimes);
        }
        let Some(view) = cluster.state.read(|applied| applied.state.trail_view()) else {
            return Arc::default();
        };
        let (pages, began) = (cluster.state.event_pages(), Instant::now());
        let counted = interlock_host::blocking(move || uptimes(&pages, &view, unix_ms().unwrap_or(0)));
        let counted = Arc::new(counted.await.unwrap_or_default());
        *known = Some((began + (began.elapsed() * 100).min(UPTIMES_AGAIN), Arc::clone(&counted)));
        counted
    }
}

/// The present name of the key. If the cluster does not have the key: its ID.
fn name_of(cluster: &Cluster, command: &Command) -> String {
    if let Action::AddKey(add) = &command.action {
        return add.name.to_string();
    }
    if command.key == KeyId::of_cluster(cluster.local.cluster) {
        return "all keys".to_owned();
    }
    let known = |applied: &interlock_store::Applied| Some(applied.state.key(command.key)?.name.to_string());
    cluster.state.read(known).unwrap_or_else(|| command.key.to_string())
}

/// Asks the other members for their regions while the node runs. It never returns. The type of its result is that of
/// other tasks, which say why they ended.
pub(crate) async fn ask_regions(
    status_page: Arc<StatusPage>,
    cluster: Arc<Cluster>,
    asker: PeerAsker,
) -> String {
    loop {
        let members = cluster.membership();
        for (&node_id, node) in members.nodes().filter(|(id, _)| **id != cluster.local.node_id) {
            if status_page.regions.lock().get(&node_id).is_some_and(|(_, at)| at.elapsed() < REGIONS_AGAIN) {
                continue;
            }
            let answer = asker.region(node_id, node).await.map(|answer| answer.region);
            let mut regions = status_page.regions.lock();
            match answer {
                Ok(region) => drop(regions.insert(node_id, (region, Instant::now()))),
                // An old answer may be wrong by now.
                Err(_) => drop(regions.remove(&node_id)),
            }
        }
        tokio::time::sleep(REGIONS_LOOK).await;
    }
}
