//! Gathers the facts about this cluster, and lets [`interlock_health`] judge them. Nothing is decided here.
//!
//! One look reads all keys in small steps, so it delays no heartbeat. Every node looks regularly, to learn the rhythm
//! of each key. The leader also turns the problems into alarms.

pub(crate) mod alarms;
mod keys;
mod members;
mod processes;
#[cfg(test)]
mod tests;

pub(crate) use keys::KeyLook;
pub(crate) use processes::mistakes;

use crate::alarms::Alarms;
use crate::common::metrics::{AdmissionCounts, Metrics};
use crate::common::revocations;
use crate::common::wall_clock::unix_ms;
use crate::config::Failover;
use crate::consensus::cluster::Cluster;
use crate::consensus::raft::{PeerHealth, Peers};
use crate::data::DiskProbe;
use crate::placement::Findings;
use crate::sessions::Sessions;
use crate::sessions::witnessed::{Witnesses, follow_approvals};
use interlock_core::KeyId;
use interlock_health::{
    Assessment, Certificate, ClusterFacts, FirstSeen, KeyHistory, Kind, LOOK_EVERY, MemberFacts, NodeFacts,
    Problem, Source, SpaceTrend, Subject, Viewpoint, assess_cluster, assess_node, assess_receivers,
    assess_rules, assess_signer, assess_upkeep, link_causes, urgency,
};
use interlock_host::Mutex;
use interlock_store::RevocationFile;
use interlock_tls::{CheckIn, Expiry, Of, TlsMaterial, unix_seconds};
use openraft::async_runtime::WatchReceiver as _;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};
use tokio::sync::watch;

/// Keys in one step. All tasks share one thread, so a large heartbeat waits for one step after each of its own.
pub(crate) const KEYS_AT_ONCE: usize = 128;
/// With many keys, the pause after a look is this many times its duration, up to [`PAUSE_MAX`].
const PAUSE_FACTOR: u32 = 10;
const PAUSE_MAX: Duration = Duration::from_secs(4);

/// Peers learn a problem of this node after this time. A start takes less.
const SHARED_AFTER: Duration = Duration::from_secs(5);

/// The sources of the facts, and what earlier looks have shown.
pub(crate) struct Monitor {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) sessions: Arc<Sessions>,
    pub(crate) settings: Failover,
    pub(crate) findings: Arc<Findings>,
    pub(crate) alarms: Arc<Alarms>,
    pub(crate) witnesses: Arc<Witnesses>,
    pub(crate) peers: Arc<Peers>,
    pub(crate) tls: TlsMaterial,
    /// What this node reports about itself.
    pub(crate) check_in: CheckIn,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) trusted: watch::Receiver<bool>,
    pub(crate) disk: Arc<DiskProbe>,
    pub(crate) admission: Arc<AdmissionCounts>,
    pub(crate) revocations: Arc<RevocationFile>,
    /// Empty: not configured.
    pub(crate) region: String,
    pub(crate) memory: Memory,
}

#[derive(Default)]
pub(crate) struct Memory {
    /// Lock it after the sessions and the state.
    keys: Mutex<HashMap<KeyId, KeyHistory>>,
    /// What only this node knows about itself, from its last look.
    own_problems: Mutex<Vec<Problem>>,
    /// Only one look runs at a time.
    looks: tokio::sync::Mutex<Looks>,
    /// The last result, and until when readers get it instead of a new look.
    last: watch::Sender<Option<(Arc<Health>, Instant)>>,
}

#[derive(Default)]
struct Looks {
    members: members::Members,
    space: SpaceTrend,
    /// It outlasts the sessions of a site that is down.
    signer_sites: BTreeMap<Subject, String>,
    first_seen: FirstSeen<(Kind, Subject)>,
}

/// The result of one look.
#[derive(Debug)]
pub(crate) struct Health {
    pub(crate) viewpoint: Viewpoint,
    pub(crate) leader: Option<u64>,
    /// The most serious one first.
    pub(crate) problems: Vec<Problem>,
    pub(crate) advice: Vec<Problem>,
    /// What the failure detector has found. It is shown only as alarms.
    detected: Vec<Problem>,
    pub(crate) keys: Assessment,
    pub(crate) members: Vec<MemberFacts>,
    pub(crate) failures_survivable: Option<usize>,
}

