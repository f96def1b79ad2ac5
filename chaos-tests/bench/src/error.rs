//! Why a measurement failed.

use interlock_client::{ChannelsError, OperatorError};
use interlock_proto::ConversionError;

/// Why a measurement failed. Partial results are not shown, because they would be misleading.
#[derive(Debug, thiserror::Error)]
pub enum BenchError {
    /// The operating system has no random numbers for the names of the keys.
    #[error("the operating system gives no random bytes: {0}")]
    Random(String),
    /// The channels cannot be created.
    #[error(transparent)]
    Channels(#[from] ChannelsError),
    /// The cluster refused a request or did not complete it.
    #[error("{what}: {source}")]
    Operator { what: &'static str, source: OperatorError },
    #[error("malformed answer from the guard node: {0}")]
    Malformed(#[from] ConversionError),
    /// This process did not get the leases in time.
    #[error(
        "{missing} of {keys} temporary keys got no lease within {seconds} s; check that the cluster has a leader"
    )]
    NoLease {
        /// Keys without one.
        missing: usize,
        /// All keys.
        keys: usize,
        seconds: u64,
    },
    /// A process got an approval although another one holds the lease. That must never happen, unless the request was
    /// wrong.
    #[error("an approval of a key that another process holds was not refused: {outcome}")]
    NotRefused { outcome: String },
    /// The metrics of a node are not available.
    #[error(
        "metrics of {address}: {reason}; use the listen.http address of the node, and check that this machine can reach it"
    )]
    Metrics { address: String, reason: String },
    /// The name in the certificate is not a valid signer name.
    #[error("signer {name:?}: {reason}")]
    Name {
        /// As the certificate says.
        name: String,
        reason: String,
    },
    /// A node could not be restarted, or did not serve requests.
    #[error("restart: {reason}")]
    Restart { reason: String },
    /// No call succeeded, so there are no latencies.
    #[error("all {failed} calls failed; the first: {first}")]
    NothingSucceeded {
        failed: u64,
        /// The error of the first one.
        first: String,
    },
    /// A task of the load panicked.
    #[error("a task of the load failed: {0}")]
    Task(#[from] tokio::task::JoinError),
}
