//! Sessions: a permanent stream to each guard node.
//!
//! A session reports the health of this process to the node, and receives leases and progress. It decides nothing: its
//! view only helps to choose when to ask, and which node. Invariant: a node of another cluster is never used.

use crate::channels::status_text;
use crate::guard_sessions::GuardSessions;
use crate::heartbeats::Heartbeats;
use crate::key_health::KeyHealth;
use crate::leader::LeaderClient;
use crate::shared_keys::{SentKeys, SharedKeyView, SharedKeys};
use crate::view::{DrainOrder, KeyView, Merged};
use futures::future::BoxFuture;
use interlock_core::{ClusterId, Epoch, Incarnation, KeyId};
use interlock_health::{REPORT_KEYS_MAX, SignerReport};
use interlock_proto::ConversionError;
use interlock_proto::v1::guard_client::GuardClient as Rpc;
use interlock_proto::v1::{self, session_event, session_request};
use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, MissedTickBehavior, timeout};
use tokio_stream::wrappers::ReceiverStream;
use tonic::Streaming;

/// First pause before a lost session is opened again. It doubles up to [`REDIAL_MAX`].
const REDIAL_MIN: Duration = Duration::from_millis(50);
/// Longest pause before a lost session is opened again.
const REDIAL_MAX: Duration = Duration::from_millis(1_000);
/// Heartbeats that may wait to be sent. If they cannot be sent, the session is stalled.
const OUTBOX_MESSAGES: usize = 16;
/// A heartbeat asks for an acknowledgement if the last one is this old, or a quarter of the stall timeout.
const ACK_EVERY: Duration = Duration::from_millis(500);
/// An idle session asks for an acknowledgement within this time, or within half of the stall timeout. After a second,
/// the channel would send a probe of its own.
const IDLE_MAX: Duration = Duration::from_millis(950);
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
    tasks: JoinSet<()>,
}

#[derive(Debug)]
struct Shared {
    leader: LeaderClient,
    identity: SessionIdentity,
    settings: SessionSettings,
    /// All sessions count their intervals from here, so that their heartbeats wake this process only once.
    started_at: Instant,
    /// Those of `identity`, and those that were added later.
    keys: watch::Sender<BTreeMap<KeyId, KeyNews>>,
    shared_keys: SharedKeys,
    open: GuardSessions,
    report: watch::Sender<SignerReport>,
}

/// What guard nodes have sent about one key.
#[derive(Debug, Default)]
struct KeyNews {
    view: watch::Sender<Option<KeyView>>,
    drain: watch::Sender<Option<DrainOrder>>,
    trial: OnceLock<Box<dyn Trial>>,
}

