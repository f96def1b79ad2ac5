//! A problem, and the list of all kinds.

use interlock_core::{KeyId, KeyName, SignerId};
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

/// How the webhook reports a kind of problem.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Delivery {
    /// An alarm for each key.
    Alarm,
    /// One warning for all problems of this kind.
    Warning,
    /// One message for all advice of this kind. It opens no alert.
    Advice,
    /// No message: the failure detector or the command that caused it sends one, or the leader cannot know it.
    None,
}

macro_rules! kinds {
    ($($kind:ident $label:literal $delivery:ident $page:literal,)*) => {
        /// What is wrong. Causes come before their effects.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum Kind { $($kind,)* }

        impl Kind {
            pub const ALL: &[Self] = &[$(Self::$kind,)*];

            /// The name in APIs and metrics. It must not change.
            pub fn label(self) -> &'static str {
                match self { $(Self::$kind => $label,)* }
            }

            pub fn delivery(self) -> Delivery {
                match self { $(Self::$kind => Delivery::$delivery,)* }
            }

            /// The page that helps: an alert, an error code, or a file of the manual.
            pub fn page(self) -> &'static str {
                match self { $(Self::$kind => $page,)* }
            }
        }
    };
}

kinds! {
    TwoClusters "two_clusters" None "IL-0182",
    Unconfirmed "unconfirmed" None "IL-0180",
    NoLeader "no_leader" None "InterlockNoLeader",
    NodeDown "node_down" Warning "InterlockNodeDown",
    NodeStalled "node_stalled" Warning "InterlockNodeStalled",
    NodeNotAdmitted "node_not_admitted" None "InterlockStateInDoubt",
    NodeUnconfirmed "node_unconfirmed" None "InterlockStateInDoubt",
    NodeBehind "node_behind" None "InterlockNodeBehind",
    DiskAlmostFull "disk_almost_full" Warning "InterlockDiskAlmostFull",
    MajorityAtRisk "majority_at_risk" Warning "InterlockMajorityAtRisk",
    TooSlow "too_slow" Warning "docs/operating/failover.md",
    Slow "slow" Advice "docs/operating/failover.md",
    TooFewVoters "too_few_voters" None "InterlockTooFewVoters",
    NoKeys "no_keys" None "docs/operating/keys.md",
    OlderRelease "older_release" None "docs/operating/upgrading.md",
    OldRules "old_rules" None "docs/operating/upgrading.md",
    // The kinds of keys: see `Kind::is_about_key`.
    SignedUnapproved "signed_unapproved" None "InterlockAlarm",
    ForeignSignature "foreign_signature" Alarm "InterlockForeignSignature",
    LateReport "late_report" Alarm "InterlockKeyStopped",
    Frozen "frozen" None "InterlockKeyStopped",
    Quarantined "quarantined" None "InterlockKeyStopped",
    FutureWatermark "future_watermark" None "docs/operating/on-call.md",
    Jailed "jailed" Alarm "InterlockJailed",
    Waiting "waiting" None "InterlockKeyWaiting",
    TooFewShares "too_few_shares" Alarm "InterlockSharesMissing",
    NoHolder "no_holder" None "InterlockHolderInTrouble",
    HolderGone "holder_gone" None "InterlockHolderInTrouble",
    HolderSilent "holder_silent" None "InterlockHolderInTrouble",
    HolderUnfit "holder_unfit" None "InterlockHolderInTrouble",
    HolderWithoutNode "holder_without_node" None "InterlockHolderInTrouble",
    HolderCatchingUp "holder_catching_up" None "InterlockHolderInTrouble",
    HolderNotHeard "holder_not_heard" None "InterlockHolderInTrouble",
    NoSigner "no_signer" None "InterlockHolderInTrouble",
    Refused "refused" Alarm "InterlockVotesRefused",
    NotVoting "not_voting" Alarm "InterlockNotVoting",
    Silent "silent" Alarm "InterlockKeySilent",
    MissingBlocks "missing_blocks" Alarm "InterlockMissingBlocks",
    NotInSet "not_in_set" None "InterlockNotInSet",
    WitnessBlind "witness_blind" Warning "InterlockWitnessBlind",
    SharesMissing "shares_missing" Warning "InterlockSharesMissing",
    NoStandby "no_standby" Warning "InterlockNoStandby",
    TwoProtocols "two_protocols" Warning "docs/operating/on-call.md",
    OldDefaults "old_defaults" Advice "docs/operating/tezos.md",
    NoFreeze "no_freeze" Advice "docs/operating/witness.md",
    Paused "paused" None "InterlockAutomationPaused",
    SignerDisconnected "signer_disconnected" Warning "InterlockSignerWithoutGuard",
    SignerUnfit "signer_unfit" Warning "InterlockSignerInTrouble",
    SignerWithoutNode "signer_without_node" Warning "InterlockSignerWithoutNode",
    SignerBehind "signer_behind" Warning "InterlockSignerInTrouble",
    SignerMisconfigured "signer_misconfigured" Warning "InterlockSignerInTrouble",
    KeysNotLoaded "keys_not_loaded" Warning "InterlockSignerInTrouble",
    ForkEpochDiffers "fork_epoch_differs" Warning "docs/operating/ethereum.md",
    ForkUnprepared "fork_unprepared" Advice "docs/operating/ethereum.md",
    CertificateExpires "certificate_expires" None "InterlockCertificateExpires",
    CertificateFilesWrong "certificate_files_wrong" None "InterlockCertificateFilesWrong",
    RevocationsMissing "revocations_missing" None "IL-0096",
    TokenExpires "token_expires" None "InterlockTokenExpires",
    AlarmsUndelivered "alarms_undelivered" None "InterlockAlarmNotDelivered",
}

