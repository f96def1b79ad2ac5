//! Sessions: a permanent stream to each guard node.
//!
//! A session reports the health of this process to the node, and receives leases and progress. It decides nothing: its
//! view only helps to choose when to ask, and which node. Invariant: a node of another cluster is never used.

use crate::channels::status_text;
use crate::guard_sessions::GuardSessions;
use crate::key_health::{KeyHealth, first_token_end};
use crate::leader::LeaderClient;
use crate::view::{DrainOrder, KeyView, Merged};
use interlock_core::{ClusterId, Epoch, Incarnation, KeyId};
use interlock_health::SignerReport;
use interlock_proto::ConversionError;
use interlock_proto::v1::guard_client::GuardClient as Rpc;
use interlock_proto::v1::{self, session_event, session_request};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, MissedTickBehavior};
use tokio_stream::wrappers::ReceiverStream;
use tonic::Streaming;

/// First pause before a lost session is opened again. It doubles up to [`REDIAL_MAX`].
const REDIAL_MIN: Duration = Duration::from_millis(50);
/// Longest pause before a lost session is opened again.
const REDIAL_MAX: Duration = Duration::from_millis(1_000);
/// Heartbeats that may wait to be sent. If they cannot be sent, the session is stalled.
const OUTBOX_MESSAGES: usize = 16;
/// Heartbeats contain the keys whose health has changed. At this interval, they contain all keys. The node remembers
/// the rest, so nothing depends on the interval. Otherwise, a signer with 500 keys would send five thousand unchanged
/// values per second.
const MENTION_ALL_EVERY: Duration = Duration::from_secs(10);
/// Shortest time between two heartbeats. Changes of health are sent immediately, within this limit.
const SEND_SPACING: Duration = Duration::from_millis(10);
/// Shortest time between two reports. A report is sent whole, and changes with each refusal.
const REPORT_SPACING: Duration = Duration::from_millis(500);
/// Longest time that an order to drain is obeyed. So a wrong value cannot stop a signer.
const DRAIN_MAX: Duration = Duration::from_secs(30);

/// Intervals and timeouts of a session.
#[derive(Debug, Clone, Copy)]
pub struct SessionSettings {
    pub heartbeat_interval: Duration,
    /// After this time without an acknowledgement, a session is closed and opened again.
    pub stall_timeout: Duration,
}

#[derive(Debug, Clone)]
pub struct SessionIdentity {
    /// The cluster that this process has pinned.
    pub cluster: ClusterId,
    pub incarnation: Incarnation,
    /// The keys that this process can sign with.
    pub keys: Vec<KeyId>,
    /// The operator's name for this signer's region; empty if not set.
    pub region: String,
}

/// Running sessions. Dropping this ends them all.
#[derive(Debug)]
pub struct Sessions {
    shared: Arc<Shared>,
    _tasks: JoinSet<()>,
}

#[derive(Debug)]
struct Shared {
    leader: LeaderClient,
    identity: SessionIdentity,
    settings: SessionSettings,
    /// Those of `identity`, and those that were added later.
    keys: watch::Sender<BTreeMap<KeyId, KeyNews>>,
    open: GuardSessions,
    report: watch::Sender<SignerReport>,
}

/// What guard nodes have sent about one key.
#[derive(Debug, Default)]
struct KeyNews {
    view: watch::Sender<Option<KeyView>>,
    drain: watch::Sender<Option<DrainOrder>>,
}

