//! The one table of all kinds of problems.

use crate::problem::Severity;

/// What shows a problem. While that is unavailable, the absence of the problem proves nothing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Source {
    /// The state or the measurements of the guard node that looks.
    Own,
    /// The connection to the subject, or to the holder of a key. The problem is that it is missing.
    Link,
    /// What arrives through that connection.
    Report,
    /// The times at which the key signs.
    Signatures,
    /// A witness.
    Chain,
    /// The failure detector. Such a problem is only shown as an alarm.
    Detector,
    /// No guard node has it. A command finds it in their answers.
    Command,
}

// The method that reads a flag explains it.
const KEY: u8 = 1;
const STOPS: u8 = 1 << 1;
const LISTED: u8 = 1 << 2;
const ALWAYS: u8 = 1 << 3;
const DANGER: u8 = 1 << 4;

macro_rules! kinds {
    ($($kind:ident $label:literal $severity:ident $source:ident [$($flag:ident)*] $alert:ident $page:literal,)*) => {
        /// What is wrong. Lists show causes before their effects, in this order.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum Kind { $($kind,)* }

        impl Kind {
            pub const ALL: &[Self] = &[$(Self::$kind,)*];

            /// The name in APIs and metrics. It must not change.
            pub fn label(self) -> &'static str {
                match self { $(Self::$kind => $label,)* }
            }

            /// Its usual severity. For some kinds, the facts change it: an end comes nearer, for example.
            pub fn severity(self) -> Severity {
                match self { $(Self::$kind => Severity::$severity,)* }
            }

            pub fn source(self) -> Source {
                match self { $(Self::$kind => Source::$source,)* }
            }

            /// The Prometheus rule that fires for it.
            pub fn alert(self) -> &'static str {
                match self { $(Self::$kind => concat!("Interlock", stringify!($alert)),)* }
            }

            /// The page that helps: an alert, an error code, or a file of the manual.
            pub fn page(self) -> &'static str {
                match self { $(Self::$kind => $page,)* }
            }

            fn has(self, flags: u8) -> bool {
                let own: &[u8] = match self { $(Self::$kind => &[$($flag),*],)* };
                own.iter().any(|flag| flag & flags != 0)
            }
        }
    };
}

