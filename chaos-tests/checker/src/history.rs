//! The lines of a history. `docs/spec/history.md` describes the same format for authors in other languages.
//!
//! Every event has its time and its observer, so that a violation can name both of its sides. A history starts with
//! [`Event::Begin`] and ends with [`Event::End`]. Otherwise, it is not accepted.

use crate::bytes::{Bytes, Digest};
use crate::item::Item;
use crate::position::Position;
use crate::report::Report;
use serde::{Deserialize, Serialize};

/// The version of the format that this crate reads and writes.
pub const FORMAT: u32 = 1;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Line {
    /// The time of the observation in nanoseconds, since 1970 or since the start of a simulation. Lines need not be in
    /// order.
    pub at_ns: u64,
    /// The observer, as a text for readers: `tap of alpha`, `node 2`, `validator 0`.
    pub source: String,
    pub event: Event,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Event {
    /// The first line: the settings for the check.
    Begin(Begin),
    /// A key. It must come before any other line about it.
    Key(Key),
    /// A call.
    Asked(Asked),
    /// The answer to a call. A call without an answer has an unknown outcome.
    Answered(Answered),
    /// A signer sent a signature.
    Signed(Signed),
    /// Another client signed with the key, to which an operator had moved it. It needs no approval, but its signatures
    /// must not conflict with those of the signers.
    SignedElsewhere(Signed),
    /// A node applied an item of the log.
    Applied(Applied),
    /// Which items of a node are complete. There is one such line for each node with items in the history.
    Trail(Trail),
    /// A process was told that it holds a lease, or assumes it.
    Lease(LeaseSeen),
    /// A fault started or ended. Only for the report.
    Fault(Fault),
    /// From here on, there are no faults. Every key with a budget must sign again within it.
    Healed {},
    End {},
}

/// The settings for the check.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Begin {
    /// [`FORMAT`].
    pub format: u32,
    /// What was run: the scenario and its seed. Only for readers.
    pub what: String,
    /// Whether times of different sources may be compared.
    pub clock: Clock,
    /// The minimum that must have happened. Otherwise, the run tested nothing.
    pub floors: Floors,
}

/// How far times reach.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Clock {
    /// All times are from one clock, including those of applied items. So an approval must be earlier than its
    /// signature.
    Shared,
    /// Times of applied items have no meaning, because nodes write new ones during a replay. So an approval must only
    /// exist.
    AppliedAnytime,
}

/// The minimum that must have happened.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Floors {
    /// Signatures that left signers.
    pub signatures: u64,
    /// Leases that moved from one signer process to another.
    pub failovers: u64,
    /// Refusals by a signer or by the guard cluster.
    pub refusals: u64,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Key {
    /// The name of the key in the other lines: its key ID in hex, or any other text.
    pub key: String,
    pub public_key: Bytes,
    pub scheme: Scheme,
    /// For CometBFT, the chain ID. For Ethereum, any text.
    pub chain: String,
    /// Whether holders may reserve heights. Then the signatures of each signer are in order, but not those of two
    /// signers.
    pub windows: bool,
    /// Longest time from healing to its next signature; `None` if it need not sign again.
    pub within_ns: Option<u64>,
}

/// How a signature is verified, and how the signed bytes are parsed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Scheme {
    /// Ed25519 over CometBFT sign bytes.
    CometbftEd25519,
    /// [`crate::stamp`] of CometBFT sign bytes. For simulations, where real signatures would only cost time.
    CometbftStamp,
    /// [`crate::stamp`] over an Ethereum message ([`crate::signbytes::ethereum`]).
    EthereumStamp,
    /// BLS12-381 over the signing root of such a message.
    EthereumBls,
    /// A program says what it signed ([`crate::signbytes::reported`]). Its signature is not verified.
    Reported,
}

