//! Guard nodes inside the test process. They have real gRPC over mTLS, the checks of a real node and the real approval
//! rules, but no consensus. A script can make single answers go wrong. The test can cut the connections of each node.
// All code that uses this is part of tests. So it may panic, and its names need no comments.
#![allow(missing_docs, unreachable_pub, clippy::unwrap_used, clippy::missing_panics_doc)]

mod admission;
mod pki;
mod service;
mod session;

use crate::config::{GuardEndpoint, TlsFiles};
use interlock_core::book::RULES_NEWEST;
use interlock_core::cometbft::{CometbftClaim, Position};
use interlock_core::command::AddKey;
use interlock_core::ethereum::EthereumClaim;
use interlock_core::{
    Action, ChainId, ChainIdentity, Claim, ClusterId, Command, Digest, Holder, Incarnation, KeyId, KeyName,
    LogPosition, Policy, Protocol, PublicKey, Reason, Rule, SignerId, State, StateName, Verdict,
};
use interlock_proto::v1::guard_server::GuardServer;
use interlock_proto::v1::{self, session_event};
use interlock_proto::{HolderSignatures, Identity, Role};
pub use pki::Pki;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{broadcast, watch};
use tokio::task::JoinSet;
use tokio_stream::wrappers::TcpListenerStream;

/// Longest wait of a test for anything.
pub const PATIENCE: Duration = Duration::from_secs(20);
/// The first cluster of the fake nodes.
pub const CLUSTER: ClusterId = ClusterId([7; 16]);

/// One scripted answer to one approval request.
pub enum Answer {
    /// States that nothing was committed.
    NotCommitted { hint: Option<u64> },
    /// There is never an answer.
    Hang { commit: bool },
    /// The connection breaks after the request arrived.
    Cut { commit: bool },
    /// The correct answer, after this time.
    Late(Duration),
    /// An approval that this function changed.
    Change(fn(&mut v1::Approved)),
    /// A refusal by rule 8.
    Deny,
    /// Only a status.
    Status(tonic::Code),
    /// An answer without content.
    Empty,
}

/// The leader loses its leadership in the middle of the next batch.
pub struct Deposed {
    /// Returns the outcome of each item that it does not decide, by index.
    pub undecided: fn(usize) -> Option<v1::item_outcome::Outcome>,
    /// The next leader.
    pub next: u64,
}

/// One scripted answer to one request for a window.
pub enum ReserveAnswer {
    /// The connection breaks after the request arrived.
    Cut { commit: bool },
    /// No answer until the test opens the gate. Then the correct answer.
    Gate(tokio::sync::oneshot::Receiver<()>),
    /// A refusal by a rule.
    Deny(Rule),
    /// A window that this function changed.
    Change(fn(&mut v1::Reserved)),
}

pub struct Inner {
    pub state: State,
    pub log_index: u64,
    pub leader: Option<u64>,
    pub scripts: BTreeMap<u64, VecDeque<Answer>>,
    pub asked: Vec<(u64, v1::ApproveRequest)>,
    /// Number of keys in each batch.
    pub batches: Vec<usize>,
    /// Number of payloads in all batches together.
    pub payloads: usize,
    pub deposed: Option<Deposed>,
    pub reserve_scripts: VecDeque<ReserveAnswer>,
    /// Sessions take no further keys, as with release 0.4.0.
    pub ignores_key_changes: bool,
    /// Updates have no signatures, as after a restart of all nodes.
    pub withholds_signatures: bool,
    /// Updates allow no window, as if the new policy had not reached the signer yet.
    pub withholds_windows: bool,
    /// Newest position that each process reported as signed. It stays after the sessions of the process have ended.
    pub signed: BTreeMap<(KeyId, Holder), Position>,
    pub signatures: BTreeMap<KeyId, HolderSignatures>,
    pub reserved: Vec<v1::ReserveRequest>,
    /// Each entry cuts a connection instead of answering a release. It says whether the release is applied first.
    pub release_cuts: VecDeque<bool>,
    pub released: Vec<v1::ReleaseRequest>,
    /// Refuses windows that are given back, by rule 24.
    pub refuses_give_back: bool,
    pub silent: BTreeSet<u64>,
    /// Accepts every Hello, and answers with this cluster instead of its own.
    pub welcome_cluster: Option<ClusterId>,
    pub sessions: BTreeMap<(u64, String), (Incarnation, Vec<v1::KeyHealth>)>,
    /// The newest report of each signer.
    pub reports: BTreeMap<String, v1::SignerReport>,
    /// Number of sessions that all nodes together have opened.
    pub opened: usize,
    /// Number of heartbeats to all nodes together.
    pub heartbeats: usize,
    /// Number of keys in the heartbeats to all nodes together.
    pub mentioned: usize,
}

