//! The calls of operators. Reads are linearizable, except `NodeStatus`, `AuditTail`, `AuditPage`, `EventTrail` and
//! `Events`. These return what this node knows.

mod announce;
mod audit;
mod automation;
mod backup;
mod candidates;
mod condition;
mod disconnected;
mod events;
mod explain;
mod exports;
mod failover;
mod keys;
mod lease_support;
mod many;
mod rules;
pub(super) mod status;

#[cfg(test)]
mod candidates_tests;
#[cfg(test)]
mod tests;

pub(crate) use announce::announcements_to_wire;
pub(crate) use rules::raise_to;

use crate::api::Shared;
use crate::api::admission::caller::caller;
use crate::api::answer::{Reply, internal, no_verdict};
use crate::api::keys_page::{page, with_evidence};
use crate::api::request::find_key;
use crate::api::team::{self, Targets, Team};
use crate::common::audit_wire::encoded_record_to_wire;
use failover::failover_to_the_end;
use interlock_core::command::OldCluster;
use interlock_core::{Action, Command, KeyId, LogPosition, Protocol, Reason};
use interlock_proto::v1::operator_server::Operator;
use interlock_proto::{Identity, Role, key_id, v1};
use keys::KeyChange;
use many::Step;
use std::sync::Arc;
use tokio::sync::Semaphore;
use tonic::{Request, Response, Status};

/// Largest number of audit records in one answer.
const AUDIT_RECORDS_MAX: u32 = 1000;

const CHANGE: &[Role] = &[Role::Operator];
const READ: &[Role] = &[Role::Operator, Role::Viewer];

pub(crate) struct OperatorService {
    shared: Arc<Shared>,
    /// Has a permit for each stream of events that may be open.
    event_streams: Arc<Semaphore>,
    exports: exports::RecentExports,
}

impl OperatorService {
    pub(crate) fn new(shared: Arc<Shared>) -> Self {
        Self {
            shared,
            exports: Default::default(),
            event_streams: Arc::new(Semaphore::new(events::STREAMS_MAX)),
        }
    }

    async fn admit(&self, request: &Request<impl Targets>, roles: &[Role]) -> Result<Identity, Status> {
        team::admit(&self.shared.cluster, request, roles).await
    }

    async fn change<T: KeyChange + Targets>(&self, request: Request<T>) -> Reply<v1::ChangeResponse> {
        let who = self.admit(&request, CHANGE).await?;
        self.propose(request.get_ref().parse(&who, self.shared.local.cluster)?).await
    }

    /// Returns the command that adds a key. A known key keeps what the request leaves to a default, because defaults
    /// change. Data about an old cluster is left out if there is none.
    fn add_key_command(&self, request: &v1::AddKeyRequest, who: &Identity) -> Result<Command, Status> {
        let mut command = request.parse(who, self.shared.local.cluster)?;
        let Action::AddKey(add) = &mut command.action else { return Ok(command) };
        self.shared.state.read(|applied| {
            let known = applied.state.key(command.key).map(|record| record.policy);
            if let (None, Some(known)) = (request.max_jump_heights, known) {
                add.policy.max_jump_heights = known.max_jump_heights;
            }
            if add.chain.protocol() == Protocol::Tezos {
                add.policy.shared |= known.is_some_and(|known| known.shared);
            }
            if add.old_cluster == Some(OldCluster::NeverNamed) && !applied.state.book().takes_reports() {
                add.old_cluster = Some(OldCluster::Never);
            }
            add.old_cluster = add.old_cluster.filter(|_| applied.state.book().continues().is_some());
        });
        Ok(command)
    }

    /// Call this after a linearizable read.
    fn lift_step(&self, request: &v1::LiftQuarantineRequest, command: Command) -> Step {
        let names_cluster = request.cluster_id.is_some();
        match self.shared.state.read(|applied| applied.state.book().check_lift(&command, names_cluster)) {
            Ok(()) => Step::Propose(Box::new(command)),
            Err(denial) => Step::Answer(command.key, Box::new(interlock_core::Verdict::Denied(denial))),
        }
    }

