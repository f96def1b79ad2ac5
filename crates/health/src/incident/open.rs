//! The open alarms and incidents, and their form in the log.
//!
//! The member of an incident is stored like an alarm, with a label that is no kind.

use super::RecordId;
use super::recovery::Recovery;
use crate::{Kind, Problem, Severity, Subject};
use interlock_core::events::AlarmRecord;
use interlock_core::{KeyId, KeyName};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

/// Of a text in the log.
const TEXT_BYTES_MAX: usize = 1_000;

/// The [ID of a subject](Subject::id), and a kind.
pub type AlarmId = (KeyId, Kind);

/// A problem that has lasted, and that no look has shown to be gone.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Alarm {
    pub subject: Subject,
    pub severity: Severity,
    pub text: String,
    pub cause: Option<AlarmId>,
    /// See [`Problem::keys`].
    pub keys: Vec<KeyName>,
    /// In ms since 1970.
    pub raised_at_ms: Option<u64>,
    /// The previous leader raised it, and this leader has not found the same problem yet.
    pub is_inherited: bool,
    /// A reminder would ask for nothing.
    pub is_muted: bool,
}

impl Alarm {
    pub fn of(problem: &Problem, raised_at_ms: Option<u64>) -> Self {
        Self {
            subject: problem.subject.clone(),
            severity: problem.severity,
            text: problem.text.clone(),
            cause: problem.cause.as_ref().map(|(kind, subject)| (subject.id(), *kind)),
            keys: problem.keys.clone(),
            raised_at_ms,
            is_inherited: false,
            is_muted: problem.is_announced,
        }
    }

    pub fn key_name(&self) -> Option<String> {
        self.subject.key_name().map(ToString::to_string)
    }

    /// Whether `interlock_alarms` counts it. A confirmed pause of a chain has a listed kind, but is only a warning.
    pub fn needs_operator(&self, kind: Kind) -> bool {
        kind.is_listed() && self.severity == Severity::Critical
    }

    /// A pause is the choice of an operator, and no leader can log that there is none.
    pub(super) fn needs_incident(&self, kind: Kind) -> bool {
        self.severity <= Severity::Warning && !matches!(kind, Kind::Paused | Kind::NoLeader)
    }

    pub fn to_record(&self, id: AlarmId) -> AlarmRecord {
        AlarmRecord {
            raised_at_ms: self.raised_at_ms,
            cause: self.cause.map(labeled),
            ..record(labeled(id), &self.subject, self.severity, &self.text)
        }
    }

    /// `None`: it is the member of an incident, or only a later release knows its kind.
    pub fn from_record(record: &AlarmRecord) -> Option<(AlarmId, Self)> {
        let id = parsed(&record.id)?;
        let alarm = Self {
            subject: record.subject(),
            severity: Severity::from_name(&record.severity),
            text: record.text.clone(),
            cause: record.cause.as_ref().and_then(parsed),
            keys: Vec::new(),
            raised_at_ms: record.raised_at_ms,
            is_inherited: true,
            is_muted: false,
        };
        Some((id, alarm))
    }
}

/// A subject that an incident covers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Member {
    pub subject: Subject,
    /// The worst since it joined.
    pub severity: Severity,
    /// The subject of the incident, and the kind that it began with. Together they are its name.
    pub owner: Subject,
    pub kind: Kind,
    /// Members with the same value share one page. A greater value pages again.
    pub(super) paged_at_ms: u64,
    /// Why it joined.
    pub text: String,
    /// See [`Problem::keys`].
    pub(super) keys: Vec<KeyName>,
    /// `None`: under an earlier leader.
    pub(super) joined_at: Option<Instant>,
    pub(super) recovery: Recovery,
}

impl Member {
    pub(super) fn incident(&self) -> AlarmId {
        (self.owner.id(), self.kind)
    }

    /// It has all that decides a page. So each change is a new record, with its own proof of delivery.
    fn label(&self) -> String {
        format!("incident {} {} {} {}", self.severity.name(), self.paged_at_ms, self.kind.label(), self.owner)
    }

