//! The calls of signers.

mod approve_batch;
mod key_updates;
mod outage;
mod report;
mod sent_updates;
mod session;
mod split_keys;
pub(super) mod unary;
mod witness;

#[cfg(test)]
mod tests;

use crate::api::admission::caller::calling_signer;
use crate::api::answer::{Reply, changed, no_verdict, unexpected_verdict};
use crate::api::keys_page::with_evidence;
use crate::api::request::find_key;
use crate::api::{Shared, team};
use interlock_core::text::word;
use interlock_core::{Action, Command, Epoch, Holder, Verdict};
use interlock_proto::v1::guard_server::Guard;
use interlock_proto::v1::{approve_response, change_response, release_response, reserve_response};
use interlock_proto::{
    RequestId, Role, approved_to_wire, cluster_id, denied_to_wire, incarnation, intent_from_wire, key_id,
    reserved_to_wire, v1, watermark_from_wire,
};
use session::SessionStream;
use std::sync::Arc;
use std::time::Instant;
use tonic::{Request, Response, Status, Streaming};

/// Serves signers.
pub(crate) struct GuardService {
    shared: Arc<Shared>,
}

impl GuardService {
    pub(crate) fn new(shared: Arc<Shared>) -> Self {
        Self { shared }
    }

    /// The command of a signer that is registered for the key.
    fn command(&self, cluster: &[u8], key: &[u8], action: Action) -> Result<Command, Status> {
        let command = Command { cluster: cluster_id(cluster)?, key: key_id(key)?, action };
        check_registered(&self.shared, &command)?;
        Ok(command)
    }
}

#[tonic::async_trait]
impl Guard for GuardService {
    type SessionStream = SessionStream;

    async fn session(&self, request: Request<Streaming<v1::SessionRequest>>) -> Reply<SessionStream> {
        let signer = calling_signer(&request)?;
        session::serve(Arc::clone(&self.shared), signer, request.into_inner()).await.map(Response::new)
    }

    async fn approve(&self, request: Request<v1::ApproveRequest>) -> Reply<v1::ApproveResponse> {
        let signer = calling_signer(&request)?;
        let id = RequestId::of(request.metadata());
        let request = request.into_inner();
        let holder = Holder { signer, incarnation: incarnation(&request.incarnation)? };
        let intent = intent_from_wire(request.intent.as_ref())?;
        let action = Action::Approve { holder, epoch: Epoch(request.epoch), intent };
        let command = self.command(&request.cluster_id, &request.key_id, action)?;
        let verdict = match split_keys::check_pace(&self.shared, &command) {
            Ok(()) => {
                outage::explain(&self.shared, &command).await;
                self.shared.proposer.propose_as(id, command).await.map_err(no_verdict)?
            }
            Err(denial) => Verdict::Denied(denial),
        };
        let outcome = match &verdict {
            Verdict::Approved(approved) => approve_response::Outcome::Approved(approved_to_wire(approved)),
            Verdict::Denied(denial) => approve_response::Outcome::Denied(denied_to_wire(denial)),
            _ => return Err(unexpected_verdict(&verdict)),
        };
        Ok(Response::new(v1::ApproveResponse { outcome: Some(outcome) }))
    }

    async fn approve_batch(
        &self,
        request: Request<v1::ApproveBatchRequest>,
    ) -> Reply<v1::ApproveBatchResponse> {
        let signer = calling_signer(&request)?;
        approve_batch::serve(&self.shared, signer, request.into_inner()).await.map(Response::new)
    }

    async fn await_approvals(
        &self,
        request: Request<v1::ApproveBatchRequest>,
    ) -> Reply<v1::ApproveBatchResponse> {
        let signer = calling_signer(&request)?;
        approve_batch::await_outcomes(&self.shared, signer, request.get_ref()).await.map(Response::new)
    }

    async fn acquire(&self, request: Request<v1::AcquireRequest>) -> Reply<v1::AcquireResponse> {
        let received_at = Instant::now();
        let signer = calling_signer(&request)?;
        let request = request.into_inner();
        let holder = Holder { signer, incarnation: incarnation(&request.incarnation)? };
        let action =
            Action::Acquire { holder: holder.clone(), expected_epoch: Epoch(request.expected_epoch) };
        let command = self.command(&request.cluster_id, &request.key_id, action)?;
        unary::acquire(&self.shared, &holder, command, received_at).await.map(Response::new)
    }

    async fn renew(&self, request: Request<v1::RenewRequest>) -> Reply<v1::RenewResponse> {
        let received_at = Instant::now();
        let signer = calling_signer(&request)?;
        unary::renew(&self.shared, signer, request.get_ref(), received_at).await.map(Response::new)
    }