pub struct Shared {
    inner: Mutex<Inner>,
    /// Changes when a command is applied.
    pub changed: watch::Sender<u64>,
    /// Changes when anything happens that a test may wait for.
    happened: watch::Sender<u64>,
    links: BTreeMap<u64, watch::Sender<Link>>,
    drains: broadcast::Sender<v1::Drain>,
}

#[derive(Clone, Copy, PartialEq)]
struct Link {
    up: bool,
    /// Connections of an older generation are cut.
    generation: u64,
}

impl Shared {
    pub fn inner(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock().unwrap()
    }

    pub fn progress(&self) {
        self.happened.send_modify(|count| *count += 1);
    }

    pub fn apply(&self, command: &Command) -> Verdict {
        let verdict = {
            let mut inner = self.inner();
            inner.log_index += 1;
            let at = LogPosition { log_index: inner.log_index, item: 0 };
            inner.state.apply(at, command)
        };
        self.changed.send_modify(|count| *count += 1);
        self.progress();
        verdict
    }

    pub fn cut(&self, node_id: u64) {
        self.links[&node_id].send_modify(|link| link.generation += 1);
    }

    pub fn updates(&self, keys: &BTreeSet<KeyId>) -> Vec<session_event::Kind> {
        let inner = self.inner();
        let update = |key: &KeyId| {
            let record = inner.state.key(*key)?;
            let wire = interlock_proto::key_to_wire(*key, record);
            let last = record.watermark.cometbft().and_then(|watermark| watermark.last);
            let content = last.and_then(|last| last.content);
            Some(session_event::Kind::KeyUpdate(v1::KeyUpdate {
                key_id: wire.key_id,
                lease: wire.lease,
                active: record.state.name() == StateName::Active,
                stays_stopped: record.state.stays_stopped(),
                version: Some(record.version),
                shared: wire.shared,
                approved: wire.approved,
                approved_payload: content.map(|content| content.payload.0.to_vec()),
                approved_timestamp: content
                    .map(|content| interlock_proto::timestamp_to_wire(content.timestamp)),
                log_index: inner.log_index,
                window_heights: if inner.withholds_windows { 0 } else { wire.window_heights },
                signed: record
                    .holder
                    .clone()
                    .and_then(|holder| inner.signed.get(&(*key, holder)))
                    .map(|position| interlock_proto::position_to_wire(*position)),
                signatures: inner
                    .signatures
                    .get(key)
                    .filter(|_| !inner.withholds_signatures)
                    .map(|signatures| signatures.to_wire_since(None))
                    .unwrap_or_default(),
            }))
        };
        keys.iter().filter_map(update).collect()
    }
}

/// A new cluster: without keys, and with the newest rule version.
pub fn new_state(cluster: ClusterId) -> State {
    let mut state = State::genesis(cluster);
    for expected_rules in state.rule_version()..RULES_NEWEST {
        let action = Action::RaiseRules { expected_rules, rules: expected_rules + 1 };
        let at = LogPosition { log_index: 0, item: expected_rules };
        state.apply(at, &Command { cluster, key: KeyId::of_cluster(cluster), action });
    }
    assert_eq!(state.rule_version(), RULES_NEWEST);
    state
}

pub struct FakeGuard {
    pub shared: Arc<Shared>,
    pub pki: Pki,
    pub endpoints: Vec<GuardEndpoint>,
    _tasks: JoinSet<()>,
}

impl FakeGuard {
    /// Starts nodes 1 to `count`. Node 1 leads.
    pub async fn start(count: u64) -> Self {
        let links = (1..=count).map(|id| (id, watch::channel(Link { up: true, generation: 0 }).0)).collect();
        let inner = Inner {
            state: new_state(CLUSTER),
            log_index: 0,
            leader: Some(1),
            scripts: BTreeMap::new(),
            asked: Vec::new(),
            batches: Vec::new(),
            payloads: 0,
            deposed: None,
            reserve_scripts: VecDeque::new(),
            ignores_key_changes: false,
            withholds_signatures: false,
            withholds_windows: false,
            signed: BTreeMap::new(),
            signatures: BTreeMap::new(),
            reserved: Vec::new(),
            release_cuts: VecDeque::new(),
            released: Vec::new(),
            refuses_give_back: false,
            silent: BTreeSet::new(),
            welcome_cluster: None,
            sessions: BTreeMap::new(),
            reports: BTreeMap::new(),
            opened: 0,
            heartbeats: 0,
            mentioned: 0,
        };
        let shared = Arc::new(Shared {
            inner: Mutex::new(inner),
            changed: watch::channel(0).0,
            happened: watch::channel(0).0,
            links,
            drains: broadcast::channel(16).0,
        });
        let pki = Pki::new();
        let (mut endpoints, mut tasks) = (Vec::new(), JoinSet::new());
        for id in 1..=count {
            endpoints.push(start_node(id, &shared, &pki, &mut tasks).await);
        }
        Self { shared, pki, endpoints, _tasks: tasks }
    }

