//! `node start` opens the data directory, joins Raft and serves requests. The order matters: first the lock and the
//! identity, then the log, then peers, then signers and operators.

use crate::alarms::Recorder;
use crate::alarms::announcements::follow_announcements;
use crate::alarms::health::{Memory, Monitor};
use crate::alarms::webhook;
use crate::api::admission::Port;
use crate::api::{PeerService, Shared, describe, fleet, raise_to};
use crate::common::metrics::{self, Metrics};
use crate::common::revocations;
use crate::common::stopping::until;
use crate::common::tls;
use crate::config::{ConfigError, Format, NodeConfig, Storage, Webhook, WebhookError};
use crate::consensus::cluster::Cluster;
use crate::consensus::divergence::{self, ChainAsker, Comparison};
use crate::consensus::membership::{Steady, finish_changes};
use crate::consensus::proposer::applied_log;
use crate::consensus::raft::{
    JOINED_LATER, Lanes, LocalNode, PeerNetwork, Peers, follow_members, founders_digest, join, limit_log,
    save_marks, watch_quorum,
};
use crate::data::DiskProbe;
use crate::placement;
use crate::placement::trials::{self, KeyTrials};
use crate::run::RunningNode;
use crate::run::serving::{Listeners, client_router, listen_everywhere, peer_router, serve};
use crate::web::http::{self, Site};
use crate::web::status_page::{self, Scraped, StatusPage};
use futures::FutureExt as _;
use interlock_disk::{Disk, RealDisk};
use interlock_host::Listener;
use interlock_store::{
    Expected, FatalHook, GuardNode, LogStore, Raft, Store, StoreOpenError, StoreOptions, Timing, TimingHook,
    identity,
};
use interlock_telemetry::http::{Token, TokenError};
use interlock_tls::{CheckIn, KeptFile, LOOK_EVERY, TlsError, TlsMaterial};
use openraft::SnapshotPolicy;
use openraft::errors::{InitializeError, RaftError};
use std::collections::BTreeMap;
use std::future::ready;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, SystemTime};
use tokio::net::TcpListener;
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
}

fn open_files(disk: Arc<dyn Disk>, config: &NodeConfig) -> Result<Files, StartError> {
    config.check()?;
    let tls = tls::load(&config.tls, KeptFile::of_service(&config.data_dir).on(disk), config.node_id)?;
    let token = config.metrics.token_file.as_deref().map(Token::load).transpose()?;
    Ok(Files { tls, token })
}

/// Does the same checks as a start, up to the point where it opens the data directory. It also reads the secrets
/// of the webhook, which a start does not need.
pub fn check_start(config: &NodeConfig) -> Result<(), StartError> {
    open_files(Arc::new(RealDisk), config)?;
    Ok(Webhook::check_secrets(&config.webhook)?)
}

/// Whether a running node would start again with these settings.
pub fn check_restart(config: &NodeConfig) -> Result<(), StartError> {
    open_files(Arc::new(RealDisk), config)?;
    check_data(config)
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
    let Files { tls, token } = open_files(Arc::clone(&disk), &config)?;
    let metrics = Arc::new(Metrics::default());
    let probe = DiskProbe::new(Arc::clone(&disk), &config.data_dir);
    let store = open_store(disk, options, &config, &metrics, &tls)?;
    let founders = founding_members(&store);
    let local = local_node(&store, &founders)?;
    let Listeners { peers, clients, http, https } = listen_everywhere(&config.listen).await?;
    let (state, log) = (store.state.clone(), store.log.clone());
    let election_timeout = Duration::from_millis(config.timing.election_timeout_max_ms);
    let known_peers = Peers::new(local, store.flushed, store.peers, Steady::new(election_timeout));
    let known_peers = Arc::new(known_peers.with_overrides(&config.peer_override));
    let lanes = Lanes::new(tls.clone(), election_timeout);
    let network = PeerNetwork { lanes, peers: Arc::clone(&known_peers), metrics: Arc::clone(&metrics) };
    let asker = ChainAsker::new(network.clone());
    let (comparison, outlook) = Comparison::new(local.node_id, state.clone(), asker, store.divergence);
    let raft = Raft::new(config.node_id, raft_config(&config)?, network.clone(), store.log, store.machine);
    let raft = raft.await.map_err(consensus_error)?;
    let (stop, stopping) = watch::channel(false);
    let sync_notices = Arc::clone(&known_peers.sync_notices);
    let patience = election_timeout * LEADER_TIMEOUTS;
    let cluster = Arc::new(Cluster::new(local, raft.clone(), state, sync_notices, patience));
    let (roles, leadership) = (cluster.roles.clone(), cluster.leadership.clone());
    let health = Monitor {
        cluster,
        sessions: Arc::default(),
        settings: config.failover.clone(),
        findings: Arc::default(),
        alarms: Arc::default(),
        witnesses: Arc::default(),
        peers: known_peers,
        tls: tls.clone(),
        check_in: CheckIn::of_service(&tls, &config.data_dir),
        metrics: Arc::clone(&metrics),
        trusted: outlook.trusted.clone(),
        disk: Arc::new(probe),
        admission: Arc::default(),
        revocations: store.revocations,
        region: config.region.clone().unwrap_or_default(),
        memory: Memory::default(),
    };
    health.set_leaderless(health.disk.was_leaderless());
    let (audit, webhook) = (store.audit.clone(), config.webhook.clone());
    let shared = Arc::new(Shared::new(health, audit, webhook, store.identity.first_rules, stopping.clone()));
    let address = |listener: &Listener, asked| listener.local_addr().unwrap_or(asked);
    let at = (address(&peers, config.listen.peers), address(&clients, config.listen.clients));
    let mut tasks = JoinSet::new();
    let trials = shared.node_trials(network.clone());
    let service =
        PeerService { shared: Arc::clone(&shared), heard: outlook.heard, inbox: store.inbox, trials };
    let admission_control = Arc::clone(&shared.health.admission);
    let port = |name, listener| Port::new(name, listener, &tls, config.limits, &admission_control);
    serve(&mut tasks, port("peer server", peers), ready(()), peer_router(service), stopping.clone());
    serve_clients(&mut tasks, &shared, network.clone(), port("client server", clients))?;
    start_observers(&mut tasks, &shared, &config, comparison);
    let https = https.map(|listener| port("HTTPS server", listener));
    let (keys_max, started_at) = (config.metrics.keys_max, SystemTime::now());
    let scraped = Scraped { metrics, shared: Arc::clone(&shared), admission_control, keys_max, started_at };
    serve_status(&mut tasks, scraped, token, http, https);
    found_cluster(&raft, founders).await?;
    start_raft_tasks(&mut tasks, &shared, network.clone(), log, config.storage);
    info!(node_id = local.node_id, cluster = %local.cluster, peers = %at.0, clients = %at.1, "node started");
    let (health, diverged, (peers, clients)) = (Arc::clone(&shared.health), outlook.finding, at);
    Ok(RunningNode { health, raft, roles, leadership, network, tasks, stop, diverged, peers, clients })
}

