//! One session with a signer. It receives heartbeats, and sends changes of leases and progress.
//!
//! If a signer stops reading, this node stops reading its messages too, so the signer counts as unreachable until the
//! stream ends. So no buffer grows without a limit.

use crate::api::Shared;
use crate::api::outlet::{EventSender, Events, Gone};
use crate::api::signer::key_updates::KeyUpdates;
use crate::common::old_release;
use crate::common::stopping::stopped;
use crate::config::REGION_BYTES_MAX;
use crate::placement::drain::DrainRequest;
use crate::sessions::inbox::{Change, Inbox};
use crate::sessions::{Cadence, KEYS_AT_ONCE, KeyReport, LATE_MAX};
use interlock_core::{Epoch, Holder, Incarnation, KeyId, KeyRecord, SignerId};
use interlock_health::SignerReport;
use interlock_proto::{
    ConversionError, SESSION_KEYS_MAX, cluster_id, incarnation, key_id, millis, position_from_wire,
    signer_report_from_wire, v1,
};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};
use tokio::sync::{OwnedSemaphorePermit, broadcast};
use tonic::{Status, Streaming};
use tracing::{debug, error, info};

/// Longest wait for the first message.
const HELLO_TIMEOUT: Duration = Duration::from_secs(5);
/// Events that may wait for a slow reader.
const EVENTS_WAITING_MAX: usize = 256;
/// Key updates in one step. A heartbeat waits for one step, not for all keys: otherwise, a signer with 100,000 keys
/// would count as unreachable while its session starts, and would open it again and again.
const UPDATES_AT_ONCE: usize = 256;

pub(super) type SessionStream = Events<v1::SessionEvent>;

type Requests = Streaming<v1::SessionRequest>;

static NEXT_STREAM: AtomicU64 = AtomicU64::new(1);

/// Accepts a session and serves it until either side ends it.
pub(super) async fn serve(
    shared: Arc<Shared>,
    signer: SignerId,
    mut requests: Requests,
) -> Result<SessionStream, Status> {
    let first = tokio::time::timeout(HELLO_TIMEOUT, requests.message())
        .await
        .map_err(|_| Status::deadline_exceeded("a session begins with Hello"))??;
    let Some(v1::session_request::Kind::Hello(hello)) = first.and_then(|request| request.kind) else {
        return Err(Status::invalid_argument("a session begins with Hello"));
    };
    let (incarnation, keys) = parse_hello(&shared, &hello)?;
    let region = hello.region;
    let named = shared.sessions.name_keys(&signer, keys.len()).map_err(exhausted)?;
    let holder = Holder { signer, incarnation };
    let stream = NEXT_STREAM.fetch_add(1, Ordering::Relaxed);
    // Subscribe before the session is open. As soon as it is open, a drain may be requested.
    let asked = shared.drains.subscribe();
    shared.sessions.open(&holder, stream, &region, Instant::now()).map_err(exhausted)?;
    info!(%holder, keys = keys.len(), "session opened");
    let (events, out) = EventSender::new(EVENTS_WAITING_MAX);
    let key_updates =
        KeyUpdates::new(shared.state.clone(), Arc::clone(&shared.sessions), holder.clone(), keys);
    let session = Session {
        shared,
        holder,
        region,
        stream,
        overlap_since: None,
        events,
        asked,
        key_updates,
        backlog: BTreeSet::new(),
        approvals_can_wait: false,
        split_keys: BTreeSet::new(),
        hears_leader: false,
        approved: BTreeSet::new(),
        told: v1::HeartbeatAck::default(),
        unanswered: None,
        named: Some(named),
    };
    tokio::spawn(session.run(requests));
    Ok(out)
}

fn exhausted(error: impl ToString) -> Status {
    Status::resource_exhausted(error.to_string())
}

fn key_ids(wire: &[Vec<u8>]) -> Result<Vec<KeyId>, ConversionError> {
    wire.iter().map(|bytes| key_id(bytes)).collect()
}