    pub fn tls(&self, name: &str, role: Role) -> TlsFiles {
        self.pki.files(name, role)
    }

    pub fn script(&self, node_id: u64, answer: Answer) {
        self.shared.inner().scripts.entry(node_id).or_default().push_back(answer);
    }

    pub fn set_leader(&self, leader: Option<u64>) {
        self.shared.inner().leader = leader;
    }

    pub fn set_silent(&self, node_id: u64) {
        self.shared.inner().silent.insert(node_id);
    }

    /// Disconnects a node from the network, or connects it again.
    pub fn set_up(&self, node_id: u64, up: bool) {
        self.shared.links[&node_id].send_modify(|link| {
            link.up = up;
            link.generation += 1;
        });
    }

    pub fn add_key(&self, name: &str, chain: &str, public_key: &[u8], signers: &[&str], floor: u64) -> KeyId {
        let add = AddKey {
            name: KeyName::parse(name).unwrap(),
            chain: ChainIdentity::Cometbft(ChainId::parse(chain).unwrap()),
            public_key: PublicKey::new(public_key).unwrap(),
            signers: signers.iter().map(|signer| SignerId::parse(signer).unwrap()).collect(),
            claim: Claim::Cometbft(CometbftClaim::floor(floor)),
            policy: Policy::default(),
            removed_version: None,
            old_cluster: None,
        };
        let command = add.into_command(self.cluster());
        let verdict = self.shared.apply(&command);
        assert!(!verdict.is_denied(), "{verdict:?}");
        command.key
    }

    /// The current cluster of the nodes.
    pub fn cluster(&self) -> ClusterId {
        self.shared.inner().state.cluster()
    }

    /// Gives the lease to a process.
    pub fn grant(&self, key: KeyId, signer: &str, incarnation: Incarnation) {
        let expected_epoch = self.shared.inner().state.key(key).unwrap().epoch;
        let to = Holder { signer: SignerId::parse(signer).unwrap(), incarnation };
        let reason = Reason::parse("test").unwrap();
        let action = Action::Handover { expected_epoch, to, reason, grounds: None, cause: None };
        let verdict = self.shared.apply(&Command { cluster: self.cluster(), key, action });
        assert!(!verdict.is_denied(), "{verdict:?}");
    }

    fn change(&self, key: KeyId, action: Action) {
        let verdict = self.shared.apply(&Command { cluster: self.cluster(), key, action });
        assert!(!verdict.is_denied(), "{verdict:?}");
    }

    pub fn freeze(&self, key: KeyId) {
        let expected_version = self.shared.inner().state.key(key).unwrap().version;
        self.change(
            key,
            Action::Freeze { expected_version, reason: Reason::parse("test").unwrap(), note: None },
        );
    }

    pub fn unfreeze(&self, key: KeyId) {
        let expected_version = self.shared.inner().state.key(key).unwrap().version;
        self.change(key, Action::Unfreeze { expected_version, reason: Reason::parse("test").unwrap() });
    }

    pub fn skip_wait(&self, key: KeyId) {
        let expected_version = self.shared.inner().state.key(key).unwrap().version;
        self.change(key, Action::SkipWait { expected_version, reason: Reason::parse("test").unwrap() });
    }

    /// Adds a key that all its signers use at the same time.
    pub fn add_shared_key(&self, name: &str, public_key: &[u8], signers: &[&str]) -> KeyId {
        let add = AddKey {
            name: KeyName::parse(name).unwrap(),
            chain: ChainIdentity::Ethereum { genesis_validators_root: Digest([9; 32]) },
            public_key: PublicKey::new(public_key).unwrap(),
            signers: signers.iter().map(|signer| SignerId::parse(signer).unwrap()).collect(),
            claim: Claim::Ethereum(EthereumClaim::default()),
            policy: Policy { shared: true, ..Policy::of(Protocol::Ethereum) },
            removed_version: None,
            old_cluster: None,
        };
        let command = add.into_command(self.cluster());
        let verdict = self.shared.apply(&command);
        assert!(!verdict.is_denied(), "{verdict:?}");
        command.key
    }

    /// Lets holders of the key reserve this many heights.
    pub fn allow_windows(&self, key: KeyId, window_heights: u64) {
        let (expected_version, before) = {
            let inner = self.shared.inner();
            let record = inner.state.key(key).unwrap();
            (record.version, record.policy)
        };
        let (policy, reason) = (Policy { window_heights, ..before }, Reason::parse("test").unwrap());
        self.change(key, Action::SetPolicy { expected_version, policy, reason });
    }

