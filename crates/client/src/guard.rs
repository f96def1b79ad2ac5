//! The guard cluster from the view of one signer process, and the reasons why it may not answer.

use crate::channels::status_text;
use crate::leader::{CallLimits, CallOutcome, LeaderClient, Repeat};
use crate::operator::KeySelector;
use crate::together::SharedCalls;
use interlock_core::{ClusterId, HeldShare, Incarnation, KeyId};
use interlock_permit::EchoMismatch;
use interlock_proto::v1::guard_client::GuardClient as Rpc;
use interlock_proto::{ConversionError, v1};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum UnknownCause {
    #[error("{0}")]
    NoVerdict(String),
    /// A guard node refused the call.
    #[error("the guard node refused the call: {0}")]
    Rejected(String),
    #[error("malformed answer from the guard node: {0}")]
    Malformed(#[from] ConversionError),
    /// An answer without content.
    #[error("the answer of the guard node has no outcome")]
    Empty,
    /// The approval does not match the request.
    #[error("the approval does not match the request: {0}")]
    Echo(#[from] EchoMismatch),
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum GetKeyError {
    /// No node answered in time.
    #[error(
        "no guard node answered: {message}; check the [[guard]] addresses and `interlock cluster status`"
    )]
    Unavailable { message: String },
    #[error("the guard cluster refused: {message}")]
    Refused {
        message: String,
        /// The key is missing: the cluster does not have it. This is not an unknown outcome.
        is_key_missing: bool,
    },
    #[error("malformed answer from the guard node: {0}")]
    Malformed(#[from] ConversionError),
}

/// The guard cluster from the view of one signer process. Cheap to clone.
#[derive(Debug, Clone)]
pub struct GuardClient {
    pub(crate) leader: LeaderClient,
    pub(crate) cluster: ClusterId,
    pub(crate) incarnation: Incarnation,
    pub(crate) attempt_timeout: Duration,
    pub(crate) together: Arc<SharedCalls>,
}

/// Another name of [`GuardClient`].
pub type Guard = GuardClient;

impl GuardClient {
    /// A client of this cluster. After `attempt_timeout`, other nodes are asked too, so that a paused leader does not
    /// use up the whole deadline of a request.
    pub fn new(
        leader: LeaderClient,
        cluster: ClusterId,
        incarnation: Incarnation,
        attempt_timeout: Duration,
    ) -> Self {
        Self { leader, cluster, incarnation, attempt_timeout, together: Arc::default() }
    }

    /// The cluster that this process has pinned.
    pub fn cluster(&self) -> ClusterId {
        self.cluster
    }

    /// This process.
    pub fn incarnation(&self) -> Incarnation {
        self.incarnation
    }

    /// Says which share of a CometBFT key this signer has; `None` for the whole key. Returns the key, with the shares
    /// of all signers. `None`: the guard cluster refuses it.
    ///
    /// # Errors
    /// If no guard node answers.
    pub async fn set_share(
        &self,
        key: KeyId,
        share: Option<HeldShare>,
        deadline: Instant,
    ) -> Result<Option<v1::Key>, GetKeyError> {
        let share = share.map(|share| interlock_proto::share_to_wire("", share));
        let request =
            v1::SetShareRequest { cluster_id: self.cluster.0.to_vec(), key_id: key.0.to_vec(), share };
        let call = |channel| async { Rpc::new(channel).set_share(request.clone()).await };
        match self.leader.call(self.limits(deadline), call).await {
            CallOutcome::Answered { answer, .. } => Ok(answer.key),
            CallOutcome::Rejected { .. } => Ok(None),
            CallOutcome::NotCommitted { message } | CallOutcome::Unknown { message } => {
                Err(GetKeyError::Unavailable { message })
            }
        }
    }

    pub(crate) fn limits(&self, deadline: Instant) -> CallLimits {
        CallLimits { deadline, attempt_timeout: self.attempt_timeout, repeat: Repeat::Always }
    }
}

/// Reads one key linearizably, and returns it with the ID of the cluster. This needs no pinned cluster, because
/// enrollment uses it to pin one.
pub async fn get_key(
    leader: &LeaderClient,
    selector: &KeySelector,
    limits: CallLimits,
) -> Result<(ClusterId, v1::Key), GetKeyError> {
    let request = selector.to_wire();
    let call = |channel| async { Rpc::new(channel).get_key(request.clone()).await };
    match leader.call(limits, call).await {
        CallOutcome::Answered { answer, .. } => {
            let cluster = interlock_proto::cluster_id(&answer.cluster_id)?;
            let key = answer.key.ok_or(ConversionError::Missing { field: "key" })?;
            Ok((cluster, key))
        }
        CallOutcome::NotCommitted { message } | CallOutcome::Unknown { message } => {
            Err(GetKeyError::Unavailable { message })
        }
        CallOutcome::Rejected { status, .. } => {
            let is_key_missing = status.code() == tonic::Code::NotFound;
            Err(GetKeyError::Refused { message: status_text(&status), is_key_missing })
        }
    }
}
