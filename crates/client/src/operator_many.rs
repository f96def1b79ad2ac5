//! Operators' changes to many keys at once. Each key has its own outcome.
//!
//! Every change names the record version that the operator saw, or has no effect if it is repeated. So keys with an
//! unknown outcome are simply requested again. A whole call fails only if some keys have no outcome.

use crate::leader::{CallOutcome, Repeat};
use crate::operator::{Change, OperatorClient, OperatorError, answered, change_of, no_outcome, read_of};
use interlock_proto::v1::operator_client::OperatorClient as Rpc;
use interlock_proto::{CHANGES_MAX, v1};
use std::time::Duration;
use tokio::time::Instant;
use tonic::transport::Channel;
use tonic::{Response, Status};

/// Longest wait for one node. This is longer than the node itself waits for its log.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(6);
/// Pause before keys without an outcome are requested again.
const RETRY_PAUSE: Duration = Duration::from_millis(50);

/// The outcome of the change for each key, in order.
pub type Changes = Vec<Result<Change, OperatorError>>;

/// The error of a call that follows answered calls. It must not say that nothing changed.
fn interrupted(error: OperatorError) -> OperatorError {
    let cause = match error {
        OperatorError::Unavailable { message } | OperatorError::Unknown { message } => message,
        other => other.to_string(),
    };
    OperatorError::Unknown { message: format!("only some of the keys have an outcome: {cause}") }
}

impl OperatorClient {
    /// Sends changes until each has an outcome. Each call has as many as are allowed.
    async fn change_many<T, F, Fut>(&self, changes: Vec<T>, call: F) -> Result<Changes, OperatorError>
    where
        T: Clone,
        F: Fn(Rpc<Channel>, Vec<T>) -> Fut,
        Fut: Future<Output = Result<Response<v1::ChangesResponse>, Status>>,
    {
        self.leader.channels().all_asked().await;
        let mut outcomes: Changes = Vec::with_capacity(changes.len());
        for chunk in changes.chunks(CHANGES_MAX) {
            let mut limits = self.limits(ATTEMPT_TIMEOUT, Repeat::Always);
            limits.deadline += ATTEMPT_TIMEOUT;
            let mut decided: Changes = vec![Err(no_outcome()); chunk.len()];
            let mut open: Vec<usize> = (0..chunk.len()).collect();
            // A change without an outcome may have been applied.
            let mut is_repeat = false;
            loop {
                let call =
                    |channel| call(Rpc::new(channel), open.iter().map(|at| chunk[*at].clone()).collect());
                let (answer, after_unknown) = match answered(self.leader.call(limits, call).await) {
                    Ok((answer, after_unknown)) => (answer, after_unknown || is_repeat),
                    Err(error) if is_repeat || !outcomes.is_empty() => return Err(interrupted(error)),
                    Err(error) => return Err(error),
                };
                // Outcomes belong to keys by their order, so any other number of them decides nothing.
                if answer.changes.len() == open.len() {
                    for (at, answer) in std::mem::take(&mut open).into_iter().zip(answer.changes) {
                        if answer.outcome.is_some() {
                            decided[at] = change_of(CallOutcome::Answered { answer, after_unknown });
                        } else {
                            open.push(at);
                        }
                    }
                }
                if open.is_empty() || Instant::now() + RETRY_PAUSE >= limits.deadline {
                    break;
                }
                is_repeat = true;
                tokio::time::sleep(RETRY_PAUSE).await;
            }
            outcomes.extend(decided);
        }
        Ok(outcomes)
    }

    /// Notes in each request whether its key was removed before. So a copy of the request that arrives after another
    /// removal is refused.
    pub(crate) async fn note_removals(&self, keys: &mut [v1::AddKeyRequest]) -> Result<(), OperatorError> {
        for chunk in keys.chunks_mut(CHANGES_MAX) {
            let request = v1::RemovedVersionsRequest { keys: chunk.to_vec() };
            let call = |channel| async { Rpc::new(channel).removed_versions(request.clone()).await };
            let limits = self.limits(ATTEMPT_TIMEOUT, Repeat::Always);
            let removed = read_of(self.leader.call(limits, call).await)?.keys;
            for (key, removed) in chunk.iter_mut().zip(removed) {
                key.removed_version = removed.version;
            }
        }
        Ok(())
    }

    /// Adds shared keys, which all their signers use at the same time.
    pub async fn add_shared_keys(&self, mut keys: Vec<v1::AddKeyRequest>) -> Result<Changes, OperatorError> {
        self.note_removals(&mut keys).await?;
        let call = |mut rpc: Rpc<Channel>, keys| async move {
            rpc.add_keys(v1::AddKeysRequest { keys, shared: true }).await
        };
        self.change_many(keys, call).await
    }

    /// Raises the records of keys to what they may have signed elsewhere.
    pub async fn import_claims(&self, claims: Vec<v1::ImportClaimRequest>) -> Result<Changes, OperatorError> {
        let call = |mut rpc: Rpc<Channel>, claims| async move {
            rpc.import_claims(v1::ImportClaimsRequest { claims }).await
        };
        self.change_many(claims, call).await
    }

    /// Lifts the quarantines of keys.
    pub async fn lift_quarantines(
        &self,
        keys: Vec<v1::LiftQuarantineRequest>,
    ) -> Result<Changes, OperatorError> {
        let call = |mut rpc: Rpc<Channel>, keys| async move {
            rpc.lift_quarantines(v1::LiftQuarantinesRequest { keys }).await
        };
        self.change_many(keys, call).await
    }

    /// Freezes keys.
    pub async fn freeze_keys(&self, keys: Vec<v1::FreezeKeyRequest>) -> Result<Changes, OperatorError> {
        let call = |mut rpc: Rpc<Channel>, keys| async move {
            rpc.freeze_keys(v1::FreezeKeysRequest { keys }).await
        };
        self.change_many(keys, call).await
    }

    /// Withdraws the positions that a restore has not applied.
    pub async fn discard_jumps(&self, keys: Vec<v1::FreezeKeyRequest>) -> Result<Changes, OperatorError> {
        let call = |mut rpc: Rpc<Channel>, keys| async move {
            rpc.discard_jumps(v1::FreezeKeysRequest { keys }).await
        };
        self.change_many(keys, call).await
    }

    /// Removes the notes that say that these frozen keys were not exported.
    pub async fn record_exports(&self, keys: Vec<v1::FreezeKeyRequest>) -> Result<Changes, OperatorError> {
        let call = |mut rpc: Rpc<Channel>, keys| async move {
            rpc.record_exports(v1::FreezeKeysRequest { keys }).await
        };
        self.change_many(keys, call).await
    }

    /// Lets frozen keys sign again.
    pub async fn unfreeze_keys(&self, keys: Vec<v1::FreezeKeyRequest>) -> Result<Changes, OperatorError> {
        let call = |mut rpc: Rpc<Channel>, keys| async move {
            rpc.unfreeze_keys(v1::FreezeKeysRequest { keys }).await
        };
        self.change_many(keys, call).await
    }
}
