//! Operators' queries to the audit trail. Each node answers from its own trail. Queries change nothing.

use crate::leader::Repeat;
use crate::operator::{OperatorClient, OperatorError, STATUS_TIMEOUT, read_failure, read_of, within};
use interlock_core::KeyId;
use interlock_proto::v1;
use interlock_proto::v1::operator_client::OperatorClient as Rpc;
use std::time::Duration;
use tonic::transport::Channel;
use tonic::{Response, Status};

/// Longest wait for a page. A node may have to search many records for a few matches.
const PAGE_TIMEOUT: Duration = Duration::from_secs(20);
/// The head of the event trail has up to 150 bytes for each Ethereum validator.
const HEAD_BYTES_MAX: usize = 64 * 1024 * 1024;

impl OperatorClient {
    /// The newest audit records of one node, oldest first. Without a node, the first one that answers.
    pub async fn audit_tail(
        &self,
        node_id: Option<u64>,
        count: u32,
        key: Option<KeyId>,
    ) -> Result<Vec<v1::AuditRecord>, OperatorError> {
        let request = v1::AuditTailRequest { count, key_id: key.map(|key| key.0.to_vec()) };
        let answered = self.first_answer(node_id, STATUS_TIMEOUT, |channel| async {
            Rpc::new(channel).audit_tail(request.clone()).await
        });
        answered.await.map(|(_, response)| response.records)
    }

    /// The newest audit records of one key from the leader, oldest first.
    pub async fn audit_of_key(&self, key: KeyId, count: u32) -> Result<Vec<v1::AuditRecord>, OperatorError> {
        let request = v1::AuditTailRequest { count, key_id: Some(key.0.to_vec()) };
        let call = |channel| async { Rpc::new(channel).audit_tail(request.clone()).await };
        let answer = self.leader.call(self.limits(STATUS_TIMEOUT, Repeat::Always), call).await;
        read_of(answer).map(|answer| answer.records)
    }

    /// Audit records from a position on. Also returns the node that answered, so that the next page comes from the same
    /// node.
    pub async fn audit_page(
        &self,
        node_id: Option<u64>,
        request: &v1::AuditPageRequest,
    ) -> Result<(u64, v1::AuditPageResponse), OperatorError> {
        self.first_answer(node_id, PAGE_TIMEOUT, |channel| async {
            Rpc::new(channel).audit_page(request.clone()).await
        })
        .await
    }

    /// The head or a page of the event trail of one node.
    pub async fn event_trail(
        &self,
        node_id: u64,
        page: Option<u64>,
    ) -> Result<v1::EventTrailResponse, OperatorError> {
        let answered = self.first_answer(Some(node_id), PAGE_TIMEOUT, |channel| async move {
            let mut rpc = Rpc::new(channel).max_decoding_message_size(HEAD_BYTES_MAX);
            rpc.event_trail(v1::EventTrailRequest { page }).await
        });
        answered.await.map(|(_, response)| response)
    }

    /// Makes an export an event.
    pub async fn note_export(&self, request: &v1::NoteExportRequest) -> Result<(), OperatorError> {
        let call = |channel| async { Rpc::new(channel).note_export(request.clone()).await };
        read_of(self.leader.call(self.limits(STATUS_TIMEOUT, Repeat::Always), call).await).map(drop)
    }

    pub(crate) async fn first_answer<T, Call: Future<Output = Result<Response<T>, Status>>>(
        &self,
        node_id: Option<u64>,
        timeout: Duration,
        ask: impl Fn(Channel) -> Call,
    ) -> Result<(u64, T), OperatorError> {
        let channels = self.leader.channels();
        channels.all_tried().await;
        let message =
            format!("node {} is not known: see `interlock cluster members`", node_id.unwrap_or_default());
        let mut failure = OperatorError::Invalid { message };
        for id in channels.node_ids().filter(|id| node_id.is_none_or(|wanted| wanted == *id)) {
            let Some(channel) = channels.channel(id) else { continue };
            if node_id.is_none() && !channels.is_usable(id) {
                failure = OperatorError::Unavailable { message: channels.members.borrow().refusal() };
                continue;
            }
            match within(timeout, ask(channel)).await {
                Ok(response) => return Ok((id, response)),
                Err(status) => failure = read_failure(id, &status),
            }
        }
        Err(failure)
    }
}
