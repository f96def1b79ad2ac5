//! How an intent becomes a signature, for every chain and key.
//!
//! An adapter gives a parsed message, and gets a signature or a [`Refused`]. The gate enforces the order of the last
//! three steps:
//!
//! 1. `leased.rs` sets the deadline of the answer, and runs the next steps.
//! 2. `lease.rs` and `drain_gate.rs` wait until this process has the lease. A standby can answer with the holder's
//!    signature instead (`holder.rs`).
//! 3. [`interlock_gate::watermark`] checks the request against the local watermark.
//! 4. `approve.rs` asks the guard cluster, and writes the pending mark to disk. Only both together give a permit.
//!    Inside a reserved window, `window.rs` gives the permit from memory.
//! 5. [`interlock_gate::Key`] signs. The signature goes to the signature log, if there is one, and then into the
//!    answer.
//!
//! This enforces S2 (no signature without an approval, and none after an unknown outcome) and S7. Messages of chains
//! and approval rules belong elsewhere.
//!
//! Shared keys skip step 2. Those of Ethereum also have no `signing_state.rs`: the signer has their steps.

mod approve;
mod drain;
mod drain_gate;
mod holder;
mod lease;
mod leased;
mod leave;
mod metrics;
mod signature_log;
mod signing_state;
mod window;

pub use approve::{Record, approve};
pub(crate) use drain_gate::DrainGate;
pub(crate) use leased::SignatureFound;
pub use leased::{LeasedSigner, SignedReport};
pub use metrics::{KeyMetrics, SignMetrics};
pub use signature_log::{SignatureLog, SignatureLogError};
pub(crate) use signing_state::SigningState;
pub(crate) use window::Extending;

use interlock_client::Refusal;
use interlock_core::Rule;
use interlock_gate::watermark::LocalRefusal;
use interlock_gate::{SignError, StoreError};
use interlock_health::{RefusalCause, Refusals};
use std::time::Duration;
use tokio::time::{Instant, timeout_at};

/// Time before the deadline of the answer that is reserved for signing and answering.
pub const ANSWER_MARGIN: Duration = Duration::from_millis(50);

/// Why nothing was signed. The text is for the client that asked.
#[derive(Debug, thiserror::Error)]
pub enum Refused {
    #[error("{0}")]
    Local(#[from] LocalRefusal),
    #[error(
        "the guard cluster has lost {lost}, which this signer remembers. If its nodes came back from snapshots, restore it: \
         docs/guide/restore.md"
    )]
    ClusterWentBack { lost: String },
    /// Another process has the lease, or no process has it.
    #[error("{text}")]
    NoLease {
        text: String,
        /// As far as this signer knows, no process signed the position. So the same request may succeed later.
        may_change: bool,
    },
    #[error("{0}")]
    Denied(Refusal),
    #[error("guard cluster unavailable: {0}")]
    Unavailable(String),
    #[error("not signed, unknown outcome of the approval: {0}")]
    Unknown(String),
    #[error("timeout; no signature was sent")]
    Late,
    #[error("an earlier request for this key is still running")]
    Busy,
    #[error("the key store did not sign: {0}")]
    KeyStore(#[from] StoreError),
    #[error("not signed, internal error: {0}")]
    Internal(String),
}

impl From<SignError> for Refused {
    fn from(error: SignError) -> Self {
        match error {
            SignError::Store(error) => Self::KeyStore(error),
            fault => Self::Internal(fault.to_string()),
        }
    }
}

impl Refused {
    pub fn cause(&self) -> RefusalCause {
        match self {
            Self::Local(_) | Self::ClusterWentBack { .. } => RefusalCause::LocalWatermark,
            Self::NoLease { .. } => RefusalCause::Rule(Rule::HolderMatches.number()),
            Self::Denied(refusal) => RefusalCause::Rule(refusal.rule),
            Self::Unavailable(_) | Self::Unknown(_) => RefusalCause::GuardCluster,
            Self::Late | Self::Busy => RefusalCause::Timeout,
            Self::KeyStore(_) => RefusalCause::KeyStore,
            Self::Internal(_) => RefusalCause::Internal,
        }
    }

    /// Whether the request was late, for [`Refusals::add`]. `None`: the state or the lease of the key explains it.
    pub fn is_late(&self) -> Option<bool> {
        use LocalRefusal::{Below, Conflict, Slashable};
        match self {
            Self::NoLease { .. } => None,
            Self::Denied(refusal) => Refusals::is_late(refusal.rule),
            _ => Some(matches!(self, Self::Local(Below { .. } | Conflict { .. } | Slashable { .. }))),
        }
    }

    /// Whether this refusal is not final: the same request may be signed later.
    pub fn is_undecided(&self) -> bool {
        match self {
            Self::NoLease { may_change, .. } => *may_change,
            Self::Unavailable(_) | Self::Unknown(_) | Self::Late | Self::Busy => true,
            Self::Denied(refusal) => is_about_the_lease(refusal.rule),
            // This process ends because of the failure. The next process may sign.
            Self::Local(LocalRefusal::Failed { .. }) => true,
            // A standby whose key store works can take the lease.
            Self::KeyStore(error) => !matches!(error, StoreError::TooLong { .. }),
            Self::Local(_) | Self::ClusterWentBack { .. } | Self::Internal(_) => false,
        }
    }
}

/// Runs `work` in a separate task. So the client gets an answer in time even if the disk hangs, and the update of a
/// watermark is never dropped halfway when a client disconnects.
pub async fn finish_by<T: Send + 'static>(
    deadline: Instant,
    work: impl Future<Output = Result<T, Refused>> + Send + 'static,
) -> Result<T, Refused> {
    let ended = timeout_at(deadline, tokio::spawn(work)).await.map_err(|_| Refused::Late)?;
    ended.map_err(|error| Refused::Internal(error.to_string()))?
}

/// Whether the rule refused because another process is the holder, the lease epoch is old, or the key became shared.
pub fn is_about_the_lease(rule: u32) -> bool {
    [Rule::HolderMatches, Rule::EpochCurrent, Rule::NoLease].iter().any(|of_lease| of_lease.number() == rule)
}

#[cfg(test)]
mod leased_tests;