    fn to_record(&self, id: KeyId) -> AlarmRecord {
        let text = format!("in the incident of {}: {}", self.owner, self.text);
        AlarmRecord {
            raised_at_ms: Some(self.paged_at_ms),
            cause: Some(labeled(self.incident())),
            typed_incident: Some(self.owner.clone()),
            ..record((id, self.label()), &self.subject, self.severity, &text)
        }
    }

    /// `None`: it is an alarm.
    pub fn from_record(record: &AlarmRecord) -> Option<Self> {
        let owner = record.incident_subject()?;
        let (_, kind) = parsed(record.cause.as_ref()?)?;
        Some(Self {
            subject: record.subject(),
            severity: Severity::from_name(&record.severity),
            owner,
            kind,
            paged_at_ms: record.raised_at_ms?,
            text: record.text.split_once(": ").unwrap_or_default().1.to_owned(),
            keys: Vec::new(),
            joined_at: None,
            recovery: Recovery::START,
        })
    }
}

#[derive(Debug, Clone, Default)]
pub struct Open {
    pub alarms: BTreeMap<AlarmId, Alarm>,
    /// By the ID of their subject.
    pub members: BTreeMap<KeyId, Member>,
    /// For each subject with an alarm: where it is, what still works, and what Interlock has done.
    pub contexts: BTreeMap<KeyId, String>,
}

impl Open {
    pub fn from_records<'a>(records: impl IntoIterator<Item = &'a AlarmRecord>) -> Self {
        let mut open = Self::default();
        for record in records {
            open.alarms.extend(Alarm::from_record(record));
            let Some(member) = Member::from_record(record) else { continue };

            // A leader may have logged a change only in part.
            if open.members.get(&record.id.0).is_none_or(|other| other.paged_at_ms < member.paged_at_ms) {
                open.members.insert(record.id.0, member);
            }
        }
        open
    }

    pub(super) fn records(&self) -> Vec<AlarmRecord> {
        let alarms = self.alarms.iter().map(|(id, alarm)| alarm.to_record(*id));
        alarms.chain(self.members.iter().map(|(id, member)| member.to_record(*id))).collect()
    }

    pub(super) fn record_ids(&self) -> BTreeSet<RecordId> {
        let members = self.members.iter().map(|(id, member)| (*id, member.label()));
        self.alarms.keys().copied().map(labeled).chain(members).collect()
    }

    pub fn alarms_of(&self, subject: KeyId) -> impl Iterator<Item = (&AlarmId, &Alarm)> {
        self.alarms.range((subject, Kind::ALL[0])..).take_while(move |(id, _)| id.0 == subject)
    }

    pub(crate) fn has(&self, subject: KeyId) -> bool {
        self.members.contains_key(&subject) || self.alarms_of(subject).next().is_some()
    }

    /// The pages that still apply. An incident is as serious as its worst member, and pages again if it gets worse.
    pub fn pages(&self) -> BTreeSet<IncidentPage<'_>> {
        let mut worst = BTreeMap::new();
        for member in self.members.values() {
            let severity = worst.entry(member.incident()).or_insert(member.severity);
            *severity = member.severity.min(*severity);
        }

        let mut pages = BTreeSet::new();
        for member in self.members.values().filter(|member| member.severity == worst[&member.incident()]) {
            let Member { owner, kind, severity, paged_at_ms, .. } = member;
            pages.insert(IncidentPage { owner, kind: *kind, severity: *severity, paged_at_ms: *paged_at_ms });
        }
        pages
    }
}

/// One time that an incident has paged. Its owner and its time tell it from each other page.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct IncidentPage<'a> {
    pub owner: &'a Subject,
    pub kind: Kind,
    pub severity: Severity,
    pub paged_at_ms: u64,
}

fn record(id: RecordId, subject: &Subject, severity: Severity, text: &str) -> AlarmRecord {
    AlarmRecord::open(id, subject, severity.name(), &text[..text.floor_char_boundary(TEXT_BYTES_MAX)])
}

fn labeled((subject, kind): AlarmId) -> RecordId {
    (subject, kind.label().to_owned())
}

fn parsed((subject, label): &RecordId) -> Option<AlarmId> {
    Some((*subject, Kind::from_label(label)?))
}
