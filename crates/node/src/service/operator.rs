//! The calls of operators. Reads are linearizable, except `NodeStatus`, `AuditTail`, `AuditPage` and `Events`. These
//! return what this node knows.

use crate::admission::caller::caller;
use crate::service::Shared;
use crate::service::answer::{malformed, no_verdict};
use crate::service::keys::{self, KeyChange};
use crate::service::keys_page::{Page, page};
use crate::service::{condition, many};
use interlock_core::book::RULES_WITH_SEEN_REMOVALS;
use interlock_core::command::OldCluster;
use interlock_core::{Action, Command, KeyId, KeyName, KeyRecord, LogPosition, Protocol, Reason};
use interlock_proto::v1::operator_server::Operator;
use interlock_proto::{Identity, Role, key_id, key_to_wire, v1};
use std::sync::Arc;
use tokio::sync::Semaphore;
use tonic::{Request, Response, Status};

/// Largest number of audit records in one answer.
const AUDIT_RECORDS_MAX: u32 = 1000;

const CHANGE: &[Role] = &[Role::Operator];
const READ: &[Role] = &[Role::Operator, Role::Viewer];

/// Serves operators.
pub(crate) struct OperatorService {
    shared: Arc<Shared>,
    /// Has a permit for each stream of events that may be open.
    event_streams: Arc<Semaphore>,
}

impl OperatorService {
    pub(crate) fn new(shared: Arc<Shared>) -> Self {
        Self { shared, event_streams: Arc::new(Semaphore::new(super::events::STREAMS_MAX)) }
    }

    async fn change<T: KeyChange>(
        &self,
        request: Request<T>,
    ) -> Result<Response<v1::ChangeResponse>, Status> {
        let who = caller(&request, CHANGE)?;
        self.propose(request.get_ref().parse(&who, self.shared.local.cluster)?).await
    }

    /// Returns the command that adds a key. A known key keeps what the request leaves to a default, because defaults
    /// change. Data about a removal is left out if the rules in force do not know it. Data about an old cluster is left
    /// out if there is none.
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
            if applied.state.rule_version() < RULES_WITH_SEEN_REMOVALS {
                add.removed_version = None;
            }
            if add.old_cluster == Some(OldCluster::NeverNamed) && !applied.state.book().takes_reports() {
                add.old_cluster = Some(OldCluster::Never);
            }
            add.old_cluster = add.old_cluster.filter(|_| applied.state.book().continues().is_some());
        });
        Ok(command)
    }

    /// Returns the command that changes the settings of a key. Clients from before shared keys send all settings that
    /// they know. That must not remove the signers of a shared key.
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
    ) -> Result<Response<v1::ChangeResponse>, Status> {
        let who = caller(&request, CHANGE)?;
        self.propose(keys::state_change(request.get_ref(), &who, self.shared.local.cluster, action)?).await
    }

    async fn change_states(
        &self,
        request: Request<v1::FreezeKeysRequest>,
        action: fn(u64, Reason) -> Action,
    ) -> Result<Response<v1::ChangesResponse>, Status> {
        let (who, cluster) = (caller(&request, CHANGE)?, self.shared.local.cluster);
        let command = |key: &v1::FreezeKeyRequest| keys::state_change(key, &who, cluster, action);
        let commands = many::parse(&request.get_ref().keys, command)?;
        many::propose(&self.shared, commands).await.map(Response::new)
    }

    async fn propose(&self, command: Command) -> Result<Response<v1::ChangeResponse>, Status> {
        let key = command.key;
        let verdict = self.shared.proposer.propose(command).await.map_err(no_verdict)?;
        many::change(key, &verdict).map(Response::new)
    }
}

pub(super) fn invalid(error: &impl std::fmt::Display) -> Status {
    Status::invalid_argument(error.to_string())
}