/// A call.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Asked {
    /// A number that is unique in the whole history.
    pub call: u64,
    pub key: String,
    /// The called signer process, or the signer process that calls the guard cluster.
    pub by: String,
    pub ask: Ask,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Ask {
    /// A validator requests a signature from a signer.
    Sign { position: Position, payload: Digest },
    /// A signer process requests an approval from the guard cluster.
    Approve {
        /// `signer/incarnation`.
        holder: String,
        /// Under which lease.
        epoch: u64,
        position: Position,
        payload: Digest,
    },
    /// A process requests a free lease, or a failover to a process is requested.
    Grant {
        /// `signer/incarnation` of the new holder.
        holder: String,
        /// The epoch that the caller saw.
        expected_epoch: u64,
        /// Whether the lease may be taken from another holder.
        handover: bool,
    },
    /// The holder gives its lease back.
    Release {
        /// `signer/incarnation`.
        holder: String,
        epoch: u64,
        /// The approvals inside its window.
        given_back: Option<Vec<crate::item::Mark>>,
    },
    /// The holder asks for a window.
    Reserve {
        /// `signer/incarnation`.
        holder: String,
        epoch: u64,
        /// Height of the request that needs the window.
        height: u64,
        /// Last height of the window.
        up_to_height: u64,
    },
}

/// The end of a call.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Answered {
    pub call: u64,
    pub answer: Answer,
}

/// How a call ended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Answer {
    /// For [`Ask::Sign`]: a signature of exactly this payload.
    Signature {},
    /// To [`Ask::Approve`].
    Approved {
        /// Whether it was already approved before.
        repeat: bool,
    },
    /// To [`Ask::Grant`].
    Granted {
        /// The new epoch.
        epoch: u64,
    },
    /// To [`Ask::Release`].
    Released {},
    /// To [`Ask::Reserve`].
    Reserved {
        /// Last height of the window.
        up_to_height: u64,
    },
    /// The requested state already exists.
    AlreadyDone {},
    /// A refusal by the guard cluster. It is committed and final.
    Denied {
        /// Number of the rule in `docs/spec/rules.md`.
        rule: u32,
        message: String,
    },
    /// For [`Ask::Sign`]: the signer did not sign. The guard cluster may have approved or not.
    Refused { message: String },
    /// Certainly not done.
    Unavailable { message: String },
    /// The call may have happened, now or later.
    Unknown { message: String },
}

/// A signature that left.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Signed {
    pub key: String,
    /// The signer: `signer/incarnation`, or only the signer's name if the process is unknown.
    pub holder: String,
    /// The exact bytes ([`crate::signbytes`]).
    pub sign_bytes: Bytes,
    pub signature: Bytes,
}

/// An item of the log that a node applied.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Applied {
    pub node: u64,
    pub log_index: u64,
    /// Number of the item in the entry, from 0.
    pub item: u32,
    /// The node's audit chain after this item.
    pub chain: Digest,
    /// The key; `None` for items about the whole cluster.
    pub key: Option<String>,
    pub what: Item,
}

/// Which items of a node the history contains: all between the first and the last entry, except in gaps.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Trail {
    pub node: u64,
    pub first_log_index: u64,
    /// Log index of the last entry that the node has applied, even if it has no items.
    pub last_log_index: u64,
    /// First and last log index of entries that came inside a snapshot. Their items may be missing.
    pub gaps: Vec<[u64; 2]>,
}

/// A lease as observed by a process.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LeaseSeen {
    pub key: String,
    /// `signer/incarnation`.
    pub holder: String,
    pub epoch: u64,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Fault {
    /// Its number in the run.
    pub number: u64,
    pub phase: Phase,
    /// A text for readers: `kill -9 of node 2`.
    pub what: String,
}

/// Whether something begins or ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Phase {
    Begin,
    End,
}

/// A history in memory.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct History {
    /// In any order between [`Event::Begin`] and [`Event::End`], but a key before all other lines about it.
    pub lines: Vec<Line>,
}

impl History {
    /// Adds a line.
    pub fn push(&mut self, at_ns: u64, source: impl Into<String>, event: Event) {
        self.lines.push(Line { at_ns, source: source.into(), event });
    }

    #[must_use]
    pub fn check(&self) -> Report {
        let mut checker = crate::Checker::default();
        for line in &self.lines {
            checker.add(line);
        }
        checker.finish()
    }

    /// Writes the history with one JSON object per line.
    pub fn write(&self, out: &mut impl std::io::Write) -> std::io::Result<()> {
        self.lines.iter().try_for_each(|line| crate::write_line(out, line))
    }
}
