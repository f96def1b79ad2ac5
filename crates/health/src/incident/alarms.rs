//! Raises an alarm for each lasting problem, and ends it when a look shows that the problem is gone.

use super::{Alarm, AlarmId, Look};
use crate::problem::ALARM_AFTER;
use crate::{Kind, Problem, Severity, Source};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// How long a new leader needs to find the problems of the previous one.
const TIME_TO_FIND: Duration = Duration::from_secs(15);
/// If a critical problem returns within this time, it is the same one. So its times add up.
const RELAPSE: Duration = Duration::from_secs(20);

type Found<'a> = BTreeMap<AlarmId, &'a Problem>;

/// A problem that was critical a short time ago.
#[derive(Debug, Default)]
struct Streak {
    critical_for: Duration,
    absent_for: Duration,
}

#[derive(Debug, Default)]
pub(super) struct History {
    /// For how long this leader has looked.
    led: Duration,
    streaks: BTreeMap<AlarmId, Streak>,
}

impl History {
    /// Returns the alarms that may begin an incident now.
    pub(super) fn update(
        &mut self,
        alarms: &mut BTreeMap<AlarmId, Alarm>,
        look: &Look<'_>,
        elapsed: Duration,
    ) -> BTreeSet<AlarmId> {
        let mut found = Found::new();
        for problem in look.problems.iter().filter(|it| it.severity != Severity::Unknown) {
            found.entry((problem.subject.id(), problem.kind)).or_insert(problem);
        }
        self.count(&found, elapsed);
        alarms.retain(|id, alarm| found.contains_key(id) || self.is_unknown(*id, alarm, &found, look));

        let due = self.due(&found);
        for (&id, problem) in &found {
            let mut alarm = Alarm::of(problem, look.unix_ms);
            // While each block has the vote, only time lowers the count of missed blocks.
            let visibility = look.keys.visibility(&problem.subject).unwrap_or_default();
            alarm.is_muted |=
                id.1 == Kind::JailNear && !visibility.is_recovering && !visibility.is_blind_to(id.1);
            // The failure detector has waited already.
            let is_detected = id.1.source() == Source::Detector && !problem.is_expected;

            if let Some(known) = alarms.get_mut(&id) {
                if self.may_change(id, known.severity, problem) {
                    *known = Alarm { raised_at_ms: known.raised_at_ms, ..alarm };
                }
            } else if due.contains(&id) || is_detected {
                alarms.insert(id, alarm);
            }
        }
        due
    }

    fn count(&mut self, found: &Found<'_>, elapsed: Duration) {
        self.led += elapsed;
        self.streaks.values_mut().for_each(|streak| streak.absent_for += elapsed);
        for (id, _) in found.iter().filter(|(_, it)| it.severity == Severity::Critical && !it.is_expected) {
            let streak = self.streaks.entry(*id).and_modify(|streak| streak.critical_for += elapsed);
            streak.or_default().absent_for = Duration::ZERO;
        }
        self.streaks.retain(|_, streak| streak.absent_for < RELAPSE);
    }

    fn has_been_critical(&self, id: AlarmId) -> bool {
        self.streaks.get(&id).is_some_and(|streak| streak.critical_for >= ALARM_AFTER)
    }

    /// One look does not make a warning critical, or the reverse.
    fn may_change(&self, id: AlarmId, before: Severity, problem: &Problem) -> bool {
        match (before, problem.severity) {
            (Severity::Critical, Severity::Critical) => true,
            (Severity::Critical, _) => self.led >= TIME_TO_FIND && !self.streaks.contains_key(&id),
            (_, Severity::Critical) => self.has_been_critical(id),
            _ => true,
        }
    }

    /// An effect waits for its cause. If the effect is more serious, its cause is due with it.
    fn due(&self, found: &Found<'_>) -> BTreeSet<AlarmId> {
        let has_lasted =
            |id: AlarmId, it: &Problem| it.is_due() || !it.is_expected && self.has_been_critical(id);
        let mut due = BTreeSet::new();
        for (&id, problem) in found.iter().filter(|(id, problem)| has_lasted(**id, problem)) {
            if let Some((kind, subject)) = &problem.cause
                && let Some((&cause_id, cause)) = found.get_key_value(&(subject.id(), *kind))
            {
                if cause.severity <= problem.severity && !has_lasted(cause_id, cause) {
                    continue;
                }
                if !cause.is_expected {
                    due.insert(cause_id);
                }
            }
            due.insert(id);
        }
        due
    }

    /// Whether the problem may still exist, although this look has not found it.
    fn is_unknown(
        &self,
        (subject, kind): AlarmId,
        alarm: &Alarm,
        found: &Found<'_>,
        look: &Look<'_>,
    ) -> bool {
        let Some(visibility) = look.keys.visibility(&alarm.subject) else { return false };
        let time_to_find = match kind.source() {
            Source::Detector => look.detector_wait.saturating_add(visibility.lease_wait),
            _ => TIME_TO_FIND,
        };
        if alarm.is_inherited && self.led < time_to_find {
            return true;
        }

        let mut links = Kind::ALL.iter().filter(|kind| kind.source() == Source::Link);
        match kind.source() {
            Source::Report => links.any(|link| found.contains_key(&(subject, *link))),
            _ => visibility.may_hide(kind),
        }
    }
}