pub(super) fn reason(who: &Identity, text: &str) -> Result<Reason, Status> {
    if text.trim().is_empty() {
        return Err(Status::invalid_argument("reason missing: it stays in the audit trail"));
    }
    Reason::parse(&format!("{who}: {text}")).map_err(|error| invalid(&error))
}

/// Reads one key, linearizably.
pub(super) async fn find_key(
    shared: &Shared,
    request: &v1::GetKeyRequest,
) -> Result<(KeyId, KeyRecord), Status> {
    shared.linearizable().await?;
    find_applied(shared, request)
}

/// Reads one key as this node has applied it. It may be outdated.
pub(super) fn find_applied(
    shared: &Shared,
    request: &v1::GetKeyRequest,
) -> Result<(KeyId, KeyRecord), Status> {
    use v1::get_key_request::Selector;
    let selector = request.selector.as_ref().ok_or_else(|| Status::invalid_argument("key name missing"))?;
    let found = match selector {
        Selector::KeyId(bytes) => {
            let key = key_id(bytes).map_err(|error| malformed(&error))?;
            shared.state.read(|applied| applied.state.key(key).map(|record| (key, record.clone())))
        }
        Selector::Name(name) => {
            let name = KeyName::parse(name).map_err(|error| invalid(&error))?;
            shared
                .state
                .read(|applied| applied.state.key_named(&name).map(|(key, record)| (key, record.clone())))
        }
    };
    found.ok_or_else(|| {
        let what = match selector {
            Selector::KeyId(bytes) => bytes.iter().map(|byte| format!("{byte:02x}")).collect(),
            Selector::Name(name) => name.clone(),
        };
        Status::not_found(format!("R1 KeyKnown: unknown key {what}; `interlock key list` shows all"))
    })
}

#[tonic::async_trait]
impl Operator for OperatorService {
    async fn add_key(
        &self,
        request: Request<v1::AddKeyRequest>,
    ) -> Result<Response<v1::ChangeResponse>, Status> {
        let who = caller(&request, CHANGE)?;
        self.propose(self.add_key_command(request.get_ref(), &who)?).await
    }

    async fn add_keys(
        &self,
        request: Request<v1::AddKeysRequest>,
    ) -> Result<Response<v1::ChangesResponse>, Status> {
        let who = caller(&request, CHANGE)?;
        let v1::AddKeysRequest { keys, shared } = request.into_inner();
        let mut commands = many::parse(&keys, |add| self.add_key_command(add, &who))?;
        if shared {
            commands.iter_mut().for_each(many::share);
        }
        many::propose(&self.shared, commands).await.map(Response::new)
    }

    async fn removed_versions(
        &self,
        request: Request<v1::RemovedVersionsRequest>,
    ) -> Result<Response<v1::RemovedVersionsResponse>, Status> {
        let who = caller(&request, READ)?;
        let add = |add: &v1::AddKeyRequest| add.parse(&who, self.shared.local.cluster);
        let commands = many::parse(&request.get_ref().keys, add)?;
        self.shared.linearizable().await?;
        let keys = self.shared.state.read(|applied| {
            let removed = |command: &Command| applied.state.book().removed_version(command.key);
            commands.iter().map(|command| v1::RemovedVersion { version: removed(command) }).collect()
        });
        Ok(Response::new(v1::RemovedVersionsResponse { keys }))
    }

    async fn import_claims(
        &self,
        request: Request<v1::ImportClaimsRequest>,
    ) -> Result<Response<v1::ChangesResponse>, Status> {
        let who = caller(&request, CHANGE)?;
        let import = |import: &v1::ImportClaimRequest| import.parse(&who, self.shared.local.cluster);
        let commands = many::parse(&request.get_ref().claims, import)?;
        many::propose(&self.shared, commands).await.map(Response::new)
    }

    async fn freeze_keys(
        &self,
        request: Request<v1::FreezeKeysRequest>,
    ) -> Result<Response<v1::ChangesResponse>, Status> {
        self.change_states(request, |expected_version, reason| Action::Freeze { expected_version, reason })
            .await
    }

