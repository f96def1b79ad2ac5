//! Callers without a session. They take a lease with one call, and renew it with further calls.
//!
//! The answer to a renewal contains the lease at a time after the request arrived, confirmed by a majority. The
//! caller's own data counts from when the request arrived, not from when it was answered.

use crate::api::Shared;
use crate::api::answer::{no_verdict, unexpected_verdict};
use crate::api::signer::session::report;
use crate::consensus::cluster::Cluster;
use crate::sessions::{KeyReport, TooManySessions};
use interlock_core::{Command, Epoch, Holder, KeyState, Region, SignerId, Verdict};
use interlock_proto::{ConversionError, cluster_id, denied_to_wire, incarnation, lease_to_wire, millis, v1};
use std::time::Instant;
use tonic::Status;

/// Proposes to grant the lease. The caller counts as reachable from `received_at`. Otherwise the failure detector would
/// take the new holder for a dead one.
pub(in crate::api) async fn acquire(
    shared: &Shared,
    holder: &Holder,
    command: Command,
    received_at: Instant,
) -> Result<v1::AcquireResponse, Status> {
    shared.sessions.renewed(holder, None, received_at).map_err(too_many_sessions)?;
    if shared.state.read(|applied| applied.state.book().settings().in_maintenance().contains(&holder.signer))
    {
        return Err(Status::failed_precondition(format!("signer {} is in maintenance", holder.signer)));
    }
    shared.executor.wait_for_planned_grant(command.key).await;
    let verdict = shared.proposer.propose(command).await.map_err(no_verdict)?;
    let epoch = match &verdict {
        Verdict::Granted(grant) => grant.epoch,
        Verdict::AlreadyDone { epoch, .. } => *epoch,
        Verdict::Denied(denial) => {
            let outcome = Some(v1::acquire_response::Outcome::Denied(denied_to_wire(denial)));
            return Ok(v1::AcquireResponse { outcome });
        }
        _ => return Err(unexpected_verdict(&verdict)),
    };
    let lease = lease_to_wire(Some(holder), epoch);
    Ok(v1::AcquireResponse { outcome: Some(v1::acquire_response::Outcome::Lease(lease)) })
}

/// Handles a renewal: reads the lease, then stores the caller's report.
pub(in crate::api) async fn renew(
    shared: &Shared,
    signer: SignerId,
    request: &v1::RenewRequest,
    received_at: Instant,
) -> Result<v1::RenewResponse, Status> {
    let renewal = Renewal::parse(shared, signer, request)?;
    let identity = shared.proposer.identity();
    // Store the renewal before a majority is asked. Only then may it be acknowledged.
    let noted = identity.receive(renewal.report.key, &renewal.holder);
    if let Err(not_confirmed) = shared.linearizable().await {
        // The caller may reach only this node and not the leader. Its report counts here, because leadership moves to
        // the node that reaches more signers.
        if renewal.read(shared).is_ok() {
            // If there is no room for it, the caller must still learn that another node is the leader.
            let _no_room = shared.sessions.renewed(&renewal.holder, Some(&renewal.report), received_at);
        }
        return Err(not_confirmed);
    }
    let runs_for = noted.and_then(|noted| identity.acknowledge(noted));
    let runs_for_ms = runs_for.map(millis);
    let answer = v1::RenewResponse { runs_for_ms, ..renewal.read(shared)? };
    let Renewal { holder, report, region } = &renewal;
    shared.sessions.renewed(holder, Some(report), received_at).map_err(too_many_sessions)?;
    shared.sessions.describe(holder, region.as_ref(), request.version.as_deref());
    shared.sessions.certificate(holder, request.certificate_expires_at);
    if request.takes_stop_orders {
        shared.sessions.agent_reported(holder, request.active_epoch.map(Epoch));
    }
    if let Some(runs_for) = runs_for {
        shared.leadership.record_unreachable(
            report.key,
            &request.unreachable_node_ids,
            received_at + runs_for,
        );
    }
    Ok(v1::RenewResponse { must_stop: shared.executor.must_stop(report.key, holder), ..answer })
}

/// This status tells the caller that nothing was proposed or stored.
fn too_many_sessions(error: TooManySessions) -> Status {
    Status::failed_precondition(error.to_string())
}

/// A valid renewal.
struct Renewal {
    holder: Holder,
    report: KeyReport,
    region: Option<Region>,
}

impl Renewal {
    fn parse(cluster: &Cluster, signer: SignerId, request: &v1::RenewRequest) -> Result<Self, Status> {
        let health = request.health.as_ref().ok_or(ConversionError::Missing { field: "health" })?;
        let holder = Holder { signer, incarnation: incarnation(&request.incarnation)? };
        let asked = cluster_id(&request.cluster_id)?;
        let report = report(&v1::KeyHealth { key_id: request.key_id.clone(), ..health.clone() })?;
        if !health.key_id.is_empty() && health.key_id != request.key_id {
            return Err(Status::invalid_argument("health.key_id differs from key_id: leave it empty"));
        }
        let ours = cluster.local.cluster;
        if asked != ours {
            let message = format!("this is cluster {ours}, but the signer expects {asked}");
            return Err(Status::failed_precondition(message));
        }
        let region = request.region.as_deref().map(Region::parse).transpose();
        let region = region.map_err(|error| Status::invalid_argument(error.to_string()))?;
        Ok(Self { holder, report, region })
    }

    fn read(&self, shared: &Shared) -> Result<v1::RenewResponse, Status> {
        let key = self.report.key;
        shared.state.read(|applied| {
            let unknown = || Status::not_found(format!("R1 KeyKnown: unknown key {key}"));
            let record = applied.state.key(key).ok_or_else(unknown)?;
            let signer = &self.holder.signer;
            if !record.is_registered(signer) {
                let name = &record.name;
                let message = format!("signer {signer} is not registered for key {name}");
                return Err(Status::permission_denied(message));
            }
            Ok(v1::RenewResponse {
                lease: Some(lease_to_wire(record.holder.as_ref(), record.epoch)),
                active: matches!(record.state, KeyState::Active),
                log_index: applied.state.applied().map_or(0, |at| at.log_index),
                silent_after_ms: shared.settings.heartbeat_timeout_ms,
                runs_for_ms: None,
                must_stop: false,
            })
        })
    }
}
