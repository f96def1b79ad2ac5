//! Requests approvals for one or many payloads. Only this module handles unknown outcomes.
//!
//! Invariants: permitted, refused, certainly not committed and unknown are never mixed. If the outcome of an attempt is
//! unknown, the item stays unknown until a later attempt with the same payload gets a verdict. Outcomes belong to items
//! by their order. An answer with a different number of outcomes decides nothing.

use crate::channels::status_text;
use crate::guard::{GuardClient, UnknownCause};
use crate::leader::CallOutcome;
use interlock_core::{Approved, Epoch, Intent, KeyId, Refusal};
use interlock_permit::{ExpectedApproval, Permit};
use interlock_proto::v1::approve_response;
use interlock_proto::v1::guard_client::GuardClient as Rpc;
use interlock_proto::v1::item_outcome::Outcome;
use interlock_proto::{
    APPROVE_BATCH_MAX, RequestId, approved_alike_from_wire, approved_from_wire, intent_to_wire, v1,
};
use std::time::Duration;
use tokio::time::Instant;
use tonic::transport::Channel;
use tonic::{Response, Status};
use tracing::Instrument as _;

/// Pause before undecided items are requested again, for example after the leader lost its leadership during the call.
const RETRY_PAUSE: Duration = Duration::from_millis(50);

/// One payload to approve.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BatchItem {
    pub key: KeyId,
    /// The epoch of the caller's lease; [`Epoch::NONE`] for a shared key.
    pub epoch: Epoch,
    /// What to sign.
    pub intent: Intent,
}

#[derive(Debug)]
pub enum ApproveOutcome {
    /// Approved: sign.
    Permitted(Permit),
    Denied {
        refusal: Refusal,
        /// An earlier attempt with this payload may have been approved, so its approval may be in the log.
        after_unknown: bool,
    },
    /// Certainly not committed.
    Unavailable { message: String },
    /// The payload may be approved. Never sign it. Ask again only with the same payload.
    Unknown(UnknownCause),
}

impl ApproveOutcome {
    /// Logs the outcome in the span of the request.
    fn log(&self) {
        match self {
            Self::Permitted(permit) => tracing::debug!(position = %permit.position(), "approved"),
            Self::Denied { refusal, after_unknown } => tracing::debug!(%refusal, after_unknown, "denied"),
            Self::Unavailable { message } => tracing::debug!(message, "not committed"),
            Self::Unknown(cause) => tracing::debug!(%cause, "outcome unknown"),
        }
    }
}

/// An item without a verdict.
struct OpenItem<'a> {
    index: usize,
    item: &'a BatchItem,
    /// An earlier attempt may have been committed.
    after_unknown: bool,
}

impl OpenItem<'_> {
    /// The final outcome, if the item is not requested again.
    fn end(&self, outcome: ApproveOutcome) -> ApproveOutcome {
        match outcome {
            ApproveOutcome::Unavailable { message } if self.after_unknown => unknown(message),
            ApproveOutcome::Denied { refusal, after_unknown } => {
                ApproveOutcome::Denied { refusal, after_unknown: after_unknown || self.after_unknown }
            }
            other => other,
        }
    }
}

/// The answer's outcome for each item.
type ItemOutcomes = Vec<Option<Outcome>>;

impl GuardClient {
    /// Requests an approval for one payload. Repeats the same request until it gets a verdict or the deadline passes.
    /// `epoch` is the epoch of this process's lease, or [`Epoch::NONE`] for a shared key. A single request is sent
    /// immediately. Simultaneous requests share a call (see module `together`). Both sides log the request with the
    /// same ID, which each side calculates from the request.
    pub async fn approve(
        &self,
        key: KeyId,
        epoch: Epoch,
        intent: &Intent,
        deadline: Instant,
    ) -> ApproveOutcome {
        let id = || RequestId::of_approval(key, self.incarnation, &intent_to_wire(intent));
        let span = tracing::debug_span!("approve", request_id = %id(), %key);
        let item = BatchItem { key, epoch, intent: intent.clone() };
        let outcome = self.approve_together(item, deadline).instrument(span.clone()).await;
        span.in_scope(|| outcome.log());
        outcome
    }

