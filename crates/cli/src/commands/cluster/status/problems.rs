//! Joins the problems that the guard nodes report with those that only this command can see. [`interlock_health`]
//! decides both.

use super::{ClusterView, NodeView, SignerView};
use crate::base::output::some_names;
use crate::commands::explain::shown_by;
use interlock_core::{KeyId, KeyName, SignerId};
use interlock_health::{AnswerFacts, ForkReport, Kind, NodeAnswer, ProcessFacts, Severity, assess_answers};
use interlock_node::certificate_to_renew;
use interlock_proto::{problem_to_wire, v1};
use interlock_tls::{Expiry, Of};
use serde::Serialize;
use std::collections::BTreeSet;

const PRINTED_OF_KIND: usize = 10;
/// If more parts have a problem with the same text, they are one entry.
const SEPARATE_MAX: usize = 4;

/// Programs rely on the JSON names.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct Problem {
    /// The part that has it, such as `guard node 3`.
    pub(crate) about: String,
    pub(crate) problem: String,
    /// The command that shows the page, or the page of the manual.
    pub(crate) page: String,
    pub(crate) kind: String,
    severity: String,
    /// It has existed for at least this long. Null: unknown.
    lasted_ms: Option<u64>,
    /// `kind` and `about` of the problem from which it follows.
    cause_kind: Option<String>,
    cause_about: Option<String>,
}

impl Problem {
    fn read(wire: v1::Problem) -> Self {
        let v1::Problem { kind, severity, about, text, lasted_ms, page, cause_kind, cause_about } = wire;
        Self {
            about,
            problem: text,
            page: shown_by(&page),
            kind,
            severity,
            lasted_ms,
            cause_kind,
            cause_about,
        }
    }

    fn follows_from(&self, cause: &Self) -> bool {
        self.cause_kind.as_ref() == Some(&cause.kind) && self.cause_about.as_ref() == Some(&cause.about)
    }
}

/// All problems, the most serious one first. `signer` is configured on this machine.
pub(crate) fn find(cluster: &ClusterView, signer: Option<&str>) -> Vec<Problem> {
    let mut found = health_of_leader(cluster).map(|health| health.problems.clone()).unwrap_or_default();
    // Other nodes may be cut off, so only what they say about themselves counts.
    let own = cluster.nodes.iter().flat_map(|node| {
        let about = interlock_health::Subject::Node(node.id).to_string();
        node.health.iter().flat_map(|health| &health.problems).filter(move |problem| problem.about == about)
    });
    let of_answers = assess_answers(&facts(cluster, signer));
    for more in [own.cloned().collect::<Vec<_>>(), of_answers.iter().map(problem_to_wire).collect()] {
        let id = |problem: &v1::Problem| (problem.kind.clone(), problem.about.clone());
        let known: BTreeSet<_> = found.iter().map(id).collect();
        found.extend(more.into_iter().filter(|problem| !known.contains(&id(problem))));
    }
    let mut found: Vec<Problem> = found.into_iter().map(Problem::read).collect();
    let critical = Severity::Critical.name();
    found.sort_by_key(|problem| (problem.severity != critical, Kind::from_label(&problem.kind)));
    found
}

/// The advice of the leader.
pub(crate) fn advice(cluster: &ClusterView) -> Vec<Problem> {
    let Some(health) = health_of_leader(cluster) else { return Vec::new() };
    health.advice.iter().cloned().map(Problem::read).collect()
}

fn health_of_leader(cluster: &ClusterView) -> Option<&v1::Health> {
    cluster.nodes.iter().find(|node| cluster.confirmed && Some(node.id) == cluster.leader)?.health.as_ref()
}

fn facts(cluster: &ClusterView, local_signer: Option<&str>) -> AnswerFacts {
    let keys = || cluster.keys.iter().flatten().map(|status| &status.key);
    let future = keys().filter_map(|key| {
        let mut troubles = key.troubles.iter().flatten();
        let trouble = troubles.find(|trouble| trouble.kind == Kind::FutureWatermark.label())?;
        let id = KeyId(hex::FromHex::from_hex(&key.key_id).ok()?);
        Some((KeyName::parse(&key.name).ok()?, id, trouble.text.clone()))
    });
    let is_connected = |name: &&str| cluster.signers.iter().any(|signer| signer.signer == *name);
    let registered = cluster.disconnected_signers.iter().map(|signer| signer.signer.as_str());
    let disconnected: BTreeSet<&str> =
        registered.chain(local_signer.filter(|name| !is_connected(name))).collect();
    let nodes = cluster.nodes.iter().filter(|node| node.reachable || !node.is_outside);
    let nodes = nodes.map(|node| (node.id, node.reachable.then(|| node_answer(node))));
    AnswerFacts {
        confirmation: cluster.confirmation.clone(),
        nodes: nodes.collect(),
        // Without the problems that the leader finds, nothing is known about the keys.
        keys: health_of_leader(cluster).and(cluster.keys.as_ref()).map(Vec::len),
        future_watermarks: future.collect(),
        disconnected: disconnected.into_iter().filter_map(|name| SignerId::parse(name).ok()).collect(),
        signers: cluster
            .signers
            .iter()
            .filter_map(|signer| process(signer, health_of_leader(cluster).is_some()))
            .collect(),
    }
}

