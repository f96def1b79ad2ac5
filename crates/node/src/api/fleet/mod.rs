//! What the guard cluster knows about its processes, and the certificates that travel through it (ADR 0053).
//!
//! Invariant: a guard node only carries what the CA or an owner has signed. It checks that too, but no reader relies
//! on this check.

mod certificates;
mod check_in;
mod list;
mod stop;
mod upkeep;

pub(super) use check_in::answer_peer;
pub(crate) use check_in::keep_checking_in;
pub(crate) use upkeep::{keep_log, learn_logged_lists};

use crate::api::Shared;
use crate::api::admission::CallerInfo;
use crate::api::admission::caller::caller;
use crate::api::answer::{Reply, no_verdict};
use crate::api::team::admit;
use crate::consensus::proposer::Proposer;
use crate::consensus::raft::PeerNetwork;
use interlock_core::fleet::{FLEET_RULES, Fleet, FleetChange};
use interlock_core::{Action, Command, KeyId, Verdict};
use interlock_proto::{Role, v1};
use std::sync::Arc;
use tonic::{Request, Response, Status};

const PEOPLE: &[Role] = &[Role::Operator, Role::Viewer, Role::Backup];

pub(crate) struct FleetService {
    pub(crate) shared: Arc<Shared>,
    pub(crate) network: PeerNetwork,
}

fn read_fleet<T>(shared: &Shared, read: impl FnOnce(&Fleet) -> T) -> T {
    shared.state.read(|applied| read(applied.state.book().fleet()))
}

fn has_fleet(shared: &Shared) -> bool {
    shared.state.read(|applied| applied.state.rule_version()) >= FLEET_RULES
}

/// Waits for a confirmed read. A node of release 0.4.0 would stop at a command about the fleet.
pub(super) async fn confirm_fleet(shared: &Shared) -> Result<(), Status> {
    shared.linearizable().await?;
    if has_fleet(shared) {
        return Ok(());
    }
    Err(Status::failed_precondition(format!(
        "this needs rule version {FLEET_RULES}: run `interlock cluster raise-rules --newest`"
    )))
}

async fn propose(shared: &Shared, proposer: &Proposer, change: FleetChange) -> Result<Verdict, Status> {
    let cluster = shared.local.cluster;
    let command =
        Command { cluster, key: KeyId::of_cluster(cluster), action: Action::Fleet(Box::new(change)) };
    proposer.propose_each(vec![command]).await.remove(0).map_err(no_verdict)
}

#[tonic::async_trait]
impl v1::fleet_server::Fleet for FleetService {
    async fn check_in(&self, request: Request<v1::CheckInRequest>) -> Reply<v1::CheckInResponse> {
        let roles = [Role::Signer, Role::Operator, Role::Viewer, Role::Backup];
        let who = admit(&self.shared.cluster, &request, &roles).await?;
        let address = request.extensions().get::<CallerInfo>().map(|info| info.address);
        check_in::answer(&self.shared, &who, address, request.into_inner()).await.map(Response::new)
    }

    async fn list_fleet(&self, request: Request<v1::ListFleetRequest>) -> Reply<v1::ListFleetResponse> {
        let who = admit(&self.shared.cluster, &request, &[Role::Operator, Role::Viewer]).await?;
        list::list(&self.shared, &who, request.get_ref()).await.map(Response::new)
    }

    async fn revoke(&self, request: Request<v1::RevokeRequest>) -> Reply<v1::Nothing> {
        caller(&request, &[Role::Operator])?;
        certificates::revoke(&self.shared, &request.get_ref().lists).await?;
        Ok(Response::new(v1::Nothing {}))
    }

    async fn submit_request(&self, request: Request<v1::CertificateRequest>) -> Reply<v1::SubmitResponse> {
        let who = admit(&self.shared.cluster, &request, PEOPLE).await?;
        let certificate = certificates::submit(&self.shared, &who, request.get_ref()).await?;
        Ok(Response::new(v1::SubmitResponse { certificate }))
    }

    async fn deliver_certificate(
        &self,
        request: Request<v1::DeliverCertificateRequest>,
    ) -> Reply<v1::Nothing> {
        let who = caller(&request, &[Role::Operator])?;
        certificates::deliver(&self.shared, &who, request.into_inner().certificate).await?;
        Ok(Response::new(v1::Nothing {}))
    }

    async fn ask_stop(&self, request: Request<v1::AskStopRequest>) -> Reply<v1::AskStopResponse> {
        let who = admit(&self.shared.cluster, &request, &[Role::Operator]).await?;
        stop::ask(&self.shared, &self.network, &who, request.get_ref()).await.map(Response::new)
    }
}
