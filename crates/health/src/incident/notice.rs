//! What one receiver should take for open, with the texts. It sees only the members that pass its filters.

use super::{Alarm, AlarmId, Member, Open};
use crate::problem::first_few;
use crate::{Kind, Severity, Source, Subject};
use interlock_core::{KeyId, KeyName};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Style {
    /// A program that gets each alarm. The commands that freeze and unfreeze a key have their own messages.
    Alarms,
    /// People who read about incidents, and about those commands.
    Chat,
    /// It keeps an alert for each incident, by its name. Only a new alert wakes a person.
    Pager,
}

/// The settings of one receiver.
#[derive(Clone, Copy)]
pub struct Audience<'a> {
    pub style: Style,
    /// The time between two reminders.
    pub every: Duration,
    /// Whether it wants this severity for one of these keys. No keys: it is about none.
    pub wants: &'a dyn Fn(Severity, &[KeyName]) -> bool,
}

impl Audience<'_> {
    pub(super) fn gets(&self, severity: Severity, subject: &Subject, keys: &[KeyName]) -> bool {
        (self.wants)(severity, subject.key_name().map_or(keys, std::slice::from_ref))
    }
}

/// An incident or an alarm. Its subject and its kind are its name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Notice {
    pub subject: Subject,
    pub kind: Kind,
    pub severity: Severity,
    /// Without the subject.
    pub text: String,
    /// For an alarm: the problem from which it follows.
    pub cause: Option<String>,
    pub context: Option<String>,
    /// See [`Kind::page`].
    pub page: &'static str,
    /// The IDs of the subjects that it stands for, at its severity.
    pub covers: BTreeSet<KeyId>,
    /// The kinds that are worth a message.
    pub(super) kinds: BTreeSet<Kind>,
    /// `None`: it is an alarm.
    pub(super) paged_at_ms: Option<u64>,
    pub(super) is_muted: bool,
}

pub(super) fn notices(open: &Open, audience: &Audience<'_>) -> BTreeMap<AlarmId, Notice> {
    let mut notices = BTreeMap::new();
    for (&id, alarm) in &open.alarms {
        let is_separate = audience.style == Style::Alarms || !alarm.needs_incident(id.1);
        // The command that pauses has its own message.
        if is_separate && id.1 != Kind::Paused && audience.gets(alarm.severity, &alarm.subject, &alarm.keys) {
            notices.insert(id, of_alarm(open, id, alarm));
        }
    }
    if audience.style == Style::Alarms {
        return notices;
    }

    let mut incidents: BTreeMap<AlarmId, Vec<&Member>> = BTreeMap::new();
    for member in open.members.values().filter(|it| audience.gets(it.severity, &it.subject, &it.keys)) {
        incidents.entry(member.incident()).or_default().push(member);
    }
    for (id, mut members) in incidents {
        members.sort_by_key(|member| (member.severity, &member.subject));
        notices.insert(id, of_incident(open, &members));
    }
    notices
}

pub(super) fn of_alarm(open: &Open, (subject, kind): AlarmId, alarm: &Alarm) -> Notice {
    Notice {
        subject: alarm.subject.clone(),
        kind,
        severity: alarm.severity,
        text: alarm.text.clone(),
        cause: alarm.cause.and_then(|cause| open.alarms.get(&cause)).map(line),
        context: open.contexts.get(&subject).cloned(),
        page: kind.page(),
        covers: [subject].into(),
        kinds: [kind].into(),
        paged_at_ms: None,
        is_muted: alarm.is_muted,
    }
}

/// `members` is not empty, and the worst one is first.
fn of_incident(open: &Open, members: &[&Member]) -> Notice {
    let Member { owner, kind, severity, .. } = members[0];
    let worst = || members.iter().filter(|member| member.severity == *severity);
    let mut alarms: Vec<_> = worst().flat_map(|member| sorted_alarms(open, &member.subject)).collect();
    alarms.retain(|(kind, alarm)| alarm.severity == *severity || kind.always_pages());

    // A key that has recovered is still a member, but has no context.
    let mut keys = members.iter().map(|it| &it.subject).filter(|it| it.key_name().is_some() && *it != owner);
    let first_key = keys.find(|it| open.contexts.contains_key(&it.id()));
    let places = [Some(owner), first_key].into_iter().flatten();
    let contexts: Vec<&str> = places.filter_map(|it| Some(open.contexts.get(&it.id())?.as_str())).collect();
    Notice {
        subject: owner.clone(),
        kind: *kind,
        severity: *severity,
        text: text(open, members),
        cause: None,
        context: (!contexts.is_empty()).then(|| contexts.join("; ")),
        page: alarms.first().map_or(kind, |(kind, _)| kind).page(),
        covers: worst().map(|member| member.subject.id()).collect(),
        kinds: alarms.iter().map(|(kind, _)| *kind).collect(),
        paged_at_ms: worst().map(|member| member.paged_at_ms).max(),
        is_muted: alarms.iter().all(|(_, alarm)| alarm.is_muted),
    }
}

/// All alarms of the owner, and the worst one of some other members.
fn text(open: &Open, members: &[&Member]) -> String {
    let owner = &members[0].owner;
    let own = first_few(sorted_alarms(open, owner).iter().map(|(_, alarm)| &alarm.text), "; ");
    let others = members.iter().filter(|member| member.subject != *owner);
    let mut others: Vec<_> =
        others.filter_map(|it| sorted_alarms(open, &it.subject).first().copied()).collect();
    // More keys are listed for the failure detector than for other kinds. They must not count twice.
    if others.iter().any(|(kind, it)| matches!(it.subject, Subject::MoreKeys(_)) && kind.stops_signing()) {
        others.retain(|(kind, _)| kind.source() != Source::Detector);
    }

    let count: usize = others.iter().map(|(_, alarm)| alarm.subject.count()).sum();
    let effects = first_few(others.iter().map(|(_, alarm)| line(alarm)), "; ");
    match (own.is_empty(), count) {
        (true, 0) => members[0].text.clone(),
        (true, _) => format!("{count} affected: {effects}"),
        (false, 0) => own,
        (false, _) => format!("{own}. {count} affected: {effects}"),
    }
}

/// The most serious one first.
fn sorted_alarms<'a>(open: &'a Open, subject: &Subject) -> Vec<(Kind, &'a Alarm)> {
    let mut alarms: Vec<_> = open.alarms_of(subject.id()).map(|(id, alarm)| (id.1, alarm)).collect();
    alarms.retain(|(kind, alarm)| alarm.needs_incident(*kind));
    alarms.sort_by_key(|(kind, alarm)| (alarm.severity, !kind.always_pages()));
    alarms
}

fn line(alarm: &Alarm) -> String {
    format!("{}: {}", alarm.subject, alarm.text)
}
