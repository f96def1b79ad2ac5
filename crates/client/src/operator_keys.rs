//! Operators' changes to a key, and their requests about the whole cluster: rules and backups.
//!
//! Every change names the record version that the operator saw, so repeating it is harmless.

use crate::leader::{CallLimits, CallOutcome, Repeat};
use crate::operator::{
    ATTEMPT_TIMEOUT, Change, OperatorClient, OperatorError, answered, change_of, denied_of, no_outcome,
    read_of, state_request,
};
use interlock_core::KeyId;
use interlock_proto::v1::operator_client::OperatorClient as Rpc;
use interlock_proto::v1::{self, raise_rules_response};
use std::time::Duration;
use tokio::time::{Instant, timeout_at};
use tonic::transport::Channel;
use tonic::{Response, Status};

const BACKUP_TIMEOUT: Duration = Duration::from_secs(120);
const BACKUP_BYTES_MAX: usize = 1024 * 1024 * 1024;
/// Longest wait while the leader asks every voter for its newest known rule version, and commits.
const RULES_TIMEOUT: Duration = Duration::from_secs(5);

/// The rules after [`OperatorClient::raise_rules`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Rules {
    /// The version in force.
    pub version: u32,
    /// This version was already in force, and the voters do not all know a later one.
    pub already: bool,
}

impl OperatorClient {
    pub(crate) async fn change<T, F, Fut>(&self, request: T, call: F) -> Result<Change, OperatorError>
    where
        T: Clone,
        F: Fn(Rpc<Channel>, T) -> Fut,
        Fut: Future<Output = Result<Response<v1::ChangeResponse>, Status>>,
    {
        self.leader.channels().all_asked().await;
        let limits = self.limits(ATTEMPT_TIMEOUT, Repeat::Always);
        change_of(self.leader.call(limits, |channel| call(Rpc::new(channel), request.clone())).await)
    }

    /// Sets the operator's settings of a key.
    pub async fn set_policy(&self, request: v1::SetPolicyRequest) -> Result<Change, OperatorError> {
        self.change(request, |mut rpc, request| async move { rpc.set_policy(request).await }).await
    }

    /// Sets the signers that may hold a key's lease.
    pub async fn set_signers(&self, request: v1::SetSignersRequest) -> Result<Change, OperatorError> {
        self.change(request, |mut rpc, request| async move { rpc.set_signers(request).await }).await
    }

    /// Raises a key's record to what it may have signed elsewhere.
    pub async fn import_claim(&self, request: v1::ImportClaimRequest) -> Result<Change, OperatorError> {
        self.change(request, |mut rpc, request| async move { rpc.import_claim(request).await }).await
    }

    /// Stops a key permanently.
    pub async fn retire(&self, key: KeyId, version: u64, reason: &str) -> Result<Change, OperatorError> {
        let request = state_request(key, version, reason);
        self.change(request, |mut rpc, request| async move { rpc.retire_key(request).await }).await
    }

    /// Removes a key that never had an approval.
    pub async fn remove(&self, key: KeyId, version: u64, reason: &str) -> Result<Change, OperatorError> {
        let request = state_request(key, version, reason);
        self.change(request, |mut rpc, request| async move { rpc.remove_key(request).await }).await
    }

    /// Lifts a key's quarantine. The request contains the operator's attestation.
    pub async fn lift_quarantine(&self, request: v1::LiftQuarantineRequest) -> Result<Change, OperatorError> {
        self.change(request, |mut rpc, request| async move { rpc.lift_quarantine(request).await }).await
    }

    /// Pauses or resumes automation for one key or for all keys.
    pub async fn set_automation(&self, request: v1::SetAutomationRequest) -> Result<Change, OperatorError> {
        self.change(request, |mut rpc, request| async move { rpc.set_automation(request).await }).await
    }