    /// Returns the command that changes the settings of a key. A shared key stays shared without `unshare`, so that
    /// a program that sets only another value does not stop its signers.
    fn set_policy_command(&self, request: &v1::SetPolicyRequest, who: &Identity) -> Result<Command, Status> {
        let mut command = request.parse(who, self.shared.local.cluster)?;
        let key = command.key;
        let is_shared =
            || self.shared.state.read(|it| it.state.key(key).is_some_and(|record| record.policy.shared));
        if let Action::SetPolicy { policy, .. } = &mut command.action
            && !request.unshare
            && policy.lease_ttl_ms.is_none()
        {
            policy.shared |= is_shared();
        }
        Ok(command)
    }

    async fn change_state(
        &self,
        request: Request<v1::FreezeKeyRequest>,
        action: fn(u64, Reason) -> Action,
    ) -> Reply<v1::ChangeResponse> {
        let who = self.admit(&request, CHANGE).await?;
        self.propose(keys::state_change(request.get_ref(), &who, self.shared.local.cluster, action)?).await
    }

    async fn change_states(
        &self,
        request: Request<v1::FreezeKeysRequest>,
        action: fn(u64, Reason) -> Action,
    ) -> Reply<v1::ChangesResponse> {
        let (who, cluster) = (self.admit(&request, CHANGE).await?, self.shared.local.cluster);
        let command = |key: &v1::FreezeKeyRequest| keys::state_change(key, &who, cluster, action);
        let commands = many::parse(&request.get_ref().keys, command)?;
        many::propose(&self.shared, commands).await.map(Response::new)
    }

    async fn propose(&self, command: Command) -> Reply<v1::ChangeResponse> {
        lease_support::check(&self.shared, &command)?;
        let key = command.key;
        let verdict = self.shared.proposer.propose(command).await.map_err(no_verdict)?;
        many::change(key, &verdict).map(Response::new)
    }
}

#[tonic::async_trait]
impl Operator for OperatorService {
    async fn add_key(&self, request: Request<v1::AddKeyRequest>) -> Reply<v1::ChangeResponse> {
        let who = self.admit(&request, CHANGE).await?;
        let command = self.add_key_command(request.get_ref(), &who)?;
        let key = command.key;
        let verdict = self.shared.proposer.by(&who).propose_each(vec![command]).await.remove(0);
        many::change(key, &verdict.map_err(no_verdict)?).map(Response::new)
    }

    async fn add_keys(&self, request: Request<v1::AddKeysRequest>) -> Reply<v1::ChangesResponse> {
        let who = self.admit(&request, CHANGE).await?;
        let v1::AddKeysRequest { keys, shared } = request.into_inner();
        let mut commands = many::parse(&keys, |add| self.add_key_command(add, &who))?;
        if shared {
            commands.iter_mut().for_each(many::share);
        }
        many::propose_with(&self.shared.proposer.by(&who), commands).await.map(Response::new)
    }

    async fn removed_versions(
        &self,
        request: Request<v1::RemovedVersionsRequest>,
    ) -> Reply<v1::RemovedVersionsResponse> {
        let who = self.admit(&request, READ).await?;
        let add = |add: &v1::AddKeyRequest| add.parse(&who, self.shared.local.cluster);
        let commands = many::parse(&request.get_ref().keys, add)?;
        self.shared.linearizable().await?;
        let keys = self.shared.state.read(|applied| {
            let removed = |command: &Command| applied.state.book().removed_version(command.key);
            commands.iter().map(|command| v1::RemovedVersion { version: removed(command) }).collect()
        });
        Ok(Response::new(v1::RemovedVersionsResponse { keys }))
    }

    async fn import_claims(&self, request: Request<v1::ImportClaimsRequest>) -> Reply<v1::ChangesResponse> {
        let who = self.admit(&request, CHANGE).await?;
        let import = |import: &v1::ImportClaimRequest| import.parse(&who, self.shared.local.cluster);
        let commands = many::parse(&request.get_ref().claims, import)?;
        many::propose(&self.shared, commands).await.map(Response::new)
    }

