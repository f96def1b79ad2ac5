//! The limits and times that differ between protocols.
//!
//! No rule reads them: a command contains the whole policy. So a release can change a value, and replicas still agree.

use crate::key::Protocol;

/// What a key gets unless its operator says otherwise.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Defaults {
    /// See [`crate::Policy::max_jump_heights`]. It allows a long pause, and is far below a corrupt height.
    pub max_jump_heights: u64,
    /// Whether its client connects for each request. A signer then cannot see when the client stops. So such a key is
    /// best shared, and a signer without requests can still sign.
    pub connects_per_request: bool,
    /// How much longer than `hold_ms` a standby holds a request.
    pub extra_hold_ms: u64,
}

impl Protocol {
    pub const fn defaults(self) -> Defaults {
        let (max_jump_heights, connects_per_request, extra_hold_ms) = match self {
            // 17 hours at 6 s per block. The block time of a generic chain is unknown.
            Self::Cometbft | Self::Generic => (10_000, false, 0),
            // 36 days at 12 s per slot. Its signers report a connected client at all times.
            Self::Ethereum => (262_144, false, 0),
            // 36 days at 6 s per level: a new key waits up to 43,200 levels for its first duty. Only an unsigned
            // request shows that the holder's baker has stopped, and the failure detector needs 1.3 s for that.
            Self::Tezos => (524_288, true, 1_000),
        };
        Defaults { max_jump_heights, connects_per_request, extra_hold_ms }
    }
}
