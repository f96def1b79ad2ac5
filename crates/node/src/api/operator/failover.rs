//! Failover by an operator. First the holder finishes its height. Then one committed entry takes the lease and grants
//! it again.
//!
//! The failover is safe when it is applied, whatever the holder does. The drain only avoids a missed height, and its
//! time is limited.
//!
//! An identity lease is different: its holder must stop and return the lease, or the lease must expire, or an operator
//! must confirm a fence. The proposer enforces this. So `force` cannot skip that drain.

use crate::api::Shared;
use crate::api::answer::{no_verdict, unexpected_verdict};
use crate::api::operator::{automation, candidates, keys};
use crate::api::request::{find_applied, find_key};
use crate::placement::Drained;
use interlock_core::{
    Action, Command, Denial, Epoch, Holder, KeyId, KeyRecord, KeyState, MoveCause, Verdict,
};
use interlock_proto::v1::DrainOutcome;
use interlock_proto::v1::failover_response::Outcome;
use interlock_proto::{Identity, denied_to_wire, holder_to_wire, lease_to_wire, millis, v1};
use std::sync::Arc;
use std::time::Instant;
use tonic::Status;

/// Continues if the caller stops waiting. By then the holder of an identity lease may have stopped its validator, and
/// the lease must still go where the operator wanted it.
pub(super) async fn failover_to_the_end(
    shared: Arc<Shared>,
    who: Identity,
    request: v1::FailoverRequest,
) -> Result<v1::FailoverResponse, Status> {
    let task = tokio::spawn(async move {
        let mut stopping = shared.stopping.clone();
        tokio::select! {
            answer = failover(&shared, &who, &request) => Some(answer),
            _ = stopping.wait_for(|stopping| *stopping) => None,
        }
    });
    task.await.ok().flatten().unwrap_or_else(|| Err(Status::unknown("the node is shutting down")))
}

pub(super) async fn failover(
    shared: &Shared,
    who: &Identity,
    request: &v1::FailoverRequest,
) -> Result<v1::FailoverResponse, Status> {
    let reason = keys::protective_reason(who, &request.reason)?;
    let selector = v1::get_key_request::Selector::Name(request.name.clone());
    let lookup = v1::GetKeyRequest { selector: Some(selector) };
    let (key, record) = match find_if_expected(shared, request, &lookup) {
        Some(found) => found,
        None => find_key(shared, &lookup).await?,
    };
    if let Some(outcome) = decided_already(request, &record) {
        let already = matches!(outcome, Outcome::Lease(_));
        return Ok(v1::FailoverResponse { already, ..answer(outcome, None, None) });
    }
    if let Some(holder) = candidates::holds_already(shared, request, key, &record) {
        let lease = Outcome::Lease(lease_to_wire(Some(&holder), record.epoch));
        let warnings = coming_return(&record, &holder).into_iter().collect();
        return Ok(v1::FailoverResponse { already: true, warnings, ..answer(lease, None, None) });
    }
    let grounds = automation::attested(who, request, &record)?;
    let needs_stop = shared.proposer.identity().may_run(key, &record, grounds.as_ref()).is_some();
    let to = candidates::choose(shared, request, key, &record, needs_stop)?;
    let warning = candidates::warning(shared, key, &record, &to);
    // A fenced holder cannot finish its height, so there is no drain.
    let is_drained = needs_stop || (!request.force && grounds.is_none());
    let prepared = if is_drained {
        let limit = shared.executor.view(|view| view.facts(key, &record).drain_limit());
        let confirm = |_| candidates::check_still_there(shared, key, &record, &to);
        Some(shared.executor.prepare_grant((key, &record), &who.to_string(), &to, limit, confirm).await?)
    } else {
        None
    };
    let waited = prepared.as_ref().and_then(|(_, drained)| *drained);
    if needs_stop && let Some(refusal) = refuse_if_not_stopped(shared, key, &record, waited) {
        return Ok(refusal);
    }
    let granting = Instant::now();
    let cause = Some(MoveCause::from_text(&reason));
    let action = Action::Handover { expected_epoch: record.epoch, to: to.clone(), reason, grounds, cause };
    let command = Command { cluster: shared.local.cluster, key, action };
    let verdict = shared.proposer.propose(command).await.map_err(no_verdict)?;
    let previous = record.holder.as_ref();
    Ok(match &verdict {
        Verdict::Granted(grant) => {
            let lease = Outcome::Lease(lease_to_wire(Some(&grant.holder), grant.epoch));
            let grant_ms = Some(millis(granting.elapsed()));
            let warnings = warning.into_iter().chain(suspension(shared, key)).collect();
            v1::FailoverResponse { grant_ms, warnings, ..answer(lease, previous, waited) }
        }
        Verdict::AlreadyDone { epoch, .. } => {
            let lease = Outcome::Lease(lease_to_wire(Some(&to), *epoch));
            v1::FailoverResponse { already: true, ..answer(lease, previous, waited) }
        }
        Verdict::Denied(denial) => answer(Outcome::Denied(denied_to_wire(denial)), previous, waited),
        _ => return Err(unexpected_verdict(&verdict)),
    })
}