fn check_key_count(count: usize) -> Result<(), Status> {
    if count > SESSION_KEYS_MAX {
        let text = format!("{count} keys in one session: at most {SESSION_KEYS_MAX}");
        return Err(Status::invalid_argument(text));
    }
    Ok(())
}

fn parse_hello(shared: &Shared, hello: &v1::Hello) -> Result<(Incarnation, Vec<KeyId>), Status> {
    let cluster = cluster_id(&hello.cluster_id)?;
    let incarnation = incarnation(&hello.incarnation)?;
    let keys = key_ids(&hello.key_ids)?;
    let ours = shared.local.cluster;
    if cluster != ours {
        return Err(Status::failed_precondition(format!(
            "this is cluster {ours}, but the signer expects {cluster}"
        )));
    }
    check_key_count(keys.len())?;
    if hello.region.len() > REGION_BYTES_MAX {
        let text =
            format!("a region of {} bytes: at most {REGION_BYTES_MAX} are allowed", hello.region.len());
        return Err(Status::invalid_argument(text));
    }
    Ok((incarnation, keys))
}

struct Session {
    shared: Arc<Shared>,
    holder: Holder,
    region: String,
    stream: u64,
    /// Since when another stream of the same process is also in use.
    overlap_since: Option<Instant>,
    events: EventSender<v1::SessionEvent>,
    asked: broadcast::Receiver<Arc<DrainRequest>>,
    key_updates: KeyUpdates,
    /// Keys whose update is still to be sent.
    backlog: BTreeSet<KeyId>,
    approvals_can_wait: bool,
    /// Their approvals never wait, because the signer gives its share only after them.
    split_keys: BTreeSet<KeyId>,
    hears_leader: bool,
    /// Keys with progress that waits for an acknowledgement.
    approved: BTreeSet<KeyId>,
    /// The last acknowledgement.
    told: v1::HeartbeatAck,
    /// The number of the newest heartbeat, once the signer may pause, or has sent one that needs no acknowledgement.
    unanswered: Option<u64>,
    /// Reserves room for its keys among those of its signer.
    named: Option<OwnedSemaphorePermit>,
}

impl Session {
    async fn run(mut self, mut requests: Requests) {
        let reason = match self.serve(&mut requests).await {
            Ok(()) => "ended by the signer".to_owned(),
            Err(reason) => reason,
        };
        // An old stream may end long after its process has opened another one.
        if self.shared.sessions.closed(&self.holder, self.stream, Instant::now()) {
            self.shared.drains.closed(&self.holder);
        }
        info!(holder = %self.holder, reason, "session closed");
    }

    async fn serve(&mut self, requests: &mut Requests) -> Result<(), String> {
        let local = self.shared.local;
        let welcome = v1::Welcome {
            cluster_id: local.cluster.0.to_vec(),
            node_id: local.node_id,
            takes_key_changes: true,
        };
        self.send(v1::session_event::Kind::Welcome(welcome)).await?;
        let inbox = self.key_updates.open_inbox();
        self.update(&self.key_updates.keys()).await?;
        let mut stopped = std::pin::pin!(stopped(self.shared.stopping.clone()));
        let mut trials = self.shared.sessions.trials.subscribe();
        let mut consensus = self.shared.roles.clone();
        loop {
            tokio::select! {
                Ok(()) = consensus.changed() => self.announce_changes().await?,
                drain = self.asked.recv() => match drain {
                    Ok(drain) => self.pass_on(&drain).await?,
                    // The signer does not get this request, so it does not answer. The failover continues without it.
                    Err(error) => debug!(holder = %self.holder, %error, "drain requests lost"),
                },
                Ok(asked) = trials.recv() => if asked.0 == self.holder {
                    self.send(v1::session_event::Kind::Trial(asked.1.clone())).await?;
                },
                () = &mut stopped => return Err("the node stops".to_owned()),
                request = requests.message() => match request {
                    Ok(Some(request)) => self.heartbeat(request, &inbox).await?,
                    Ok(None) => return Ok(()),
                    Err(status) => return Err(status.message().to_owned()),
                },
                changes = inbox.take() => self.pass_on_changes(changes).await?,
                () = tokio::task::yield_now(), if !self.backlog.is_empty() => {
                    let keys: Vec<_> = std::iter::from_fn(|| self.backlog.pop_first()).take(UPDATES_AT_ONCE).collect();
                    self.update(&keys).await?;
                }
            }
        }
    }