// Kind, label, severity, source, flags, alert, page.
kinds! {
    TwoClusters "two_clusters" Critical Command [] ClustersMixed "IL-0182",
    Unconfirmed "unconfirmed" Critical Command [] NoLeader "IL-0180",
    NoLeader "no_leader" Critical Own [] NoLeader "InterlockNoLeader",
    SiteDown "site_down" Warning Own [] Problem "InterlockNodeDown",
    NodeDown "node_down" Warning Link [] Problem "InterlockNodeDown",
    NodeStalled "node_stalled" Warning Report [] NodeStalled "InterlockNodeStalled",
    NodeNotAdmitted "node_not_admitted" Critical Report [] Problem "InterlockStateInDoubt",
    NodeUnconfirmed "node_unconfirmed" Critical Report [] StateInDoubt "InterlockStateInDoubt",
    NodeBehind "node_behind" Warning Report [] NodeBehind "InterlockNodeBehind",
    DiskAlmostFull "disk_almost_full" Critical Report [] DiskAlmostFull "InterlockDiskAlmostFull",
    DiskFilling "disk_filling" Warning Report [] Problem "InterlockDiskAlmostFull",
    MajorityAtRisk "majority_at_risk" Warning Own [] MajorityAtRisk "InterlockMajorityAtRisk",
    TooSlow "too_slow" Warning Own [] Problem "docs/operating/failover.md",
    Slow "slow" Advice Own [] Advice "docs/operating/failover.md",
    TooFewVoters "too_few_voters" Warning Own [] TooFewVoters "InterlockTooFewVoters",
    NoKeys "no_keys" Warning Own [] Problem "docs/operating/keys.md",
    OldRules "old_rules" Advice Own [] Advice "docs/operating/upgrading.md",
    NoBackup "no_backup" Warning Own [] Problem "docs/operating/backup-and-restore.md",
    SignedUnapproved "signed_unapproved" Critical Own [KEY STOPS LISTED DANGER] Alarm "InterlockAlarm",
    ForeignSignature "foreign_signature" Critical Own [KEY LISTED DANGER] ForeignSignature "InterlockForeignSignature",
    OwnKeyFile "own_key_file" Critical Chain [KEY LISTED DANGER] Problem "docs/operating/witness.md",
    Slashed "slashed" Critical Chain [KEY LISTED DANGER] Jailed "InterlockJailed",
    LateReport "late_report" Critical Own [KEY STOPS LISTED ALWAYS] Alarm "InterlockKeyStopped",
    Frozen "frozen" Critical Own [KEY STOPS] KeyStopped "InterlockKeyStopped",
    Quarantined "quarantined" Critical Own [KEY STOPS] KeyStopped "InterlockKeyStopped",
    FutureWatermark "future_watermark" Critical Command [KEY STOPS] VotesRefused "docs/operating/on-call.md",
    Jailed "jailed" Critical Chain [KEY STOPS LISTED ALWAYS] Jailed "InterlockJailed",
    Waiting "waiting" Critical Report [KEY STOPS] KeyWaiting "InterlockKeyWaiting",
    TooFewShares "too_few_shares" Critical Report [KEY STOPS LISTED] SharesMissing "InterlockSharesMissing",
    NoHolder "no_holder" Critical Own [KEY STOPS] HolderInTrouble "InterlockHolderInTrouble",
    HolderGone "holder_gone" Critical Link [KEY STOPS] HolderInTrouble "InterlockHolderInTrouble",
    HolderSilent "holder_silent" Critical Link [KEY STOPS] HolderInTrouble "InterlockHolderInTrouble",
    HolderUnfit "holder_unfit" Critical Report [KEY STOPS] HolderInTrouble "InterlockHolderInTrouble",
    HolderWithoutNode "holder_without_node" Critical Report [KEY STOPS] HolderInTrouble "InterlockHolderInTrouble",
    HolderCatchingUp "holder_catching_up" Critical Report [KEY STOPS] HolderInTrouble "InterlockHolderInTrouble",
    HolderNotHeard "holder_not_heard" Critical Link [KEY STOPS] HolderInTrouble "InterlockHolderInTrouble",
    NoSigner "no_signer" Critical Link [KEY STOPS] HolderInTrouble "InterlockHolderInTrouble",
    NoCandidate "no_candidate" Critical Detector [KEY LISTED] Alarm "InterlockAlarm",
    AutomationPaused "automation_paused" Critical Detector [KEY LISTED] Alarm "InterlockAlarm",
    SignerTwice "signer_twice" Critical Detector [KEY LISTED ALWAYS] Alarm "InterlockAlarm",
    Refused "refused" Critical Report [KEY STOPS LISTED] VotesRefused "InterlockVotesRefused",
    NotVoting "not_voting" Critical Signatures [KEY STOPS LISTED] NotVoting "InterlockNotVoting",
    Silent "silent" Critical Signatures [KEY STOPS LISTED] KeySilent "InterlockKeySilent",
    MissingBlocks "missing_blocks" Critical Chain [KEY LISTED] MissingBlocks "InterlockMissingBlocks",
    JailNear "jail_near" Warning Chain [KEY ALWAYS] Problem "InterlockJailNear",
    LosingBlocks "losing_blocks" Warning Chain [KEY] Problem "InterlockMissingBlocks",
    StoreTooSmall "store_too_small" Warning Report [KEY] Problem "docs/operating/cometbft.md",
    JumpAhead "jump_ahead" Warning Chain [KEY] Problem "InterlockNotInSet",
    NotInSet "not_in_set" Warning Chain [KEY] NotInSet "InterlockNotInSet",
    WitnessBlind "witness_blind" Warning Report [KEY] WitnessBlind "InterlockWitnessBlind",
    SharesMissing "shares_missing" Warning Report [KEY] SharesMissing "InterlockSharesMissing",
    OldShares "old_shares" Warning Report [KEY] Problem "docs/operating/split-keys.md",
    NoStandby "no_standby" Warning Own [KEY] NoStandby "InterlockNoStandby",
    TwoProtocols "two_protocols" Warning Own [KEY ALWAYS] Problem "docs/operating/on-call.md",
    OldDefaults "old_defaults" Advice Own [KEY] Advice "docs/operating/tezos.md",
    NoFreeze "no_freeze" Advice Own [KEY] Advice "docs/operating/witness.md",
    Paused "paused" Warning Own [KEY] AutomationPaused "InterlockAutomationPaused",
    SignerDisconnected "signer_disconnected" Warning Link [] SignerInTrouble "InterlockSignerWithoutGuard",
    SignerUnfit "signer_unfit" Warning Report [] SignerInTrouble "InterlockSignerInTrouble",
    SignerCannotRead "signer_cannot_read" Warning Report [] SignerInTrouble "InterlockSignerInTrouble",
    FeeRecipientRefused "fee_recipient_refused" Critical Report [ALWAYS] Problem "docs/operating/ethereum.md",
    SignerWithoutNode "signer_without_node" Warning Report [] SignerInTrouble "InterlockSignerWithoutNode",
    SignerBehind "signer_behind" Warning Report [] SignerInTrouble "InterlockSignerInTrouble",
    SignerMisconfigured "signer_misconfigured" Warning Report [] SignerInTrouble "InterlockSignerInTrouble",
    KeysNotLoaded "keys_not_loaded" Warning Report [] SignerInTrouble "InterlockSignerInTrouble",
    ForkEpochDiffers "fork_epoch_differs" Warning Report [] Problem "docs/operating/ethereum.md",
    ForkUnprepared "fork_unprepared" Advice Report [] Advice "docs/operating/ethereum.md",
    ForkNear "fork_near" Warning Report [] Problem "docs/operating/ethereum.md",
    BeaconsBlind "beacons_blind" Warning Report [] Problem "docs/operating/ethereum.md",
    CertificateExpires "certificate_expires" Warning Report [] CertificateExpires "InterlockCertificateExpires",
    CertificateFilesWrong "certificate_files_wrong" Warning Report [] CertificateFilesWrong "InterlockCertificateFilesWrong",
    WouldNotStart "would_not_start" Warning Report [] Problem "docs/operating/on-call.md",
    ReceiversDiffer "receivers_differ" Warning Own [] Problem "docs/guide/alarms.md",
    RevocationsMissing "revocations_missing" Warning Report [] Problem "IL-0096",
    TokenExpires "token_expires" Warning Report [] TokenExpires "InterlockTokenExpires",
    AlarmsUndelivered "alarms_undelivered" Critical Report [] Problem "InterlockAlarmNotDelivered",
}

impl Kind {
    /// `None`: only a later release knows this label.
    pub fn from_label(label: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|kind| kind.label() == label)
    }

    pub fn is_about_key(self) -> bool {
        self.has(KEY)
    }

    /// Whether a key cannot sign while this problem is critical.
    pub fn stops_signing(self) -> bool {
        self.has(STOPS)
    }

    /// Whether `interlock events`, the status page and `interlock_alarms` show its alarm.
    pub fn is_listed(self) -> bool {
        self.has(LISTED)
    }

    /// Whether it is reported during announced work too.
    pub fn always_pages(self) -> bool {
        self.has(ALWAYS | DANGER)
    }

    /// A possible double sign. It pages at once, even if the key has an incident.
    pub fn is_danger(self) -> bool {
        self.has(DANGER)
    }
}
