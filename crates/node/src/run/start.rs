//! `node start` opens the data directory, joins Raft and serves requests. The order matters: first the lock and the
//! identity, then the log, then peers, then signers and operators.

use crate::admission::{AdmissionCounts, Port};
use crate::cluster::Cluster;
use crate::config::{ConfigError, NodeConfig, Storage, Webhook, WebhookError};
use crate::divergence::{self, ChainAsker, Comparison};
use crate::failover::{self, Driver, Findings, Seeker};
use crate::health::{DiskProbe, Memory, Monitor};
use crate::http::{self, Site};
use crate::leader_follows::{self, Follower};
use crate::leadership::Leadership;
use crate::membership::{Steady, finish_changes};
use crate::metrics::{self, Metrics};
use crate::proposer::applied_log;
use crate::raft::{
    JOINED_LATER, Lanes, LeadershipAsker, LocalNode, PeerNetwork, Peers, RegionAsker, follow_members,
    founders_digest, join, run_ticks, save_marks,
};
use crate::revocations;
use crate::run::RunningNode;
use crate::run::serving::{Listeners, client_router, listen_everywhere, local_address, peer_router, serve};
use crate::service::{PeerService, Shared, describe};
use crate::status_page::{self, Scraped, StatusPage};
use crate::stopping::until;
use crate::tls;
use crate::webhook::{self, Connection, Hook};
use interlock_disk::{Disk, RealDisk};
use interlock_store::{
    Expected, FatalHook, GuardNode, LogStore, StateMachine, Store, StoreOpenError, StoreOptions, Timing,
    TimingHook, TypeConfig, identity,
};
use interlock_telemetry::http::{Token, TokenError};
use interlock_tls::{LOOK_EVERY, TlsError, TlsMaterial};
use openraft::SnapshotPolicy;
use openraft::errors::{InitializeError, RaftError};
use std::collections::BTreeMap;
use std::future::Future;
use std::future::ready;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, SystemTime};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tracing::info;

/// Entries in one append. The store ends an append after 512 KiB. A new leader must find where a follower's log matches
/// its own. Each round trip halves the distance, until the rest fits into one append. This number is large, so two or
/// three round trips are enough.
const ENTRIES_PER_APPEND: u64 = 2_048;
/// If no message of the leader arrives for this many of the longest election timeouts, health reports that there is no
/// leader.
const LEADER_TIMEOUTS: u32 = 3;