/// Refuses while the holder of an identity lease may still run, and says why it has not stopped.
fn refuse_if_not_stopped(
    shared: &Shared,
    key: KeyId,
    record: &KeyRecord,
    waited: Drained,
) -> Option<v1::FailoverResponse> {
    let holder = record.holder.as_ref()?;
    let cause = match waited {
        Some((DrainOutcome::GaveBack, _)) => return None,
        Some((DrainOutcome::TimedOut, time)) => Some(format!(
            "{} did not confirm its stop within {} ms, and may still stop: see the log of its agent",
            holder.signer,
            millis(time)
        )),
        _ => candidates::why_not_stoppable(shared, key, record),
    };
    let refused = automation::refuse_if_unexpired(shared, key, record)?;
    Some(v1::FailoverResponse {
        warnings: cause.into_iter().collect(),
        ..answer(refused, Some(holder), waited)
    })
}

/// Returns the key as this leader has applied it, if that is what the operator expects. This saves a round trip to a
/// majority. It is safe, because the failover contains the lease epoch and is refused if that has changed.
fn find_if_expected(
    shared: &Shared,
    request: &v1::FailoverRequest,
    lookup: &v1::GetKeyRequest,
) -> Option<(KeyId, KeyRecord)> {
    let (key, record) = find_applied(shared, lookup).ok().filter(|_| shared.raft.is_leader())?;
    let is_expected = request.expected_epoch == Some(record.epoch.0) && record.state == KeyState::Active;
    // If the requested signer is already the holder, the answer comes from the record. Then the record must be up to
    // date.
    let names_holder =
        record.holder.as_ref().is_some_and(|by| Some(by.signer.as_str()) == request.to.as_deref());
    (is_expected && !names_holder).then_some((key, record))
}

/// Returns an answer that the record already determines, by the same rules as the failover. So no holder is drained for
/// nothing.
fn decided_already(request: &v1::FailoverRequest, record: &KeyRecord) -> Option<Outcome> {
    let denied = |denial| Some(Outcome::Denied(denied_to_wire(&denial)));
    if !matches!(record.state, KeyState::Active) {
        return denied(Denial::NotActive { state: record.state.clone() });
    }
    if record.policy.shared {
        return denied(Denial::Shared);
    }
    let expected = Epoch(request.expected_epoch?);
    if expected == record.epoch {
        return None;
    }
    match (&record.holder, &request.to) {
        (Some(holder), Some(to)) if expected.next() == Some(record.epoch) && holder.signer.as_str() == to => {
            Some(Outcome::Lease(lease_to_wire(Some(holder), record.epoch)))
        }
        _ => denied(Denial::EpochMoved { current: record.epoch, expected }),
    }
}

fn suspension(shared: &Shared, key: KeyId) -> Option<String> {
    let primary = shared.state.read(|applied| applied.state.key(key)?.primary.clone())?;
    primary.is_suspended.then(|| {
        let primary = &primary.signer;
        format!(
            "the lease does not return to the primary {primary} until you move it back, or the new holder fails; \
             `interlock failover --all-from {primary}` keeps it away in any case"
        )
    })
}

/// A failover that moves nothing does not suspend the primary.
fn coming_return(record: &KeyRecord, holder: &Holder) -> Option<String> {
    let primary = record.primary.as_ref()?;
    if primary.is_suspended || primary.signer == holder.signer {
        return None;
    }
    Some(format!(
        "the lease still returns to the primary {}; to keep it here, run `interlock key signers {} --primary {} \
         --reason TEXT`",
        primary.signer, record.name, holder.signer
    ))
}

fn answer(outcome: Outcome, previous: Option<&Holder>, waited: Drained) -> v1::FailoverResponse {
    v1::FailoverResponse {
        outcome: Some(outcome),
        previous: previous.map(holder_to_wire),
        drain: waited.map_or(DrainOutcome::NotAsked, |(drained, _)| drained).into(),
        drain_ms: waited.map(|(_, waited)| millis(waited)),
        grant_ms: None,
        already: false,
        warnings: Vec::new(),
    }
}

#[cfg(test)]
#[path = "failover_tests.rs"]
mod tests;