    async fn reserve(&self, request: Request<v1::ReserveRequest>) -> Reply<v1::ReserveResponse> {
        let signer = calling_signer(&request)?;
        let request = request.into_inner();
        let holder = Holder { signer, incarnation: incarnation(&request.incarnation)? };
        let (epoch, height, up_to_height) = (Epoch(request.epoch), request.height, request.up_to_height);
        let action = Action::Reserve { holder, epoch, height, up_to_height };
        let command = self.command(&request.cluster_id, &request.key_id, action)?;
        outage::explain(&self.shared, &command).await;
        let verdict = self.shared.proposer.propose(command).await.map_err(no_verdict)?;
        let outcome = match &verdict {
            Verdict::Reserved(reserved) => reserve_response::Outcome::Reserved(reserved_to_wire(reserved)),
            Verdict::Denied(denial) => reserve_response::Outcome::Denied(denied_to_wire(denial)),
            _ => return Err(unexpected_verdict(&verdict)),
        };
        Ok(Response::new(v1::ReserveResponse { outcome: Some(outcome) }))
    }

    async fn release(&self, request: Request<v1::ReleaseRequest>) -> Reply<v1::ReleaseResponse> {
        let signer = calling_signer(&request)?;
        let request = request.into_inner();
        let holder = Holder { signer, incarnation: incarnation(&request.incarnation)? };
        let give_back = request.give_back.as_ref();
        let give_back = give_back.map(|given| watermark_from_wire(Some(given))).transpose()?;
        let action = Action::Release { holder: holder.clone(), epoch: Epoch(request.epoch), give_back };
        let command = self.command(&request.cluster_id, &request.key_id, action)?;
        // Do this before the lease is free. The signer that returns it must not get it again.
        self.shared.sessions.withdrawn(&holder, Instant::now());
        let verdict = self.shared.proposer.propose(command).await.map_err(no_verdict)?;
        let outcome = match changed(&verdict)? {
            change_response::Outcome::Done(done) => release_response::Outcome::Done(done),
            change_response::Outcome::Denied(denied) => release_response::Outcome::Denied(denied),
        };
        Ok(Response::new(v1::ReleaseResponse { outcome: Some(outcome) }))
    }

    async fn report(&self, request: Request<v1::ReportRequest>) -> Reply<v1::ReportResponse> {
        let signer = calling_signer(&request)?;
        report::serve(&self.shared, &signer, request.get_ref()).await.map(Response::new)
    }

    async fn set_share(&self, request: Request<v1::SetShareRequest>) -> Reply<v1::SetShareResponse> {
        let signer = calling_signer(&request)?;
        split_keys::set_share(&self.shared, signer, request.get_ref()).await.map(Response::new)
    }

    async fn witness(&self, request: Request<v1::WitnessRequest>) -> Reply<v1::WitnessResponse> {
        let signer = calling_signer(&request)?;
        witness::serve(&self.shared, signer, request.get_ref()).await.map(Response::new)
    }

    async fn get_key(&self, request: Request<v1::GetKeyRequest>) -> Reply<v1::GetKeyResponse> {
        let who = team::admit(&self.shared.cluster, &request, &[Role::Signer, Role::Operator, Role::Viewer])
            .await?;
        let (key, record) = find_key(&self.shared, request.get_ref()).await?;
        if who.role == Role::Signer && !record.signers.iter().any(|signer| signer.as_str() == who.name) {
            let (key, signer) = (word(&record.name), &who.name);
            return Err(Status::permission_denied(format!(
                "{who} is not registered for key {key}: run `interlock key signers {key} --add {signer}`"
            )));
        }
        Ok(Response::new(v1::GetKeyResponse {
            cluster_id: self.shared.local.cluster.0.to_vec(),
            key: Some(self.shared.state.read(|applied| with_evidence(&applied.state, key, &record))),
            automation: Some(team::automation(&self.shared.cluster, &who).await),
        }))
    }
}

/// Rejects a signer that is not registered for the key, to avoid a useless log entry. The approval rules decide (R20).
/// Only the leader may reject here, because a rejection is final, and another node may not have applied the
/// registration yet. The check uses what this leader has applied.
pub(super) fn check_registered(shared: &Shared, command: &Command) -> Result<(), Status> {
    if !shared.raft.is_leader() {
        return Ok(());
    }
    let (Action::Approve { holder, .. }
    | Action::Acquire { holder, .. }
    | Action::Reserve { holder, .. }
    | Action::Release { holder, .. }) = &command.action
    else {
        return Ok(());
    };
    let signer = &holder.signer;
    shared.state.read(|applied| match applied.state.key(command.key) {
        Some(record) if !record.is_registered(signer) => {
            let name = &record.name;
            Err(Status::permission_denied(format!("signer {signer} is not registered for key {name}")))
        }
        _ => Ok(()),
    })
}