#[derive(Debug, thiserror::Error)]
enum SessionEnd {
    #[error("unreachable: {0}")]
    Unreachable(String),
    #[error("no acknowledgement for {silent_ms} ms")]
    Stalled { silent_ms: u128 },
    #[error("the node closed it")]
    Closed,
    #[error("it belongs to cluster {answered}, but this signer is enrolled in cluster {pinned}")]
    WrongCluster { pinned: ClusterId, answered: ClusterId },
    #[error("it refused this signer: {0}")]
    Refused(String),
    #[error("{0}")]
    Displaced(String),
    #[error("it is node {answered}, not node {configured} as in the configuration")]
    WrongNode { configured: u64, answered: u64 },
    #[error("malformed message: {0}")]
    Malformed(#[from] ConversionError),
    #[error("its first message was not a welcome")]
    NoWelcome,
    #[error("this process is shutting down")]
    ShuttingDown,
}

impl Sessions {
    /// Keeps one session with each configured node, including nodes that are configured later. Heartbeats contain
    /// `health`.
    pub fn start(
        leader: LeaderClient,
        identity: SessionIdentity,
        settings: SessionSettings,
        health: watch::Receiver<Vec<KeyHealth>>,
    ) -> Self {
        Self::start_reporting(leader, identity, settings, health, watch::Sender::default())
    }

    /// Like [`Self::start`]. Heartbeats also contain `report`, which tells operators why a key does not sign.
    pub fn start_reporting(
        leader: LeaderClient,
        identity: SessionIdentity,
        settings: SessionSettings,
        health: watch::Receiver<Vec<KeyHealth>>,
        report: watch::Sender<SignerReport>,
    ) -> Self {
        let keys = watch::Sender::new(identity.keys.iter().map(|key| (*key, KeyNews::default())).collect());
        let open = GuardSessions::default();
        let shared = Arc::new(Shared { leader, identity, settings, keys, open, report });
        Self { _tasks: JoinSet::from_iter([keep_sessions(Arc::clone(&shared), health)]), shared }
    }

    /// Adds a key, whose health must come last in the list. Each guard node has a session all the time.
    pub fn add_key(&self, key: KeyId) {
        self.shared.keys.send_modify(|keys| {
            keys.entry(key).or_default();
        });
    }

    /// Shows with which guard nodes a session is open.
    pub fn open(&self) -> GuardSessions {
        self.shared.open.clone()
    }

    /// The known state of a key. The inner `None` means that no node has described it yet. The outer `None` means that
    /// the key was never named.
    pub fn view(&self, key: KeyId) -> Option<watch::Receiver<Option<KeyView>>> {
        self.shared.keys.borrow().get(&key).map(|news| news.view.subscribe())
    }