impl Monitor {
    /// What this node knows about itself.
    pub(crate) async fn node_facts(&self) -> NodeFacts {
        let leader = self.cluster.present_leader().await;
        let raft = self.cluster.raft.metrics().borrow_watched().clone();
        let [committed, applied] =
            [raft.cluster_committed, raft.last_applied].map(|at| at.map_or(0, |at| at.index));
        let (tls, now) = (self.tls.status(), Instant::now());
        let (undelivered, why) = self.metrics.webhook.alarms.read(now);
        let report = self.check_in.report().unwrap_or_default();
        NodeFacts {
            id: self.cluster.local.node_id,
            consensus_error: raft.running_state.err().map(|error| error.to_string()),
            admission_error: self.peers.admission.check().err().map(|status| status.message().to_owned()),
            leader,
            entries_behind: committed.saturating_sub(applied),
            is_state_confirmed: *self.trusted.borrow(),
            free_bytes: self.disk.free_bytes(),
            disk_error: self.disk.error(now),
            certificates: tls
                .expiries
                .iter()
                .filter_map(|it| certificate(it, Some(self.tls.lifetime_seconds())))
                .collect(),
            missing_serials: revocations::to_wire(&self.revocations, &self.tls)
                .into_iter()
                .flat_map(|it| it.missing_serials)
                .collect(),
            certificate_error: report.certificate_error,
            start_error: report.start_error,
            webhook_error: (undelivered > 0).then_some(why),
            receiver_error: self.metrics.webhook.receivers.error(),
        }
    }

    pub(crate) async fn viewpoint(&self) -> Viewpoint {
        viewpoint(&self.node_facts().await)
    }

    /// Judges the whole cluster. With many keys, it returns the last result, so that readers cannot keep the node busy.
    pub(crate) async fn look(&self) -> Arc<Health> {
        let recent = || self.memory.last.borrow().clone().filter(|(_, until)| Instant::now() < *until);
        if let Some((health, _)) = recent() {
            return health;
        }
        let mut looks = self.memory.looks.lock().await;
        match recent() {
            Some((health, _)) => health,
            None => self.look_now(&mut looks).await.0,
        }
    }

    /// Also returns the shortest pause before the next look.
    async fn look_now(&self, looks: &mut Looks) -> (Arc<Health>, Duration) {
        let node = self.node_facts().await;
        let viewpoint = viewpoint(&node);
        let scan_began = Instant::now();
        let (keys, has_keys) = self.assess_keys(viewpoint).await;
        let signers = processes::facts(self).await;
        let now = Instant::now();
        let members = looks.members.facts(self, viewpoint, now);
        let cluster = ClusterFacts { has_leader: node.leader.is_some(), has_keys, members };
        let of_cluster = assess_cluster(&cluster);
        let mut own = assess_node(&node);
        own.extend(node.free_bytes.and_then(|bytes| looks.space.assess(node.id, bytes, now)));
        let mut others = [of_cluster.problems, own.clone()].concat();
        let mut sites = self.signer_sites(looks);
        for (id, PeerHealth { region, problems }) in self.peers.health.lock().iter() {
            let Some(member) = cluster.members.iter().find(|member| member.id == *id) else { continue };
            others.extend(problems.iter().filter(|_| member.answers()).cloned());
            sites.insert(Subject::Node(*id), region.clone());
        }
        sites.retain(|_, region| !region.is_empty() && *region != self.region);
        others.extend(signers.iter().flat_map(assess_signer));
        others.extend(processes::start_problems(self));
        let answering = cluster.members.iter().filter(|member| member.answers()).map(|member| member.id);
        others.extend(assess_receivers(&self.sessions.check_ins.receivers(answering)));
        others.extend(assess_rules(self.cluster.state.read(|applied| applied.state.rule_version())));
        others.extend(
            self.cluster
                .state
                .read(|applied| Some(assess_upkeep(applied.state.trail()?, unix_ms()?)))
                .unwrap_or_default(),
        );
        others.extend(self.findings.slow_parts.lock().problems(now));
        self.explain_announced(&mut others);
        let mut found = keys.problems(others, &mut looks.first_seen, now);
        processes::explain_absence(self, &mut found);
        link_causes(&mut found, &sites);
        let is_lasting =
            |it: &&Problem| it.lasted >= Some(SHARED_AFTER) && own.iter().any(|own| own.id() == it.id());
        *self.memory.own_problems.lock() = found.iter().filter(is_lasting).cloned().collect();
        let detected = found.extract_if(.., |it| it.kind.source() == Source::Detector).collect();
        let (advice, problems) = found.into_iter().partition(Problem::is_advice);
        let health = Arc::new(Health {
            viewpoint,
            leader: node.leader,
            problems,
            advice,
            detected,
            keys,
            members: cluster.members,
            failures_survivable: of_cluster.failures_survivable,
        });
        let pause = (now.saturating_duration_since(scan_began) * PAUSE_FACTOR).min(PAUSE_MAX);
        // The result must outlast the pause and the next look.
        self.memory.last.send_replace(Some((Arc::clone(&health), now + pause * 3 / 2)));
        (health, pause)
    }