    async fn pass_on_changes(&mut self, changes: BTreeMap<KeyId, Change>) -> Result<(), String> {
        let leader_tells = self.leader_tells();
        let mut urgent = Vec::new();
        for (key, change) in changes {
            let can_wait = match change {
                Change::Approval => self.can_wait(key),
                // The holder has made this signature itself.
                Change::Signature if self.key_updates.is_holder(key) => self.can_wait(key),
                Change::Signature => self.can_wait(key) && leader_tells,
                Change::Any => false,
            };
            if can_wait {
                self.approved.insert(key);
            } else {
                urgent.push(key);
            }
        }

        let was_standby = self.key_updates.is_only_standby();
        self.update(&urgent).await?;
        if was_standby && !self.key_updates.is_only_standby() {
            self.announce_changes().await?;
        }
        Ok(())
    }

    async fn send(&mut self, kind: v1::session_event::Kind) -> Result<(), String> {
        let sent = self.events.send(v1::SessionEvent { kind: Some(kind) }).await;
        sent.map_err(|Gone| "the signer stopped reading".to_owned())
    }

    /// Asks the signer to finish its height, if the request is for this signer.
    async fn pass_on(&mut self, asked: &DrainRequest) -> Result<(), String> {
        if asked.holder != self.holder || !self.key_updates.knows(asked.key) {
            return Ok(());
        }
        let drain = v1::Drain {
            key_id: asked.key.0.to_vec(),
            epoch: asked.epoch.0,
            ends_after_ms: millis(asked.ends_after),
        };
        self.send(v1::session_event::Kind::Drain(drain)).await
    }

    /// Stores new signatures for the sessions of standbys. Call this before the new position is stored, because that
    /// wakes those sessions. Only signatures of the holder count, so another process cannot displace them.
    fn note_signatures(&self, key: KeyId, signatures: &[v1::HolderSignature]) {
        let is_held = |record: &KeyRecord| record.holder.as_ref() == Some(&self.holder);
        if !signatures.is_empty()
            && self.shared.state.read(|applied| applied.state.key(key).is_some_and(is_held))
        {
            self.shared.sessions.note_signatures(key, signatures);
        }
    }

    /// Stores one part of a heartbeat, and passes on which drains the signer has finished.
    fn note_health(&self, keys: &[v1::KeyHealth]) -> Result<(), ConversionError> {
        let mut reports = Vec::with_capacity(keys.len());
        for health in keys {
            let report = report(health)?;
            if self.key_updates.knows(report.key) {
                self.note_signatures(report.key, &health.signatures);
                reports.push(report);
            }
        }
        self.shared.sessions.heard(&self.holder, self.stream, &reports, Instant::now());
        for (key, epoch) in reports.iter().filter_map(|report| Some((report.key, report.drained_epoch?))) {
            self.shared.drains.finished(&self.holder, key, epoch);
        }
        Ok(())
    }

    /// Adds and removes the keys that a heartbeat names. The work does not depend on the number of other keys.
    fn change_keys(&mut self, heartbeat: &v1::Heartbeat, inbox: &Inbox) -> Result<(), Status> {
        let (added, removed) = (key_ids(&heartbeat.added_key_ids)?, key_ids(&heartbeat.removed_key_ids)?);
        if added.is_empty() && removed.is_empty() {
            return Ok(());
        }
        self.key_updates.change_keys(inbox, &added, &removed);
        self.shared.sessions.remove_keys(&self.holder, &removed);
        for key in &removed {
            self.approved.remove(key);
        }

        let count = self.key_updates.count();
        check_key_count(count)?;
        drop(self.named.take());
        self.named = Some(self.shared.sessions.name_keys(&self.holder.signer, count).map_err(exhausted)?);
        Ok(())
    }

