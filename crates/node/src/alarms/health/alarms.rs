//! Gives each look to the incidents, and turns the alarms of the leader back into problems for the other nodes.

use super::{Health, Monitor};
use crate::alarms::{alarm_age, leaderless};
use crate::common::wall_clock::unix_ms;
use interlock_health::incident::{Alarm, AlarmId, Look};
use interlock_health::{Kind, Problem, Source, Subject, Viewpoint};
use openraft::async_runtime::WatchReceiver as _;
use std::collections::BTreeMap;
use std::time::Instant;

impl Monitor {
    pub(super) fn step_incidents(&self, health: &Health, now: Instant) {
        let look = Look {
            problems: &[&health.detected[..], &health.problems, &health.advice].concat(),
            keys: &health.keys,
            detector_wait: self.settings.longest_wait() * 2,
            now,
            unix_ms: unix_ms(),
        };
        for alarm in self.alarms.step(&look) {
            let about = alarm.key_name().unwrap_or_else(|| alarm.subject.to_string());
            tracing::warn!(%about, "problem: {}", alarm.text);
        }
    }

    /// The addresses of the guard nodes, and of the signers that have connected to this one.
    pub(super) fn hosts(&self) -> BTreeMap<Subject, String> {
        let members = self.cluster.raft.metrics().borrow_watched().membership_config.clone();
        let nodes =
            members.membership().nodes().map(|(id, node)| (Subject::Node(*id), node.peer_address.clone()));
        let signers = self.admission.signer_hosts.lock();
        nodes
            .chain(signers.iter().map(|(name, host)| (Subject::Signer(name.clone()), host.to_string())))
            .collect()
    }

    /// Marks the problems of the signers that have announced work.
    pub(super) fn explain_announced(&self, problems: &mut [Problem]) {
        let Some(now_ms) = unix_ms() else { return };
        self.cluster.state.read(|applied| {
            let announcements = applied.state.book().announcements();
            for problem in problems {
                if matches!(&problem.subject, Subject::Signer(name) if announcements.covers_signer(name, now_ms)) {
                    problem.announce();
                }
            }
        });
    }

    /// What the leader has found, if this node follows one.
    pub(crate) fn problems_of_leader(&self, viewpoint: Viewpoint) -> Vec<Problem> {
        if viewpoint != Viewpoint::Follower {
            return Vec::new();
        }
        let known = &self.alarms.known().alarms;
        let id_of = |id: AlarmId| Some((id.1, known.get(&id)?.subject.clone()));
        let problem = |(id, alarm): (&AlarmId, &Alarm)| {
            let problem = Problem::new(alarm.severity, id.1, &alarm.subject, &alarm.text);
            Problem { lasted: alarm_age(alarm), cause: alarm.cause.and_then(id_of), ..problem }
        };
        known.iter().filter(|(id, _)| id.1.source() != Source::Detector).map(problem).collect()
    }

    /// Without a leader, the node with the lowest ID among those that reach each other sends the alarm. It remembers
    /// that on its disk, because no other node can send the end.
    pub(super) fn report_missing_leader(&self, health: &Health) {
        let own = self.cluster.local.node_id;
        let missing = health.problems.iter().find(|problem| problem.kind == Kind::NoLeader);
        let first = health.members.iter().find(|member| member.is_voter && member.answers());
        let has_keys = self.cluster.state.read(|applied| applied.state.keys().len() > 0);
        let is_due = missing.is_some_and(Problem::is_due) && has_keys && first.is_some_and(|it| it.id == own);

        let is_open = !self.alarms.leaderless.lock().alarms.is_empty();
        if is_open && missing.is_none() || !is_open && is_due {
            self.set_leaderless(is_due);
            self.disk.mark_leaderless(is_due);
        }
    }

    pub(crate) fn set_leaderless(&self, is_open: bool) {
        let alarm = leaderless::alarm_of(self.cluster.local.node_id, unix_ms());
        self.alarms.leaderless.lock().alarms = is_open.then_some(alarm).into_iter().collect();
    }
}

/// Adds what only the leader knows. The most serious problem stays first.
pub(crate) fn merge<'a>(own: &mut Vec<Problem>, of_leader: impl Iterator<Item = &'a Problem>) {
    let mut more: BTreeMap<_, _> = of_leader.map(|problem| (problem.id(), problem)).collect();
    if more.is_empty() {
        return;
    }
    for problem in own.iter_mut() {
        if let Some(known) = more.remove(&problem.id()) {
            *problem = Problem { lasted: problem.lasted.max(known.lasted), ..known.clone() };
        }
    }
    own.extend(more.into_values().cloned());
    own.sort();
}
