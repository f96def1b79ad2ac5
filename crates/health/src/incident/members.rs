//! Puts each subject with an alarm into one incident, and takes it out after it was seen healthy.
//!
//! A subject stays in its incident, whatever its problems become. It pages again only if it gets worse: from a warning
//! to critical, or to a possible double sign. So does a second outage, while the first still counts for the jail,
//! and a validator that leaves the set after a recovery.

use super::recovery::Recovery;
use super::{Alarm, AlarmId, Look, Member, Open};
use crate::{Kind, Severity, Subject};
use interlock_core::KeyId;
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

/// Subjects that fail within this time of each other share a page. A later one must not hide behind an acknowledgment.
const TOGETHER: Duration = Duration::from_mins(1);
/// If more incidents of one kind begin together, they are one.
const SEPARATE_MAX: usize = 4;

/// Removes the members that are healthy, or that an operator has removed.
pub(super) fn release(open: &mut Open, look: &Look<'_>, elapsed: Duration) {
    // A relapse counts before it is an alarm again.
    let present = look.problems.iter().filter(|it| !it.is_expected);
    let present: Vec<_> = present.map(|it| ((it.subject.id(), it.kind), Alarm::of(it, None))).collect();

    let mut troubled: BTreeMap<KeyId, Vec<&Alarm>> = BTreeMap::new();
    let mut failing = BTreeSet::new();
    let mut outside = BTreeSet::new();
    for (&(id, kind), alarm) in open.alarms.iter().chain(present.iter().map(|(id, alarm)| (id, alarm))) {
        if open.members.get(&id).is_some_and(|member| keeps(member, kind, alarm)) {
            troubled.entry(id).or_default().push(alarm);
            if kind != Kind::JailNear {
                failing.insert(id);
            }
            if matches!(kind, Kind::Jailed | Kind::NotInSet) {
                outside.insert(id);
            }
        }
    }

    open.members.retain(|id, member| {
        let Some(visibility) = look.keys.visibility(&member.subject) else { return false };
        if outside.contains(id) {
            member.recovery.saw_outside_set();
        }
        if failing.contains(id) || visibility.is_recovering {
            member.recovery.saw_failing();
        } else {
            member.recovery.saw_working(elapsed);
        }

        if let Some(alarms) = troubled.get(id) {
            member.recovery.saw_trouble();
            member.keys.clear();
            if alarms.iter().all(|alarm| !alarm.keys.is_empty()) {
                member.keys.extend(alarms.iter().flat_map(|alarm| alarm.keys.clone()));
            }
        } else if member.severity == Severity::Critical && visibility.is_recovering {
            member.recovery.saw_trouble();
        } else {
            member.recovery.saw_no_trouble(elapsed);
        }
        member.recovery.stays()
    });
}

/// A warning that has nothing to do with the incident of another subject does not keep that open.
fn keeps(member: &Member, kind: Kind, alarm: &Alarm) -> bool {
    let is_related = member.owner == member.subject || alarm.cause.is_some() || kind == member.kind;
    let is_related = is_related || alarm.severity == Severity::Critical;
    alarm.needs_incident(kind) && alarm.severity <= member.severity && is_related
}

/// Adds the subjects that are in no incident, or have become worse.
pub(super) fn admit(open: &mut Open, due: &BTreeSet<AlarmId>, look: &Look<'_>) {
    let due = &without_side_issues(open, due, look);
    let subjects: BTreeSet<KeyId> = due.iter().map(|(subject, _)| *subject).collect();
    let mut newcomers: Vec<Member> =
        subjects.into_iter().filter_map(|it| newcomer(open, it, due, look)).collect();
    group(&mut newcomers, open, look.now);

    // The worst one names the incident.
    newcomers.sort_by_key(|it| (rank(it.severity, it.kind), it.kind));
    for member in newcomers {
        join(open, member, look.now);
    }
}

/// The warning of a standby waits while each of its keys has an outage. The message of that outage names the standby.
fn without_side_issues(open: &Open, due: &BTreeSet<AlarmId>, look: &Look<'_>) -> BTreeSet<AlarmId> {
    let outages = open.alarms.values().filter(|alarm| alarm.severity == Severity::Critical);
    let causes: BTreeSet<AlarmId> = outages.filter_map(|alarm| alarm.cause).collect();
    let waits = |id: &AlarmId| {
        let Some(alarm) = open.alarms.get(id) else { return false };
        let stands_alone = alarm.cause.is_none() && !causes.contains(id);
        alarm.severity == Severity::Warning
            && stands_alone
            && look.keys.is_beside_outage(&alarm.subject, id.1)
    };
    due.iter().copied().filter(|id| !waits(id)).collect()
}