    /// Requests approvals for many payloads, until all have a verdict or the deadline passes. Returns one outcome per
    /// item, in order. More than [`APPROVE_BATCH_MAX`] items are refused without a call. For shared keys, place items
    /// with the same payload next to each other: the payload is then sent and logged only once.
    pub async fn approve_batch(&self, items: &[BatchItem], deadline: Instant) -> Vec<ApproveOutcome> {
        let mut outcomes: Vec<Option<ApproveOutcome>> = items.iter().map(|_| None).collect();
        self.decide(items, deadline, |index, outcome| outcomes[index] = Some(outcome)).await;
        let none = || ApproveOutcome::Unknown(UnknownCause::Empty);
        outcomes.into_iter().map(|outcome| outcome.unwrap_or_else(none)).collect()
    }

    /// Like [`Self::approve_batch`], but reports each outcome as soon as it is known, with the index of its item. So no
    /// item waits for the verdict of another. Undecided items are requested again with the same payload.
    pub(crate) async fn decide(
        &self,
        items: &[BatchItem],
        deadline: Instant,
        report: impl FnMut(usize, ApproveOutcome) + Send,
    ) {
        let began = Instant::now();
        match self.near_follower() {
            Some(follower) => self.ask_both(follower, items, deadline, report).await,
            None => self.ask_leader(items, deadline, || true, report).await,
        }
        self.measure_if_slow(began.elapsed());
    }

    /// Like [`Self::decide`], without a follower. It starts no further attempt once `is_awaited` is false.
    pub(crate) async fn ask_leader(
        &self,
        items: &[BatchItem],
        deadline: Instant,
        is_awaited: impl Fn() -> bool + Sync,
        mut report: impl FnMut(usize, ApproveOutcome) + Send,
    ) {
        let open = |(index, item)| OpenItem { index, item, after_unknown: false };
        let mut open: Vec<OpenItem<'_>> = items.iter().enumerate().map(open).collect();
        if items.len() > APPROVE_BATCH_MAX {
            let message = format!("{} items in one call: give 1 to {APPROVE_BATCH_MAX}", items.len());
            let outcome = || ApproveOutcome::Unavailable { message: message.clone() };
            return open.iter().for_each(|asked| report(asked.index, outcome()));
        }
        while !open.is_empty() {
            let request = self.request(open.iter().map(|asked| asked.item));
            let call = |channel| async {
                match is_awaited() {
                    true => ask(channel, request.clone()).await,
                    false => Err(Status::failed_precondition("the caller no longer waits")),
                }
            };
            let (answered, after_unknown) = match self.leader.call(self.limits(deadline), call).await {
                CallOutcome::Answered { answer, after_unknown } if answer.len() == open.len() => {
                    (answer, after_unknown)
                }
                other => {
                    return open.iter().for_each(|asked| report(asked.index, asked.end(undecided(&other))));
                }
            };
            // An attempt that the deadline interrupts has an unknown outcome. So start none that is too late.
            let may_retry = Instant::now() + RETRY_PAUSE < deadline - self.attempt_timeout / 2;
            let (mut left, mut whole) = (Vec::new(), None);
            for (mut asked, answered) in open.into_iter().zip(answered) {
                asked.after_unknown |= after_unknown;
                match self.outcome(asked.item, answered, &mut whole) {
                    ApproveOutcome::Unavailable { .. } if may_retry => left.push(asked),
                    ApproveOutcome::Unknown(UnknownCause::NoVerdict(_)) if may_retry => {
                        left.push(OpenItem { after_unknown: true, ..asked });
                    }
                    outcome => report(asked.index, asked.end(outcome)),
                }
            }
            open = left;
            if !open.is_empty() {
                tracing::debug!(items = open.len(), "no decision yet; asking again");
                tokio::time::sleep(RETRY_PAUSE).await;
            }
        }
    }

