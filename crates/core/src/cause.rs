//! Why a lease moves.

use crate::command::Action;
use crate::key::Protocol;
use alloc::format;
use alloc::string::{String, ToString};
use core::fmt;
use minicbor::{Decode, Encode};

/// Who has moved a lease, and why. No approval rule reads this.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
pub enum MoveCause {
    #[n(0)]
    Automatic(#[n(0)] Cause),
    #[n(1)]
    Operator,
    #[n(2)]
    Drill,
}

impl Action {
    /// `None`: this is no failover.
    pub fn move_cause(&self) -> Option<MoveCause> {
        let Self::Handover { cause, reason, .. } = self else { return None };
        Some(cause.unwrap_or_else(|| MoveCause::from_text(reason)))
    }
}

/// Why the planner replaces a holder.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
#[cbor(index_only)]
pub enum Cause {
    #[n(0)]
    NoHolder,
    /// The holder's process closed its session and did not reconnect.
    #[n(1)]
    SessionClosed,
    #[n(2)]
    HeartbeatsMissed,
    #[n(3)]
    Unfit,
    #[n(4)]
    NodeGone,
    #[n(5)]
    CatchingUp,
    /// A standby's own validator node requested a position that the holder does not sign.
    #[n(6)]
    Stalled,
    #[n(7)]
    Slow,
    /// The holder signs in time, but the commits of the chain lack its votes.
    #[n(8)]
    NotIncluded,
    #[n(9)]
    NoSigner,
    #[n(10)]
    Primary,
}

impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::NoHolder => "no signer holds the lease",
            Self::SessionClosed => "session closed",
            Self::HeartbeatsMissed => "heartbeats missed",
            Self::Unfit => "signer not healthy",
            Self::NodeGone => "validator node disconnected",
            Self::CatchingUp => "validator node catching up",
            Self::Stalled => "holder stalled",
            Self::Slow => "holder slow",
            Self::NotIncluded => "votes not included",
            Self::NoSigner => "no signer of the shared key is ready",
            Self::Primary => "return to the primary",
        })
    }
}

impl Cause {
    /// Metrics show these causes from the start. If a counter first appears with the value 1, Prometheus sees no
    /// increase.
    pub const COUNTED: [Self; 8] = [
        Self::SessionClosed,
        Self::HeartbeatsMissed,
        Self::Unfit,
        Self::NodeGone,
        Self::CatchingUp,
        Self::Stalled,
        Self::Slow,
        Self::NotIncluded,
    ];

    /// The holder worked, but its votes were late or missing.
    pub fn is_about_votes(self) -> bool {
        matches!(self, Self::Slow | Self::NotIncluded)
    }

    /// The label in metrics.
    pub fn label(self) -> &'static str {
        match self {
            Self::NoHolder => "no_holder",
            Self::SessionClosed => "session_closed",
            Self::HeartbeatsMissed => "heartbeats_missed",
            Self::Unfit => "signer_unfit",
            Self::NodeGone => "node_gone",
            Self::CatchingUp => "node_catching_up",
            Self::Stalled => "holder_stalled",
            Self::Slow => "holder_slow",
            Self::NotIncluded => "votes_not_included",
            Self::NoSigner => "no_signer",
            Self::Primary => "primary",
        }
    }

    /// No process has the lease, as far as this node knows.
    pub fn has_no_process(self) -> bool {
        matches!(self, Self::NoHolder | Self::SessionClosed | Self::HeartbeatsMissed | Self::NoSigner)
    }

    /// The holder has no process left that could recover.
    pub fn holder_ended(self) -> bool {
        matches!(self, Self::NoHolder | Self::SessionClosed | Self::NoSigner)
    }

    /// The key cannot sign in this state. For the other causes that is not certain, because the holder and its
    /// validator node are connected.
    pub fn stops_signing(self) -> bool {
        self.has_no_process() || matches!(self, Self::Unfit | Self::NodeGone)
    }

    /// The text for operators, in the words of this protocol.
    pub fn text(self, protocol: Protocol) -> String {
        match self {
            Self::NodeGone => format!("{} disconnected", protocol.asker()),
            _ => self.to_string(),
        }
    }

    /// The text for operators if no standby is ready, or if there is no lease.
    pub fn without_candidate(self, protocol: Protocol) -> String {
        match self {
            Self::NoSigner => self.to_string(),
            _ => format!("{}, and no standby is ready", self.text(protocol)),
        }
    }

    /// The leader itself may be disconnected, and not the holder.
    pub fn may_be_leader_fault(self) -> bool {
        matches!(self, Self::SessionClosed | Self::HeartbeatsMissed | Self::NoSigner)
    }
}
