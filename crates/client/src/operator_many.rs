//! Operators' changes to many keys at once. Each key has its own outcome.
//!
//! Every change names the record version that the operator saw, or has no effect if it is repeated. So keys with an
//! unknown outcome are simply requested again.

use crate::leader::{CallOutcome, Repeat};
use crate::operator::{Change, OperatorClient, OperatorError, answered, change_of, read_of};
use interlock_proto::v1::operator_client::OperatorClient as Rpc;
use interlock_proto::{CHANGES_MAX, v1};
use std::time::Duration;
use tokio::time::Instant;
use tonic::transport::Channel;
use tonic::{Code, Response, Status};

/// Longest wait for one node. This is longer than the node itself waits for its log.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(6);
/// Pause before keys without an outcome are requested again.
const RETRY_PAUSE: Duration = Duration::from_millis(50);

/// The outcome of the change for each key, in order.
pub type Changes = Vec<Result<Change, OperatorError>>;

impl OperatorClient {
    /// Sends changes until each has an outcome. Each call has as many as are allowed.
    async fn change_many<T, F, Fut>(&self, changes: Vec<T>, call: F) -> Result<Changes, OperatorError>
    where
        T: Clone,
        F: Fn(Rpc<Channel>, Vec<T>) -> Fut,
        Fut: Future<Output = Result<Response<v1::ChangesResponse>, Status>>,
    {
        let mut outcomes: Changes = Vec::with_capacity(changes.len());
        for chunk in changes.chunks(CHANGES_MAX) {
            let mut limits = self.limits(ATTEMPT_TIMEOUT, Repeat::Always);
            limits.deadline += ATTEMPT_TIMEOUT;
            loop {
                let call = |channel| call(Rpc::new(channel), chunk.to_vec());
                let (answer, after_unknown) = answered(self.leader.call(limits, call).await)?;
                let is_whole = answer.changes.len() == chunk.len()
                    && answer.changes.iter().all(|change| change.outcome.is_some());
                if is_whole || Instant::now() + RETRY_PAUSE >= limits.deadline {
                    let outcome = |answer| change_of(CallOutcome::Answered { answer, after_unknown });
                    outcomes.extend(answer.changes.into_iter().map(outcome));
                    break;
                }
                tokio::time::sleep(RETRY_PAUSE).await;
            }
        }
        if outcomes.len() == changes.len() {
            return Ok(outcomes);
        }
        let message = format!("{} outcomes for {} keys", outcomes.len(), changes.len());
        Err(OperatorError::Unknown { message })
    }

    /// Notes in each request whether its key was removed before. So a copy of the request that arrives after another
    /// removal is refused. Nodes of older releases do not know this query.
    pub(crate) async fn note_removals(&self, keys: &mut [v1::AddKeyRequest]) -> Result<(), OperatorError> {
        for chunk in keys.chunks_mut(CHANGES_MAX) {
            let request = v1::RemovedVersionsRequest { keys: chunk.to_vec() };
            let call = |channel| {
                let request = request.clone();
                async move { Rpc::new(channel).removed_versions(request).await }
            };
            let removed = match self.leader.call(self.limits(ATTEMPT_TIMEOUT, Repeat::Always), call).await {
                CallOutcome::Rejected { status, .. } if status.code() == Code::Unimplemented => return Ok(()),
                outcome => read_of(outcome)?.keys,
            };
            for (key, removed) in chunk.iter_mut().zip(removed) {
                key.removed_version = removed.version;
            }
        }
        Ok(())
    }

    /// Adds shared keys, which all their signers use at the same time.
    ///
    /// # Errors
    /// If some keys have no outcome. See [`OperatorError`].
    pub async fn add_shared_keys(&self, mut keys: Vec<v1::AddKeyRequest>) -> Result<Changes, OperatorError> {
        self.note_removals(&mut keys).await?;
        let call = |mut rpc: Rpc<Channel>, keys| async move {
            rpc.add_keys(v1::AddKeysRequest { keys, shared: true }).await
        };
        self.change_many(keys, call).await
    }

    /// Raises the records of keys to what they may have signed elsewhere.
    ///
    /// # Errors
    /// Like [`Self::add_shared_keys`].
    pub async fn import_claims(&self, claims: Vec<v1::ImportClaimRequest>) -> Result<Changes, OperatorError> {
        let call = |mut rpc: Rpc<Channel>, claims| async move {
            rpc.import_claims(v1::ImportClaimsRequest { claims }).await
        };
        self.change_many(claims, call).await
    }

    /// Freezes keys.
    ///
    /// # Errors
    /// Like [`Self::add_shared_keys`].
    pub async fn freeze_keys(&self, keys: Vec<v1::FreezeKeyRequest>) -> Result<Changes, OperatorError> {
        let call = |mut rpc: Rpc<Channel>, keys| async move {
            rpc.freeze_keys(v1::FreezeKeysRequest { keys }).await
        };
        self.change_many(keys, call).await
    }

    /// Lets frozen keys sign again.
    ///
    /// # Errors
    /// Like [`Self::add_shared_keys`].
    pub async fn unfreeze_keys(&self, keys: Vec<v1::FreezeKeyRequest>) -> Result<Changes, OperatorError> {
        let call = |mut rpc: Rpc<Channel>, keys| async move {
            rpc.unfreeze_keys(v1::FreezeKeysRequest { keys }).await
        };
        self.change_many(keys, call).await
    }
}