    pub(crate) fn own_problems(&self) -> Vec<Problem> {
        self.memory.own_problems.lock().clone()
    }

    /// A signer is forgotten when it has no session, no check-in and no problem.
    fn signer_sites(&self, looks: &mut Looks) -> BTreeMap<Subject, String> {
        if let Some((last, _)) =
            self.memory.last.borrow().as_ref().filter(|(last, _)| last.viewpoint == Viewpoint::Leader)
        {
            looks.signer_sites.retain(|signer, _| last.problems.iter().any(|it| it.subject == *signer));
        }
        self.sessions.read(|table| {
            for (holder, session) in table.iter() {
                looks.signer_sites.insert(Subject::Signer(holder.signer.clone()), session.region.clone());
            }
        });

        // An agent renews only at the leader. If both were at one site, the next leader has only its check-ins.
        let of_agents = self.sessions.check_ins.regions().into_iter();
        looks.signer_sites.extend(of_agents.map(|(agent, region)| (Subject::Signer(agent), region)));
        looks.signer_sites.clone()
    }

    /// Also returns whether there are any keys.
    async fn assess_keys(&self, viewpoint: Viewpoint) -> (Assessment, bool) {
        let look = KeyLook::new(self, viewpoint);
        let mut assessment = Assessment::new(self.alarms.own(), self.hosts());
        let (mut after, mut count) = (None, 0);
        loop {
            let some: Vec<KeyId> = self.cluster.state.read(|applied| {
                applied.state.keys_after(after).take(KEYS_AT_ONCE).map(|(key, _)| key).collect()
            });
            look.check(&some, |facts, mut health| {
                health.problems.extend(look.detected(facts));
                assessment.add_key(facts, health);
            });
            count += some.len();
            if some.len() < KEYS_AT_ONCE {
                look.forget_removed(count);
                return (assessment, count > 0);
            }
            after = some.last().copied();
            tokio::task::yield_now().await;
        }
    }

    /// Looks and probes the disk while the node runs. It never returns. The type of its result is that of other tasks,
    /// which say why they ended.
    pub(crate) async fn run(self: Arc<Self>) -> String {
        let looking = async {
            let mut pause = Duration::ZERO;
            loop {
                tokio::time::sleep(pause.max(LOOK_EVERY)).await;
                let health;
                (health, pause) = self.look_now(&mut *self.memory.looks.lock().await).await;
                // Without a quorum, a problem may disappear although it has not ended.
                if health.viewpoint == Viewpoint::Leader {
                    self.step_incidents(&health, Instant::now());
                }
                self.report_missing_leader(&health);
            }
        };
        tokio::select! {
            () = looking => {}
            () = self.disk.run() => {}
            () = self.alarms.watch_role(self.cluster.roles.clone()) => {}
            () = follow_approvals(&self.cluster.state, &self.witnesses) => {}
        }
        "health monitor stopped".to_owned()
    }
}

fn viewpoint(node: &NodeFacts) -> Viewpoint {
    match node.leader {
        Some(leader) if leader == node.id => Viewpoint::Leader,
        Some(_) if node.has_caught_up() => Viewpoint::Follower,
        _ => Viewpoint::Detached,
    }
}

/// `None`: the certificate is valid for long enough.
pub fn certificate(expiry: &Expiry, lifetime_seconds: Option<i64>) -> Option<Certificate> {
    let now = unix_seconds(SystemTime::now());
    let left = expiry.at_unix_seconds.saturating_sub(now);
    let severity = urgency(left, lifetime_seconds.filter(|_| expiry.of == Of::Own))?;
    Some(Certificate { warning: expiry.warning(now)?, severity, has_expired: left <= 0 })
}