    /// Puts the next rule version in force, if every voter knows it. This is repeated only if nothing was committed:
    /// otherwise, a second attempt could raise the version again.
    pub async fn raise_rules(&self) -> Result<Rules, OperatorError> {
        let mut limits = self.limits(RULES_TIMEOUT, Repeat::IfNotCommitted);
        limits.deadline = limits.deadline.max(Instant::now() + RULES_TIMEOUT);
        let call = |channel| async move { Rpc::new(channel).raise_rules(v1::RaiseRulesRequest {}).await };
        let (response, after_unknown) = answered(self.leader.call(limits, call).await)?;
        match response.outcome {
            Some(raise_rules_response::Outcome::InForce(v1::RulesInForce { rules, already })) => {
                Ok(Rules { version: rules, already })
            }
            Some(raise_rules_response::Outcome::Denied(denied)) => Err(denied_of(denied, after_unknown)),
            None => Err(no_outcome()),
        }
    }

    /// The leader answers when it has encoded all keys. On a busy machine, that takes many seconds for 100,000 keys.
    fn backup_limits(&self) -> CallLimits {
        let mut limits = self.limits(BACKUP_TIMEOUT, Repeat::Always);
        // An attempt begins only while half of its time is left. So the search for a leader takes no longer than usual.
        limits.deadline += BACKUP_TIMEOUT / 2;
        limits
    }

    /// The bytes of a backup, which the leader takes at a linearizable point. They are not verified here.
    pub async fn save_backup(&self) -> Result<Vec<u8>, OperatorError> {
        let limits = self.backup_limits();
        let call = |channel| async move { Rpc::new(channel).save_backup(v1::SaveBackupRequest {}).await };
        let mut pieces = read_of(self.leader.call(limits, call).await)?;
        let deadline = Instant::now() + BACKUP_TIMEOUT;
        let mut bytes = Vec::new();
        loop {
            let next = match timeout_at(deadline, pieces.message()).await {
                Ok(Ok(next)) => next,
                Ok(Err(status)) => return read_of(CallOutcome::Unknown { message: status.to_string() }),
                Err(_) => {
                    let message = format!("the backup was not complete after {BACKUP_TIMEOUT:?}");
                    return Err(OperatorError::Unavailable { message });
                }
            };
            let Some(piece) = next else { return Ok(bytes) };
            append(&mut bytes, &piece.data, BACKUP_BYTES_MAX)?;
        }
    }
}

fn append(backup: &mut Vec<u8>, piece: &[u8], bytes_max: usize) -> Result<(), OperatorError> {
    if backup.len() + piece.len() > bytes_max {
        let message = format!("the backup is larger than {bytes_max} bytes");
        return Err(OperatorError::Unavailable { message });
    }
    backup.extend_from_slice(piece);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Channels, GuardEndpoint};

    /// Bug: a busy leader with 100,000 keys could not be backed up, because its first answer came too late.
    #[tokio::test(start_paused = true)]
    async fn a_leader_has_time_to_encode_a_large_backup_but_is_not_searched_for_longer() {
        let guard = GuardEndpoint { id: 1, address: "127.0.0.1:7401".to_owned() };
        let patience = Duration::from_secs(5);
        let client = OperatorClient::new(Channels::plaintext(&[guard]).unwrap(), patience);
        let encode = |_| async {
            tokio::time::sleep(BACKUP_TIMEOUT / 3).await;
            Ok(Response::new(()))
        };
        let saved = client.leader.call(client.backup_limits(), encode).await;
        assert!(matches!(saved, CallOutcome::Answered { .. }), "{saved:?}");

        let began = Instant::now();
        let no_leader = |_| async { Err::<Response<()>, _>(Status::unavailable("no leader is known")) };
        let searched = client.leader.call(client.backup_limits(), no_leader).await;
        assert!(!matches!(searched, CallOutcome::Answered { .. }), "{searched:?}");
        assert!(began.elapsed() < 2 * patience, "{:?}", began.elapsed());
    }

    #[test]
    fn the_limit_of_a_backup_counts_all_its_pieces() {
        let mut backup = vec![1, 2];
        append(&mut backup, &[3, 4], 4).unwrap();
        append(&mut backup, &[5], 4).unwrap_err();
        assert_eq!(backup, [1, 2, 3, 4]);
    }
}
