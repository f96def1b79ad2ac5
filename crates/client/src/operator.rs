//! Typed requests of operators to the guard cluster.
//!
//! Reads are repeated until the deadline. After an unknown outcome, a change is repeated only if that is harmless: it
//! names the record version that the operator saw, or a second copy has no effect.

use crate::channels::{Channels, is_other_port, status_text};
use crate::leader::{CallLimits, CallOutcome, LeaderClient, Repeat};
use interlock_core::{Epoch, KeyId};
use interlock_proto::MembersRefusal;
use interlock_proto::v1::membership_client::MembershipClient;
use interlock_proto::v1::operator_client::OperatorClient as Rpc;
use interlock_proto::v1::{self, change_response};
use std::time::Duration;
use tokio::time::Instant;
use tonic::{Code, Status};

/// Longest wait for one node.
pub(crate) const ATTEMPT_TIMEOUT: Duration = Duration::from_millis(1_500);
/// Longest wait for one node during a step of a membership change, which needs a commit. An unreachable node also
/// delays the call by this time, so it must not be long.
const MEMBERS_ATTEMPT_TIMEOUT: Duration = Duration::from_millis(2_500);
/// How long to look for a leader. Memberships often change after nodes died, during elections.
const MEMBERS_PATIENCE: Duration = Duration::from_secs(15);
/// Largest status of a node. It lists all signers with all their keys: enough for 300,000 keys.
const STATUS_BYTES_MAX: usize = 64 * 1024 * 1024;
pub(crate) const STATUS_TIMEOUT: Duration = Duration::from_millis(2_000);

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum OperatorError {
    /// Nothing was changed.
    #[error("guard cluster unavailable, nothing changed: {message}")]
    Unavailable { message: String },
    /// The change may have happened.
    #[error("unknown outcome, the change may have happened: {message}")]
    Unknown { message: String },
    /// The rule book refused.
    #[error("refused by {message}{}", after_unknown_note(*after_unknown))]
    Denied {
        rule: u32,
        /// One line that starts with the name of the rule.
        message: String,
        /// An earlier attempt of the same command may have been applied.
        after_unknown: bool,
    },
    /// The holder of an identity lease may be running, and no operator attested that it is fenced.
    #[error(
        "{holder} holds the identity lease and may still run. The lease expires in {left_ms} ms if {holder} does not renew it. Before that, only \
            a release by {holder} or --fenced can move it; --force cannot"
    )]
    NotRunOut { holder: String, left_ms: u64 },
    /// The role of the certificate does not allow this.
    #[error("not permitted: {message}")]
    NotAuthorised { message: String },
    #[error("{message}")]
    MembersRefused { refusal: MembersRefusal, message: String },
    #[error("{message}")]
    Invalid { message: String },
}

fn after_unknown_note(after_unknown: bool) -> &'static str {
    if after_unknown { " (an earlier attempt may have been applied: check before you retry)" } else { "" }
}

/// A successful change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Change {
    pub key: KeyId,
    /// The change was already in force.
    pub already: bool,
    /// Lease epoch in force.
    pub epoch: Epoch,
    /// Record version in force.
    pub version: u64,
}

/// The status of one node, or the reason why there is none.
#[derive(Debug)]
pub struct NodeReport {
    pub node_id: u64,
    pub address: String,
    pub status: Result<v1::NodeStatusResponse, OperatorError>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum KeySelector {
    Name(String),
    Id(KeyId),
}

impl KeySelector {
    pub(crate) fn to_wire(&self) -> v1::GetKeyRequest {
        let selector = match self {
            Self::Name(name) => v1::get_key_request::Selector::Name(name.clone()),
            Self::Id(key) => v1::get_key_request::Selector::KeyId(key.0.to_vec()),
        };
        v1::GetKeyRequest { selector: Some(selector) }
    }
}

#[derive(Debug, Clone)]
pub struct OperatorClient {
    pub(crate) leader: LeaderClient,
    pub(crate) patience: Duration,
}

impl OperatorClient {
    /// Creates a client that retries each call for up to `patience`. It learns the members from the cluster.
    pub fn new(channels: Channels, patience: Duration) -> Self {
        Self { leader: LeaderClient::new(channels.following(None, None)), patience }
    }

    /// Whether the certificate is limited to keys. Then each answer leaves out the other keys.
    pub fn is_limited(&self) -> bool {
        self.leader.channels().tls.as_ref().is_some_and(|tls| tls.identity().is_limited())
    }

    /// Fails if the certificate may not add this key with these signers. It changes nothing.
    pub async fn check_add_key(&self, request: v1::AddKeyRequest) -> Result<(), OperatorError> {
        self.note_removals(&mut [request]).await
    }

    /// Adds a key. Repeating it is harmless.
    pub async fn add_key(&self, mut request: v1::AddKeyRequest) -> Result<Change, OperatorError> {
        self.note_removals(std::slice::from_mut(&mut request)).await?;
        self.change(request, |mut rpc, request| async move { rpc.add_key(request).await }).await
    }

