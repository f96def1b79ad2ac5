//! Operators' requests about moving leases: failovers, leadership transfers, and the events of a node.
//!
//! A failover that names the lease epoch can be repeated after an unknown outcome: it is applied once, and a second
//! copy is refused because the epoch has changed. A failover without an epoch is not repeated.

use crate::leader::{CallLimits, Repeat};
use crate::operator::{
    OperatorClient, OperatorError, STATUS_TIMEOUT, answered, denied_of, latest_answer, no_outcome,
};
use interlock_core::{Epoch, Holder, Rule};
use interlock_proto::v1::membership_client::MembershipClient;
use interlock_proto::v1::operator_client::OperatorClient as Rpc;
use interlock_proto::v1::{self, failover_response};
use interlock_proto::{ConversionError, holder_from_wire};
use std::time::Duration;
use tokio::time::Instant;
use tonic::Streaming;

/// Longest wait for a node during a failover: a read, the drain of the holder, and a commit.
const FAILOVER_TIMEOUT: Duration = Duration::from_secs(10);
/// Longest wait for a failover, all attempts together.
const FAILOVER_PATIENCE: Duration = Duration::from_secs(15);
/// Longest wait for a node that transfers its leadership.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(6);

/// A lease that moved.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Moved {
    pub holder: Holder,
    pub epoch: Epoch,
    /// The previous holder; `None` if there was none, or it is no longer known.
    pub previous: Option<Holder>,
    pub drain: v1::DrainOutcome,
    /// How long the drain took, in ms; `None` without a drain.
    pub drain_ms: Option<u64>,
    /// Time after the drain until the new lease was applied, in ms; `None` if no lease was granted now.
    pub grant_ms: Option<u64>,
    /// Nothing had to move: the requested signer already held the lease, or an earlier attempt had moved it.
    pub already: bool,
}

/// The events of one node.
#[derive(Debug)]
pub struct Events {
    pub node_id: u64,
    stream: Streaming<v1::Event>,
}

impl Events {
    /// The next event; `None` when there are no more. If the node stops sending, the error is
    /// [`OperatorError::Unavailable`]. Then continue with another node, from the last event on.
    pub async fn next(&mut self) -> Result<Option<v1::Event>, OperatorError> {
        self.stream.message().await.map_err(|status| OperatorError::Unavailable {
            message: format!("guard node {}: {}", self.node_id, crate::channels::status_text(&status)),
        })
    }
}

impl OperatorClient {
    /// Moves a lease. If an attempt had an unknown outcome and the next one is refused because the lease has moved,
    /// the result is `Unknown`: the first attempt may have moved it.
    pub async fn failover(&self, request: v1::FailoverRequest) -> Result<Moved, OperatorError> {
        Ok(self.failover_with_warnings(request).await?.0)
    }

    /// Like [`Self::failover`]. Also returns what the operator should know about the new holder.
    pub async fn failover_with_warnings(
        &self,
        request: v1::FailoverRequest,
    ) -> Result<(Moved, Vec<String>), OperatorError> {
        let mut warnings = Vec::new();
        let moved = self.failover_within(request, Duration::ZERO, &mut warnings).await?;
        Ok((moved, warnings))
    }

    /// Like [`Self::failover`], but also waits `stop_limit` for the holder of an identity lease to stop. A refusal
    /// can have warnings too.
    #[doc(hidden)]
    pub async fn failover_within(
        &self,
        request: v1::FailoverRequest,
        stop_limit: Duration,
        warnings: &mut Vec<String>,
    ) -> Result<Moved, OperatorError> {
        let repeat = if request.expected_epoch.is_some() { Repeat::Always } else { Repeat::IfNotCommitted };
        let deadline = Instant::now() + self.patience.max(FAILOVER_PATIENCE) + stop_limit;
        let limits = CallLimits { deadline, attempt_timeout: FAILOVER_TIMEOUT + stop_limit, repeat };
        let call = |channel| async { Rpc::new(channel).failover(request.clone()).await };
        let (response, after_unknown) = answered(self.leader.call(limits, call).await)?;
        warnings.extend_from_slice(&response.warnings);
        match &response.outcome {
            Some(failover_response::Outcome::Lease(lease)) => moved(&response, lease)
                .map_err(|error| OperatorError::Unknown { message: format!("malformed answer: {error}") }),
            Some(failover_response::Outcome::NotRunOut(v1::NotRunOut { holder, left_ms })) => {
                let holder = holder.as_ref().map_or("its holder", |holder| holder.signer.as_str()).to_owned();
                Err(OperatorError::NotRunOut { holder, left_ms: *left_ms })
            }
            Some(failover_response::Outcome::Denied(v1::Denied { rule, message, .. }))
                if after_unknown && *rule == Rule::EpochExpected.number() =>
            {
                let message =
                    format!("one attempt had an unknown outcome, and the lease moved since: {message}");
                Err(OperatorError::Unknown { message })
            }
            Some(failover_response::Outcome::Denied(denied)) => Err(denied_of(denied.clone(), after_unknown)),
            None => Err(no_outcome()),
        }
    }

    /// Makes another voter the leader: `to`, or the most up-to-date one. Returns the new leader, and whether it already
    /// was the leader. No approval is lost, whichever node is the leader.
    pub async fn transfer_leader(&self, to: Option<u64>) -> Result<(u64, bool), OperatorError> {
        // During a transfer, the old leader does not answer for some time. The new leader answers that it already is
        // the leader.
        let repeat = if to.is_some() { Repeat::Always } else { Repeat::IfNotCommitted };
        let limits = CallLimits { attempt_timeout: TRANSFER_TIMEOUT, repeat, ..self.members_limits() };
        let request = v1::TransferLeaderRequest { to };
        let call = |channel| async move { MembershipClient::new(channel).transfer_leader(request).await };
        let response = latest_answer(self.leader.call(limits, call).await)?;
        Ok((response.leader, response.already))
    }

    /// The events of one node. Without a node, the first one that answers.
    pub async fn events(
        &self,
        node_id: Option<u64>,
        request: &v1::EventsRequest,
    ) -> Result<Events, OperatorError> {
        let answered = self.first_answer(node_id, STATUS_TIMEOUT, |channel| async {
            Rpc::new(channel).events(request.clone()).await
        });
        answered.await.map(|(node_id, stream)| Events { node_id, stream })
    }
}

fn moved(response: &v1::FailoverResponse, lease: &v1::Lease) -> Result<Moved, ConversionError> {
    let holder = lease.holder.as_ref().ok_or(ConversionError::Missing { field: "holder" })?;
    Ok(Moved {
        holder: holder_from_wire(holder)?,
        epoch: Epoch(lease.epoch),
        previous: response.previous.as_ref().map(holder_from_wire).transpose()?,
        drain: response.drain(),
        drain_ms: response.drain_ms,
        grant_ms: response.grant_ms,
        already: response.already,
    })
}