/// Starts the tasks that observe this node: certificates, leader, comparison of states, failure detector, health,
/// rule version, log of approvals, alarms, and the place of the leader.
fn start_observers(
    tasks: &mut JoinSet<String>,
    shared: &Arc<Shared>,
    config: &NodeConfig,
    comparison: Comparison,
) {
    let Shared { stopping, cluster, health, .. } = &**shared;
    let reloading = shared.tls.clone().keep_fresh(LOOK_EVERY);
    tasks.spawn(until(stopping.clone(), reloading.map(|()| "certificate reload stopped".to_owned())));
    let recording = revocations::keep_recorded(Arc::clone(&shared.revocations), shared.tls.clone());
    tasks.spawn(until(stopping.clone(), recording));
    let counting = metrics::follow_leader(Arc::clone(&health.metrics), shared.roles.clone());
    tasks.spawn(until(stopping.clone(), counting));
    tasks.spawn(until(stopping.clone(), divergence::run(comparison)));
    tasks.spawn(until(
        stopping.clone(),
        placement::run(Arc::clone(&shared.executor), Arc::clone(&shared.peers)),
    ));
    tasks.spawn(until(stopping.clone(), Arc::clone(health).run()));
    let recorder = Recorder { health: Arc::clone(health), proposer: shared.proposer.clone() };
    tasks.spawn(until(stopping.clone(), recorder.run()));
    tasks.spawn(until(stopping.clone(), Arc::clone(&shared.keeper).run(config.storage.events_retain_days)));
    tasks.spawn(until(stopping.clone(), follow_announcements(Arc::clone(health), shared.proposer.clone())));
    tasks.spawn(until(stopping.clone(), raise_to(Arc::clone(shared), config.raise_rules_to)));
    if applied_log::is_wanted() {
        tasks.spawn(until(stopping.clone(), applied_log::run(shared.state.clone(), config.node_id)));
    }
    for settings in &config.webhook {
        let (cluster, metrics) = (Arc::clone(cluster), Arc::clone(&health.metrics.webhook));
        let posting = match settings.format {
            Format::Heartbeat => {
                webhook::beat(cluster, shared.proposer.clone(), settings.clone(), metrics).boxed()
            }
            _ => webhook::run(cluster, Arc::clone(&health.alarms), settings, metrics).boxed(),
        };
        tasks.spawn(until(stopping.clone(), posting));
    }
    let follows = config.leader_follows_lease.then_some(config.leader_follows);
    let placing = placement::place_leader(Arc::clone(&shared.surveyor), shared.region.clone(), follows);
    tasks.spawn(until(stopping.clone(), placing));
}

