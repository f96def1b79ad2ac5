//! A simulated signer process. It sends heartbeats in every session, learns of its lease, and finishes its height when
//! a drain asks for it. The test chooses what it reports.

use super::signer::prevote;
use super::{Cluster, eventually};
use interlock_core::ClusterId;
use interlock_proto::v1::approve_response::Outcome;
use interlock_proto::v1::guard_client::GuardClient;
use interlock_proto::v1::{session_event, session_request};
use interlock_proto::{Identity, Role, v1};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;

/// Far below the timeouts of the failure detector in these tests.
const HEARTBEAT: Duration = Duration::from_millis(100);

/// What the process reports and does.
#[derive(Debug, Clone)]
pub(crate) struct Script {
    pub(crate) key: Vec<u8>,
    pub(crate) incarnation: u8,
    pub(crate) region: &'static str,
    pub(crate) asked_height: u64,
    pub(crate) fit: bool,
    pub(crate) node_connected: bool,
    /// Whether it reports that it has finished its height when a drain asks for it.
    pub(crate) drains: bool,
}

impl Script {
    pub(crate) fn new(key: &[u8], incarnation: u8) -> Self {
        Self {
            key: key.to_vec(),
            incarnation,
            region: "",
            asked_height: 1,
            fit: true,
            node_connected: true,
            drains: true,
        }
    }
}

/// What the nodes have told it.
#[derive(Debug, Default)]
pub(crate) struct Heard {
    /// Every drain that it was asked for: the lease epoch and the time limit.
    pub(crate) drains: Vec<(u64, u64)>,
    drained_epoch: Option<u64>,
    /// The newest lease, with its log index.
    lease: Option<(u64, v1::Lease)>,
    /// For each node: why the last session ended or was refused.
    pub(crate) ends: BTreeMap<usize, Status>,
}

struct Shared {
    name: &'static str,
    cluster: ClusterId,
    script: Mutex<Script>,
    heard: Mutex<Heard>,
}

/// The process. Dropping it closes its sessions, as if it had died.
pub(crate) struct Actor {
    shared: Arc<Shared>,
    _sessions: JoinSet<()>,
}

impl Actor {
    /// Starts the process with a session to every running node.
    pub(crate) fn start(cluster: &Cluster, name: &'static str, script: Script) -> Self {
        let running = (0..cluster.nodes.len()).filter(|index| cluster.nodes[*index].is_some());
        Self::start_towards(cluster, running, name, script)
    }

    /// Starts the process with sessions only to these nodes.
    pub(crate) fn start_towards(
        cluster: &Cluster,
        nodes: impl IntoIterator<Item = usize>,
        name: &'static str,
        script: Script,
    ) -> Self {
        let (script, heard) = (Mutex::new(script), Mutex::default());
        let shared = Arc::new(Shared { name, cluster: cluster.id, script, heard });
        let mut sessions = JoinSet::new();
        for index in nodes {
            let guard = cluster.signer(index, name);
            let shared = Arc::clone(&shared);
            sessions.spawn(async move {
                loop {
                    let ended = session(&shared, guard.clone()).await;
                    shared.heard.lock().unwrap().ends.insert(index, ended);
                    tokio::time::sleep(HEARTBEAT).await;
                }
            });
        }
        Self { shared, _sessions: sessions }
    }

    pub(crate) fn change(&self, change: impl FnOnce(&mut Script)) {
        change(&mut self.shared.script.lock().unwrap());
    }

