//! Everything on the status page except the keys. If only the leader knows a value, the other nodes leave it out and
//! name the leader.

use super::StatusPage;
use super::keys::{Filter, scan};
use super::metrics::Scraped;
use crate::alarms::alarm_age;
use crate::alarms::health::Health;
use crate::alarms::health::alarms::merge;
use crate::api::{Shared, Team, announcements_to_wire};
use crate::common::wall_clock::unix_ms;
use crate::consensus::membership::behind;
use interlock_health::{Kind, Problem, Severity, Subject, Viewpoint};
use interlock_proto::{Identity, millis, v1};
use interlock_store::GuardNode;
use interlock_tls::unix_seconds;
use openraft::async_runtime::WatchReceiver;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::time::{Instant, SystemTime};

/// Problems of one kind that are listed. Further ones are only counted.
const LISTED_OF_KIND: usize = 5;
const MOVES_LISTED: usize = 50;
const CHANGES_LISTED: usize = 30;
const ALARMS_LISTED: usize = 100;
const SIGNERS_LISTED: usize = 200;

/// `limited`: the reader, if its certificate is limited to keys.
pub(crate) async fn overview(
    scraped: &Scraped,
    status_page: &StatusPage,
    limited: Option<Identity>,
) -> Value {
    let shared = &*scraped.shared;
    let team = if let Some(who) = &limited { Team::of(&shared.cluster, who).await } else { None };
    let filter = Filter { limited, ..Filter::default() };
    let scan = scan(status_page, shared, filter).await;
    let health = shared.health.look().await;
    let leads = health.leader == Some(shared.local.node_id);
    let (alarms, more_alarms) = alarms(shared, &health, team.as_ref());

    let (mut problems, mut advice) = (health.problems.clone(), health.advice.clone());
    let of_leader = shared.health.problems_of_leader(health.viewpoint);
    merge(&mut problems, of_leader.iter().filter(|it| !it.is_advice()));
    merge(&mut advice, of_leader.iter().filter(|it| it.is_advice()));
    if let Some(team) = &team {
        team.limit_problems(&shared.health, health.viewpoint, &mut problems, &mut advice).await;
    }

    let (advice, counted_advice) = concerns(shared, &advice);
    let (concerns, counted_concerns) = concerns(shared, &problems);
    let more_concerns: u64 = counted_concerns.iter().filter_map(|it| it["count"].as_u64()).sum();
    let (signers, more_signers) = signers(shared, &problems, team.as_ref());
    let announcements = announcements(shared, team.as_ref());
    let members = members(status_page, shared, &health, &problems);

    let is_shown = |key: &str| team.as_ref().is_none_or(|team| team.has_name(key));
    let history = status_page.history.lock();
    let (told_from_log_index, lost_some) = history.starts_at();
    let moves = history.moves(usize::MAX).into_iter().filter(|it| is_shown(&it.key));
    let changes = history.changes(usize::MAX).into_iter().filter(|it| is_shown(&it.key));
    let refusals = history.refusals().into_iter().filter(|it| is_shown(&it.last_key));
    json!({
        "severity": problems.first().map_or(Severity::Well, |worst| worst.severity).name(),
        "concerns": concerns,
        "more_concerns": more_concerns,
        "counted_concerns": counted_concerns,
        "advice": advice,
        "counted_advice": counted_advice,
        "node": node(shared, leads),
        "cluster": cluster(shared, &health),
        "members": members,
        "signers": signers,
        "more_signers": more_signers,
        "keys": { "total": scan.total, "states": scan.states, "signing": scan.signing },
        "alarms": alarms,
        "more_alarms": more_alarms,
        "announcements": announcements,
        "moves": Vec::from_iter(moves.take(MOVES_LISTED)),
        "changes": Vec::from_iter(changes.take(CHANGES_LISTED)),
        "refusals": Vec::from_iter(refusals),
        "told_from_log_index": told_from_log_index,
        "lost_some": lost_some,
    })
}

fn concern(problem: &Problem) -> Value {
    json!({
        "severity": problem.severity.name(),
        "kind": problem.kind.label(),
        "about": problem.subject.to_string(),
        "count": problem.subject.count(),
        "text": problem.text,
        "lasted_ms": problem.lasted.map(millis),
        "cause": problem.cause.as_ref().map(|(kind, about)| json!({ "kind": kind.label(), "about": about.to_string() })),
        "page": problem.kind.page(),
    })
}

fn worst_concern(problems: &[Problem], subject: &Subject) -> Option<Value> {
    problems.iter().find(|problem| problem.subject == *subject).map(concern)
}

/// The first problems of each kind. Of the others, one for each cause, with their number.
fn concerns(shared: &Shared, problems: &[Problem]) -> (Vec<Value>, Vec<Value>) {
    let with_state = |problem: &Problem| {
        let mut made = concern(problem);
        made["key_state"] = key_state(shared, problem).into();
        made
    };
    let (mut listed, mut counted) = (Vec::new(), Vec::new());
    for of_kind in problems.chunk_by(|one, other| one.kind == other.kind) {
        let (first, rest) = of_kind.split_at(of_kind.len().min(LISTED_OF_KIND));
        listed.extend(first.iter().map(with_state));
        let mut by_cause: BTreeMap<_, Vec<&Problem>> = BTreeMap::new();
        for problem in rest {
            by_cause.entry((problem.severity, problem.cause.as_ref())).or_default().push(problem);
        }
        for same in by_cause.into_values() {
            let state = key_state(shared, same[0]);
            let differs = same.iter().any(|it| it.text != same[0].text || key_state(shared, it) != state);
            let mut made = with_state(same[0]);
            made["count"] = same.iter().map(|it| it.subject.count()).sum::<usize>().into();
            made["differs"] = differs.into();
            counted.push(made);
        }
    }
    (listed, counted)
}