    async fn freeze_keys(&self, request: Request<v1::FreezeKeysRequest>) -> Reply<v1::ChangesResponse> {
        self.change_states(request, keys::freeze).await
    }

    async fn unfreeze_keys(&self, request: Request<v1::FreezeKeysRequest>) -> Reply<v1::ChangesResponse> {
        self.change_states(request, |expected_version, reason| Action::Unfreeze { expected_version, reason })
            .await
    }

    async fn list_keys(&self, request: Request<v1::ListKeysRequest>) -> Reply<v1::ListKeysResponse> {
        let who = self.admit(&request, READ).await?;
        let after = request.get_ref().after_key_id.as_deref().map(key_id).transpose()?;
        self.shared.linearizable().await?;
        let mut page = self.shared.state.read(|applied| page(&applied.state, after, |name| who.covers(name)));
        condition::add_troubles(&self.shared, &mut page.keys).await;
        page.cluster_id = self.shared.local.cluster.0.to_vec();
        page.automation = Some(team::automation(&self.shared.cluster, &who).await);
        Ok(Response::new(page))
    }

    async fn show_key(&self, request: Request<v1::GetKeyRequest>) -> Reply<v1::GetKeyResponse> {
        let who = self.admit(&request, READ).await?;
        let (key, record) = find_key(&self.shared, request.get_ref()).await?;
        let cluster_id = self.shared.local.cluster.0.to_vec();
        let placement = candidates::placement(&self.shared, key, &record);
        let mut key = self.shared.state.read(|applied| with_evidence(&applied.state, key, &record));
        key.placement = placement;
        condition::add_troubles(&self.shared, std::slice::from_mut(&mut key)).await;
        let automation = Some(team::automation(&self.shared.cluster, &who).await);
        Ok(Response::new(v1::GetKeyResponse { cluster_id, key: Some(key), automation }))
    }

    async fn explain_key(&self, request: Request<v1::ExplainKeyRequest>) -> Reply<v1::ExplainKeyResponse> {
        let who = self.admit(&request, READ).await?;
        let mut answer = explain::explain(&self.shared, request.get_ref()).await?;
        answer.automation = Some(team::automation(&self.shared.cluster, &who).await);
        Ok(Response::new(answer))
    }

    async fn freeze_key(&self, request: Request<v1::FreezeKeyRequest>) -> Reply<v1::ChangeResponse> {
        self.change_state(request, keys::freeze).await
    }

    async fn unfreeze_key(&self, request: Request<v1::FreezeKeyRequest>) -> Reply<v1::ChangeResponse> {
        self.change_state(request, |expected_version, reason| Action::Unfreeze { expected_version, reason })
            .await
    }

    async fn skip_wait(&self, request: Request<v1::FreezeKeyRequest>) -> Reply<v1::ChangeResponse> {
        let who = self.admit(&request, CHANGE).await?;
        let action = |expected_version, reason| Action::SkipWait { expected_version, reason };
        let command = keys::state_change(request.get_ref(), &who, self.shared.local.cluster, action)?;
        crate::api::fleet::confirm_fleet(&self.shared).await?;
        self.propose(command).await
    }

    async fn failover(&self, request: Request<v1::FailoverRequest>) -> Reply<v1::FailoverResponse> {
        let who = self.admit(&request, CHANGE).await?;
        failover_to_the_end(Arc::clone(&self.shared), who, request.into_inner()).await.map(Response::new)
    }

    async fn node_status(&self, request: Request<v1::NodeStatusRequest>) -> Reply<v1::NodeStatusResponse> {
        let who = self.admit(&request, READ).await?;
        let shared = Arc::clone(&self.shared);
        let v1::NodeStatusRequest { with_health, brief } = *request.get_ref();
        let team = Team::of(&shared.cluster, &who).await;
        let health = if with_health { Some(status::health(&shared, team.as_ref()).await) } else { None };
        let leader = shared.present_leader().await;
        // The status names every key of every session, so this takes long.
        let status =
            interlock_host::blocking(move || status::status(&shared, leader, brief, team.as_ref())).await;
        let status = status.map_err(internal)?;
        let automation = Some(team::automation(&self.shared.cluster, &who).await);
        Ok(Response::new(v1::NodeStatusResponse { health, automation, ..status }))
    }

