//! A problem: what one look finds.

use crate::kind::Kind;
use crate::new_key::INSTALLATION_TIME;
use interlock_core::{KeyId, KeyName, SignerId};
use sha2::{Digest as _, Sha256};
use std::fmt;
use std::time::Duration;

/// How serious a problem is, from worst to best.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Severity {
    /// Votes are lost.
    Critical,
    /// The next failure may lose votes, or an operator chose this state.
    Warning,
    /// Only the leader knows.
    Unknown,
    /// No problem: all works, but could be better. It changes no exit code and no verdict, and pages no operator.
    Advice,
    Well,
}

impl Severity {
    /// A name that only a later release knows counts as a warning.
    pub fn from_name(name: &str) -> Self {
        [Self::Critical, Self::Advice].into_iter().find(|it| it.name() == name).unwrap_or(Self::Warning)
    }

    /// The name in APIs and metrics.
    pub fn name(self) -> &'static str {
        match self {
            Self::Critical => "critical",
            Self::Warning => "warning",
            Self::Unknown => "unknown",
            Self::Advice => "advice",
            Self::Well => "well",
        }
    }
}

/// The part that has a problem.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Subject {
    Cluster,
    Node(u64),
    Signer(SignerId),
    Key(KeyName, KeyId),
    /// Keys with the same kind of problem that are only counted.
    MoreKeys(usize),
    /// Such as `site par`, or `operator ops`.
    Other(String),
}

impl Subject {
    /// Reads its text form. `key` is its ID, if it is a key.
    pub fn parse(text: &str, key: KeyId) -> Self {
        let known = match text.rsplit_once(' ') {
            Some(("guard", "cluster")) => Some(Self::Cluster),
            Some(("guard node", id)) => id.parse().ok().map(Self::Node),
            Some(("signer", name)) => name.parse().ok().map(Self::Signer),
            Some(("key", name)) => name.parse().ok().map(|name| Self::Key(name, key)),
            Some((count, _)) => {
                count.strip_suffix(" more").and_then(|it| it.parse().ok()).map(Self::MoreKeys)
            }
            None => None,
        };
        known.unwrap_or_else(|| Self::Other(text.to_owned()))
    }

    /// Its text form, without a number that changes while a problem lasts.
    pub fn stable_name(&self) -> String {
        if let Self::MoreKeys(_) = self { "more keys".to_owned() } else { self.to_string() }
    }

    /// The ID of a key, or the digest of another subject. The log stores it.
    pub fn id(&self) -> KeyId {
        match self {
            Self::Key(_, key) => *key,
            other => KeyId(Sha256::digest(other.stable_name()).into()),
        }
    }

    pub fn key_name(&self) -> Option<&KeyName> {
        if let Self::Key(name, _) = self { Some(name) } else { None }
    }

    /// How many parts it stands for.
    pub fn count(&self) -> usize {
        if let Self::MoreKeys(count) = self { *count } else { 1 }
    }
}

impl fmt::Display for Subject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Cluster => f.write_str("guard cluster"),
            Self::Node(id) => write!(f, "guard node {id}"),
            Self::Signer(name) => write!(f, "signer {name}"),
            Self::Key(name, _) => write!(f, "key {name}"),
            Self::Other(text) => f.write_str(text),
            Self::MoreKeys(1) => f.write_str("1 more key"),
            Self::MoreKeys(count) => write!(f, "{count} more keys"),
        }
    }
}

/// Something that an operator should fix. The most serious one is the smallest.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Problem {
    pub severity: Severity,
    pub kind: Kind,
    pub subject: Subject,
    /// The cause, in one line. If its kind [is listed](Kind::is_listed), each new text is a new message of the webhook.
    pub text: String,
    /// For at least how long it has existed. `None`: unknown.
    pub lasted: Option<Duration>,
    /// An operator is still installing the key, or has announced work. So it raises no alarm.
    pub is_expected: bool,
    pub is_announced: bool,
    /// The problem from which it follows.
    pub cause: Option<(Kind, Subject)>,
    /// The only keys for which a signer has it. Empty: it is not limited to a few keys.
    pub keys: Vec<KeyName>,
}

/// A problem must last this long before the webhook reports it. A failover or an election takes less.
pub(crate) const ALARM_AFTER: Duration = Duration::from_secs(10);
/// The same for a warning. The restart of a process takes less.
const WARNING_AFTER: Duration = Duration::from_secs(20);

impl Problem {
    pub fn new(severity: Severity, kind: Kind, subject: &Subject, text: impl Into<String>) -> Self {
        Self {
            severity,
            kind,
            subject: subject.clone(),
            text: text.into(),
            lasted: None,
            is_expected: false,
            is_announced: false,
            cause: None,
            keys: Vec::new(),
        }
    }

    /// With the usual severity of its kind.
    pub fn of(kind: Kind, subject: &Subject, text: impl Into<String>) -> Self {
        Self::new(kind.severity(), kind, subject, text)
    }

    /// Call this if an operator has announced work on its subject.
    pub fn announce(&mut self) {
        if !self.kind.always_pages() {
            self.is_announced = true;
            self.is_expected = true;
        }
    }

    pub(crate) fn stops_signing(&self) -> bool {
        self.severity == Severity::Critical && self.kind.stops_signing()
    }

    /// Advice must stay out of each list of problems: commands and scripts fail for any entry there.
    pub fn is_advice(&self) -> bool {
        self.severity == Severity::Advice
    }

    pub(crate) fn lasting(self, lasted: Option<Duration>) -> Self {
        Self { lasted, ..self }
    }

    /// Whether it has lasted long enough for a message to the webhook.
    pub fn is_due(&self) -> bool {
        let after = match self.kind {
            kind if kind.is_danger() => return true,
            _ if self.is_expected => return false,
            Kind::NoKeys | Kind::TooFewVoters | Kind::OldRules => INSTALLATION_TIME,
            _ if self.severity == Severity::Critical => ALARM_AFTER,
            _ => WARNING_AFTER,
        };
        self.lasted >= Some(after)
    }

    pub fn id(&self) -> (Kind, Subject) {
        (self.kind, self.subject.clone())
    }
}

/// Joins the first few items, and counts the others. So no line grows with the fleet.
pub(crate) fn first_few(items: impl IntoIterator<Item = impl ToString>, separator: &str) -> String {
    const NAMED_MAX: usize = 4;
    let mut items = items.into_iter();
    let mut named: Vec<String> = items.by_ref().take(NAMED_MAX).map(|item| item.to_string()).collect();
    match items.count() {
        0 => {}
        more => named.push(format!("and {more} more")),
    }
    named.join(separator)
}