#[derive(Debug, thiserror::Error)]
pub enum StartError {
    #[error(transparent)]
    Config(#[from] ConfigError),
    #[error(transparent)]
    Tls(#[from] TlsError),
    #[error("metrics.token_file: {0}")]
    MetricsToken(#[from] TokenError),
    #[error(transparent)]
    Webhook(#[from] WebhookError),
    #[error(transparent)]
    Open(#[from] StoreOpenError),
    #[error("cannot listen on {address}: {source}")]
    Listen { address: SocketAddr, source: std::io::Error },
    /// The API description in this program cannot be decoded.
    #[error("cannot start reflection: {0}")]
    Reflection(tonic_reflection::server::Error),
    /// The random ID of this process needs random bytes.
    #[error("the operating system gives no random bytes: {0}")]
    Random(String),
    /// openraft rejected its settings or the log.
    #[error("cannot start consensus: {0}")]
    Consensus(String),
}

/// Other files that a start needs.
struct Files {
    tls: TlsMaterial,
    token: Option<Token>,
    webhook: Option<OpenWebhook>,
}

fn open_files(config: &NodeConfig) -> Result<Files, StartError> {
    config.check()?;
    let tls = tls::load(&config.tls, config.node_id)?;
    let token = config.metrics.token_file.as_deref().map(Token::load).transpose()?;
    Ok(Files { tls, token, webhook: open_webhook(config.webhook.as_ref())? })
}

/// Does the same checks as a start, up to the point where it opens the data directory.
pub fn check_start(config: &NodeConfig) -> Result<(), StartError> {
    open_files(config).map(drop)
}

/// Checks that the data directory belongs to this node, as a start does. It locks nothing, so the node may be running.
pub fn check_data(config: &NodeConfig) -> Result<(), StartError> {
    let read = identity::read_expected(&RealDisk, &config.data_dir, expected(config)?);
    read.map(drop).map_err(|error| StoreOpenError::Identity(error).into())
}

fn expected(config: &NodeConfig) -> Result<Expected, StartError> {
    Ok(Expected { node_id: config.node_id, cluster_id: config.expected_cluster()? })
}

/// Starts a node on the disk of this machine. If a write fails, the process stops.
///
/// # Errors
/// If the configuration, the certificates, the data directory or an address cannot be used. No data is lost then.
pub async fn start(config: NodeConfig) -> Result<RunningNode, StartError> {
    start_on(Arc::new(RealDisk), StoreOptions::new(FatalHook::stop_process()), config).await
}

/// Like [`start`], with another disk and other settings of the store.
pub async fn start_on(
    disk: Arc<dyn Disk>,
    options: StoreOptions,
    config: NodeConfig,
) -> Result<RunningNode, StartError> {
    let Files { tls, token, webhook } = open_files(&config)?;
    let metrics = Arc::new(Metrics::default());
    let probe = DiskProbe::new(Arc::clone(&disk), &config.data_dir);
    let store = open_store(disk, options, &config, &metrics, &tls)?;
    let founders = founding_members(&store);
    let local = local_node(&store, &founders)?;
    let Listeners { peers, clients, http, https } = listen_everywhere(&config.listen).await?;
    let state = store.state.clone();
    let election_timeout = Duration::from_millis(config.timing.election_timeout_max_ms);
    let known_peers = Peers::new(local, store.flushed, store.peers, Steady::new(election_timeout));
    let known_peers = Arc::new(known_peers.with_overrides(&config.peer_override));
    let lanes = Lanes::new(tls.clone(), election_timeout);
    let network = PeerNetwork::new(lanes.clone(), Arc::clone(&known_peers), Arc::clone(&metrics));
    let findings = Arc::new(Findings::default());
    let asker = ChainAsker::new(lanes, Arc::clone(&known_peers), Arc::clone(&metrics), Arc::clone(&findings));
    let (comparison, outlook) = Comparison::new(local.node_id, state.clone(), asker, store.divergence);
    let raft = consensus(&config, network.clone(), store.log, store.machine).await?;
    let (stop, stopping) = watch::channel(false);
    let cluster = Arc::new(Cluster {
        local,
        raft: raft.clone(),
        state,
        leadership: Leadership::new(raft.clone()),
        leadership_asker: LeadershipAsker::new(raft.clone(), network.clone()),
        leader_patience: election_timeout * LEADER_TIMEOUTS,
    });
    let health = Monitor {
        cluster,
        sessions: Arc::default(),
        settings: config.failover.clone(),
        findings,
        peers: Arc::clone(&known_peers),
        tls: tls.clone(),
        metrics: Arc::clone(&metrics),
        trusted: outlook.trusted.clone(),
        disk: probe,
        memory: Memory::default(),
    };
    let region = config.region.clone().unwrap_or_default();
    let shared =
        Arc::new(Shared::new(health, store.audit.clone(), store.revocations, region, stopping.clone()));
    let at = (local_address(&peers, config.listen.peers), local_address(&clients, config.listen.clients));
    let mut tasks = JoinSet::new();
    let service = PeerService::new(&shared, outlook.heard, store.inbox);
    let admission_control = Arc::new(AdmissionCounts::default());
    let port = |name, listener| Port::new(name, listener, &tls, config.limits, &admission_control);
    serve(&mut tasks, port("peer server", peers), ready(()), peer_router(service), stopping.clone());
    serve_clients(&mut tasks, &shared, &known_peers, &outlook.trusted, port("client server", clients))?;
    start_observers(&mut tasks, &shared, &metrics, comparison, webhook);
    if http.is_some() || https.is_some() {
        let status_page =
            start_status_page(&mut tasks, &shared, RegionAsker::new(tls.clone(), Arc::clone(&known_peers)));
        let scraped = scraped(&config, metrics, Arc::clone(&shared), Arc::clone(&admission_control));
        let ports = (http, https.map(|listener| port("HTTPS server", listener)));
        http::serve_ports(&mut tasks, &stopping, ports, Site::new(scraped, token, status_page));
    }
    start_leader_follows(&mut tasks, &config, &tls, &known_peers, &shared);
    found_cluster(&raft, founders).await?;
    start_raft_tasks(&mut tasks, &stopping, &shared, network.clone());
    info!(node_id = local.node_id, cluster = %local.cluster, peers = %at.0, clients = %at.1, "node started");
    let (findings, diverged, (peers, clients)) = (Arc::clone(&shared.findings), outlook.finding, at);
    Ok(RunningNode { findings, raft, network, tasks, stop, diverged, peers, clients })
}

async fn consensus(
    config: &NodeConfig,
    network: PeerNetwork,
    log: LogStore,
    machine: StateMachine,
) -> Result<openraft::Raft<TypeConfig, StateMachine>, StartError> {
    let settings = raft_config(config)?;
    let raft = openraft::Raft::new(config.node_id, settings, network, log, machine).await;
    raft.map_err(|error| StartError::Consensus(error.to_string()))
}

type OpenWebhook = (Connection, Webhook);

fn open_webhook(webhook: Option<&Webhook>) -> Result<Option<OpenWebhook>, WebhookError> {
    webhook.map(|settings| Ok((Hook::connection(settings)?, settings.clone()))).transpose()
}

/// Starts the tasks that observe this node: certificates, leader, comparison of states, failure detector, health,
/// log of approvals, and alarms.
fn start_observers(
    tasks: &mut JoinSet<String>,
    shared: &Arc<Shared>,
    metrics: &Arc<Metrics>,
    comparison: Comparison,
    webhook: Option<OpenWebhook>,
) {
    let stopping = &shared.stopping;
    tasks.spawn(until(stopping.clone(), keep_fresh(shared.tls.clone())));
    let recording = revocations::keep_recorded(Arc::clone(&shared.revocations), shared.tls.clone());
    tasks.spawn(until(stopping.clone(), recording));
    tasks.spawn(until(stopping.clone(), metrics::follow_leader(Arc::clone(metrics), shared.raft.clone())));
    tasks.spawn(until(stopping.clone(), divergence::run(comparison)));
    tasks.spawn(until(stopping.clone(), detect_failures(shared)));
    tasks.spawn(until(stopping.clone(), Arc::clone(&shared.health).run()));
    if applied_log::is_wanted() {
        let log = applied_log::run(shared.state.clone(), shared.local.node_id);
        tasks.spawn(until(stopping.clone(), log));
    }
    if let Some((connection, settings)) = webhook {
        let (cluster, findings) = (Arc::clone(&shared.cluster), Arc::clone(&shared.findings));
        let hook = Hook::new(cluster, findings, connection, settings, Arc::clone(&metrics.webhook));
        tasks.spawn(until(stopping.clone(), webhook::run(hook)));
    }
}

/// Starts the task that moves the leadership to the region with most lease holders, if that is enabled.
fn start_leader_follows(
    tasks: &mut JoinSet<String>,
    config: &NodeConfig,
    tls: &TlsMaterial,
    peers: &Arc<Peers>,
    shared: &Arc<Shared>,
) {
    if config.leader_follows_lease {
        let asker = RegionAsker::new(tls.clone(), Arc::clone(peers));
        let follower = Follower {
            cluster: Arc::clone(&shared.cluster),
            hearing: shared.hearing(),
            drains: Arc::clone(&shared.drains),
            region: shared.region.clone(),
            asker,
            settings: config.leader_follows,
        };
        tasks.spawn(until(shared.stopping.clone(), leader_follows::run(follower)));
    }
}

/// Starts the tasks that collect data for the status page.
fn start_status_page(
    tasks: &mut JoinSet<String>,
    shared: &Arc<Shared>,
    asker: RegionAsker,
) -> Arc<StatusPage> {
    let status_page = Arc::new(StatusPage::default());
    let (stopping, cluster) = (&shared.stopping, &shared.cluster);
    let following = status_page::follow(Arc::clone(&status_page), Arc::clone(cluster), shared.audit.clone());
    tasks.spawn(until(stopping.clone(), following));
    let asking = status_page::ask_regions(Arc::clone(&status_page), Arc::clone(cluster), asker);
    tasks.spawn(until(stopping.clone(), asking));
    status_page
}

/// Serves signers and operators, once the state of this node is confirmed.
fn serve_clients(
    tasks: &mut JoinSet<String>,
    shared: &Arc<Shared>,
    peers: &Arc<Peers>,
    trusted: &watch::Receiver<bool>,
    port: Port,
) -> Result<(), StartError> {
    let router = client_router(shared, peers, &port);
    let (router, health) = describe::add_reflection(router).map_err(StartError::Reflection)?;
    let reporting = describe::report_health(health, trusted.clone(), shared.stopping.clone());
    tasks.spawn(async move {
        reporting.await;
        "stopped".to_owned()
    });
    serve(tasks, port, confirmed(trusted.clone()), router, shared.stopping.clone());
    Ok(())
}

fn scraped(
    config: &NodeConfig,
    metrics: Arc<Metrics>,
    shared: Arc<Shared>,
    admission_control: Arc<AdmissionCounts>,
) -> Scraped {
    Scraped {
        metrics,
        shared,
        admission_control,
        keys_max: config.metrics.keys_max,
        started_at: SystemTime::now(),
    }
}

async fn keep_fresh(tls: TlsMaterial) -> String {
    tls.keep_fresh(LOOK_EVERY).await;
    "certificate reload stopped".to_owned()
}

fn detect_failures(shared: &Arc<Shared>) -> impl Future<Output = String> + Send + use<> {
    let asker = RegionAsker::new(shared.tls.clone(), Arc::clone(&shared.peers));
    let driver = Driver {
        raft: shared.raft.clone(),
        state: shared.state.clone(),
        sessions: Arc::clone(&shared.sessions),
        proposer: shared.proposer.clone(),
        leadership: shared.leadership.clone(),
        findings: Arc::clone(&shared.findings),
        settings: shared.settings.clone(),
        leader_patience: shared.leader_patience,
        drains: Arc::clone(&shared.drains),
        seeker: Arc::new(Seeker { cluster: Arc::clone(&shared.cluster), hearing: shared.hearing(), asker }),
    };
    async move {
        failover::run(driver).await;
        "failure detector stopped".to_owned()
    }
}

fn open_store(
    disk: Arc<dyn Disk>,
    mut options: StoreOptions,
    config: &NodeConfig,
    metrics: &Arc<Metrics>,
    tls: &TlsMaterial,
) -> Result<Store, StartError> {
    let timing: Arc<dyn Timing> = Arc::clone(metrics) as _;
    options.wal.timing = TimingHook::new(timing);
    limit_audit_trail(&mut options, config.storage);
    let store = Store::open(disk, &config.data_dir, expected(config)?, &options)?;
    revocations::record(&store.revocations, tls).map_err(StoreOpenError::Disk)?;
    Ok(store)
}

fn limit_audit_trail(options: &mut StoreOptions, storage: Storage) {
    options.audit.retain_bytes = storage.audit_retain_mib.saturating_mul(1024 * 1024);
    options.audit.retain_entries = storage.audit_retain_entries;
}

fn local_node(store: &Store, founders: &BTreeMap<u64, GuardNode>) -> Result<LocalNode, StartError> {
    let identity = &store.identity;
    Ok(LocalNode {
        cluster: identity.cluster_id,
        node_id: identity.node_id,
        incarnation: identity.incarnation.to_be_bytes(),
        run: random_run()?,
        founders: if founders.is_empty() { JOINED_LATER } else { founders_digest(founders.keys().copied()) },
    })
}

/// Starts the tasks that Raft needs while the node runs.
fn start_raft_tasks(
    tasks: &mut JoinSet<String>,
    stopping: &watch::Receiver<bool>,
    shared: &Shared,
    network: PeerNetwork,
) {
    let raft = &shared.raft;
    tasks.spawn(until(stopping.clone(), run_ticks(raft.clone(), network.peers())));
    tasks.spawn(until(stopping.clone(), follow_members(network.peers(), raft.clone(), shared.state.clone())));
    tasks.spawn(until(stopping.clone(), save_marks(network.peers())));
    tasks.spawn(until(stopping.clone(), finish_changes(raft.clone())));
    tasks.spawn(until(stopping.clone(), join(network, raft.clone())));
}

fn random_run() -> Result<u64, StartError> {
    let mut bytes = [0; 8];
    getrandom::fill(&mut bytes).map_err(|error| StartError::Random(error.to_string()))?;
    Ok(u64::from_be_bytes(bytes))
}

fn founding_members(store: &Store) -> BTreeMap<u64, GuardNode> {
    let members = &store.identity.founding_members;
    let ids_used_to = members.iter().map(|member| member.id).max().unwrap_or(0);
    members.iter().map(|member| (member.id, member.node(ids_used_to))).collect()
}

/// Gives Raft the founding members at the first start. Every founding member proposes the same members, so it does not
/// matter which one is first. Peers refuse a node that was formatted with other members.
async fn found_cluster(
    raft: &openraft::Raft<TypeConfig, StateMachine>,
    founders: BTreeMap<u64, GuardNode>,
) -> Result<(), StartError> {
    let consensus = |error: &dyn std::fmt::Display| StartError::Consensus(error.to_string());
    if founders.is_empty() || raft.is_initialized().await.map_err(|error| consensus(&error))? {
        return Ok(());
    }
    match raft.initialize(founders).await {
        Ok(()) | Err(RaftError::APIError(InitializeError::NotAllowed(_))) => Ok(()),
        Err(error) => Err(consensus(&error)),
    }
}

fn raft_config(config: &NodeConfig) -> Result<Arc<openraft::Config>, StartError> {
    let (timing, storage) = (config.timing, config.storage);
    let config = openraft::Config {
        cluster_name: "interlock".to_owned(),
        heartbeat_interval: timing.heartbeat_interval_ms,
        election_timeout_min: timing.election_timeout_min_ms,
        election_timeout_max: timing.election_timeout_max_ms,
        max_payload_entries: ENTRIES_PER_APPEND,
        snapshot_policy: SnapshotPolicy::LogsSinceLast(storage.snapshot_every_entries),
        max_in_snapshot_log_to_keep: storage.keep_entries,
        // Otherwise a disconnected node would return with a higher term and replace a healthy leader.
        enable_pre_vote: Some(true),
        // A restarted leader must win an election first, because its state may be older than what clients saw.
        enable_leader_restore: Some(false),
        // If a follower's log is shorter than before, it has lost acknowledged entries. openraft checks this only in
        // debug builds. In a release, the peers refuse such a voter, because they remember its data and how far it was.
        allow_log_reversion: Some(false),
        // While an fsync hangs, the ticks of openraft wait in this queue. If it is full, openraft blocks permanently.
        // This size is enough for half a day.
        notification_channel_size: Some(4 * 1024 * 1024),
        ..openraft::Config::default()
    };
    config.validate().map(Arc::new).map_err(|error| StartError::Consensus(error.to_string()))
}

/// Waits until the state of this node is confirmed. Until then, it answers only its peers, so that they can confirm it.
async fn confirmed(mut trusted: watch::Receiver<bool>) {
    if trusted.wait_for(|trusted| *trusted).await.is_err() {
        // The comparison has ended without a confirmation, so this node stops.
        std::future::pending().await
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_nodes::config_in;
    use futures::FutureExt as _;

    #[test]
    fn raft_and_the_audit_trail_get_the_settings_of_the_node() {
        let mut config = config_in(std::path::Path::new(""));
        config.timing.heartbeat_interval_ms = 101;
        config.timing.election_timeout_min_ms = 602;
        config.timing.election_timeout_max_ms = 1203;
        config.storage = Storage {
            snapshot_every_entries: 40,
            keep_entries: 5,
            audit_retain_mib: 6,
            audit_retain_entries: Some(7),
        };
        let raft = raft_config(&config).unwrap();
        assert_eq!(
            (raft.heartbeat_interval, raft.election_timeout_min, raft.election_timeout_max),
            (101, 602, 1203)
        );
        assert_eq!(raft.snapshot_policy, SnapshotPolicy::LogsSinceLast(40));
        assert_eq!(raft.max_in_snapshot_log_to_keep, 5);
        assert_eq!(raft.enable_pre_vote, Some(true));
        assert_eq!((raft.enable_leader_restore, raft.allow_log_reversion), (Some(false), Some(false)));
        let mut options = StoreOptions::new(FatalHook::new(|error| panic!("{error}")));
        limit_audit_trail(&mut options, config.storage);
        assert_eq!((options.audit.retain_bytes, options.audit.retain_entries), (6 << 20, Some(7)));
    }

    #[test]
    fn a_comparison_that_has_ended_confirms_nothing() {
        let (comparison, trusted) = watch::channel(true);
        assert!(confirmed(trusted.clone()).now_or_never().is_some());
        comparison.send_replace(false);
        assert!(confirmed(trusted.clone()).now_or_never().is_none());
        drop(comparison);
        assert!(confirmed(trusted).now_or_never().is_none());
    }
}
