//! One alarm, and its form for the log and for other nodes.

use crate::wall_clock::unix_ms;
use interlock_core::events::AlarmRecord;
use interlock_core::{KeyId, KeyName};
use interlock_health::{Delivery, Kind, Problem, Severity, Subject};
use sha2::{Digest as _, Sha256};
use std::time::{Duration, Instant};

/// Of a text in the log.
const TEXT_BYTES_MAX: usize = 1_000;

/// The ID of a key, or the digest of another subject, and a kind.
pub(crate) type AlarmId = (KeyId, AlarmKind);

/// The kind of an alarm. A key has at most one alarm of each kind.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum AlarmKind {
    /// A lease should move, but no standby is ready.
    NoCandidate,
    /// A signer reports a signature that was never approved.
    SignedUnapproved,
    /// A lease should move, but an operator has paused automatic failover.
    AutomationPaused,
    /// Two processes of one signer serve a key at the same time.
    SignerTwice,
    /// A problem that the health of the cluster has. The failure detector does not raise or end it.
    Problem(Kind),
}

impl AlarmKind {
    /// The alarms of the failure detector.
    pub(crate) const ALL: [Self; 4] =
        [Self::NoCandidate, Self::SignedUnapproved, Self::AutomationPaused, Self::SignerTwice];

    /// Whether `interlock events` and the metrics show it. The webhook gets all kinds.
    pub(crate) fn is_listed(self) -> bool {
        !matches!(self, Self::Problem(kind) if kind.delivery() != Delivery::Alarm)
    }

    /// The kind with this label. `None`: only a later release knows it.
    pub(crate) fn from_label(label: &str) -> Option<Self> {
        let of_detector = Self::ALL.into_iter().find(|kind| kind.label() == label);
        of_detector.or_else(|| Kind::from_label(label).map(Self::Problem))
    }

    /// The name in APIs and metrics.
    pub(crate) fn label(self) -> &'static str {
        match self {
            Self::NoCandidate => "no_candidate",
            Self::SignedUnapproved => "signed_unapproved",
            Self::AutomationPaused => "automation_paused",
            Self::SignerTwice => "signer_twice",
            Self::Problem(kind) => kind.label(),
        }
    }
}

pub(crate) fn alarm_id((kind, subject): &(Kind, Subject)) -> AlarmId {
    let key = match subject {
        Subject::Key(_, key) => *key,
        other => KeyId(Sha256::digest(other.stable_name()).into()),
    };
    (key, AlarmKind::Problem(*kind))
}

/// A problem that has lasted long enough for a message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Alarm {
    pub(crate) subject: Subject,
    pub(crate) severity: Severity,
    /// One line for display.
    pub(crate) text: String,
    pub(crate) cause: Option<AlarmId>,
    /// See [`Problem::keys`].
    pub(crate) keys: Vec<KeyName>,
    /// When this node raised or inherited it.
    pub(crate) since: Instant,
    /// When it was first raised, in ms since 1970.
    pub(crate) raised_at_ms: Option<u64>,
    /// The previous leader raised it, and this leader has not found the same problem yet.
    pub(crate) inherited: bool,
}

impl Alarm {
    pub(crate) fn critical(subject: Subject, text: String, since: Instant) -> Self {
        Self {
            subject,
            severity: Severity::Critical,
            text,
            cause: None,
            keys: Vec::new(),
            since,
            raised_at_ms: unix_ms(),
            inherited: false,
        }
    }

    pub(crate) fn of(problem: &Problem, since: Instant) -> Self {
        Self {
            severity: problem.severity,
            cause: problem.cause.as_ref().map(alarm_id),
            keys: problem.keys.clone(),
            ..Self::critical(problem.subject.clone(), problem.text.clone(), since)
        }
    }

    pub(crate) fn key_name(&self) -> Option<String> {
        if let Subject::Key(name, _) = &self.subject { Some(name.to_string()) } else { None }
    }

    /// Since it was first raised, by the clocks of two machines.
    pub(crate) fn age(&self) -> Option<Duration> {
        Some(Duration::from_millis(unix_ms()?.saturating_sub(self.raised_at_ms?)))
    }

    pub(crate) fn to_record(&self, id: AlarmId, is_delivered: bool) -> AlarmRecord {
        let labeled = |(key, kind): AlarmId| (key, kind.label().to_owned());
        AlarmRecord {
            id: labeled(id),
            subject: self.subject.to_string(),
            severity: self.severity.name().to_owned(),
            text: self.text[..self.text.floor_char_boundary(TEXT_BYTES_MAX)].to_owned(),
            raised_at_ms: self.raised_at_ms,
            cause: self.cause.map(labeled),
            is_open: true,
            is_delivered,
        }
    }

    /// `None`: only a later release knows its kind.
    pub(crate) fn from_record(record: &AlarmRecord, since: Instant) -> Option<(AlarmId, Self)> {
        let parsed = |(key, label): &(KeyId, String)| Some((*key, AlarmKind::from_label(label)?));
        let alarm = Self {
            subject: Subject::parse(&record.subject, record.id.0),
            severity: Severity::from_name(&record.severity),
            text: record.text.clone(),
            cause: record.cause.as_ref().and_then(parsed),
            keys: Vec::new(),
            since,
            raised_at_ms: record.raised_at_ms,
            inherited: true,
        };
        Some((parsed(&record.id)?, alarm))
    }

    /// An older leader says only that it has this alarm.
    pub(crate) fn of_older_leader(id: AlarmId, raised_at_ms: Option<u64>) -> AlarmRecord {
        let severity = match id.1 {
            AlarmKind::Problem(kind) if kind.delivery() == Delivery::Advice => Severity::Advice,
            kind if kind.is_listed() => Severity::Critical,
            _ => Severity::Warning,
        };
        let alarm = Self::critical(
            Subject::Cluster,
            "raised by the leader before this one".to_owned(),
            Instant::now(),
        );
        Self { severity, raised_at_ms, ..alarm }.to_record(id, true)
    }
}