    /// Creates the request. Consecutive shared keys with the same intent share one item.
    pub(crate) fn request<'a>(&self, open: impl Iterator<Item = &'a BatchItem>) -> v1::ApproveBatchRequest {
        let mut items: Vec<v1::ApproveItem> = Vec::new();
        let mut before: Option<&BatchItem> = None;
        for item in open {
            let is_alike = |before: &&BatchItem| {
                (before.epoch, item.epoch) == (Epoch::NONE, Epoch::NONE) && before.intent == item.intent
            };
            match (before.filter(is_alike), items.last_mut()) {
                (Some(_), Some(same)) => same.further_key_ids.push(item.key.0.to_vec()),
                _ => items.push(v1::ApproveItem {
                    key_id: item.key.0.to_vec(),
                    epoch: item.epoch.0,
                    intent: Some(intent_to_wire(&item.intent)),
                    further_key_ids: Vec::new(),
                }),
            }
            before = Some(item);
        }
        let (cluster_id, incarnation) = (self.cluster.0.to_vec(), self.incarnation.0.to_vec());
        v1::ApproveBatchRequest { cluster_id, incarnation, items }
    }

    /// The outcome of one item. `whole` is the newest complete approval before it, to which a shortened approval
    /// refers. An approval gives a permit only if it can be read and matches the request.
    pub(crate) fn outcome(
        &self,
        item: &BatchItem,
        answered: Option<Outcome>,
        whole: &mut Option<Approved>,
    ) -> ApproveOutcome {
        let approved = match answered {
            Some(Outcome::Approved(approved)) => approved_from_wire(&approved),
            Some(Outcome::ApprovedAlike(alike)) => approved_alike_from_wire(&alike, whole.as_ref()),
            Some(Outcome::Denied(denied)) => {
                return ApproveOutcome::Denied { refusal: denied.into(), after_unknown: false };
            }
            Some(Outcome::NotCommitted(message)) => return ApproveOutcome::Unavailable { message },
            Some(Outcome::Unknown(message)) => return unknown(message),
            None => return ApproveOutcome::Unknown(UnknownCause::Empty),
        };
        let approved = match approved {
            Ok(approved) => whole.insert(approved).clone(),
            Err(error) => return ApproveOutcome::Unknown(UnknownCause::Malformed(error)),
        };
        self.record_approval(approved.at.log_index);
        match ExpectedApproval::new(self.cluster, item.key, item.epoch, &item.intent).permit(approved) {
            Ok(permit) => ApproveOutcome::Permitted(permit),
            Err(mismatch) => {
                tracing::error!(%mismatch, "the approval does not match the request; not signed");
                ApproveOutcome::Unknown(UnknownCause::Echo(mismatch))
            }
        }
    }
}

/// One attempt. A single payload uses its own gRPC method. If its outcome is unknown, the other nodes are asked
/// immediately.
async fn ask(
    channel: Channel,
    mut request: v1::ApproveBatchRequest,
) -> Result<Response<ItemOutcomes>, Status> {
    let mut rpc = Rpc::new(channel);
    let is_alone = matches!(&*request.items, [item] if item.further_key_ids.is_empty());
    let Some(item) = request.items.pop_if(|_| is_alone) else {
        let answer = rpc.approve_batch(request).await?;
        return Ok(answer.map(|answer| answer.outcomes.into_iter().map(|item| item.outcome).collect()));
    };
    let v1::ApproveBatchRequest { cluster_id, incarnation, .. } = request;
    let v1::ApproveItem { key_id, epoch, intent, .. } = item;
    let alone = v1::ApproveRequest { cluster_id, key_id, incarnation, epoch, intent };
    let answer = rpc.approve(alone).await?;
    let to_item_outcome = |outcome| match outcome {
        approve_response::Outcome::Approved(approved) => Outcome::Approved(approved),
        approve_response::Outcome::Denied(denied) => Outcome::Denied(denied),
    };
    Ok(answer.map(|answer| vec![answer.outcome.map(to_item_outcome)]))
}

pub(crate) fn unknown(message: String) -> ApproveOutcome {
    ApproveOutcome::Unknown(UnknownCause::NoVerdict(message))
}

/// The outcome of each item after a call without an answer.
fn undecided(call: &CallOutcome<ItemOutcomes>) -> ApproveOutcome {
    match call {
        CallOutcome::NotCommitted { message } => ApproveOutcome::Unavailable { message: message.clone() },
        CallOutcome::Rejected { status, .. } => {
            ApproveOutcome::Unknown(UnknownCause::Rejected(status_text(status)))
        }
        CallOutcome::Unknown { message } => unknown(message.clone()),
        CallOutcome::Answered { answer, .. } => {
            unknown(format!("the answer has {} outcomes, but needs one for each item", answer.len()))
        }
    }
}