    pub(crate) fn heard(&self) -> MutexGuard<'_, Heard> {
        self.shared.heard.lock().unwrap()
    }

    fn script(&self) -> Script {
        self.shared.script.lock().unwrap().clone()
    }

    fn incarnation(&self) -> Vec<u8> {
        vec![self.script().incarnation; 16]
    }

    /// The epoch of its lease. `None`: it has none, as far as it knows.
    pub(crate) fn lease(&self) -> Option<u64> {
        let incarnation = self.incarnation();
        let heard = self.heard();
        let (_, lease) = heard.lease.as_ref()?;
        let holder = lease.holder.as_ref()?;
        (holder.signer == self.shared.name && holder.incarnation == incarnation).then_some(lease.epoch)
    }

    pub(crate) async fn wait_for_lease(&self) -> u64 {
        eventually("a lease", async || self.lease()).await
    }

    /// Requests approval of a prevote. The height counts as requested by the validator node.
    pub(crate) async fn approve(&self, cluster: &Cluster, epoch: u64, height: u64) -> Outcome {
        self.change(|script| script.asked_height = height);
        let script = self.script();
        let request = v1::ApproveRequest {
            cluster_id: cluster.id.0.to_vec(),
            key_id: script.key,
            incarnation: self.incarnation(),
            epoch,
            intent: Some(interlock_proto::intent_to_wire(&prevote(height, 1, 100))),
        };
        let answer = super::signer::committed(async || {
            let leader = cluster.leader().await;
            let caller = Identity::new(self.shared.name, Role::Signer).unwrap();
            GuardClient::new(cluster.channel(leader, &caller)).approve(request.clone()).await
        });
        answer.await.outcome.unwrap()
    }

    /// Waits until every node knows its health. Then it can get the lease.
    pub(crate) async fn wait_until_known(&self, cluster: &Cluster) {
        eventually("a signer that every node knows", async || {
            for index in (0..cluster.nodes.len()).filter(|index| cluster.nodes[*index].is_some()) {
                let status =
                    cluster.operator(index).node_status(v1::NodeStatusRequest::default()).await.ok()?;
                let status = status.into_inner();
                let own = status.signers.iter().find(|signer| {
                    signer.signer == self.shared.name && signer.incarnation == self.incarnation()
                })?;
                let script = self.script();
                let said = |key: &&v1::KeyHealth| {
                    let asked = key.asked.map_or(0, |asked| asked.height);
                    (key.fit, key.node_connected, asked)
                        == (script.fit, script.node_connected, script.asked_height)
                };
                own.keys.iter().find(said)?;
            }
            Some(())
        })
        .await;
    }
}

async fn session(shared: &Shared, mut guard: GuardClient<tonic::transport::Channel>) -> Status {
    let (requests, stream) = mpsc::channel(16);
    let script = shared.script.lock().unwrap().clone();
    let hello = v1::Hello {
        cluster_id: shared.cluster.0.to_vec(),
        incarnation: vec![script.incarnation; 16],
        key_ids: vec![script.key.clone()],
        region: script.region.to_owned(),
    };
    let first = v1::SessionRequest { kind: Some(session_request::Kind::Hello(hello)) };
    if requests.send(first).await.is_err() {
        return Status::internal("nobody took the hello");
    }
    let mut events = match guard.session(ReceiverStream::new(stream)).await {
        Ok(events) => events.into_inner(),
        Err(status) => return status,
    };
    let mut ticks = tokio::time::interval(HEARTBEAT);
    loop {
        tokio::select! {
            _ = ticks.tick() => {}
            event = events.message() => match event {
                Ok(Some(event)) => hear(shared, event.kind),
                Ok(None) => return Status::ok("the node ended the stream"),
                Err(status) => return status,
            },
        }
        if requests.send(heartbeat(shared)).await.is_err() {
            return Status::ok("the node stopped reading");
        }
    }
}

fn hear(shared: &Shared, event: Option<session_event::Kind>) {
    let mut heard = shared.heard.lock().unwrap();
    match event {
        Some(session_event::Kind::KeyUpdate(update)) => {
            let known = heard.lease.take().filter(|(log_index, _)| *log_index >= update.log_index);
            heard.lease = known.or_else(|| update.lease.map(|lease| (update.log_index, lease)));
        }
        Some(session_event::Kind::Drain(drain)) => {
            heard.drains.push((drain.epoch, drain.ends_after_ms));
            if shared.script.lock().unwrap().drains {
                heard.drained_epoch = Some(drain.epoch);
            }
        }
        _ => {}
    }
}

fn heartbeat(shared: &Shared) -> v1::SessionRequest {
    let script = shared.script.lock().unwrap().clone();
    let position =
        v1::CometbftPosition { height: script.asked_height, round: 0, step: v1::Step::Prevote.into() };
    let health = v1::KeyHealth {
        key_id: script.key,
        fit: script.fit,
        node_connected: script.node_connected,
        asked: Some(position),
        drained_epoch: shared.heard.lock().unwrap().drained_epoch,
        ..v1::KeyHealth::default()
    };
    let heartbeat = v1::Heartbeat { sequence: 1, keys: vec![health], ..Default::default() };
    v1::SessionRequest { kind: Some(session_request::Kind::Heartbeat(heartbeat)) }
}