fn node_answer(node: &NodeView) -> NodeAnswer {
    NodeAnswer {
        is_admitted: node.admitted != Some(false),
        certificate_error: node.certificate_problem.clone(),
        missing_serials: node.revocations.iter().flat_map(|it| it.missing_serials.iter().cloned()).collect(),
    }
}

/// `is_judged`: the leader has judged its certificate, and knows for how long that was issued.
fn process(signer: &SignerView, is_judged: bool) -> Option<ProcessFacts> {
    let expiry = signer.certificate_expires_at.map(|at| Expiry { of: Of::Own, at_unix_seconds: at });
    Some(ProcessFacts {
        signer: SignerId::parse(&signer.signer).ok()?,
        mistakes: signer.problems.clone(),
        load_error: None,
        certificate: expiry.filter(|_| !is_judged).and_then(|expiry| certificate_to_renew(&expiry, None)),
        token_lifetime_seconds: None,
        fork_seconds: None,
        witness_error: None,
        refused_recipient: None,
        has_wrong_settings: false,
        unreadable: None,
        token_seconds: None,
        fork: ForkReport::default(),
    })
}

/// The problems that follow from no other one. Each stands at the place of its most serious effect.
pub(crate) fn causes(problems: &[Problem]) -> Vec<&Problem> {
    let mut causes: Vec<&Problem> = Vec::new();
    for problem in problems {
        let cause = problems.iter().find(|cause| problem.follows_from(cause)).unwrap_or(problem);
        if !causes.contains(&cause) {
            causes.push(cause);
        }
    }
    causes
}

/// Each cause with its duration, its page, and one line for each kind of effect.
pub(crate) fn render(problems: &[Problem]) -> String {
    let mut text = String::new();
    for of_kind in causes(problems).chunk_by(|one, other| one.kind == other.kind) {
        let entries = entries(of_kind);
        for entry in entries.iter().take(PRINTED_OF_KIND) {
            let Problem { problem, page, severity, .. } = entry[0];
            let about = some_names(&entry.iter().map(|cause| cause.about.as_str()).collect::<Vec<_>>());
            let lasted_ms = entry.iter().filter_map(|cause| cause.lasted_ms).min();
            let since = lasted_ms.filter(|ms| *ms >= 1_000).map(|ms| format!("for {}; ", age(ms)));
            let level = if severity == Severity::Advice.name() { "advice for " } else { "" };
            text += &format!("\n{level}{about}: {problem}\n    {}{page}\n", since.unwrap_or_default());
            let is_effect = |effect: &&Problem| entry.iter().any(|cause| effect.follows_from(cause));
            let effects: Vec<_> = problems.iter().filter(is_effect).collect();
            for same in effects.chunk_by(|one, other| one.kind == other.kind) {
                let more = (same.len() > 1).then(|| format!(" (and {} more)", same.len() - 1));
                text +=
                    &format!("    so {}: {}{}\n", same[0].about, same[0].problem, more.unwrap_or_default());
            }
        }
        if entries.len() > PRINTED_OF_KIND {
            text += "\nthere are more of this kind: use `--output json`\n";
        }
    }
    text
}

/// Groups the causes of one kind. No entry is empty.
fn entries<'a>(causes: &[&'a Problem]) -> Vec<Vec<&'a Problem>> {
    let mut entries: Vec<Vec<&Problem>> = Vec::new();
    for &cause in causes {
        let is_alike = |other: &Problem| other.severity == cause.severity && other.problem == cause.problem;
        let is_common = causes.iter().filter(|other| is_alike(other)).count() > SEPARATE_MAX;
        match entries.iter_mut().find(|entry| is_common && is_alike(entry[0])) {
            Some(entry) => entry.push(cause),
            None => entries.push(vec![cause]),
        }
    }
    entries
}

/// A duration for people.
pub(crate) fn age(ms: u64) -> String {
    interlock_health::rough_time(ms / 1_000)
}
