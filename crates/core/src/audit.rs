//! The audit chain: one digest over every applied command. It is equal on all replicas that applied the same log.

use crate::command::Command;
use crate::ids::{Digest, LogPosition};
use crate::verdict::Verdict;
use alloc::vec::Vec;
use core::fmt;
use minicbor::{Decode, Encode};
use sha2::{Digest as _, Sha256};

/// Value of the chain after an applied command: `h' = H(h, log index, item, command, verdict)`.
#[derive(Clone, Copy, PartialEq, Eq, Encode, Decode)]
#[cbor(transparent)]
pub struct AuditChain(#[n(0)] Digest);

/// Room for an approval with its verdict, in bytes.
const USUAL_BYTES: usize = 512;

impl AuditChain {
    /// The chain before the first item.
    pub fn start() -> Self {
        Self(Digest(Sha256::digest(b"interlock audit chain v1").into()))
    }

    /// The chain before the first item of a cluster that was restored with this state.
    pub(crate) fn after_restore(state: Digest) -> Self {
        let mut hash = Sha256::new();
        hash.update(b"interlock audit chain restored v1");
        hash.update(state.0);
        Self(Digest(hash.finalize().into()))
    }

    /// The chain after one more item.
    #[must_use]
    pub fn extend(self, at: LogPosition, command: &Command, verdict: &Verdict) -> Self {
        // The encoder writes small pieces, and hashing each piece is slow.
        let mut bytes = Vec::with_capacity(USUAL_BYTES);
        let Ok(()) = minicbor::encode((self, at, command, verdict), &mut bytes) else {
            unreachable!("writing to memory cannot fail")
        };
        Self(Digest(Sha256::digest(bytes).into()))
    }

    /// The chain of the event trail after one more event.
    pub(crate) fn extend_with_event(self, event: &[u8]) -> Self {
        Self(Digest(Sha256::new_with_prefix(self.as_bytes()).chain_update(event).finalize().into()))
    }

    pub fn as_bytes(&self) -> &[u8; 32] {
        &self.0.0
    }
}

impl fmt::Display for AuditChain {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.0, f)
    }
}

impl fmt::Debug for AuditChain {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self}")
    }
}
