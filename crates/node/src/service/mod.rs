//! The services for signers, operators and other guard nodes. Each handler parses the request, checks the caller,
//! proposes or reads, and converts the answer. No rule is decided here.

mod announce;
mod answer;
mod approve_batch;
mod audit;
mod automation;
mod backup;
mod candidates;
mod change_members;
mod condition;
pub(crate) mod describe;
mod disconnected;
mod events;
mod explain;
mod exports;
mod failover;
mod guard;
mod key_updates;
mod keys;
mod keys_page;
mod many;
mod membership;
mod operator;
mod outage;
mod outlet;
mod pace;
mod peer;
mod report;
mod request;
mod rules;
mod sent_updates;
mod session;
mod signer_support;
mod split_keys;
mod status;
mod team;
mod unary;
mod witness;

#[cfg(test)]
mod candidates_tests;
#[cfg(test)]
mod guard_tests;
#[cfg(test)]
mod membership_tests;
#[cfg(test)]
mod operator_tests;
#[cfg(test)]
mod peer_tests;

pub(crate) use announce::announcements_to_wire;
pub(crate) use guard::GuardService;
pub(crate) use membership::MembershipService;
pub(crate) use operator::OperatorService;
pub(crate) use peer::PeerService;
pub(crate) use rules::{raise_once, raise_to};
pub(crate) use team::Team;

use crate::cluster::Cluster;
use crate::config::{Failover, Webhook};
use crate::failover::drain::Drains;
use crate::failover::{Executor, Findings, Surveyor};
use crate::health::Monitor;
use crate::proposer::Proposer;
use crate::raft::{PeerAsker, PeerNetwork, Peers};
use crate::sessions::Sessions;
use crate::trail::Keeper;
use crate::trials::NodeTrials;
use interlock_core::KeyId;
use interlock_store::{AuditReader, RevocationFile};
use interlock_tls::{TlsMaterial, unix_seconds};
use std::collections::HashMap;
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
    pub(crate) paces: Mutex<HashMap<KeyId, pace::Pace>>,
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
            proposer: Proposer::start(raft.clone(), leadership.clone(), state.clone(), proposals, key_files),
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