    async fn audit_tail(&self, request: Request<v1::AuditTailRequest>) -> Reply<v1::AuditTailResponse> {
        let who = self.admit(&request, READ).await?;
        let request = request.get_ref();
        let key = audit_filter(request.count, request.key_id.as_deref())?;
        let count = request.count as usize;
        let records = match Team::of(&self.shared.cluster, &who).await {
            Some(team) if key.is_none() => audit::newest_of_team(&self.shared.audit, count, &team).await?,
            _ => audit::newest(&self.shared.audit, count, key).await?,
        };
        let records = records.iter().map(encoded_record_to_wire).collect();
        Ok(Response::new(v1::AuditTailResponse { records }))
    }

    async fn audit_page(&self, request: Request<v1::AuditPageRequest>) -> Reply<v1::AuditPageResponse> {
        let who = self.admit(&request, READ).await?;
        let request = request.get_ref();
        let key = audit_filter(request.count, request.key_id.as_deref())?;
        let from = LogPosition { log_index: request.from_log_index, item: request.from_item };
        let mut page = audit::page(&self.shared.audit, from, request.count as usize, key).await?;
        if let Some(team) = Team::of(&self.shared.cluster, &who).await {
            page.records.retain(|record| team.has_key(&record.key_id));
        }
        Ok(Response::new(page))
    }

    async fn event_trail(&self, request: Request<v1::EventTrailRequest>) -> Reply<v1::EventTrailResponse> {
        let who = self.admit(&request, &[Role::Operator, Role::Viewer, Role::Backup]).await?;
        let page = request.get_ref().page;
        Ok(Response::new(match Team::of(&self.shared.cluster, &who).await {
            Some(team) => audit::event_trail_of_team(&self.shared, page, team).await?,
            None => audit::event_trail(&self.shared, page).await?,
        }))
    }

    async fn note_export(&self, request: Request<v1::NoteExportRequest>) -> Reply<v1::NoteExportResponse> {
        self.exports.note(&self.shared, &self.admit(&request, READ).await?, request.get_ref()).await?;
        Ok(Response::new(v1::NoteExportResponse {}))
    }

    async fn set_policy(&self, request: Request<v1::SetPolicyRequest>) -> Reply<v1::ChangeResponse> {
        let who = self.admit(&request, CHANGE).await?;
        self.propose(self.set_policy_command(request.get_ref(), &who)?).await
    }

    async fn set_signers(&self, request: Request<v1::SetSignersRequest>) -> Reply<v1::ChangeResponse> {
        self.change(request).await
    }

    async fn set_primary(&self, request: Request<v1::SetPrimaryRequest>) -> Reply<v1::ChangeResponse> {
        self.change(request).await
    }

    async fn set_team(&self, request: Request<v1::SetTeamRequest>) -> Reply<v1::ChangeResponse> {
        let command = request.get_ref().parse(&caller(&request, CHANGE)?, self.shared.local.cluster)?;
        crate::api::fleet::confirm_fleet(&self.shared).await?;
        self.propose(command).await
    }

    async fn import_claim(&self, request: Request<v1::ImportClaimRequest>) -> Reply<v1::ChangeResponse> {
        self.change(request).await
    }

    async fn lift_quarantine(
        &self,
        request: Request<v1::LiftQuarantineRequest>,
    ) -> Reply<v1::ChangeResponse> {
        let command =
            request.get_ref().parse(&self.admit(&request, CHANGE).await?, self.shared.local.cluster)?;
        self.shared.linearizable().await?;
        match self.lift_step(request.get_ref(), command) {
            Step::Propose(command) => self.propose(*command).await,
            Step::Answer(key, verdict) => many::change(key, &verdict).map(Response::new),
        }
    }

