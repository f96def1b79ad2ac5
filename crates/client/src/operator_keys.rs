//! Operators' changes to a key, and to the rule version.
//!
//! Every change names the record version that the operator saw, so repeating it is harmless.

use crate::leader::Repeat;
use crate::operator::{
    ATTEMPT_TIMEOUT, Change, OperatorClient, OperatorError, answered, change_of, denied_of, no_outcome,
    state_request,
};
use interlock_core::KeyId;
use interlock_proto::v1::operator_client::OperatorClient as Rpc;
use interlock_proto::v1::{self, raise_rules_response};
use std::time::Duration;
use tokio::time::Instant;
use tonic::transport::Channel;
use tonic::{Response, Status};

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

    /// Sets the signer to which a key's lease returns.
    pub async fn set_primary(&self, request: v1::SetPrimaryRequest) -> Result<Change, OperatorError> {
        self.change(request, |mut rpc, request| async move { rpc.set_primary(request).await }).await
    }

    /// Passes a key to another team.
    pub async fn set_team(&self, request: v1::SetTeamRequest) -> Result<Change, OperatorError> {
        self.change(request, |mut rpc, request| async move { rpc.set_team(request).await }).await
    }

    /// Raises a key's record to what it may have signed elsewhere.
    pub async fn import_claim(&self, request: v1::ImportClaimRequest) -> Result<Change, OperatorError> {
        self.change(request, |mut rpc, request| async move { rpc.import_claim(request).await }).await
    }

    /// Lets a key that starts sign without the wait of its witness.
    pub async fn skip_wait(&self, key: KeyId, version: u64, reason: &str) -> Result<Change, OperatorError> {
        let request = state_request(key, version, reason);
        self.change(request, |mut rpc, request| async move { rpc.skip_wait(request).await }).await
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

    /// Announces planned work, or ends an announcement.
    pub async fn announce(&self, request: v1::AnnounceRequest) -> Result<Change, OperatorError> {
        self.change(request, |mut rpc, request| async move { rpc.announce(request).await }).await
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
}
