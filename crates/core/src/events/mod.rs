//! The event trail: what is rare, and must be known for a year (ADR 0046).
//!
//! It is a function of the Raft log, with the times that the leader put there. So each node has the same bytes. The
//! state has only its head. No approval rule reads anything of this folder, and no input may make it panic.

mod account;
mod blocks;
mod epochs;
mod head;
mod pages;
mod quota;
mod subject;

pub use account::Account;
pub use blocks::ChainRecord;
pub use epochs::{
    Absence, EpochClock, EpochNote, KeyPrefix, Proposal, Sheet, ValidatorAccount, ValidatorDuties,
};
pub use head::{Recorded, TrailHead, TrailView};
pub use pages::{Link, Outline, Page, PageLabel};
pub use subject::Subject;

use crate::witness::{Block, Run, Standing};
use crate::{Action, AuditChain, Command, Epoch, Intent, KeyId, KeyName, LogPosition, Reason, Rule, Verdict};
use alloc::boxed::Box;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::ops::RangeInclusive;
use minicbor::{Decode, Encode};

pub const HOUR_MS: u64 = 3_600_000;
pub const DAY_MS: u64 = 24 * HOUR_MS;

/// What the leader adds to a log entry, beside its commands.
#[derive(Clone, PartialEq, Eq, Debug, Default, Encode, Decode)]
pub struct Stamp {
    /// By the clock of the leader. It can go backwards.
    #[n(0)]
    pub unix_ms: u64,
    /// The owner of the certificate that asked for all commands and acts of the entry.
    #[n(1)]
    pub author: Option<Reason>,
    #[cbor(n(2), skip_if = "Vec::is_empty")]
    pub notes: Vec<Note>,
}

