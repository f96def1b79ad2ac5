//! The data that services share, on one node with a simulated disk. The node has no ports and no failure detector, so
//! only the test changes its leases and sessions.

use crate::alarms::health::{Memory, Monitor};
use crate::api::Shared;
use crate::api::admission::CallerInfo;
use crate::config::Failover;
use crate::consensus::cluster::Cluster;
use crate::consensus::membership::Steady;
use crate::consensus::raft::{Lanes, LocalNode, PeerNetwork, Peers};
use crate::data::DiskProbe;
use crate::placement::testing::{CLUSTER, add_key, command, reason};
use crate::sessions::KeyReport;
use crate::test_nodes::eventually;
use interlock_core::book::{RULES_NEWEST, Sources};
use interlock_core::events::Note;
use interlock_core::{Action, ClusterId, Command, Holder, KeyId, KeyRecord, Policy, State};
use interlock_disk::SimDisk;
use interlock_proto::{Identity, Role};
use interlock_store::{
    AuditOptions, Disk, Expected, FatalHook, FormatSpec, FoundingMember, RestorePurpose, StateHandle, Store,
    StoreOptions,
};
use interlock_tls::test_ca::CaDirectory;
use std::collections::BTreeMap;
use std::ops::Deref;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::watch;
use tonic::Request;

/// No session becomes unreachable during a test, however busy the machine is.
const HEARTBEAT_TIMEOUT_MS: u64 = 600_000;

pub(crate) struct LoneNode {
    pub(crate) shared: Arc<Shared>,
    /// Sessions and streams end when this is dropped.
    _stop: watch::Sender<bool>,
}

impl Deref for LoneNode {
    type Target = Shared;

    fn deref(&self) -> &Shared {
        &self.shared
    }
}

impl LoneNode {
    /// The leader of a new cluster with the newest rule version.
    pub(crate) async fn leader() -> Self {
        let node = Self::before_first_entry(Some(RULES_NEWEST)).await;
        node.proposer.ensure_first_rules().await.unwrap();
        node
    }

    /// The leader of a cluster of the last release.
    pub(crate) async fn with_previous_rules() -> Self {
        let node = Self::before_first_entry(None).await;
        node.proposer.ensure_first_rules().await.unwrap();
        node
    }

    pub(crate) async fn before_first_entry(first_rules: Option<u32>) -> Self {
        let mut store = store(None);
        store.identity.first_rules = first_rules;
        Self::of(store, None).await.elected().await
    }

    /// The leader of a cluster that continues another one without keys. Its signers have enrolled.
    pub(crate) async fn restored() -> Self {
        let state = State::genesis(ClusterId([9; 16])).restored(CLUSTER, &reason("lost"), Sources::default());
        let node = Self::of(store(Some(&state)), None).await.elected().await;
        for signer in ["alpha", "beta"] {
            let enrolled =
                Action::Report { signer: signer.parse().unwrap(), claim: None, clusters: Vec::new() };
            node.apply(KeyId::of_cluster(CLUSTER), enrolled).await;
        }
        node
    }

    /// A node that has applied the same as this one, but is not the leader and knows none.
    pub(crate) async fn follower(&self) -> Self {
        Self::of(store(None), Some(self.state.clone())).await
    }