/// The state of a frozen or quarantined key. Unlike the text of the problem, it has the reason.
fn key_state(shared: &Shared, problem: &Problem) -> Option<String> {
    let (Kind::Frozen | Kind::Quarantined, Subject::Key(_, key)) = (problem.kind, &problem.subject) else {
        return None;
    };
    shared.state.read(|applied| Some(applied.state.key(*key)?.state.to_string()))
}

fn node(shared: &Shared, leads: bool) -> Value {
    json!({
        "id": shared.local.node_id,
        "version": env!("CARGO_PKG_VERSION"),
        "region": shared.region,
        "leads": leads,
        "up_ms": millis(shared.started_at.elapsed()),
        "now_ms": unix_ms(),
        "log_index": shared.state.read(|applied| applied.last_applied.map_or(0, |at| at.index)),
        "data_free_bytes": shared.health.disk.free_bytes(),
    })
}

fn cluster(shared: &Shared, health: &Health) -> Value {
    let term = shared.raft.metrics().borrow_watched().current_term;
    json!({
        "id": shared.local.cluster.to_string(),
        "leader": health.leader,
        "term": term,
        "rules": shared.state.read(|applied| applied.state.rule_version()),
        "automation_paused": shared.automation().paused,
        "failures_survivable": health.failures_survivable,
    })
}

/// All members, by ID. Only the leader knows how far behind each one is. Every node knows whether they answer.
fn members(status_page: &StatusPage, shared: &Shared, health: &Health, problems: &[Problem]) -> Vec<Value> {
    let now = shared.raft.metrics().borrow_watched().clone();
    let behind = behind(&now);
    let membership = now.membership_config.membership();
    let member = |(id, node): (&u64, &GuardNode)| {
        let answered = shared.health.metrics.answered(*id);
        let this_node = *id == shared.local.node_id;
        let reported = status_page.regions.lock().get(id).map(|(region, _)| region.clone());
        let region = if this_node { Some(shared.region.clone()) } else { reported };
        let answers = health.members.iter().any(|member| member.id == *id && member.answers());
        let round_trip = answered.filter(|_| answers).map(|(_, took)| took);
        json!({
            "id": id,
            "voter": membership.voter_ids().any(|voter| voter == *id),
            "this_node": this_node,
            "leads": health.leader == Some(*id),
            "region": region.filter(|region| !region.is_empty()),
            "peer_address": node.peer_address,
            "client_address": node.client_address,
            "answered_ms_ago": answered.map(|(at, _)| millis(at.elapsed())),
            "round_trip_us": round_trip.map(|took| u64::try_from(took.as_micros()).unwrap_or(u64::MAX)),
            "behind_entries": behind.get(id).filter(|_| !this_node),
            "answers": answers,
            "problem": worst_concern(problems, &Subject::Node(*id)),
        })
    };
    membership.nodes().map(member).collect()
}

fn announcements(shared: &Shared, team: Option<&Team>) -> Vec<Value> {
    let all = match team {
        Some(team) => team.announcements(),
        None => shared.state.read(|applied| announcements_to_wire(applied.state.book(), |_| true)),
    };
    let listed = |it: v1::Announcement| json!({ "about": it.about, "reason": it.reason, "height": it.height, "until_ms": it.until_ms });
    all.into_iter().map(listed).collect()
}

/// A node without a leader does not know the alarms.
fn alarms(shared: &Shared, health: &Health, team: Option<&Team>) -> (Option<Vec<Value>>, u64) {
    if health.viewpoint == Viewpoint::Detached {
        return (None, 0);
    }
    let mut alarms = shared.health.alarms.known().alarms.clone();
    alarms.retain(|(_, kind), alarm| alarm.needs_operator(*kind) && alarm.subject.key_name().is_some());
    alarms.retain(|_, alarm| team.is_none_or(|team| team.sees(&alarm.subject)));
    let more = (alarms.len().saturating_sub(ALARMS_LISTED)) as u64 + shared.health.alarms.list().1;
    let listed = alarms.values().take(ALARMS_LISTED).map(|alarm| {
        json!({ "key": alarm.key_name().unwrap_or_default(), "text": alarm.text, "for_ms": millis(alarm_age(alarm).unwrap_or_default()) })
    });
    (Some(listed.collect()), more)
}

fn signers(shared: &Shared, problems: &[Problem], team: Option<&Team>) -> (Vec<Value>, usize) {
    let (now, unix_seconds) = (Instant::now(), unix_seconds(SystemTime::now()));
    shared.sessions.read(|table| {
        let mut seen =
            table.iter().filter(|(it, _)| team.is_none_or(|team| team.sees_signer(it.signer.as_str())));
        let listed = seen.by_ref().take(SIGNERS_LISTED).map(|(holder, session)| {
            let keys = session.keys.iter().filter(|(key, _)| team.is_none_or(|team| team.keys.contains(key)));
            let keys: Vec<_> = keys.map(|(_, health)| health).collect();
            let expires_in = session.certificate_expires_at.map(|at| at.saturating_sub(unix_seconds));
            json!({
                "name": holder.to_string(),
                "region": session.region,
                "silent_ms": millis(now.saturating_duration_since(session.heard_at)),
                "certificate_expires_in_seconds": expires_in,
                "closed": session.closed_at.is_some(),
                "keys": keys.len(),
                "unfit": keys.iter().filter(|key| !key.fit).count(),
                "without_node": keys.iter().filter(|key| key.node_gone_since.is_some()).count(),
                "catching_up": keys.iter().filter(|key| key.catching_up_since.is_some()).count(),
                "problem": worst_concern(problems, &Subject::Signer(holder.signer.clone())),
            })
        });
        (listed.collect(), seen.count())
    })
}
