//! Everything on the status page except the keys. If only the leader knows a value, the other nodes leave it out and
//! name the leader.

use super::concerns::{CheckedCluster, Concern, concerns};
use super::history::{Change, Move, Refused};
use super::keys::{Filter, States, scan};
use super::members::{Member, members};
use super::metrics::{Scraped, unix_seconds};
use super::{StatusPage, millis};
use crate::failover::trouble::Severity;
use crate::service::Shared;
use crate::wall_clock::unix_ms;
use interlock_core::SignerId;
use interlock_tls::Of;
use openraft::async_runtime::WatchReceiver;
use serde::Serialize;
use std::time::{Instant, SystemTime};

const MOVES_LISTED: usize = 50;
const CHANGES_LISTED: usize = 30;
const ALARMS_LISTED: usize = 100;
const SIGNERS_LISTED: usize = 200;

/// The answer to the page's script. The names may change, so other programs should use the API.
#[derive(Debug, Serialize)]
pub(crate) struct Overview {
    severity: Severity,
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
    automation_paused: Option<String>,
}

#[derive(Debug, Serialize)]
struct Keys {
    total: usize,
    states: States,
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
    unfit: usize,
    without_node: usize,
    catching_up: usize,
}

/// Returns the present overview. `failing`: failed checks of `/readyz`.
pub(crate) async fn overview(
    scraped: &Scraped,
    status_page: &StatusPage,
    failing: Vec<(&'static str, String)>,
) -> Overview {
    let (shared, leader) = (&*scraped.shared, scraped.leader().await);
    let scan = scan(status_page, shared, Filter::default()).await;
    let members = members(status_page, shared, &scraped.metrics, leader);
    let leads = leader == Some(shared.local.node_id);
    let (alarms, more_alarms) = alarms(shared, leads);
    let now = unix_seconds(SystemTime::now());
    let paused_for_all = shared.automation().paused;
    let found = CheckedCluster {
        leader,
        failing,
        members: &members,
        scan: &scan,
        alarms: alarms.iter().flatten().map(|alarm| (alarm.key.clone(), alarm.text.clone())).collect(),
        paused_for_all: paused_for_all.clone(),
        certificates: certificates(shared, now),
        tokens: tokens(shared, now),
        undelivered: scraped.metrics.webhook.alarms.read(Instant::now()),
    };
    let (concerns, more_concerns) = concerns(&found);
    let (signers, more_signers) = signers(shared, now);
    let history = status_page.history();
    let (told_from_log_index, lost_some) = history.starts_at();
    Overview {
        severity: concerns.first().map_or(Severity::Well, |concern| concern.severity),
        concerns,
        more_concerns,
        node: node(scraped, leads),
        cluster: cluster(shared, leader, paused_for_all),
        members,
        signers,
        more_signers,
        keys: Keys { total: scan.total, states: scan.states },
        alarms,
        more_alarms,
        moves: history.moves(MOVES_LISTED),
        changes: history.changes(CHANGES_LISTED),
        refusals: history.refusals(),
        told_from_log_index,
        lost_some,
    }
}

fn node(scraped: &Scraped, leads: bool) -> Node {
    let shared = &scraped.shared;
    Node {
        id: shared.local.node_id,
        version: env!("CARGO_PKG_VERSION"),
        region: shared.region.clone(),
        leads,
        up_ms: millis(shared.started_at.elapsed()),
        now_ms: unix_ms(),
        log_index: shared.state.read(|applied| applied.last_applied.map_or(0, |at| at.index)),
        data_free_bytes: scraped.free_bytes(),
    }
}

fn cluster(shared: &Shared, leader: Option<u64>, automation_paused: Option<String>) -> Cluster {
    Cluster {
        id: shared.local.cluster.to_string(),
        leader,
        term: shared.raft.metrics().borrow_watched().current_term,
        rules: shared.state.read(|applied| applied.state.rule_version()),
        automation_paused,
    }
}

/// Owners of certificates, and seconds until they expire: this node, its CA, and the signers with a session.
fn certificates(shared: &Shared, now_unix_seconds: i64) -> Vec<(String, i64)> {
    let own = shared.tls.status().expiries.map(|end| {
        let of = if end.of == Of::Own { "this node" } else { "the CA" };
        (of.to_owned(), end.at_unix_seconds)
    });
    let signers = shared.sessions.certificates(SIGNERS_LISTED, Instant::now());
    let signers = signers.into_iter().map(|(signer, at)| (format!("signer {signer}"), at));
    own.into_iter().chain(signers).map(|(of, at)| (of, at.saturating_sub(now_unix_seconds))).collect()
}

/// Signers that report a token for a key store, and seconds until it ends.
fn tokens(shared: &Shared, now_unix_seconds: i64) -> Vec<(SignerId, i64)> {
    let tokens = shared.sessions.tokens(SIGNERS_LISTED, Instant::now());
    tokens.into_iter().map(|(signer, at)| (signer, at.saturating_sub(now_unix_seconds))).collect()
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

fn signers(shared: &Shared, unix_seconds: i64) -> (Vec<Signer>, usize) {
    let now = Instant::now();
    shared.sessions.read(|table| {
        let listed = table.iter().take(SIGNERS_LISTED).map(|(holder, session)| {
            let (mut unfit, mut without_node, mut catching_up) = (0, 0, 0);
            for health in session.keys.values() {
                unfit += usize::from(!health.fit);
                without_node += usize::from(health.node_gone_since.is_some());
                catching_up += usize::from(health.catching_up_since.is_some());
            }
            Signer {
                name: holder.to_string(),
                region: session.region.clone(),
                silent_ms: millis(now.saturating_duration_since(session.heard_at)),
                certificate_expires_in_seconds: session
                    .certificate_expires_at
                    .map(|at| at.saturating_sub(unix_seconds)),
                closed: session.closed_at.is_some(),
                keys: session.keys.len(),
                unfit,
                without_node,
                catching_up,
            }
        });
        (listed.collect(), table.len().saturating_sub(SIGNERS_LISTED))
    })
}
