//! A problem, and the list of all kinds.

use crate::new_key::INSTALLATION_TIME;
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

/// Each problem of a cluster reaches the webhook, as an alarm, a warning or advice by its severity.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Delivery {
    /// It is also an alarm in `interlock events` and in the metrics.
    Alarm,
    Message,
    /// It is never more than advice.
    Advice,
    /// The failure detector, or the command that causes it, has its own message for the start and the end.
    OwnMessage,
    /// No guard node has it. A command finds it in their answers.
    Command,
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
    TwoClusters "two_clusters" Command "IL-0182",
    Unconfirmed "unconfirmed" Command "IL-0180",
    NoLeader "no_leader" Message "InterlockNoLeader",
    SiteDown "site_down" Message "InterlockNodeDown",
    NodeDown "node_down" Message "InterlockNodeDown",
    NodeStalled "node_stalled" Message "InterlockNodeStalled",
    NodeNotAdmitted "node_not_admitted" Message "InterlockStateInDoubt",
    NodeUnconfirmed "node_unconfirmed" Message "InterlockStateInDoubt",
    NodeBehind "node_behind" Message "InterlockNodeBehind",
    DiskAlmostFull "disk_almost_full" Message "InterlockDiskAlmostFull",
    DiskFilling "disk_filling" Message "InterlockDiskAlmostFull",
    MajorityAtRisk "majority_at_risk" Message "InterlockMajorityAtRisk",
    TooSlow "too_slow" Message "docs/operating/failover.md",
    Slow "slow" Advice "docs/operating/failover.md",
    TooFewVoters "too_few_voters" Message "InterlockTooFewVoters",
    NoKeys "no_keys" Message "docs/operating/keys.md",
    OlderRelease "older_release" Command "docs/operating/upgrading.md",
    OldRules "old_rules" Advice "docs/operating/upgrading.md",
    NoBackup "no_backup" Message "docs/operating/backup-and-restore.md",
    // The kinds of keys: see `Kind::is_about_key`.
    SignedUnapproved "signed_unapproved" OwnMessage "InterlockAlarm",
    ForeignSignature "foreign_signature" Alarm "InterlockForeignSignature",
    LateReport "late_report" Alarm "InterlockKeyStopped",
    Frozen "frozen" OwnMessage "InterlockKeyStopped",
    Quarantined "quarantined" Message "InterlockKeyStopped",
    FutureWatermark "future_watermark" Command "docs/operating/on-call.md",
    Jailed "jailed" Alarm "InterlockJailed",
    Waiting "waiting" Message "InterlockKeyWaiting",
    TooFewShares "too_few_shares" Alarm "InterlockSharesMissing",
    NoHolder "no_holder" Message "InterlockHolderInTrouble",
    HolderGone "holder_gone" Message "InterlockHolderInTrouble",
    HolderSilent "holder_silent" Message "InterlockHolderInTrouble",
    HolderUnfit "holder_unfit" Message "InterlockHolderInTrouble",
    HolderWithoutNode "holder_without_node" Message "InterlockHolderInTrouble",
    HolderCatchingUp "holder_catching_up" Message "InterlockHolderInTrouble",
    HolderNotHeard "holder_not_heard" Message "InterlockHolderInTrouble",
    NoSigner "no_signer" Message "InterlockHolderInTrouble",
    Refused "refused" Alarm "InterlockVotesRefused",
    NotVoting "not_voting" Alarm "InterlockNotVoting",
    Silent "silent" Alarm "InterlockKeySilent",
    MissingBlocks "missing_blocks" Alarm "InterlockMissingBlocks",
    JailNear "jail_near" Message "InterlockJailNear",
    LosingBlocks "losing_blocks" Message "InterlockMissingBlocks",
    OwnKeyFile "own_key_file" Message "docs/operating/witness.md",
    JumpAhead "jump_ahead" Message "InterlockNotInSet",
    NotInSet "not_in_set" Message "InterlockNotInSet",
    WitnessBlind "witness_blind" Message "InterlockWitnessBlind",
    SharesMissing "shares_missing" Message "InterlockSharesMissing",
    NoStandby "no_standby" Message "InterlockNoStandby",
    TwoProtocols "two_protocols" Message "docs/operating/on-call.md",
    OldDefaults "old_defaults" Advice "docs/operating/tezos.md",
    NoFreeze "no_freeze" Advice "docs/operating/witness.md",
    Paused "paused" OwnMessage "InterlockAutomationPaused",
    SignerDisconnected "signer_disconnected" Message "InterlockSignerWithoutGuard",
    SignerUnfit "signer_unfit" Message "InterlockSignerInTrouble",
    SignerWithoutNode "signer_without_node" Message "InterlockSignerWithoutNode",
    SignerBehind "signer_behind" Message "InterlockSignerInTrouble",
    SignerMisconfigured "signer_misconfigured" Message "InterlockSignerInTrouble",
    KeysNotLoaded "keys_not_loaded" Message "InterlockSignerInTrouble",
    ForkEpochDiffers "fork_epoch_differs" Message "docs/operating/ethereum.md",
    ForkUnprepared "fork_unprepared" Advice "docs/operating/ethereum.md",
    ForkNear "fork_near" Message "docs/operating/ethereum.md",
    BeaconsBlind "beacons_blind" Message "docs/operating/ethereum.md",
    AnyExit "any_exit" Advice "docs/operating/ethereum.md",
    CertificateExpires "certificate_expires" Message "InterlockCertificateExpires",
    CertificateFilesWrong "certificate_files_wrong" Message "InterlockCertificateFilesWrong",
    RevocationsMissing "revocations_missing" Message "IL-0096",
    TokenExpires "token_expires" Message "InterlockTokenExpires",
    AlarmsUndelivered "alarms_undelivered" Message "InterlockAlarmNotDelivered",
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
    /// The cause, in one line. For [`Delivery::Alarm`], each new text is a new message of the webhook.
    pub text: String,
    /// For at least how long it has existed. `None`: unknown.
    pub lasted: Option<Duration>,
    /// An operator is still installing the key, so the webhook waits.
    pub is_expected: bool,
    /// The problem from which it follows.
    pub cause: Option<(Kind, Subject)>,
    /// The only keys for which a signer has it. Empty: it is not limited to a few keys.
    pub keys: Vec<KeyName>,
}

/// A problem must last this long before the webhook reports it. A failover or an election takes less.
const ALARM_AFTER: Duration = Duration::from_secs(10);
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
            cause: None,
            keys: Vec::new(),
        }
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
        let after = match self.kind {
            Kind::ForeignSignature => return true,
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