    /// Keys of other signers are left out, so that no caller can fill the memory of this node.
    fn record_copies(&self, report: &SignerReport) {
        let is_own = |key: &KeyId| {
            let signer = &self.holder.signer;
            self.shared
                .state
                .read(|applied| applied.state.key(*key).is_some_and(|it| it.is_registered(signer)))
        };
        let copies = report.keys.iter().filter_map(|(key, report)| Some((*key, report.copy?)));
        let copies = copies.filter(|(key, _)| is_own(key)).collect();
        self.shared.sessions.key_files.copies.record(&self.holder, &copies, Instant::now());
    }

    async fn heartbeat(&mut self, request: v1::SessionRequest, inbox: &Inbox) -> Result<(), String> {
        let Some(v1::session_request::Kind::Heartbeat(heartbeat)) = request.kind else {
            return Err("only heartbeats follow Hello".to_owned());
        };
        self.check_alone(Instant::now())?;
        if let Some(report) = &heartbeat.report {
            if let Err(refusal) = old_release::check_signer(&self.holder.signer, report.version.as_deref()) {
                return Err(self.end_with(refusal));
            }
            let report = signer_report_from_wire(report).map_err(|error| error.to_string())?;
            let with_shares = report.keys.iter().filter(|(_, it)| it.shares.is_some());
            self.split_keys = with_shares.map(|(key, _)| *key).collect();
            self.backlog.extend(self.split_keys.intersection(&self.approved));
            self.record_copies(&report);
            self.shared.sessions.report(&self.holder, report);
        }
        if let Err(status) = self.change_keys(&heartbeat, inbox) {
            return Err(self.end_with(status));
        }
        let mut parts = heartbeat.keys.chunks(KEYS_AT_ONCE);
        // A heartbeat without keys also shows that the process is alive.
        self.note_health(parts.next().unwrap_or_default()).map_err(|error| error.to_string())?;
        for part in parts {
            tokio::task::yield_now().await;
            self.note_health(part).map_err(|error| error.to_string())?;
        }
        for result in heartbeat.trials {
            self.shared.sessions.trials.answer(&self.holder, result);
        }
        self.shared.sessions.certificate(&self.holder, heartbeat.certificate_expires_at);
        self.shared.sessions.token(&self.holder, heartbeat.key_store_token_expires_at);
        if heartbeat.needs_no_ack || heartbeat.hears_leader || self.unanswered.is_some() {
            self.unanswered = Some(heartbeat.sequence);
        }
        self.approvals_can_wait = heartbeat.approvals_can_wait || heartbeat.whole_keys_can_wait;
        self.hears_leader = heartbeat.hears_leader;
        self.shared.sessions.set_needs_progress(&self.holder, !self.leader_tells());
        if !heartbeat.approvals_can_wait {
            self.shared.peers.await_approvals();
        }
        let has_late_approvals = !self.approvals_can_wait && !self.approved.is_empty();
        self.acknowledge(heartbeat.sequence, !heartbeat.needs_no_ack || has_late_approvals).await
    }

    /// Tells the signer why its session ends. Returns the reason for the log.
    fn end_with(&mut self, status: Status) -> String {
        let reason = status.message().to_owned();
        self.events.end(status);
        reason
    }

    fn can_wait(&self, key: KeyId) -> bool {
        self.approvals_can_wait && !self.split_keys.contains(&key)
    }

    /// Whether another node sends the progress of the keys to this signer.
    fn leader_tells(&self) -> bool {
        self.hears_leader && self.approvals_can_wait && !self.shared.raft.is_leader()
    }

