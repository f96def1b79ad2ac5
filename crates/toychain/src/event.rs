//! The events of the chain, for a live display and for tests.

/// A step of a round that a validator signs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, derive_more::Display)]
pub enum Step {
    #[display("proposal")]
    Proposal,
    #[display("prevote")]
    Prevote,
    #[display("precommit")]
    Precommit,
}

/// One event. `node` is the index of the node in the configuration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// A node is connected to a signer with the right key.
    Connected { node: usize },
    /// A node has lost or closed the connection to its signer.
    Disconnected { node: usize, reason: String },
    /// A signer had no key or a wrong one, so its connection was closed.
    WrongKey { node: usize, answer: String },
    /// The nodes begin to request the signatures of a height.
    HeightStarted { height: i64 },
    /// The chain continued, with our precommit.
    HeightSigned { height: i64 },
    /// The chain continued without our precommit.
    HeightMissed { height: i64 },
    /// A signer returned a valid signature. A repeat was created for an earlier request, possibly of another node.
    Signed { node: usize, height: i64, step: Step, latency_us: u64, is_repeat: bool },
    /// A signer refused. This is final for that node and step.
    Refused { node: usize, height: i64, step: Step, description: String },
    /// An unusable answer: an invalid signature, or a missing or unexpected extension signature.
    Invalid { node: usize, height: i64, step: Step, reason: String },
    /// Two conflicting signatures exist.
    Conflict { height: i64, step: Step },
}

/// The reaction of a signer to a request for a conflicting vote. If it signed, the ledger has one more conflict.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DoubleSignOutcome {
    Refused { height: i64, step: Step, description: String },
    Signed { height: i64, step: Step },
}