    async fn of(store: Store, state: Option<StateHandle>) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let tls = crate::common::tls::load(
            &CaDirectory::new(dir.path()).issue(&interlock_proto::Identity::node(1)),
            interlock_tls::KeptFile::of_service(dir.path()),
            1,
        )
        .unwrap();
        let local = LocalNode { cluster: CLUSTER, node_id: 1, incarnation: [1; 16], run: 1, founders: 1 };
        let (state, patience) = (state.unwrap_or(store.state), Duration::from_secs(60));
        let peers = Arc::new(Peers::new(local, store.flushed, store.peers, Steady::new(patience)));
        let network = PeerNetwork {
            lanes: Lanes::new(tls.clone(), patience),
            peers: Arc::clone(&peers),
            metrics: Arc::default(),
        };
        let config = Arc::new(openraft::Config::default().validate().unwrap());
        let raft = openraft::Raft::new(1, config, network, store.log, store.machine).await.unwrap();
        let (stop, stopping) = watch::channel(false);
        let sync_notices = Arc::clone(&peers.sync_notices);
        let cluster = Cluster::new(local, raft, state, sync_notices, patience);
        let health = Monitor {
            check_in: interlock_tls::CheckIn::of_operator(&tls),
            cluster: Arc::new(cluster),
            sessions: Arc::default(),
            settings: Failover { heartbeat_timeout_ms: HEARTBEAT_TIMEOUT_MS, ..Failover::default() },
            findings: Arc::default(),
            alarms: Arc::default(),
            witnesses: Arc::default(),
            peers,
            tls,
            metrics: Arc::default(),
            trusted: watch::channel(true).1,
            disk: Arc::new(DiskProbe::new(Arc::new(SimDisk::new()), Path::new("/"))),
            region: String::new(),
            admission: Arc::default(),
            revocations: store.revocations,
            memory: Memory::default(),
        };
        let shared = Shared::new(health, store.audit, Vec::new(), store.identity.first_rules, stopping);
        Self { shared: Arc::new(shared), _stop: stop }
    }

    async fn elected(self) -> Self {
        if !self.raft.is_initialized().await.unwrap() {
            self.raft.initialize(BTreeMap::from([(1, member().node(1))])).await.unwrap();
        }
        eventually("a leader", async || self.linearizable().await.ok()).await;
        self
    }

    /// Two rounds of the recorder: one writes to the log, and one sees that.
    pub(crate) async fn log_alarms(&self) {
        for _ in 0..2 {
            let logged: Vec<_> = self
                .state
                .read(|it| it.state.trail().iter().flat_map(|it| it.alarms.values().cloned()).collect());
            let records = self.health.alarms.unlogged(&logged).into_iter();
            self.proposer.note(records.map(|record| Note::Alarm(Box::new(record))).collect()).await.unwrap();
        }
    }

    /// New connections to peers.
    pub(crate) fn lanes(&self) -> Lanes {
        Lanes::new(self.tls.clone(), self.leader_patience)
    }

    pub(crate) fn network(&self) -> PeerNetwork {
        PeerNetwork { lanes: self.lanes(), peers: Arc::clone(&self.peers), metrics: Arc::default() }
    }

    /// Commits commands that the approval rules accept.
    pub(crate) async fn apply_all(&self, commands: Vec<Command>) {
        // Commands are checked under the rules in force. Small parts are decided in time on a busy machine too.
        let same_rules = commands.chunk_by(|one, _| !matches!(one.action, Action::RaiseRules { .. }));
        for part in same_rules.flat_map(|some| some.chunks(200)) {
            for verdict in self.proposer.propose_each(part.to_vec()).await {
                let verdict = verdict.unwrap();
                assert!(!verdict.is_denied(), "{verdict:?}");
            }
        }
    }

    pub(crate) async fn apply(&self, key: KeyId, action: Action) {
        self.apply_all(vec![command(key, action)]).await;
    }

    /// Adds the keys `key-0`, `key-1` and so on.
    pub(crate) async fn add_keys(&self, count: u16, policy: Policy) -> Vec<KeyId> {
        let commands: Vec<Command> = (0..count).map(|number| add_key(number, policy)).collect();
        let keys = commands.iter().map(|command| command.key).collect();
        self.apply_all(commands).await;
        keys
    }

    pub(crate) fn record(&self, key: KeyId) -> KeyRecord {
        self.state.read(|applied| applied.state.key(key).cloned()).unwrap()
    }

    /// The log index of the newest applied entry.
    pub(crate) fn applied_index(&self) -> u64 {
        self.state.read(|applied| applied.last_applied.unwrap().index)
    }

    /// Opens stream 1 of a process, with this report about each key.
    pub(crate) fn connect(&self, process: &Holder, keys: &[KeyId], report: KeyReport) {
        let reports: Vec<KeyReport> = keys.iter().map(|key| KeyReport { key: *key, ..report }).collect();
        self.sessions.open(process, 1, "", Instant::now()).unwrap();
        self.sessions.heard(process, 1, &reports, Instant::now());
    }
}

/// No node connects to these addresses, because there is no other member.
fn member() -> FoundingMember {
    FoundingMember { id: 1, peer_address: "a:1".into(), client_address: "a:2".into() }
}

pub(crate) fn store(restored: Option<&State>) -> Store {
    let mut options = StoreOptions::new(FatalHook::new(|error| panic!("{error}")));
    options.audit = AuditOptions { index: false, ..AuditOptions::default() };
    let (disk, path): (Arc<dyn Disk>, _) = (Arc::new(SimDisk::new()), Path::new("/data"));
    if let Some(state) = restored {
        interlock_store::restore(RestorePurpose::Recovery, &*disk, path, member(), 1, state, &options.wal)
            .unwrap();
    } else {
        let spec = FormatSpec { cluster_id: CLUSTER, node_id: 1, incarnation: 1, members: vec![member()] };
        interlock_store::format(&*disk, path, &spec, &options.wal).unwrap();
    }
    Store::open(disk, path, Expected { node_id: 1, cluster_id: None }, &options).unwrap()
}

/// A request as a handler gets it from a caller with this certificate.
pub(crate) fn from<T>(name: &str, role: Role, message: T) -> Request<T> {
    let mut request = Request::new(message);
    request.extensions_mut().insert(CallerInfo::of(Identity::new(name, role).unwrap()));
    request
}