    /// All keys in the order of their IDs. They are read in pages, and each page is linearizable.
    pub async fn list_keys(&self) -> Result<v1::ListKeysResponse, OperatorError> {
        self.read_keys(|| true).await
    }

    /// Like [`Self::list_keys`], but asks for no further page after this time. Then `more` is true in the answer.
    pub async fn list_keys_within(&self, time: Duration) -> Result<v1::ListKeysResponse, OperatorError> {
        let began = Instant::now();
        self.read_keys(|| began.elapsed() < time).await
    }

    async fn read_keys(&self, read_more: impl Fn() -> bool) -> Result<v1::ListKeysResponse, OperatorError> {
        let mut all = self.keys_after(None).await?;
        while all.more && read_more() {
            let page = self.keys_after(all.keys.last()).await?;
            all.more = page.more && !page.keys.is_empty();
            all.keys.extend(page.keys);
        }
        Ok(all)
    }

    async fn keys_after(&self, last: Option<&v1::Key>) -> Result<v1::ListKeysResponse, OperatorError> {
        let request = v1::ListKeysRequest { after_key_id: last.map(|key| key.key_id.clone()) };
        let call = |channel| async { Rpc::new(channel).list_keys(request.clone()).await };
        read_of(self.leader.call(self.limits(ATTEMPT_TIMEOUT, Repeat::Always), call).await)
    }

    /// One key, read linearizably.
    pub async fn show_key(&self, key: &KeySelector) -> Result<v1::GetKeyResponse, OperatorError> {
        let limits = self.limits(ATTEMPT_TIMEOUT, Repeat::Always);
        let request = key.to_wire();
        let call = |channel| async { Rpc::new(channel).show_key(request.clone()).await };
        read_of(self.leader.call(limits, call).await)
    }

    /// Explains whether a key would get an approval now, read linearizably. Changes nothing.
    pub async fn explain_key(
        &self,
        request: &v1::ExplainKeyRequest,
    ) -> Result<v1::ExplainKeyResponse, OperatorError> {
        let limits = self.limits(ATTEMPT_TIMEOUT, Repeat::Always);
        let call = |channel| async { Rpc::new(channel).explain_key(request.clone()).await };
        read_of(self.leader.call(limits, call).await)
    }

    /// Freezes a key. Repeating it is harmless, because it names the record version that the operator saw.
    pub async fn freeze(&self, key: KeyId, version: u64, reason: &str) -> Result<Change, OperatorError> {
        let request = state_request(key, version, reason);
        self.change(request, |mut rpc, request| async move { rpc.freeze_key(request).await }).await
    }

    /// Lets a frozen key sign again. Repeating it is harmless, as for [`Self::freeze`].
    pub async fn unfreeze(&self, key: KeyId, version: u64, reason: &str) -> Result<Change, OperatorError> {
        let request = state_request(key, version, reason);
        self.change(request, |mut rpc, request| async move { rpc.unfreeze_key(request).await }).await
    }

    /// The members, read linearizably.
    pub async fn members(&self) -> Result<v1::MembersResponse, OperatorError> {
        let limits = self.members_limits();
        let request = v1::MembersRequest { local: false };
        let call = |channel| async move { MembershipClient::new(channel).members(request).await };
        read_of(self.leader.call(limits, call).await)
    }

    /// One step towards the requested membership. The request names the complete target, so repeating it is harmless.
    pub async fn change_members(
        &self,
        goal: &v1::change_members_request::Goal,
    ) -> Result<v1::ChangeMembersResponse, OperatorError> {
        let limits = self.members_limits();
        let request = v1::ChangeMembersRequest { goal: Some(goal.clone()) };
        let call = |channel| async { MembershipClient::new(channel).change_members(request.clone()).await };
        latest_answer(self.leader.call(limits, call).await)
    }

    /// The status of each known node. All nodes are asked at the same time. The next call goes to the leader.
    pub async fn node_status(&self) -> Vec<NodeReport> {
        self.node_status_with(v1::NodeStatusRequest::default()).await
    }

    /// Like [`Self::node_status`], with the options of the request.
    pub async fn node_status_with(&self, request: v1::NodeStatusRequest) -> Vec<NodeReport> {
        let channels = self.leader.channels();
        channels.all_tried().await;
        let reports = channels.node_ids().filter_map(|node_id| {
            let mut rpc = Rpc::new(channels.channel(node_id)?).max_decoding_message_size(STATUS_BYTES_MAX);
            let address = channels.address(node_id)?;
            Some(async move {
                let status = within(STATUS_TIMEOUT, rpc.node_status(request)).await;
                let status = status.and_then(|answer| {
                    // Alone, a replaced cluster would look healthy.
                    let members = channels.members.borrow();
                    let is_alone =
                        members.is_replaced(&answer.cluster_id) && members.answering_node().is_none();
                    if is_alone { Err(Status::unavailable(members.refusal())) } else { Ok(answer) }
                });
                NodeReport {
                    node_id,
                    address,
                    status: status.map_err(|status| read_failure(node_id, &status)),
                }
            })
        });
        let reports = futures::future::join_all(reports).await;
        let answers = reports.iter().filter_map(|report| report.status.as_ref().ok());
        if let Some(leader) = answers.max_by_key(|answer| answer.term).and_then(|newest| newest.leader) {
            self.leader.remember(leader);
        }
        reports
    }

