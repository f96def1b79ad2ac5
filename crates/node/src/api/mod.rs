//! The services for signers, operators and other guard nodes. Each handler parses the request, checks the caller,
//! proposes or reads, and converts the answer. No rule is decided here.

pub(crate) mod admission;
mod answer;
pub(crate) mod describe;
pub(crate) mod fleet;
mod keys_page;
mod membership;
mod operator;
mod outlet;
mod peer;
mod request;
mod signer;
mod team;

pub(crate) use membership::MembershipService;
pub(crate) use operator::{OperatorService, announcements_to_wire, raise_to};
pub(crate) use peer::PeerService;
pub(crate) use signer::GuardService;
pub(crate) use team::Team;

use crate::alarms::health::Monitor;
use crate::config::{Failover, Webhook};
use crate::consensus::cluster::Cluster;
use crate::consensus::proposer::Proposer;
use crate::consensus::raft::{PeerAsker, PeerNetwork, Peers};
use crate::consensus::trail::Keeper;
use crate::placement::drain::Drains;
use crate::placement::trials::NodeTrials;
use crate::placement::{Executor, Findings, Surveyor};
use crate::sessions::Sessions;
use interlock_core::pace::Paces;
use interlock_store::{AuditReader, RevocationFile};
use interlock_tls::{TlsMaterial, unix_seconds};
use std::ops::Deref;
use std::sync::{Arc, Mutex};
use std::time::{Instant, SystemTime};
use tokio::sync::watch;

/// The data that all services share. Functions that need only the cluster take a [`Cluster`].
pub(crate) struct Shared {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) audit: AuditReader,
    pub(crate) keeper: Arc<Keeper>,
    pub(crate) sessions: Arc<Sessions>,
    pub(crate) peers: Arc<Peers>,
    pub(crate) proposer: Proposer,
    pub(crate) findings: Arc<Findings>,
    pub(crate) health: Arc<Monitor>,
    pub(crate) asker: PeerAsker,
    pub(crate) surveyor: Arc<Surveyor>,
    pub(crate) tls: TlsMaterial,
    pub(crate) revocations: Arc<RevocationFile>,
    pub(crate) settings: Failover,
    pub(crate) webhook: Vec<Webhook>,
    pub(crate) drains: Arc<Drains>,
    pub(crate) executor: Arc<Executor>,
    /// Of the split keys that this node was asked for as the leader.
    pub(crate) paces: Mutex<Paces>,
    /// Region of this node. Empty: not configured.
    pub(crate) region: String,
    pub(crate) started_at: Instant,
    /// Becomes true when the node stops. Then sessions end.
    pub(crate) stopping: watch::Receiver<bool>,
}

impl Deref for Shared {
    type Target = Cluster;

    fn deref(&self) -> &Cluster {
        &self.cluster
    }
}

impl Shared {
    pub(crate) fn node_trials(&self, network: PeerNetwork) -> NodeTrials {
        NodeTrials {
            executor: Arc::clone(&self.executor),
            disk: Arc::clone(&self.health.disk),
            surveyor: Arc::clone(&self.surveyor),
            network,
        }
    }

    /// Starts the proposer. The services use the same parts as `health`.
    pub(crate) fn new(
        health: Monitor,
        audit: AuditReader,
        webhook: Vec<Webhook>,
        first_rules: Option<u32>,
        stopping: watch::Receiver<bool>,
    ) -> Self {
        let Cluster { raft, state, leadership, .. } = &*health.cluster;
        let asker = PeerAsker { tls: health.tls.clone(), peers: Arc::clone(&health.peers) };
        let proposals = Arc::clone(&health.metrics.proposals);
        let key_files = Arc::clone(&health.sessions.key_files);
        let executor = Arc::new(Executor {
            cluster: Arc::clone(&health.cluster),
            sessions: Arc::clone(&health.sessions),
            settings: health.settings.clone(),
            proposer: Proposer::start(
                raft.clone(),
                leadership.clone(),
                state.clone(),
                proposals,
                key_files,
                first_rules,
            ),
            findings: Arc::clone(&health.findings),
            drains: Arc::clone(&health.findings.drains),
        });
        let surveyor = Surveyor { executor: Arc::clone(&executor), asker: asker.clone() };
        Self {
            cluster: Arc::clone(&health.cluster),
            keeper: Arc::new(Keeper::new(Arc::clone(&health.cluster), asker.clone(), audit.clone())),
            audit,
            sessions: Arc::clone(&health.sessions),
            peers: Arc::clone(&health.peers),
            proposer: executor.proposer.clone(),
            findings: Arc::clone(&health.findings),
            asker,
            surveyor: Arc::new(surveyor),
            tls: health.tls.clone(),
            revocations: Arc::clone(&health.revocations),
            settings: health.settings.clone(),
            drains: Arc::clone(&executor.drains),
            executor,
            webhook,
            paces: Mutex::default(),
            region: health.region.clone(),
            started_at: Instant::now(),
            stopping,
            health: Arc::new(health),
        }
    }

    /// Warnings about this node's certificates, one line each, with their start in ms since 1970.
    pub(crate) fn certificate_warnings(&self) -> Vec<(String, Option<u64>)> {
        let (status, now) = (self.tls.status(), unix_seconds(SystemTime::now()));
        let own = self.local.node_id;
        let expiries = status.expiries.iter();
        let warnings = expiries.filter_map(|expiry| Some((expiry.warning(now)?, expiry.presses_since())));
        let problem = status.problem.map(|problem| format!("new certificates not used: {problem}"));
        let ms = |seconds: i64| u64::try_from(seconds).ok().map(|seconds| seconds.saturating_mul(1_000));
        let all = warnings.chain(problem.zip(status.problem_since));
        all.map(|(text, since)| (format!("node {own}: {text}"), ms(since))).collect()
    }
}