    async fn lift_quarantines(
        &self,
        request: Request<v1::LiftQuarantinesRequest>,
    ) -> Reply<v1::ChangesResponse> {
        let (who, cluster) = (self.admit(&request, CHANGE).await?, self.shared.local.cluster);
        let commands = many::parse(&request.get_ref().keys, |key| key.parse(&who, cluster))?;
        self.shared.linearizable().await?;
        let lifts = request.get_ref().keys.iter().zip(commands);
        let steps = lifts.map(|(lift, command)| self.lift_step(lift, command)).collect();
        many::run(&self.shared, steps).await.map(Response::new)
    }

    async fn discard_jumps(&self, request: Request<v1::FreezeKeysRequest>) -> Reply<v1::ChangesResponse> {
        self.change_states(request, |expected_version, reason| Action::DiscardJump {
            expected_version,
            reason,
        })
        .await
    }

    async fn record_exports(&self, request: Request<v1::FreezeKeysRequest>) -> Reply<v1::ChangesResponse> {
        let who = self.admit(&request, READ).await?;
        exports::record(&self.shared, &who, request.get_ref()).await.map(Response::new)
    }

    async fn retire_key(&self, request: Request<v1::FreezeKeyRequest>) -> Reply<v1::ChangeResponse> {
        self.change_state(request, |expected_version, reason| Action::Retire { expected_version, reason })
            .await
    }

    async fn remove_key(&self, request: Request<v1::FreezeKeyRequest>) -> Reply<v1::ChangeResponse> {
        self.change_state(request, |expected_version, reason| Action::Remove { expected_version, reason })
            .await
    }

    async fn set_automation(&self, request: Request<v1::SetAutomationRequest>) -> Reply<v1::ChangeResponse> {
        self.change(request).await
    }

    async fn announce(&self, request: Request<v1::AnnounceRequest>) -> Reply<v1::ChangeResponse> {
        let who = self.admit(&request, CHANGE).await?;
        announce::announce(&self.shared, &who, request.get_ref()).await.map(Response::new)
    }

    async fn raise_rules(&self, request: Request<v1::RaiseRulesRequest>) -> Reply<v1::RaiseRulesResponse> {
        let who = caller(&request, CHANGE)?;
        rules::raise(&self.shared, &who).await.map(Response::new)
    }

    type SaveBackupStream = backup::BackupStream;

    async fn save_backup(&self, request: Request<v1::SaveBackupRequest>) -> Reply<Self::SaveBackupStream> {
        let who = caller(&request, &[Role::Operator, Role::Backup])?;
        backup::save(&self.shared, &who, request.into_inner()).await.map(Response::new)
    }

    async fn note_backup(&self, request: Request<v1::NoteBackupRequest>) -> Reply<v1::NoteBackupResponse> {
        let who = caller(&request, &[Role::Operator, Role::Backup])?;
        backup::note(&self.shared.proposer, &who, request.into_inner()).await?;
        Ok(Response::new(v1::NoteBackupResponse {}))
    }

    async fn test_webhook(&self, request: Request<v1::TestWebhookRequest>) -> Reply<v1::TestWebhookResponse> {
        caller(&request, CHANGE)?;
        let local = self.shared.local;
        let cluster = local.cluster.to_string();
        Ok(Response::new(
            crate::alarms::webhook::test_receivers(&self.shared.webhook, &cluster, local.node_id).await,
        ))
    }

    type EventsStream = events::EventStream;

    async fn events(&self, request: Request<v1::EventsRequest>) -> Reply<Self::EventsStream> {
        let who = self.admit(&request, READ).await?;
        events::open(&self.shared, &self.event_streams, request.get_ref(), who).map(Response::new)
    }
}

fn audit_filter(count: u32, key: Option<&[u8]>) -> Result<Option<KeyId>, Status> {
    if count == 0 || count > AUDIT_RECORDS_MAX {
        return Err(Status::invalid_argument(format!("count: use 1 to {AUDIT_RECORDS_MAX}")));
    }
    Ok(key.map(key_id).transpose()?)
}