/// A fact that needs no verdict.
#[derive(Clone, PartialEq, Eq, Debug, Encode, Decode)]
pub enum Note {
    #[n(0)]
    Act(#[n(0)] Act, #[n(1)] Reason),
    /// The leader refuses the certificate with this serial number.
    #[n(1)]
    Revoked(#[n(0)] Reason),
    #[n(2)]
    Blocks(#[n(0)] KeyId, #[n(1)] Vec<Block>),
    #[n(3)]
    Standing(#[n(0)] KeyId, #[n(1)] Standing),
    #[n(4)]
    Alarm(#[n(0)] Box<AlarmRecord>),
    /// The certificate that an operator or a job with this name uses. `None`: forget it.
    #[n(5)]
    Certificate(#[n(0)] Reason, #[n(1)] Option<UsedCertificate>),
    /// Blocks for the gaps of the key's [`Account`]. Others are ignored.
    #[n(6)]
    GapBlocks(#[n(0)] KeyId, #[n(1)] Vec<Block>),
    #[n(7)]
    Epoch(#[n(0)] EpochNote),
}

/// The times are in seconds since 1970.
#[derive(Clone, PartialEq, Eq, Debug, Encode, Decode)]
pub struct UsedCertificate {
    #[n(0)]
    pub from: i64,
    #[n(1)]
    pub until: i64,
    #[n(2)]
    pub serial: Reason,
}

/// A privileged act that changes no key.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Encode, Decode)]
#[cbor(index_only)]
pub enum Act {
    #[n(0)]
    RulesRaised,
    #[n(1)]
    MembersChange,
    #[n(2)]
    LeaderTransfer,
    #[n(3)]
    Backup,
    #[n(4)]
    Export,
    #[n(5)]
    Revocation,
}

impl Act {
    /// The name in reports. It must not change.
    pub fn label(self) -> &'static str {
        match self {
            Self::RulesRaised => "rules-raised",
            Self::MembersChange => "members-change",
            Self::LeaderTransfer => "leader-transfer",
            Self::Backup => "backup-saved",
            Self::Export => "exported",
            Self::Revocation => "certificate-revoked",
        }
    }
}

/// An alarm, as the next leader needs it. Kinds and severities are labels, because later releases add some.
#[derive(Clone, PartialEq, Eq, Debug, Encode, Decode)]
pub struct AlarmRecord {
    /// The ID of its key, or a digest of another subject, and its kind.
    #[n(0)]
    pub id: (KeyId, String),
    /// For people. Programs ask [`Self::subject`].
    #[n(1)]
    pub subject_text: String,
    #[n(2)]
    pub severity: String,
    #[n(3)]
    pub text: String,
    #[n(4)]
    pub raised_at_ms: Option<u64>,
    /// The alarm from which it follows.
    #[n(5)]
    pub cause: Option<(KeyId, String)>,
    #[n(6)]
    pub is_open: bool,
    /// The receivers of the webhook have got its start, and not yet its end.
    #[n(7)]
    pub is_delivered: bool,
    /// `None` before rule version 10.
    #[n(8)]
    pub typed_subject: Option<Subject>,
    /// See [`Self::incident_subject`]. `None` before rule version 10.
    #[n(9)]
    pub typed_incident: Option<Subject>,
}

impl AlarmRecord {
    /// An alarm that is open, and follows from no other one.
    pub fn open(id: (KeyId, String), subject: &Subject, severity: &str, text: &str) -> Self {
        Self {
            id,
            subject_text: subject.to_string(),
            severity: severity.to_string(),
            text: text.to_string(),
            raised_at_ms: None,
            cause: None,
            is_open: true,
            is_delivered: false,
            typed_subject: Some(subject.clone()),
            typed_incident: None,
        }
    }
}

#[derive(Clone, PartialEq, Eq, Debug, Encode, Decode)]
pub struct Event {
    /// In the log of its cluster. A restored cluster begins a new log, but continues the trail.
    #[n(0)]
    pub at: LogPosition,
    #[n(1)]
    pub unix_ms: u64,
    #[n(2)]
    pub fact: Fact,
    /// `None`: it is about no single key.
    #[n(3)]
    pub key: Option<KeyId>,
    #[n(4)]
    pub key_name: Option<KeyName>,
    /// See [`Stamp::author`]. A command with a reason has its author there.
    #[n(5)]
    pub author: Option<Reason>,
    /// The last event of an entry names the newest record of the audit trail. That ties the two trails together.
    #[n(6)]
    pub newest_record: Option<(LogPosition, AuditChain)>,
}

#[derive(Clone, PartialEq, Eq, Debug, Encode, Decode)]
pub enum Fact {
    #[n(0)]
    Command(#[n(0)] Box<Command>, #[n(1)] Box<Verdict>),
    /// Further commands with this result, which are only counted.
    #[n(1)]
    Repeats {
        #[n(0)]
        rule: Rule,
        #[n(1)]
        count: u64,
        #[n(2)]
        since_ms: u64,
        /// See [`is_race`].
        #[cbor(n(3), skip_if = "crate::command::is_false")]
        are_races: bool,
    },
    #[n(2)]
    Act(#[n(0)] Act, #[n(1)] Reason),
    /// Events can overlap. Without runs: the key signed in this hour, but no witness saw it.
    #[n(3)]
    Blocks(#[n(0)] Vec<Run>),
    #[n(4)]
    Standing(#[n(0)] Standing),
    /// An alarm began, changed its severity, or ended.
    #[n(5)]
    Alarm(#[n(0)] Box<AlarmRecord>),
    /// The events from `since_ms` up to this one are lost with the old cluster.
    #[n(6)]
    Restored {
        #[n(0)]
        since_ms: u64,
        #[n(1)]
        reason: Reason,
    },
    /// The duties of many Ethereum validators. The event has no key.
    #[n(7)]
    Epochs(#[n(0)] EpochClock, #[n(1)] Vec<Sheet>),
}

/// Whether an Ethereum key that several stacks share was refused because another stack was first. That is normal.
pub fn is_race(command: &Command, verdict: &Verdict) -> bool {
    let is_shared =
        matches!(command.action, Action::Approve { intent: Intent::Ethereum(_), epoch: Epoch::NONE, .. });
    is_shared && verdict.rule() == Rule::NoConflict
}

impl Event {
    /// The times about which it says something.
    pub fn span_ms(&self) -> RangeInclusive<u64> {
        let (from, to) = match &self.fact {
            Fact::Repeats { since_ms, .. } | Fact::Restored { since_ms, .. } => (*since_ms, *since_ms),
            Fact::Blocks(runs) => {
                let hour = self.unix_ms - self.unix_ms % HOUR_MS;
                runs.iter()
                    .fold((hour, hour), |(from, to), run| (from.min(run.first_ms()), to.max(run.last_ms())))
            }
            Fact::Epochs(clock, sheets) => {
                sheets.iter().map(Sheet::epochs).fold((u64::MAX, 0), |(from, to), epochs| {
                    (from.min(clock.start_ms(epochs.start)), to.max(clock.start_ms(epochs.end)))
                })
            }
            Fact::Command(..) | Fact::Act(..) | Fact::Standing(_) | Fact::Alarm(_) => {
                (self.unix_ms, self.unix_ms)
            }
        };
        from.min(self.unix_ms)..=to.max(self.unix_ms)
    }
}

/// The encoding of a value of this module.
pub fn to_bytes(value: &impl Encode<()>) -> Vec<u8> {
    let Ok(bytes) = minicbor::to_vec(value) else { unreachable!("writing to memory cannot fail") };
    bytes
}

/// `None`: the bytes are damaged, or from a later release.
pub fn from_bytes<'a, T: Decode<'a, ()>>(bytes: &'a [u8]) -> Option<T> {
    minicbor::decode(bytes).ok()
}