    async fn unfreeze_keys(
        &self,
        request: Request<v1::FreezeKeysRequest>,
    ) -> Result<Response<v1::ChangesResponse>, Status> {
        self.change_states(request, |expected_version, reason| Action::Unfreeze { expected_version, reason })
            .await
    }

    async fn list_keys(
        &self,
        request: Request<v1::ListKeysRequest>,
    ) -> Result<Response<v1::ListKeysResponse>, Status> {
        caller(&request, READ)?;
        let after = request.get_ref().after_key_id.as_deref().map(key_id).transpose();
        let after = after.map_err(|error| malformed(&error))?;
        self.shared.linearizable().await?;
        let Page { mut keys, more } = self.shared.state.read(|applied| page(&applied.state, after));
        condition::add_troubles(&self.shared, &mut keys).await;
        let cluster_id = self.shared.local.cluster.0.to_vec();
        let automation = Some(self.shared.automation());
        Ok(Response::new(v1::ListKeysResponse { cluster_id, keys, more, automation }))
    }

    async fn show_key(
        &self,
        request: Request<v1::GetKeyRequest>,
    ) -> Result<Response<v1::GetKeyResponse>, Status> {
        caller(&request, READ)?;
        let (key, record) = find_key(&self.shared, request.get_ref()).await?;
        let cluster_id = self.shared.local.cluster.0.to_vec();
        let mut key = [key_to_wire(key, &record)];
        condition::add_troubles(&self.shared, &mut key).await;
        let ([key], automation) = (key, Some(self.shared.automation()));
        Ok(Response::new(v1::GetKeyResponse { cluster_id, key: Some(key), automation }))
    }

    async fn explain_key(
        &self,
        request: Request<v1::ExplainKeyRequest>,
    ) -> Result<Response<v1::ExplainKeyResponse>, Status> {
        caller(&request, READ)?;
        super::explain::explain(&self.shared, request.get_ref()).await.map(Response::new)
    }

    async fn freeze_key(
        &self,
        request: Request<v1::FreezeKeyRequest>,
    ) -> Result<Response<v1::ChangeResponse>, Status> {
        self.change_state(request, |expected_version, reason| Action::Freeze { expected_version, reason })
            .await
    }

    async fn unfreeze_key(
        &self,
        request: Request<v1::FreezeKeyRequest>,
    ) -> Result<Response<v1::ChangeResponse>, Status> {
        self.change_state(request, |expected_version, reason| Action::Unfreeze { expected_version, reason })
            .await
    }

    async fn failover(
        &self,
        request: Request<v1::FailoverRequest>,
    ) -> Result<Response<v1::FailoverResponse>, Status> {
        let who = caller(&request, CHANGE)?;
        super::failover::failover(&self.shared, &who, request.get_ref()).await.map(Response::new)
    }

    async fn node_status(
        &self,
        request: Request<v1::NodeStatusRequest>,
    ) -> Result<Response<v1::NodeStatusResponse>, Status> {
        caller(&request, READ)?;
        let shared = Arc::clone(&self.shared);
        let v1::NodeStatusRequest { with_health, brief } = *request.get_ref();
        let health = if with_health { Some(shared.health.look().await) } else { None };
        let leader = shared.present_leader().await;
        // The status names every key of every session, so this takes long.
        let status = interlock_host::blocking(move || super::status::status(&shared, leader, brief)).await;
        let status = status.map_err(|error| Status::internal(error.to_string()))?;
        let health = health.as_deref().map(super::status::health_to_wire);
        Ok(Response::new(v1::NodeStatusResponse { health, ..status }))
    }

    async fn audit_tail(
        &self,
        request: Request<v1::AuditTailRequest>,
    ) -> Result<Response<v1::AuditTailResponse>, Status> {
        caller(&request, READ)?;
        let request = request.get_ref();
        let key = audit_filter(request.count, request.key_id.as_deref())?;
        let records = super::audit::tail(&self.shared.audit, request.count, key).await?;
        Ok(Response::new(v1::AuditTailResponse { records }))
    }