impl Kind {
    /// `None`: only a later release knows this label.
    pub fn from_label(label: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|kind| kind.label() == label)
    }

    /// Whether the subject of this kind is a key.
    pub fn is_about_key(self) -> bool {
        (Self::SignedUnapproved..=Self::Paused).contains(&self)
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
}

impl Subject {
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
    /// The cause, in one line. It has no times, because each new text is a new message of the webhook.
    pub text: String,
    /// For at least how long it has existed. `None`: unknown.
    pub lasted: Option<Duration>,
    /// An operator is still installing the key, so the webhook waits.
    pub is_expected: bool,
}

/// A problem must last this long before the webhook reports it. A failover or an election takes less.
const ALARM_AFTER: Duration = Duration::from_secs(10);
/// The same for a warning. The restart of a process takes less.
const WARNING_AFTER: Duration = Duration::from_secs(20);

impl Problem {
    pub(crate) fn new(severity: Severity, kind: Kind, subject: &Subject, text: impl Into<String>) -> Self {
        Self { severity, kind, subject: subject.clone(), text: text.into(), lasted: None, is_expected: false }
    }

    pub(crate) fn critical(kind: Kind, subject: &Subject, text: impl Into<String>) -> Self {
        Self::new(Severity::Critical, kind, subject, text)
    }

    pub(crate) fn warning(kind: Kind, subject: &Subject, text: impl Into<String>) -> Self {
        Self::new(Severity::Warning, kind, subject, text)
    }

    pub(crate) fn advice(kind: Kind, subject: &Subject, text: impl Into<String>) -> Self {
        Self::new(Severity::Advice, kind, subject, text)
    }

    /// Advice must stay out of each list of problems: older commands fail for any entry there.
    pub fn is_advice(&self) -> bool {
        self.severity == Severity::Advice
    }

    pub(crate) fn lasting(self, lasted: Option<Duration>) -> Self {
        Self { lasted, ..self }
    }

    /// Whether it has lasted long enough for a message to the webhook.
    pub fn is_due(&self) -> bool {
        match self.kind.delivery() {
            _ if self.kind == Kind::ForeignSignature => true,
            _ if self.is_expected => false,
            Delivery::Alarm => self.lasted >= Some(ALARM_AFTER),
            Delivery::Warning | Delivery::Advice => self.lasted >= Some(WARNING_AFTER),
            Delivery::None => false,
        }
    }
}