    /// The newest order to drain a lease of a key. The inner `None` means that there was none. The outer `None` means
    /// that the key was never named.
    pub fn drain(&self, key: KeyId) -> Option<watch::Receiver<Option<DrainOrder>>> {
        self.shared.keys.borrow().get(&key).map(|news| news.drain.subscribe())
    }
}

async fn keep_sessions(shared: Arc<Shared>, health: watch::Receiver<Vec<KeyHealth>>) {
    let channels = shared.leader.channels();
    let mut changes = channels.changes();
    let mut keys = shared.keys.subscribe();
    let mut has_new_keys = false;
    // Removing an entry ends its session.
    let mut sessions: BTreeMap<u64, JoinSet<()>> = BTreeMap::new();
    loop {
        changes.mark_unchanged();
        let node_ids: BTreeSet<u64> = channels.node_ids().collect();
        sessions.retain(|node_id, _| node_ids.contains(node_id));
        shared.open.follow(&node_ids);
        for node_id in node_ids {
            if has_new_keys || !sessions.contains_key(&node_id) {
                let session =
                    keep_session(Arc::clone(&shared), node_id, health.clone(), sessions.remove(&node_id));
                sessions.insert(node_id, JoinSet::from_iter([session]));
            }
        }
        // `shared` has both senders, so neither wait fails.
        has_new_keys = tokio::select! {
            _ = changes.changed() => false,
            _ = keys.changed() => true,
        };
    }
}

/// A session names its keys only once. So for more keys, it replaces `older`, which runs until the node has answered.
async fn keep_session(
    shared: Arc<Shared>,
    node_id: u64,
    health: watch::Receiver<Vec<KeyHealth>>,
    mut older: Option<JoinSet<()>>,
) {
    let mut pause = Duration::ZERO;
    let mut was_logged = false;
    loop {
        let mut session = Session::new(&shared, node_id, health.clone());
        session.older = older.take();
        let began = Instant::now();
        let end = session.run().await;
        session.older = None;
        shared.open.set(node_id, false);
        let channels = shared.leader.channels();
        was_logged &= !session.welcomed;
        match &end {
            SessionEnd::ShuttingDown => return,
            SessionEnd::WrongCluster { .. } | SessionEnd::WrongNode { .. } | SessionEnd::Refused(_) => {
                channels.set_barred(node_id, true);
                if !was_logged {
                    tracing::error!(node = node_id, "guard node not used: {end}");
                }
            }
            SessionEnd::Displaced(_) => {
                tracing::error!(node = node_id, "session with guard node ended: {end}");
            }
            _ if was_logged => tracing::debug!(node = node_id, "session with guard node ended: {end}"),
            _ => tracing::warn!(node = node_id, "session with guard node ended: {end}"),
        }
        was_logged = true;
        pause = redial_pause(pause, &end, session.welcomed.then(|| began.elapsed()));
        tokio::time::sleep(pause).await;
    }
}

/// The pause before the next session. `lasted` is `None` if the node did not accept the session that ended.
fn redial_pause(before: Duration, end: &SessionEnd, lasted: Option<Duration>) -> Duration {
    match (end, lasted) {
        // Without a pause, two processes that replace each other's sessions would do so continuously.
        (
            SessionEnd::Displaced(_)
            | SessionEnd::WrongCluster { .. }
            | SessionEnd::WrongNode { .. }
            | SessionEnd::Refused(_),
            _,
        ) => REDIAL_MAX,
        // A leader moves the leases of a signer that is briefly disconnected. So reconnect the first time without a
        // pause.
        (_, Some(lasted)) if lasted > REDIAL_MAX => Duration::ZERO,
        (_, Some(_)) => REDIAL_MIN,
        (_, None) => (before * 2).clamp(REDIAL_MIN, REDIAL_MAX),
    }
}

struct Session<'a> {
    shared: &'a Shared,
    node_id: u64,
    health: watch::Receiver<Vec<KeyHealth>>,
    older: Option<JoinSet<()>>,
    sequence: u64,
    /// Whether the node has accepted this session.
    welcomed: bool,
    last_ack: Instant,
    /// The health values that this node already has. Empty: none in this session.
    reported: Vec<KeyHealth>,
    all_reported_at: Instant,
    /// Earliest end of a token among all keys.
    token_expires_at: Option<i64>,
    report: watch::Receiver<SignerReport>,
    /// `None`: this session has sent no report yet.
    report_sent_at: Option<Instant>,
}

impl<'a> Session<'a> {
    fn new(shared: &'a Shared, node_id: u64, health: watch::Receiver<Vec<KeyHealth>>) -> Self {
        let now = Instant::now();
        let reported = Vec::new();
        Self {
            shared,
            node_id,
            health,
            older: None,
            sequence: 0,
            welcomed: false,
            last_ack: now,
            reported,
            all_reported_at: now,
            token_expires_at: None,
            report: shared.report.subscribe(),
            report_sent_at: None,
        }
    }

    async fn run(&mut self) -> SessionEnd {
        let settings = self.shared.settings;
        let (outbox, outgoing) = mpsc::channel(OUTBOX_MESSAGES);
        if outbox.try_send(self.hello()).is_err() {
            return SessionEnd::ShuttingDown;
        }
        let Some(channel) = self.shared.leader.channels().channel(self.node_id) else {
            return SessionEnd::ShuttingDown;
        };
        let mut rpc = Rpc::new(channel);
        let opening = rpc.session(ReceiverStream::new(outgoing));
        let mut events = match tokio::time::timeout(settings.stall_timeout, opening).await {
            Ok(Ok(response)) => response.into_inner(),
            Ok(Err(status)) => return ended_by(&status),
            Err(_) => return SessionEnd::Stalled { silent_ms: settings.stall_timeout.as_millis() },
        };
        match tokio::time::timeout(settings.stall_timeout, self.welcome(&mut events)).await {
            Ok(Ok(())) => self.exchange(&outbox, &mut events).await,
            Ok(Err(end)) => end,
            Err(_) => SessionEnd::Stalled { silent_ms: settings.stall_timeout.as_millis() },
        }
    }