/// Starts the HTTP servers and the tasks that collect data for the status page, if there is a port for them.
fn serve_status(
    tasks: &mut JoinSet<String>,
    scraped: Scraped,
    token: Option<Token>,
    plain: Option<TcpListener>,
    secure: Option<Port>,
) {
    if plain.is_none() && secure.is_none() {
        return;
    }
    let Shared { stopping, cluster, audit, asker, .. } = &*Arc::clone(&scraped.shared);
    let page = Arc::new(StatusPage::default());
    let following = status_page::follow(Arc::clone(&page), Arc::clone(cluster), audit.clone());
    tasks.spawn(until(stopping.clone(), following));
    let asking = status_page::ask_regions(Arc::clone(&page), Arc::clone(cluster), asker.clone());
    tasks.spawn(until(stopping.clone(), asking));
    let site = Site::new(scraped, token, page);
    if let Some(listener) = plain {
        tasks.spawn(until(stopping.clone(), http::serve(listener, Arc::clone(&site))));
    }
    if let Some(port) = secure {
        tasks.spawn(until(stopping.clone(), http::serve_secure(port, site)));
    }
}

fn consensus_error(error: impl ToString) -> StartError {
    StartError::Consensus(error.to_string())
}

/// Serves signers and operators, once the state of this node is confirmed.
fn serve_clients(
    tasks: &mut JoinSet<String>,
    shared: &Arc<Shared>,
    network: PeerNetwork,
    port: Port,
) -> Result<(), StartError> {
    let trusted = &shared.health.trusted;
    let router = client_router(shared, network, &port);
    let (router, health) = describe::add_reflection(router).map_err(StartError::Reflection)?;
    let reporting = describe::report_health(health, trusted.clone(), shared.stopping.clone());
    tasks.spawn(reporting.map(|()| "stopped".to_owned()));

    let node = Arc::clone(shared);
    let ready = async move {
        confirmed(node.health.trusted.clone()).await;
        fleet::learn_logged_lists(&node).await;
    };
    serve(tasks, port, ready, router, shared.stopping.clone());
    Ok(())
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
        run: getrandom::u64().map_err(|error| StartError::Random(error.to_string()))?,
        founders: if founders.is_empty() { JOINED_LATER } else { founders_digest(founders.keys().copied()) },
    })
}

/// Starts the tasks that Raft needs while the node runs, the trials, and the upkeep of the fleet.
fn start_raft_tasks(
    tasks: &mut JoinSet<String>,
    shared: &Arc<Shared>,
    network: PeerNetwork,
    log: LogStore,
    storage: Storage,
) {
    let Shared { stopping, peers, .. } = &**shared;
    let Cluster { raft, roles, .. } = &*shared.cluster;
    tasks.spawn(until(stopping.clone(), watch_quorum(raft.clone(), roles.clone(), Arc::clone(peers))));
    tasks.spawn(until(
        stopping.clone(),
        follow_members(Arc::clone(peers), roles.clone(), shared.state.clone()),
    ));
    let replacing = shared.leadership.clone().replace_lost_leaders(shared.asker.clone(), network.clone());
    tasks.spawn(until(stopping.clone(), replacing));
    tasks.spawn(until(stopping.clone(), save_marks(Arc::clone(peers))));
    tasks.spawn(until(stopping.clone(), limit_log(raft.clone(), log, storage)));
    tasks.spawn(until(stopping.clone(), finish_changes(raft.clone())));
    let keys =
        KeyTrials { witnesses: Arc::clone(&shared.health.witnesses), executor: Arc::clone(&shared.executor) };
    tasks.spawn(until(stopping.clone(), trials::run(shared.node_trials(network.clone()), keys)));
    tasks.spawn(until(
        stopping.clone(),
        trials::check_links(Arc::clone(&shared.executor), shared.asker.clone()),
    ));
    tasks.spawn(until(stopping.clone(), fleet::keep_checking_in(Arc::clone(shared), network.clone())));
    tasks.spawn(until(stopping.clone(), fleet::keep_log(Arc::clone(shared))));
    tasks.spawn(until(stopping.clone(), join(network, raft.clone())));
}

fn founding_members(store: &Store) -> BTreeMap<u64, GuardNode> {
    let members = &store.identity.founding_members;
    let ids_used_to = members.iter().map(|member| member.id).max().unwrap_or(0);
    members.iter().map(|member| (member.id, member.node(ids_used_to))).collect()
}

/// Gives Raft the founding members at the first start. Every founding member proposes the same members, so it does not
/// matter which one is first. Peers refuse a node that was formatted with other members.
async fn found_cluster(raft: &Raft, founders: BTreeMap<u64, GuardNode>) -> Result<(), StartError> {
    if founders.is_empty() || raft.is_initialized().await.map_err(consensus_error)? {
        return Ok(());
    }
    match raft.initialize(founders).await {
        Ok(()) | Err(RaftError::APIError(InitializeError::NotAllowed(_))) => Ok(()),
        Err(error) => Err(consensus_error(error)),
    }
}

pub(super) fn raft_config(config: &NodeConfig) -> Result<Arc<openraft::Config>, StartError> {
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
        // A restarted leader would start an election without a pre-vote, and could replace a healthy leader.
        enable_leader_restore: Some(false),
        // If a follower's log is shorter than before, it has lost acknowledged entries. openraft checks this only in
        // debug builds. In a release, the peers refuse such a voter, because they remember its data and how far it was.
        allow_log_reversion: Some(false),
        ..openraft::Config::default()
    };
    config.validate().map(Arc::new).map_err(consensus_error)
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
            ..Storage::default()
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