    /// Waits for the first connections. Each call does this too, and then begins at a node that has answered.
    pub async fn seek_leader(&self) {
        self.leader.channels().ready().await;
    }

    pub(crate) fn members_limits(&self) -> CallLimits {
        let deadline = Instant::now() + self.patience.max(MEMBERS_PATIENCE);
        CallLimits { deadline, attempt_timeout: MEMBERS_ATTEMPT_TIMEOUT, repeat: Repeat::Always }
    }

    pub(crate) fn limits(&self, attempt_timeout: Duration, repeat: Repeat) -> CallLimits {
        CallLimits { deadline: Instant::now() + self.patience, attempt_timeout, repeat }
    }
}

pub(crate) fn state_request(key: KeyId, expected_version: u64, reason: &str) -> v1::FreezeKeyRequest {
    v1::FreezeKeyRequest { key_id: key.0.to_vec(), expected_version, reason: reason.to_owned() }
}

pub(crate) async fn within<T>(
    timeout: Duration,
    call: impl Future<Output = Result<tonic::Response<T>, Status>>,
) -> Result<T, Status> {
    match tokio::time::timeout(timeout, call).await {
        Ok(result) => result.map(tonic::Response::into_inner),
        Err(_) => Err(Status::deadline_exceeded("timeout")),
    }
}

/// The error of a failed read. A read never changes anything, so its outcome is certain.
pub(crate) fn read_failure(node_id: u64, status: &Status) -> OperatorError {
    rejection_of(status).unwrap_or_else(|| OperatorError::Unavailable {
        message: format!("guard node {node_id}: {}", status_text(status)),
    })
}

fn rejection_of(status: &Status) -> Option<OperatorError> {
    if is_other_port(status) {
        return None;
    }
    let message = status_text(status);
    if let Some(refusal) = MembersRefusal::of(status) {
        return Some(OperatorError::MembersRefused { refusal, message });
    }
    match status.code() {
        Code::PermissionDenied | Code::Unauthenticated => Some(OperatorError::NotAuthorised { message }),
        Code::InvalidArgument
        | Code::NotFound
        | Code::AlreadyExists
        | Code::FailedPrecondition
        | Code::OutOfRange
        | Code::Unimplemented => Some(OperatorError::Invalid { message }),
        _ => None,
    }
}

/// Returns the answer, and whether an earlier attempt may also have been committed.
pub(crate) fn answered<T>(outcome: CallOutcome<T>) -> Result<(T, bool), OperatorError> {
    match outcome {
        CallOutcome::Answered { answer, after_unknown } => Ok((answer, after_unknown)),
        CallOutcome::NotCommitted { message } => Err(OperatorError::Unavailable { message }),
        CallOutcome::Unknown { message } => Err(OperatorError::Unknown { message }),
        CallOutcome::Rejected { status, after_unknown } => {
            let certain = rejection_of(&status).filter(|_| !after_unknown);
            Err(certain.unwrap_or_else(|| OperatorError::Unknown { message: status_text(&status) }))
        }
    }
}

/// Returns the answer to a read. A read changes nothing, so an unknown outcome becomes `Unavailable`.
pub(crate) fn read_of<T>(outcome: CallOutcome<T>) -> Result<T, OperatorError> {
    match outcome {
        CallOutcome::Unknown { message } => Err(OperatorError::Unavailable { message }),
        other => latest_answer(other),
    }
}

/// Returns the answer, and ignores earlier attempts: a refusal of this call is about the current state.
pub(crate) fn latest_answer<T>(mut outcome: CallOutcome<T>) -> Result<T, OperatorError> {
    if let CallOutcome::Rejected { after_unknown, .. } = &mut outcome {
        *after_unknown = false;
    }
    answered(outcome).map(|(answer, _)| answer)
}

pub(crate) fn change_of(outcome: CallOutcome<v1::ChangeResponse>) -> Result<Change, OperatorError> {
    let (response, after_unknown) = answered(outcome)?;
    match response.outcome {
        Some(change_response::Outcome::Done(done)) => {
            let key = interlock_proto::key_id(&response.key_id)
                .map_err(|error| OperatorError::Unknown { message: format!("malformed answer: {error}") })?;
            Ok(Change { key, already: done.already, epoch: Epoch(done.epoch), version: done.version })
        }
        Some(change_response::Outcome::Denied(denied)) => Err(denied_of(denied, after_unknown)),
        None => Err(no_outcome()),
    }
}

pub(crate) fn denied_of(denied: v1::Denied, after_unknown: bool) -> OperatorError {
    OperatorError::Denied { rule: denied.rule, message: denied.message, after_unknown }
}

pub(crate) fn no_outcome() -> OperatorError {
    OperatorError::Unknown { message: "the answer has no outcome".to_owned() }
}