/// The smallest is the worst.
fn rank(severity: Severity, kind: Kind) -> (Severity, bool) {
    (severity, !kind.is_danger())
}

fn newcomer(open: &Open, id: KeyId, due: &BTreeSet<AlarmId>, look: &Look<'_>) -> Option<Member> {
    let cause_of = |alarm: &Alarm| open.alarms.get_key_value(&alarm.cause.filter(|cause| cause.0 != id)?);
    let alarms = open.alarms_of(id).filter(|(id, alarm)| due.contains(id) && alarm.needs_incident(id.1));
    let (&(_, kind), alarm) = alarms.min_by_key(|((_, kind), it)| {
        (rank(it.severity, *kind), cause_of(it).is_none(), *kind == Kind::JailNear)
    })?;
    if let Some(member) = open.members.get(&id) {
        let is_outage = alarm.severity == Severity::Critical && kind != Kind::JailNear;
        let is_worse = rank(alarm.severity, kind) < rank(member.severity, member.kind);
        let is_second = is_outage && member.recovery.is_outage_over();
        if !is_worse && !is_second {
            return None;
        }
    }

    let (owner, kind) = match cause_of(alarm) {
        Some((&(cause_id, kind), cause)) => {
            (open.members.get(&cause_id).map_or(&cause.subject, |member| &member.owner), kind)
        }
        None if kind.always_pages() => (&alarm.subject, kind),
        None => {
            // A near jail says more than the missed blocks that were found a moment earlier.
            let mut present = look.problems.iter().filter(|it| it.kind.always_pages());
            let graver = present.find(|it| it.subject == alarm.subject && it.severity == alarm.severity);
            (&alarm.subject, graver.map_or(kind, |it| it.kind))
        }
    };
    Some(Member {
        subject: alarm.subject.clone(),
        severity: alarm.severity,
        owner: owner.clone(),
        kind,
        paged_at_ms: look.unix_ms.unwrap_or(0),
        text: alarm.text.clone(),
        keys: alarm.keys.clone(),
        joined_at: Some(look.now),
        recovery: Recovery::START,
    })
}

fn is_recent(member: &Member, now: Instant) -> bool {
    member.joined_at.is_some_and(|at| now.saturating_duration_since(at) < TOGETHER)
}

/// Many subjects with one kind of problem have a common cause, even if no look shows it.
fn group(newcomers: &mut [Member], open: &Open, now: Instant) {
    let mut owners: BTreeMap<Kind, BTreeSet<Subject>> = BTreeMap::new();
    for member in open.members.values().filter(|it| is_recent(it, now)).chain(&*newcomers) {
        owners.entry(member.kind).or_default().insert(member.owner.clone());
    }

    for member in newcomers {
        let group = Subject::Group(member.kind.label().to_owned());
        let owners = &owners[&member.kind];
        if owners.len() > SEPARATE_MAX
            || owners.contains(&group)
            || matches!(member.owner, Subject::MoreKeys(_))
        {
            member.owner = group;
        }
    }
}

fn join(open: &mut Open, mut member: Member, now: Instant) {
    let mut peers: Vec<&mut Member> =
        open.members.values_mut().filter(|it| it.owner == member.owner).collect();
    let worst = peers.iter().map(|it| (it.severity, it.kind)).min();
    let paged_at_ms = peers.iter().map(|it| it.paged_at_ms).max().unwrap_or(0);
    // The clock of the previous leader may have been ahead.
    member.paged_at_ms = member.paged_at_ms.max(paged_at_ms.saturating_add(1));

    match worst {
        Some((severity, kind)) if rank(severity, kind) <= rank(member.severity, member.kind) => {
            member.kind = kind;
            // A key that was only counted gets its name when another key recovers. That is no news.
            let covers = |it: &Member| is_recent(it, now) || matches!(it.subject, Subject::MoreKeys(_));
            let mut others = peers.iter().filter(|it| it.subject != member.subject);
            let is_together = others.any(|it| it.severity == member.severity && covers(it));
            if is_together || member.severity != Severity::Critical {
                member.paged_at_ms = paged_at_ms;
            }
        }
        _ => peers.iter_mut().for_each(|peer| peer.kind = member.kind),
    }
    open.members.insert(member.subject.id(), member);
}
