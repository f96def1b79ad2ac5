//! Turns problems into alarms, and the alarms of the leader back into problems for the other nodes.

use super::{Health, Monitor};
use crate::failover::{Alarm, AlarmId, AlarmKind, AlarmSet, FoundProblem, alarm_id};
use interlock_health::{Kind, Problem, Severity, Subject, Viewpoint};
use std::collections::BTreeMap;
use std::time::Instant;

impl Monitor {
    pub(super) fn raise_alarms(&self, health: &Health) {
        let (alarms, now) = (&self.findings.alarms, Instant::now());
        let found = select(health.problems.iter().chain(&health.advice), &alarms.known(), now);
        for alarm in alarms.set_problems(found, now) {
            let about = alarm.key_name().unwrap_or_else(|| alarm.subject.to_string());
            tracing::warn!(%about, "problem: {}", alarm.text);
        }
    }

    /// What the leader has found, if this node follows one.
    pub(crate) fn problems_of_leader(&self, viewpoint: Viewpoint) -> Vec<Problem> {
        if viewpoint != Viewpoint::Follower {
            return Vec::new();
        }
        let known = self.findings.alarms.known();
        let id_of = |id: AlarmId| Some((Kind::from_label(id.1.label())?, known.get(&id)?.subject.clone()));
        let problem = |(id, alarm): (&AlarmId, &Alarm)| {
            let problem = Problem::new(alarm.severity, id_of(*id)?.0, &alarm.subject, &alarm.text);
            Some(Problem { lasted: alarm.age(), cause: alarm.cause.and_then(id_of), ..problem })
        };
        known.iter().filter_map(problem).collect()
    }

    /// Without a leader, the node with the lowest ID among those that reach each other sends the alarm. It remembers
    /// that on its disk, because no other node can send the end.
    pub(super) fn report_missing_leader(&self, health: &Health) {
        let own = self.cluster.local.node_id;
        let missing = health.problems.iter().find(|problem| problem.kind == Kind::NoLeader);
        let first = health.members.iter().find(|member| member.is_voter && member.answers());
        let has_keys = self.cluster.state.read(|applied| applied.state.keys().len() > 0);
        let is_due = missing.is_some_and(Problem::is_due) && has_keys && first.is_some_and(|it| it.id == own);

        let is_open = !self.findings.leaderless.lock().is_empty();
        if is_open && missing.is_none() || !is_open && is_due {
            self.set_leaderless(is_due);
            self.disk.mark_leaderless(is_due);
        }
    }

    pub(crate) fn set_leaderless(&self, is_open: bool) {
        let text = "it reaches no leader: if the other guard nodes have none either, no key signs".to_owned();
        let subject = Subject::Node(self.cluster.local.node_id);
        let alarm =
            (alarm_id(&(Kind::NoLeader, subject.clone())), Alarm::critical(subject, text, Instant::now()));
        *self.findings.leaderless.lock() = is_open.then_some(alarm).into_iter().collect();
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

/// An effect waits for the message of its cause, unless it is more serious.
pub(crate) fn select<'a>(
    problems: impl IntoIterator<Item = &'a Problem>,
    open: &AlarmSet,
    now: Instant,
) -> BTreeMap<AlarmId, FoundProblem> {
    let mut worst: BTreeMap<AlarmId, &Problem> = BTreeMap::new();
    // The failure detector has an alarm of the same name.
    for problem in problems
        .into_iter()
        .filter(|it| it.kind != Kind::SignedUnapproved && it.severity != Severity::Unknown)
    {
        worst.entry(alarm_id(&problem.id())).or_insert(problem);
    }

    let found = |(&id, problem): (&AlarmId, &&Problem)| {
        let mut alarm = Alarm::of(problem, now);
        let cause = alarm.cause.and_then(|cause| worst.get(&cause));
        let waits = cause.is_some_and(|cause| cause.severity <= problem.severity && !cause.is_due());
        let mut of_detector =
            [AlarmKind::NoCandidate, AlarmKind::AutomationPaused].map(|kind| (id.0, kind)).into_iter();
        if problem.kind == Kind::NoStandby || (Kind::NoHolder..=Kind::MissingBlocks).contains(&problem.kind) {
            alarm.cause = of_detector.find(|id| open.contains_key(id)).or(alarm.cause);
        }
        (id, FoundProblem { alarm, is_due: problem.is_due() && !waits })
    };
    worst.iter().map(found).collect()
}
