//! Verdicts: the answers to commands. A refusal is a normal value, equal on every replica.

use crate::cometbft::Timestamp;
use crate::denial::Denial;
use crate::ids::{ClusterId, Digest, Epoch, Holder, KeyId, LogPosition};
use crate::intent::{Position, Watermark};
use crate::key::Policy;
use crate::rule::Rule;
use minicbor::{Decode, Encode};

/// The answer of the state machine to one command.
#[derive(Clone, PartialEq, Eq, Debug, Encode, Decode)]
#[allow(clippy::large_enum_variant, reason = "a verdict lives only until it is sent")]
pub enum Verdict {
    /// The payload may be signed.
    #[n(0)]
    Approved(#[n(0)] Approved),
    /// The lease has a new holder.
    #[n(1)]
    Granted(#[n(0)] Grant),
    #[n(2)]
    Released {
        #[n(0)]
        epoch: Epoch,
    },
    /// An operator's change was recorded.
    #[n(3)]
    Changed {
        #[n(0)]
        version: u64,
    },
    /// Nothing to change: the command is a harmless duplicate.
    #[n(4)]
    AlreadyDone {
        /// The rule that would have made the change.
        #[n(0)]
        rule: Rule,
        #[n(1)]
        epoch: Epoch,
        #[n(2)]
        version: u64,
    },
    /// Nothing changed.
    #[n(5)]
    Denied(#[n(0)] Denial),
    /// A window of heights belongs to the holder.
    #[n(6)]
    Reserved(#[n(0)] Reserved),
    #[n(7)]
    RulesRaised {
        #[n(0)]
        rules: u32,
    },
}

/// Permission to sign one payload, with all values that the permit must match.
#[derive(Clone, PartialEq, Eq, Debug, Encode, Decode)]
pub struct Approved {
    #[n(0)]
    pub approval: Approval,
    #[n(1)]
    pub cluster: ClusterId,
    #[n(2)]
    pub key: KeyId,
    #[n(3)]
    pub position: Position,
    #[n(4)]
    pub payload: Digest,
    /// The timestamp to sign with, from the first approval of this payload. `None` if the protocol compares every byte.
    #[n(5)]
    pub timestamp: Option<Timestamp>,
    /// The epoch of the lease that it was approved under.
    #[n(6)]
    pub epoch: Epoch,
    #[n(7)]
    pub at: LogPosition,
}

/// Whether a payload is approved for the first time, or again.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Encode, Decode)]
#[cbor(index_only)]
pub enum Approval {
    /// R14: the watermark advanced.
    #[n(0)]
    Fresh,
    /// R8: this payload was approved before.
    #[n(1)]
    Repeat,
}

/// A new lease.
#[derive(Clone, PartialEq, Eq, Debug, Encode, Decode)]
pub struct Grant {
    #[n(0)]
    pub holder: Holder,
    #[n(1)]
    pub epoch: Epoch,
    #[n(2)]
    pub previous: Option<Holder>,
}

/// A window, with all values that its holder needs to start ([`crate::window`]).
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Encode, Decode)]
pub struct Reserved {
    #[n(0)]
    pub cluster: ClusterId,
    #[n(1)]
    pub key: KeyId,
    /// The lease it belongs to.
    #[n(2)]
    pub epoch: Epoch,
    /// Last height of the window.
    #[n(3)]
    pub up_to_height: u64,
    /// The record of the key when the window was opened. The cluster does not change it while the window is open.
    #[n(4)]
    pub watermark: Watermark,
    /// The key's policy. While the window is open, only an outage changes it: that widens the limit of R13.
    #[n(5)]
    pub policy: Policy,
    #[n(6)]
    pub at: LogPosition,
    /// The window already existed, up to this height or higher. This answers a repeated request.
    #[n(7)]
    pub repeat: bool,
    #[n(8)]
    pub holder: Holder,
}

impl Verdict {
    pub fn rule(&self) -> Rule {
        match self {
            Self::Approved(Approved { approval: Approval::Fresh, .. }) => Rule::Advance,
            Self::Approved(Approved { approval: Approval::Repeat, .. }) => Rule::Repeat,
            Self::Granted(_) => Rule::LeaseGranted,
            Self::Reserved(_) => Rule::WindowReserved,
            Self::Released { .. } => Rule::LeaseReleased,
            Self::Changed { .. } => Rule::KeyChanged,
            Self::RulesRaised { .. } => Rule::RulesRaised,
            Self::AlreadyDone { rule, .. } => *rule,
            Self::Denied(denial) => denial.rule(),
        }
    }

    pub fn is_denied(&self) -> bool {
        matches!(self, Self::Denied(_))
    }
}
