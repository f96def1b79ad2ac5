//! Everything on the status page except the keys. If only the leader knows a value, the other nodes leave it out and
//! name the leader.

use super::StatusPage;
use super::history::{Change, Move, Refused};
use super::key_counts::States;
use super::keys::{Filter, scan};
use super::members::{Member, members};
use super::metrics::Scraped;
use crate::health::Health;
use crate::service::Shared;
use crate::wall_clock::unix_ms;
use interlock_health::{Problem, Severity, Subject};
use interlock_proto::millis;
use interlock_tls::unix_seconds;
use openraft::async_runtime::WatchReceiver;
use serde::Serialize;
use std::time::{Instant, SystemTime};

/// Problems of one kind that are listed. Further ones are only counted.
const LISTED_OF_KIND: usize = 5;
const MOVES_LISTED: usize = 50;
const CHANGES_LISTED: usize = 30;
const ALARMS_LISTED: usize = 100;
const SIGNERS_LISTED: usize = 200;

/// The answer to the page's script. The names may change, so other programs should use the API.
#[derive(Debug, Serialize)]
pub(crate) struct Overview {
    severity: &'static str,
    concerns: Vec<Concern>,
    more_concerns: usize,
    node: Node,
    cluster: Cluster,
    members: Vec<Member>,
    signers: Vec<Signer>,
    more_signers: usize,
    keys: Keys,
    /// `None`: only the leader knows.
    alarms: Option<Vec<Alarm>>,
    more_alarms: u64,
    moves: Vec<Move>,
    changes: Vec<Change>,
    refusals: Vec<Refused>,
    told_from_log_index: Option<u64>,
    lost_some: bool,
}

/// A problem, as the page shows it.
#[derive(Debug, Serialize)]
pub(super) struct Concern {
    severity: &'static str,
    kind: &'static str,
    about: String,
    text: String,
    lasted_ms: Option<u64>,
    page: &'static str,
}

impl Concern {
    fn of(problem: &Problem) -> Self {
        Self {
            severity: problem.severity.name(),
            kind: problem.kind.label(),
            about: problem.subject.to_string(),
            text: problem.text.clone(),
            lasted_ms: problem.lasted.map(millis),
            page: problem.kind.page(),
        }
    }

    pub(super) fn worst_of(health: &Health, subject: &Subject) -> Option<Self> {
        health.problems.iter().find(|problem| problem.subject == *subject).map(Self::of)
    }
}

#[derive(Debug, Serialize)]
struct Node {
    id: u64,
    version: &'static str,
    region: String,
    leads: bool,
    up_ms: u64,
    now_ms: Option<u64>,
    log_index: u64,
    data_free_bytes: Option<u64>,
}

#[derive(Debug, Serialize)]
struct Cluster {
    id: String,
    leader: Option<u64>,
    term: u64,
    rules: u32,
    failures_survivable: Option<usize>,
}

#[derive(Debug, Serialize)]
struct Keys {
    total: usize,
    states: States,
    idle: usize,
}

#[derive(Debug, Serialize)]
struct Alarm {
    key: String,
    text: String,
    for_ms: u64,
}

#[derive(Debug, Serialize)]
struct Signer {
    name: String,
    region: String,
    silent_ms: u64,
    /// `None`: the signer does not report it.
    certificate_expires_in_seconds: Option<i64>,
    closed: bool,
    keys: usize,
    /// Its most serious problem.
    problem: Option<Concern>,
}

pub(crate) async fn overview(scraped: &Scraped, status_page: &StatusPage) -> Overview {
    let shared = &*scraped.shared;
    let scan = scan(status_page, shared, Filter::default()).await;
    let health = shared.health.look().await;
    let leads = health.leader == Some(shared.local.node_id);
    let (alarms, more_alarms) = alarms(shared, leads);
    let (concerns, more_concerns) = concerns(&health.problems);
    let (signers, more_signers) = signers(shared, &health);
    let members = members(status_page, shared, &health);
    let history = status_page.history.lock();
    let (told_from_log_index, lost_some) = history.starts_at();
    Overview {
        severity: health.problems.first().map_or(Severity::Well, |worst| worst.severity).name(),
        concerns,
        more_concerns,
        node: node(shared, leads),
        cluster: cluster(shared, &health),
        members,
        signers,
        more_signers,
        keys: Keys { total: scan.total, states: scan.states, idle: health.keys.idle_keys() },
        alarms,
        more_alarms,
        moves: history.moves(MOVES_LISTED),
        changes: history.changes(CHANGES_LISTED),
        refusals: history.refusals(),
        told_from_log_index,
        lost_some,
    }
}

/// The first problems of each kind, and the number of the others.
fn concerns(problems: &[Problem]) -> (Vec<Concern>, usize) {
    let (mut listed, mut more) = (Vec::new(), 0);
    for of_kind in problems.chunk_by(|one, other| one.kind == other.kind) {
        let (first, rest) = of_kind.split_at(of_kind.len().min(LISTED_OF_KIND));
        listed.extend(first.iter().map(Concern::of));
        more += rest.iter().map(|problem| problem.subject.count()).sum::<usize>();
    }
    (listed, more)
}

fn node(shared: &Shared, leads: bool) -> Node {
    Node {
        id: shared.local.node_id,
        version: env!("CARGO_PKG_VERSION"),
        region: shared.region.clone(),
        leads,
        up_ms: millis(shared.started_at.elapsed()),
        now_ms: unix_ms(),
        log_index: shared.state.read(|applied| applied.last_applied.map_or(0, |at| at.index)),
        data_free_bytes: shared.health.disk.free_bytes(),
    }
}

fn cluster(shared: &Shared, health: &Health) -> Cluster {
    Cluster {
        id: shared.local.cluster.to_string(),
        leader: health.leader,
        term: shared.raft.metrics().borrow_watched().current_term,
        rules: shared.state.read(|applied| applied.state.rule_version()),
        failures_survivable: health.failures_survivable,
    }
}

/// Only the leader has alarms, because only its failure detector is active.
fn alarms(shared: &Shared, leads: bool) -> (Option<Vec<Alarm>>, u64) {
    if !leads {
        return (None, 0);
    }
    let (alarms, not_kept) = shared.findings.alarms.list();
    let more = (alarms.len().saturating_sub(ALARMS_LISTED)) as u64 + not_kept;
    let listed = alarms.into_iter().take(ALARMS_LISTED).map(|(_, _, alarm)| Alarm {
        key: alarm.name.to_string(),
        text: alarm.text,
        for_ms: millis(alarm.since.elapsed()),
    });
    (Some(listed.collect()), more)
}

fn signers(shared: &Shared, health: &Health) -> (Vec<Signer>, usize) {
    let (now, unix_seconds) = (Instant::now(), unix_seconds(SystemTime::now()));
    shared.sessions.read(|table| {
        let listed = table.iter().take(SIGNERS_LISTED).map(|(holder, session)| Signer {
            name: holder.to_string(),
            region: session.region.clone(),
            silent_ms: millis(now.saturating_duration_since(session.heard_at)),
            certificate_expires_in_seconds: session
                .certificate_expires_at
                .map(|at| at.saturating_sub(unix_seconds)),
            closed: session.closed_at.is_some(),
            keys: session.keys.len(),
            problem: Concern::worst_of(health, &Subject::Signer(holder.signer.clone())),
        });
        (listed.collect(), table.len().saturating_sub(SIGNERS_LISTED))
    })
}