/// Measures how long the parts of a vote take at this signer.
#[doc(hidden)]
pub trait Trial: std::fmt::Debug + Send + Sync {
    fn run(&self, trial: &v1::Trial) -> BoxFuture<'static, v1::TrialResult>;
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
    #[error("the keys have changed, and the release of this node needs a new session for that")]
    KeysChanged,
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
        Self::start_with(leader, identity, settings, health, report, SharedKeys::default())
    }

    /// Like [`Self::start_reporting`], for a process whose keys are all in `shared_keys`. They are healthy unless
    /// `report` says that the disk has failed.
    #[doc(hidden)]
    pub fn start_shared(
        leader: LeaderClient,
        identity: SessionIdentity,
        settings: SessionSettings,
        shared_keys: SharedKeys,
        report: watch::Sender<SignerReport>,
    ) -> Self {
        let (no_health, health) = watch::channel(Vec::new());
        let mut sessions = Self::start_with(leader, identity, settings, health, report, shared_keys);
        // Without a sender of health, the sessions would end.
        sessions.tasks.spawn(async move { no_health.closed().await });
        sessions
    }

    fn start_with(
        leader: LeaderClient,
        identity: SessionIdentity,
        settings: SessionSettings,
        health: watch::Receiver<Vec<KeyHealth>>,
        report: watch::Sender<SignerReport>,
        shared_keys: SharedKeys,
    ) -> Self {
        let keys = watch::Sender::new(identity.keys.iter().map(|key| (*key, KeyNews::default())).collect());
        let open = GuardSessions::default();
        let started_at = Instant::now();
        let shared =
            Arc::new(Shared { leader, identity, settings, started_at, keys, shared_keys, open, report });
        Self { tasks: JoinSet::from_iter([keep_sessions(Arc::clone(&shared), health)]), shared }
    }

    /// Adds a key, whose health must come last in the list. Each guard node has a session all the time.
    pub fn add_key(&self, key: KeyId) {
        self.shared.keys.send_modify(|keys| {
            keys.entry(key).or_default();
        });
    }

    /// Lets `trial` answer the leader's trials of a key.
    #[doc(hidden)]
    pub fn take_trials(&self, key: KeyId, trial: Box<dyn Trial>) {
        if let Some(news) = self.shared.keys.borrow().get(&key) {
            news.trial.get_or_init(|| trial);
        }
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
        let heartbeats = Heartbeats::new(health.clone(), shared.report.subscribe());
        let mut session = Session {
            shared: &shared,
            node_id,
            heartbeats,
            sent_keys: SentKeys::new(shared.shared_keys.clone()),
            trials: JoinSet::new(),
            welcomed: false,
            last_ack: None,
            asked_at: Instant::now(),
        };
        let began = Instant::now();
        let Err(end) = session.run(older.take()).await;
        shared.open.set(node_id, false);
        was_logged &= !session.welcomed;
        match &end {
            SessionEnd::ShuttingDown => return,
            SessionEnd::WrongCluster { .. } | SessionEnd::WrongNode { .. } | SessionEnd::Refused(_) => {
                shared.leader.channels().set_barred(node_id, true);
                if !was_logged {
                    tracing::error!(node = node_id, "guard node not used: {end}");
                }
            }
            SessionEnd::Displaced(_) => {
                tracing::error!(node = node_id, "session with guard node ended: {end}");
            }
            SessionEnd::KeysChanged => tracing::info!(node = node_id, "session with guard node ended: {end}"),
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
    heartbeats: Heartbeats,
    sent_keys: SentKeys,
    trials: JoinSet<v1::TrialResult>,
    /// Whether the node has accepted this session.
    welcomed: bool,
    /// `None`: no heartbeat was acknowledged yet.
    last_ack: Option<Instant>,
    /// When a heartbeat last asked for an acknowledgement.
    asked_at: Instant,
}

impl Session<'_> {
    async fn run(&mut self, older: Option<JoinSet<()>>) -> Result<Infallible, SessionEnd> {
        let patience = self.shared.settings.stall_timeout;
        let stalled = |_| SessionEnd::Stalled { silent_ms: patience.as_millis() };
        let (outbox, outgoing) = mpsc::channel(OUTBOX_MESSAGES);
        outbox.try_send(self.hello()).map_err(|_| SessionEnd::ShuttingDown)?;
        let channel = self.shared.leader.channels().channel(self.node_id).ok_or(SessionEnd::ShuttingDown)?;
        let mut rpc = Rpc::new(channel);
        let opened = timeout(patience, rpc.session(ReceiverStream::new(outgoing))).await.map_err(stalled)?;
        let mut events = opened.map_err(|status| ended_by(&status))?.into_inner();
        timeout(patience, self.welcome(&mut events)).await.map_err(stalled)??;
        drop(older);
        self.exchange(&outbox, &mut events).await
    }

    fn hello(&mut self) -> v1::SessionRequest {
        let identity = &self.shared.identity;
        let shared_keys = self.sent_keys.hello();
        let hello = v1::Hello {
            cluster_id: identity.cluster.0.to_vec(),
            incarnation: identity.incarnation.0.to_vec(),
            key_ids: self.shared.keys.borrow().keys().chain(&shared_keys).map(|key| key.0.to_vec()).collect(),
            region: identity.region.clone(),
        };
        v1::SessionRequest { kind: Some(session_request::Kind::Hello(hello)) }
    }

    fn ack_every(&self) -> Duration {
        ACK_EVERY.min(self.shared.settings.stall_timeout / 4)
    }

    fn hears_leader(&self) -> bool {
        self.shared.open.leader_silent_for().is_some_and(|silent| silent < self.ack_every() * 2)
    }

    fn disk_works(&self) -> bool {
        !self.shared.report.borrow().disk_failed
    }

    /// Whether a regular heartbeat can be left out. A session idles only while its node and a leader answer.
    fn can_skip(&self) -> bool {
        let SessionSettings { heartbeat_interval, stall_timeout } = self.shared.settings;
        if self.sent_keys.has_news(self.disk_works()) {
            return false;
        }
        if self.heartbeats.can_wait(heartbeat_interval) {
            return true;
        }

        let is_answered = self.last_ack.is_some_and(|at| at.elapsed() < stall_timeout * 3 / 4);
        let must_ask = self.asked_at.elapsed() + heartbeat_interval >= IDLE_MAX.min(stall_timeout / 2);
        is_answered && !must_ask && self.hears_leader() && self.heartbeats.can_idle(heartbeat_interval)
    }

    fn send_heartbeat(&mut self, outbox: &mpsc::Sender<v1::SessionRequest>) -> Result<(), SessionEnd> {
        let slot = match outbox.try_reserve() {
            Ok(slot) => slot,
            // The outbox is full: skip this heartbeat. If it stays full, acknowledgements stop, which ends the session.
            Err(mpsc::error::TrySendError::Full(())) => return Ok(()),
            Err(mpsc::error::TrySendError::Closed(())) => return Err(SessionEnd::Closed),
        };
        let mut heartbeat = v1::Heartbeat {
            certificate_expires_at: self.shared.leader.channels().certificate_expires_at(),
            needs_no_ack: self.last_ack.is_some_and(|at| at.elapsed() < self.ack_every()),
            hears_leader: self.hears_leader(),
            ..self.heartbeats.next()
        };
        let disk_works = self.disk_works();
        self.sent_keys.add_to(&mut heartbeat, disk_works);
        if !heartbeat.needs_no_ack {
            self.asked_at = Instant::now();
        }
        slot.send(v1::SessionRequest { kind: Some(session_request::Kind::Heartbeat(heartbeat)) });
        Ok(())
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
        self.sent_keys.node_takes_changes = welcome.takes_key_changes;
        tracing::info!(node = self.node_id, "session with guard node started");
        Ok(())
    }

    async fn exchange(
        &mut self,
        outbox: &mpsc::Sender<v1::SessionRequest>,
        events: &mut Streaming<v1::SessionEvent>,
    ) -> Result<Infallible, SessionEnd> {
        let SessionSettings { heartbeat_interval, stall_timeout } = self.shared.settings;
        let mut ticks = tokio::time::interval_at(self.shared.started_at, heartbeat_interval);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
        let began = Instant::now();
        let mut earliest = began;
        let mut must_look = false;
        loop {
            let is_watching = !must_look && !self.heartbeats.is_resting();
            let is_due = tokio::select! {
                event = next(events) => {
                    event.and_then(|event| self.receive(event))?;
                    false
                }
                Some(Ok(result)) = self.trials.join_next() => {
                    let further = std::iter::from_fn(|| self.trials.try_join_next()?.ok());
                    self.heartbeats.trials.extend([result].into_iter().chain(further));
                    true
                }
                _ = ticks.tick() => !self.can_skip(),
                changed = self.heartbeats.changes.changed(), if is_watching => {
                    changed.map_err(|_| SessionEnd::ShuttingDown)?;
                    must_look = true;
                    false
                }
                () = tokio::time::sleep_until(earliest), if must_look => {
                    must_look = false;
                    earliest = Instant::now() + self.heartbeats.spacing();
                    self.heartbeats.has_urgent_news()
                }
            };
            if is_due {
                let silent = self.last_ack.unwrap_or(began).elapsed();
                if silent > stall_timeout {
                    return Err(SessionEnd::Stalled { silent_ms: silent.as_millis() });
                }
                // A new session sends all keys again. So the changes of one second share it.
                if began.elapsed() > REDIAL_MAX && self.sent_keys.needs_new_session() {
                    return Err(SessionEnd::KeysChanged);
                }
                self.send_heartbeat(outbox)?;
            }
        }
    }

    fn receive(&mut self, event: Option<session_event::Kind>) -> Result<(), SessionEnd> {
        match event {
            Some(session_event::Kind::HeartbeatAck(ack)) => {
                self.last_ack = Some(Instant::now());
                self.heartbeats.record_ack(&ack);
                // Only the leader's own message counts, because followers may repeat an old state.
                if self.shared.open.record_claim(self.node_id, ack.leader == Some(self.node_id)) {
                    self.shared.leader.remember(self.node_id);
                    self.shared.open.record_leader(Instant::now());
                }
            }
            Some(session_event::Kind::KeyUpdate(update)) => self.update(&update)?,
            Some(session_event::Kind::Drain(drain)) => self.drain(&drain)?,
            Some(session_event::Kind::Trial(trial)) => self.start_trial(&trial)?,
            // An event of a newer server, which this release cannot use.
            Some(session_event::Kind::Welcome(_)) | None => {}
        }
        Ok(())
    }

    fn start_trial(&mut self, asked: &v1::Trial) -> Result<(), SessionEnd> {
        let key = interlock_proto::key_id(&asked.key_id)?;
        let keys = self.shared.keys.borrow();
        if let Some(trial) = keys.get(&key).and_then(|news| news.trial.get())
            && self.trials.len() + self.heartbeats.trials.len() < REPORT_KEYS_MAX
        {
            self.trials.spawn(trial.run(asked));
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
        let Some(news) = keys.get(&key) else {
            let view = SharedKeyView { is_active: update.active, log_index: update.log_index };
            self.shared.shared_keys.record(key, view, update.stays_stopped);
            return Ok(());
        };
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