    /// Asks the current holder to drain, on every open session. There may be none, as with a real node.
    pub fn drain(&self, key: KeyId, ends_after_ms: u64) {
        let epoch = self.shared.inner().state.key(key).unwrap().epoch.0;
        self.drain_epoch(key, epoch, ends_after_ms);
    }

    pub fn drain_epoch(&self, key: KeyId, epoch: u64, ends_after_ms: u64) {
        let drain = v1::Drain { key_id: key.0.to_vec(), epoch, ends_after_ms };
        let _ = self.shared.drains.send(drain);
    }

    /// Reserves heights for the current holder, which does not know of it.
    pub fn reserve_as(&self, key: KeyId, height: u64, up_to_height: u64) {
        let (holder, epoch) = {
            let inner = self.shared.inner();
            let record = inner.state.key(key).unwrap();
            (record.holder.clone().unwrap(), record.epoch)
        };
        self.change(key, Action::Reserve { holder, epoch, height, up_to_height });
    }

    pub fn script_reserve(&self, answer: ReserveAnswer) {
        self.shared.inner().reserve_scripts.push_back(answer);
    }

    /// Last height of the open window.
    pub fn window(&self, key: KeyId) -> Option<u64> {
        self.shared.inner().state.key(key).unwrap().window_height
    }

    pub fn floor(&self, key: KeyId) -> u64 {
        self.shared.inner().state.key(key).unwrap().watermark.floor_height().unwrap()
    }

    pub fn holder(&self, key: KeyId) -> Option<Holder> {
        self.shared.inner().state.key(key).unwrap().holder.clone()
    }

    pub fn approved(&self, key: KeyId) -> Option<Position> {
        let inner = self.shared.inner();
        let record = inner.state.key(key).unwrap().watermark.cometbft().unwrap();
        record.last.as_ref().map(|last| last.position)
    }

    /// Waits until `condition` returns a value.
    pub async fn wait<T>(&self, what: &str, mut condition: impl FnMut(&Inner) -> Option<T>) -> T {
        let mut happened = self.shared.happened.subscribe();
        let found = async {
            loop {
                happened.borrow_and_update();
                if let Some(found) = condition(&self.shared.inner()) {
                    return found;
                }
                happened.changed().await.unwrap();
            }
        };
        tokio::time::timeout(PATIENCE, found).await.unwrap_or_else(|_| panic!("waited in vain for {what}"))
    }

    /// Waits until a signer has a session with every node; returns its incarnation.
    pub async fn wait_sessions(&self, signer: &str) -> Incarnation {
        let count = self.endpoints.len();
        self.wait("sessions", |inner| {
            let mut of_signer = inner.sessions.iter().filter(|((_, name), _)| name == signer);
            let first = of_signer.next().map(|(_, (incarnation, _))| *incarnation)?;
            (of_signer.count() + 1 == count).then_some(first)
        })
        .await
    }
}

async fn start_node(id: u64, shared: &Arc<Shared>, pki: &Pki, tasks: &mut JoinSet<()>) -> GuardEndpoint {
    let inside = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let outside = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let inside_port = inside.local_addr().unwrap().port();
    let address = outside.local_addr().unwrap().to_string();
    let (certificate, key) = pki.issue(&Identity::node(id));
    let tls = tonic::transport::ServerTlsConfig::new()
        .identity(tonic::transport::Identity::from_pem(certificate, key))
        .client_ca_root(tonic::transport::Certificate::from_pem(pki.ca_pem()));
    let service = GuardServer::new(service::Service { node_id: id, shared: Arc::clone(shared) })
        .max_decoding_message_size(admission::CLIENT_MESSAGE_BYTES_MAX);
    let server = tonic::transport::Server::builder().tls_config(tls).unwrap().add_service(service);
    tasks.spawn(async move { server.serve_with_incoming(TcpListenerStream::new(inside)).await.unwrap() });
    tasks.spawn(run_link(outside, inside_port, shared.links[&id].subscribe()));
    GuardEndpoint { id, address }
}

async fn run_link(outside: TcpListener, inside_port: u16, link: watch::Receiver<Link>) {
    let mut connections = JoinSet::new();
    loop {
        let (mut client, _) = outside.accept().await.unwrap();
        let mut link = link.clone();
        let opened = *link.borrow_and_update();
        if !opened.up {
            continue;
        }
        connections.spawn(async move {
            client.set_nodelay(true).unwrap();
            let mut server = TcpStream::connect(("127.0.0.1", inside_port)).await.unwrap();
            server.set_nodelay(true).unwrap();
            tokio::select! {
                _ = tokio::io::copy_bidirectional(&mut client, &mut server) => {}
                _ = link.wait_for(|now| *now != opened) => {}
            }
        });
    }
}
