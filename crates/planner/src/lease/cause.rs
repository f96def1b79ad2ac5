//! Why a lease moves.

use interlock_core::{Protocol, Reason};

/// The reason of each automatic move starts with this text.
pub(super) const AUTOMATIC: &str = "automatic: ";

/// Why the holder must be replaced.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, derive_more::Display)]
pub enum Cause {
    #[display("no signer holds the lease")]
    NoHolder,
    /// The holder's process closed its session and did not reconnect.
    #[display("session closed")]
    SessionClosed,
    #[display("heartbeats missed")]
    HeartbeatsMissed,
    #[display("signer not healthy")]
    Unfit,
    #[display("validator node disconnected")]
    NodeGone,
    #[display("validator node catching up")]
    CatchingUp,
    /// A standby's own validator node requested a position that the holder does not sign.
    #[display("holder stalled")]
    Stalled,
    #[display("holder slow")]
    Slow,
    /// The holder signs in time, but the commits of the chain lack its votes.
    #[display("votes not included")]
    NotIncluded,
    #[display("no signer of the shared key is ready")]
    NoSigner,
    #[display("return to the primary")]
    Primary,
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

    /// Reads the cause of a move from its reason in the log. `None`: an operator moved the lease.
    ///
    /// The log of each release has only this text. So the texts of the causes must not change.
    pub fn of_reason(reason: &Reason) -> Option<Self> {
        let text = reason.as_str().strip_prefix(AUTOMATIC)?;
        for cause in Self::COUNTED.into_iter().chain([Self::NoHolder, Self::Primary]) {
            if text.starts_with(&cause.to_string()) {
                return Some(cause);
            }
        }

        // Each protocol has its own word for the validator node. A cause of another release counts as a failure.
        Some(if text.ends_with(" disconnected") { Self::NodeGone } else { Self::Unfit })
    }

    /// The holder worked, but its votes were late or missing.
    pub(super) fn is_about_votes(self) -> bool {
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