    async fn audit_page(
        &self,
        request: Request<v1::AuditPageRequest>,
    ) -> Result<Response<v1::AuditPageResponse>, Status> {
        caller(&request, READ)?;
        let request = request.get_ref();
        let key = audit_filter(request.count, request.key_id.as_deref())?;
        let from = LogPosition { log_index: request.from_log_index, item: request.from_item };
        Ok(Response::new(super::audit::page(&self.shared.audit, from, request.count, key).await?))
    }

    async fn set_policy(
        &self,
        request: Request<v1::SetPolicyRequest>,
    ) -> Result<Response<v1::ChangeResponse>, Status> {
        let who = caller(&request, CHANGE)?;
        self.propose(self.set_policy_command(request.get_ref(), &who)?).await
    }

    async fn set_signers(
        &self,
        request: Request<v1::SetSignersRequest>,
    ) -> Result<Response<v1::ChangeResponse>, Status> {
        self.change(request).await
    }

    async fn import_claim(
        &self,
        request: Request<v1::ImportClaimRequest>,
    ) -> Result<Response<v1::ChangeResponse>, Status> {
        self.change(request).await
    }

    async fn lift_quarantine(
        &self,
        request: Request<v1::LiftQuarantineRequest>,
    ) -> Result<Response<v1::ChangeResponse>, Status> {
        self.change(request).await
    }

    async fn lift_quarantines(
        &self,
        request: Request<v1::LiftQuarantinesRequest>,
    ) -> Result<Response<v1::ChangesResponse>, Status> {
        let (who, cluster) = (caller(&request, CHANGE)?, self.shared.local.cluster);
        let commands = many::parse(&request.get_ref().keys, |key| key.parse(&who, cluster))?;
        many::propose(&self.shared, commands).await.map(Response::new)
    }

    async fn retire_key(
        &self,
        request: Request<v1::FreezeKeyRequest>,
    ) -> Result<Response<v1::ChangeResponse>, Status> {
        self.change_state(request, |expected_version, reason| Action::Retire { expected_version, reason })
            .await
    }

    async fn remove_key(
        &self,
        request: Request<v1::FreezeKeyRequest>,
    ) -> Result<Response<v1::ChangeResponse>, Status> {
        self.change_state(request, |expected_version, reason| Action::Remove { expected_version, reason })
            .await
    }

    async fn set_automation(
        &self,
        request: Request<v1::SetAutomationRequest>,
    ) -> Result<Response<v1::ChangeResponse>, Status> {
        self.change(request).await
    }

    async fn raise_rules(
        &self,
        request: Request<v1::RaiseRulesRequest>,
    ) -> Result<Response<v1::RaiseRulesResponse>, Status> {
        caller(&request, CHANGE)?;
        super::rules::raise(&self.shared).await.map(Response::new)
    }

    type SaveBackupStream = super::backup::BackupStream;

    async fn save_backup(
        &self,
        request: Request<v1::SaveBackupRequest>,
    ) -> Result<Response<Self::SaveBackupStream>, Status> {
        let who = caller(&request, CHANGE)?;
        super::backup::save(&self.shared, &who).await.map(Response::new)
    }

    type EventsStream = super::events::EventStream;

    async fn events(
        &self,
        request: Request<v1::EventsRequest>,
    ) -> Result<Response<Self::EventsStream>, Status> {
        caller(&request, READ)?;
        super::events::open(&self.shared, &self.event_streams, request.get_ref()).map(Response::new)
    }
}

fn audit_filter(count: u32, key: Option<&[u8]>) -> Result<Option<KeyId>, Status> {
    if count == 0 || count > AUDIT_RECORDS_MAX {
        return Err(Status::invalid_argument(format!("count: use 1 to {AUDIT_RECORDS_MAX}")));
    }
    key.map(key_id).transpose().map_err(|error| malformed(&error))
}