    fn hello(&self) -> v1::SessionRequest {
        let identity = &self.shared.identity;
        let hello = v1::Hello {
            cluster_id: identity.cluster.0.to_vec(),
            incarnation: identity.incarnation.0.to_vec(),
            key_ids: self.shared.keys.borrow().keys().map(|key| key.0.to_vec()).collect(),
            region: identity.region.clone(),
        };
        v1::SessionRequest { kind: Some(session_request::Kind::Hello(hello)) }
    }

    fn send_heartbeat(&mut self, outbox: &mpsc::Sender<v1::SessionRequest>) -> Result<(), SessionEnd> {
        let slot = match outbox.try_reserve() {
            Ok(slot) => slot,
            // The outbox is full: skip this heartbeat. If it stays full, acknowledgements stop, which ends the session.
            Err(mpsc::error::TrySendError::Full(())) => return Ok(()),
            Err(mpsc::error::TrySendError::Closed(())) => return Err(SessionEnd::Closed),
        };
        self.sequence += 1;
        let now = Instant::now();
        let mention_all = self.reported.is_empty() || now - self.all_reported_at >= MENTION_ALL_EVERY;
        let mut keys = Vec::new();
        // Skip copies and comparisons if nothing changed: with 50,000 keys, they would take a tenth of the signer's
        // time.
        if mention_all || self.health.has_changed().unwrap_or(false) {
            let health = self.health.borrow_and_update().clone();
            let news = health
                .iter()
                .enumerate()
                .filter(|(at, key)| mention_all || self.reported.get(*at) != Some(*key));
            keys = news.map(|(at, key)| key.to_wire(self.reported.get(at))).collect();
            self.token_expires_at = first_token_end(&health);
            self.reported = health;
            if mention_all {
                self.all_reported_at = now;
            }
        }
        let certificate_expires_at = self.shared.leader.channels().certificate_expires_at();
        let heartbeat = v1::Heartbeat {
            sequence: self.sequence,
            keys,
            certificate_expires_at,
            key_store_token_expires_at: self.token_expires_at,
            report: self.new_report(now),
        };
        slot.send(v1::SessionRequest { kind: Some(session_request::Kind::Heartbeat(heartbeat)) });
        Ok(())
    }

    fn new_report(&mut self, now: Instant) -> Option<v1::SignerReport> {
        let is_due = |sent_at| now - sent_at >= REPORT_SPACING && self.report.has_changed().unwrap_or(false);
        self.report_sent_at.is_none_or(is_due).then(|| {
            self.report_sent_at = Some(now);
            let report = interlock_proto::signer_report_to_wire(&self.report.borrow_and_update());
            v1::SignerReport { version: Some(env!("CARGO_PKG_VERSION").to_owned()), ..report }
        })
    }

    async fn welcome(&mut self, events: &mut Streaming<v1::SessionEvent>) -> Result<(), SessionEnd> {
        let Some(session_event::Kind::Welcome(welcome)) = next(events).await? else {
            return Err(SessionEnd::NoWelcome);
        };
        let pinned = self.shared.identity.cluster;
        let answered = interlock_proto::cluster_id(&welcome.cluster_id)?;
        if answered != pinned {
            return Err(SessionEnd::WrongCluster { pinned, answered });
        }
        if welcome.node_id != self.node_id {
            return Err(SessionEnd::WrongNode { configured: self.node_id, answered: welcome.node_id });
        }
        self.shared.leader.channels().set_barred(self.node_id, false);
        self.shared.open.set(self.node_id, true);
        self.welcomed = true;
        self.older = None;
        self.last_ack = Instant::now();
        tracing::info!(node = self.node_id, "session with guard node started");
        Ok(())
    }