    fn cadence(&self, leader: Option<u64>) -> Cadence {
        let cadence = match leader.map(|leader| leader == self.shared.local.node_id) {
            Some(false) if self.leader_tells() => Cadence::FOLLOWER,
            Some(false) => Cadence::RELAYED,
            Some(true) if self.hears_leader && self.key_updates.is_only_standby() => Cadence::STANDBY,
            _ => Cadence::FULL,
        };
        cadence.scaled(&self.shared.settings)
    }

    /// A signer that may pause, or that asks for few acknowledgements, gets a changed one without asking.
    async fn announce_changes(&mut self) -> Result<(), String> {
        let Some(sequence) = self.unanswered else { return Ok(()) };
        self.acknowledge(sequence, false).await
    }

    /// Sends an acknowledgement if it is needed, or if it has changed. Waiting approvals travel with it.
    async fn acknowledge(&mut self, sequence: u64, is_needed: bool) -> Result<(), String> {
        let leader = self.shared.leader_with_quorum();
        let cadence = self.cadence(leader);
        self.shared.sessions.set_cadence(&self.holder, cadence, Instant::now());

        let Cadence { rest_ms, idle_ms, .. } = cadence;
        let follows = leader.is_some_and(|leader| leader != self.shared.local.node_id);
        let needs_no_signatures = follows && !self.shared.sessions.any_needs_progress();
        let ack = v1::HeartbeatAck { sequence, leader, rest_ms, needs_no_signatures, idle_ms };
        if !is_needed && ack == (v1::HeartbeatAck { sequence, ..self.told }) {
            return Ok(());
        }

        if !self.leader_tells() {
            let approved = Vec::from_iter(std::mem::take(&mut self.approved));
            self.update(&approved).await?;
        }
        self.told = ack;
        self.send(v1::session_event::Kind::HeartbeatAck(ack)).await
    }

    /// Ends this stream if another one of the same process stays in use. If the signer gave this stream up and it
    /// arrives late, it ends immediately.
    fn check_alone(&mut self, now: Instant) -> Result<(), String> {
        let is_alone = self.shared.sessions.is_only_stream(&self.holder, self.stream, &self.region, now);
        if is_alone.map_err(|error| error.to_string())? {
            self.overlap_since = None;
            return Ok(());
        }
        let overlap_since = *self.overlap_since.get_or_insert(now);
        if now.saturating_duration_since(overlap_since) < LATE_MAX {
            return Ok(());
        }
        // Two streams that both stay in use belong to two processes. Either the machine was cloned, or a process was
        // started with the memory of another one.
        let holder = &self.holder;
        let reason = format!(
            "another session of {holder} replaced this one: two processes have the same incarnation, possibly a cloned machine; stop one of them"
        );
        error!(%holder, "{reason}");
        self.events.end(Status::already_exists(reason.clone()));
        Err(reason)
    }

    /// Sends the lease and the progress of each key, if they have changed since the last update.
    async fn update(&mut self, keys: &[KeyId]) -> Result<(), String> {
        if keys.is_empty() {
            return Ok(());
        }
        let (first, rest) = keys.split_at(keys.len().min(UPDATES_AT_ONCE));
        self.backlog.extend(rest);
        for update in self.key_updates.news(first) {
            self.send(v1::session_event::Kind::KeyUpdate(update)).await?;
        }
        Ok(())
    }
}

/// Parses the part of a heartbeat or a renewal that is about one key.
pub(super) fn report(wire: &v1::KeyHealth) -> Result<KeyReport, ConversionError> {
    Ok(KeyReport {
        key: key_id(&wire.key_id)?,
        fit: wire.fit,
        node_connected: wire.node_connected,
        catching_up: wire.catching_up,
        chain_height: wire.chain_height,
        asked: wire.asked.as_ref().map(position_from_wire).transpose()?,
        signed: wire.signed.as_ref().map(position_from_wire).transpose()?,
        waiting: wire.waiting.as_ref().map(position_from_wire).transpose()?,
        drained_epoch: wire.drained_epoch.map(Epoch),
    })
}
