//! A problem: what one look finds.

use crate::kind::Kind;
use crate::new_key::INSTALLATION_TIME;
use interlock_core::KeyName;
pub use interlock_core::events::Subject;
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