    async fn exchange(
        &mut self,
        outbox: &mpsc::Sender<v1::SessionRequest>,
        events: &mut Streaming<v1::SessionEvent>,
    ) -> SessionEnd {
        let settings = self.shared.settings;
        let mut health = self.health.clone();
        let mut ticks = tokio::time::interval(settings.heartbeat_interval);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut earliest = Instant::now();
        loop {
            // Sleep first. Otherwise, another branch could run after the change was marked as seen but before it was
            // sent.
            let changed = async {
                tokio::time::sleep_until(earliest).await;
                health.changed().await
            };
            tokio::select! {
                event = next(events) => {
                    if let Err(end) = event.and_then(|event| self.receive(event)) {
                        return end;
                    }
                    continue;
                }
                _ = ticks.tick() => {}
                changed = changed => {
                    if changed.is_err() {
                        return SessionEnd::ShuttingDown;
                    }
                }
            }
            let silent = self.last_ack.elapsed();
            if silent > settings.stall_timeout {
                return SessionEnd::Stalled { silent_ms: silent.as_millis() };
            }
            earliest = Instant::now() + SEND_SPACING;
            if let Err(end) = self.send_heartbeat(outbox) {
                return end;
            }
        }
    }

    fn receive(&mut self, event: Option<session_event::Kind>) -> Result<(), SessionEnd> {
        match event {
            Some(session_event::Kind::HeartbeatAck(ack)) => {
                self.last_ack = Instant::now();
                // Only the leader's own message counts, because followers may repeat an old state.
                if ack.leader == Some(self.node_id) {
                    self.shared.leader.remember(self.node_id);
                    self.shared.open.record_leader(self.last_ack);
                }
            }
            Some(session_event::Kind::KeyUpdate(update)) => self.update(&update)?,
            Some(session_event::Kind::Drain(drain)) => self.drain(&drain)?,
            // An event of a newer server, which this release cannot use.
            Some(session_event::Kind::Welcome(_)) | None => {}
        }
        Ok(())
    }

    fn drain(&self, drain: &v1::Drain) -> Result<(), SessionEnd> {
        let key = interlock_proto::key_id(&drain.key_id)?;
        let ends_after = Duration::from_millis(drain.ends_after_ms).min(DRAIN_MAX);
        let order = DrainOrder { epoch: Epoch(drain.epoch), until: Instant::now() + ends_after };
        if let Some(news) = self.shared.keys.borrow().get(&key) {
            news.drain.send_replace(Some(order));
        }
        Ok(())
    }

    fn update(&self, update: &v1::KeyUpdate) -> Result<(), SessionEnd> {
        let (key, update) = KeyView::from_wire(update)?;
        let keys = self.shared.keys.borrow();
        let Some(news) = keys.get(&key) else { return Ok(()) };
        news.view.send_if_modified(|current| {
            let log_index = update.log_index;
            let merged = KeyView::merge(current, update);
            if merged == Merged::Contradiction {
                tracing::error!(
                    node = self.node_id, %key, log_index,
                    "guard node reports an older lease or position at a newer log index; ignored"
                );
            }
            merged == Merged::News
        });
        Ok(())
    }
}

async fn next(events: &mut Streaming<v1::SessionEvent>) -> Result<Option<session_event::Kind>, SessionEnd> {
    match events.message().await {
        Ok(Some(event)) => Ok(event.kind),
        Ok(None) => Err(SessionEnd::Closed),
        Err(status) => Err(ended_by(&status)),
    }
}

fn ended_by(status: &tonic::Status) -> SessionEnd {
    match status.code() {
        // The node itself sends these codes, mostly because of its cluster. A transport never does.
        tonic::Code::FailedPrecondition | tonic::Code::InvalidArgument | tonic::Code::PermissionDenied => {
            SessionEnd::Refused(status.message().to_owned())
        }
        // Only a node sends this, when another session of the same process replaces this one.
        tonic::Code::AlreadyExists => SessionEnd::Displaced(status.message().to_owned()),
        _ => SessionEnd::Unreachable(status_text(status)),
    }
}

#[cfg(test)]
#[path = "session_tests.rs"]
mod tests;
