//! The effects of committed log items on a key, in this crate's own types.
//!
//! The recorder of a history converts the product's audit records to these types. The conversion checks nothing.

use crate::bytes::Digest;
use crate::position::Position;
use serde::{Deserialize, Serialize};

/// The content of an applied item.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Item {
    /// The key's record was created.
    Added {
        /// No height up to this one is ever approved; `None` excludes nothing.
        floor_height: Option<u64>,
        /// The positions that the key may have signed before.
        marks: Vec<Mark>,
    },
    /// The lease was granted to this process.
    Granted {
        /// `signer/incarnation`.
        holder: String,
        /// The new epoch.
        epoch: u64,
    },
    /// The lease was given back.
    Released {
        /// The epoch that ended.
        epoch: u64,
        /// The approvals of its holder inside its window. `None`: if a window was open, its heights are excluded.
        given_back: Option<Vec<Mark>>,
    },
    Approved {
        /// `signer/incarnation`.
        holder: String,
        /// Under which lease.
        epoch: u64,
        position: Position,
        payload: Digest,
        /// Whether it was already approved before.
        repeat: bool,
    },
    /// This process got a window of heights.
    Reserved {
        /// `signer/incarnation`.
        holder: String,
        /// Under which lease.
        epoch: u64,
        /// Last height of the window.
        up_to_height: u64,
    },
    /// The record was raised by an import.
    Raised {
        /// As in [`Item::Added`].
        floor_height: Option<u64>,
        /// The positions that the key may have signed elsewhere.
        marks: Vec<Mark>,
    },
    /// Another change by an operator. It ends an open window and its lease.
    Changed {
        what: String,
        /// From now on, only these signers may hold the lease; `None` if the list did not change.
        signers: Option<Vec<String>>,
        /// Whether the lease is free from now on.
        ends_lease: bool,
    },
    /// A command was refused: nothing changed.
    Denied {
        /// Number of the rule in `docs/spec/rules.md`.
        rule: u32,
        /// The command and the reason of the refusal, for readers.
        what: String,
    },
    /// Any item that does not change the key's lease, window or positions.
    Other { what: String },
}

/// A position that was signed, or may have been.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Mark {
    pub position: Position,
    /// The payload; `None` if it is unknown, so nothing can repeat there.
    pub payload: Option<Digest>,
}
