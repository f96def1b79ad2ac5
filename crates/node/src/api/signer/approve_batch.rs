//! Many approvals in one call. Some of them may be for one payload and many shared keys.
//!
//! Each item has its own result. If a key does not belong to the caller, the approval rules refuse that item, and the
//! others continue. The whole call returns "not committed" only if no item was committed. Then the caller may ask
//! another node.

use crate::api::Shared;
use crate::api::answer::{no_verdict, none_committed};
use crate::api::signer::check_registered;
use crate::api::signer::outage;
use crate::api::signer::split_keys::check_pace;
use crate::consensus::proposer::ProposeError;
use interlock_core::{Action, Approval, Approved, ClusterId, Command, Epoch, Holder, SignerId, Verdict};
use interlock_proto::v1::item_outcome::Outcome;
use interlock_proto::{
    APPROVE_BATCH_MAX, ConversionError, approved_to_wire, cluster_id, denied_to_wire, incarnation,
    intent_from_wire, key_id, v1,
};
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::time::{Instant, timeout_at};
use tonic::Status;

/// Longest wait for items that the caller has sent to another node.
const AWAIT_MAX: Duration = Duration::from_secs(5);

/// Proposes the items. Before that, every item must be valid, and at least one must be for a key of the caller.
pub(super) async fn serve(
    shared: &Shared,
    signer: SignerId,
    request: v1::ApproveBatchRequest,
) -> Result<v1::ApproveBatchResponse, Status> {
    let (commands, is_further) = parse(signer, &request)?;
    let registered = commands.iter().map(|command| check_registered(shared, command));
    registered.reduce(Result::or).unwrap_or(Ok(()))?;
    let too_fast: Vec<_> = commands.iter().map(|command| check_pace(shared, command).err()).collect();
    let in_pace = commands.into_iter().zip(&too_fast).filter(|(_, denial)| denial.is_none());
    let in_pace: Vec<Command> = in_pace.map(|(command, _)| command).collect();
    for command in &in_pace {
        outage::explain(shared, command).await;
    }
    let mut proposed = shared.proposer.propose_each(in_pace).await.into_iter();
    let verdict = |denial: Option<_>| denial.map(|it| Ok(Verdict::Denied(it))).or_else(|| proposed.next());
    let verdicts: Vec<_> = too_fast.into_iter().filter_map(verdict).collect();
    if let Some(refused) = none_committed(&verdicts) {
        return Err(no_verdict(refused));
    }
    Ok(v1::ApproveBatchResponse { outcomes: outcomes(verdicts, &is_further) })
}

/// Waits until this node has applied exactly these items, and returns their outcomes. It proposes nothing, so no error
/// of it says that an item was not committed.
pub(super) async fn await_outcomes(
    shared: &Shared,
    signer: SignerId,
    request: &v1::ApproveBatchRequest,
) -> Result<v1::ApproveBatchResponse, Status> {
    // To its callers, a busy leader looks distant. Their second calls would only add to the load.
    if !shared.peers.is_distant.load(Ordering::Relaxed) && !shared.raft.is_leader() {
        return Err(Status::failed_precondition("this node is not ahead of the leader: ask the leader"));
    }
    if request.items.is_empty() {
        return Ok(v1::ApproveBatchResponse::default());
    }
    let (commands, is_further) = parse(signer, request)?;
    shared.peers.await_approvals();
    let mut applied = shared.state.subscribe();
    let mut stopping = shared.stopping.clone();
    let deadline = Instant::now() + AWAIT_MAX;
    let mut verdicts = Vec::with_capacity(commands.len());
    while verdicts.len() < commands.len() {
        let entry = tokio::select! {
            entry = timeout_at(deadline, applied.recv()) => entry.ok().and_then(Result::ok),
            _ = stopping.wait_for(|stopping| *stopping) => None,
        };
        let entry = entry.ok_or_else(|| Status::unknown("this node saw no decision: ask the leader"))?;
        for (command, verdict) in entry.batch.commands().iter().zip(&entry.verdicts.0) {
            if commands.get(verdicts.len()) == Some(command) {
                verdicts.push(Ok(verdict.clone()));
            }
        }
    }
    shared.peers.admission.check()?;
    Ok(v1::ApproveBatchResponse { outcomes: outcomes(verdicts, &is_further) })
}

/// Returns a command for each key, and whether it is a further key of its item.
fn parse(signer: SignerId, request: &v1::ApproveBatchRequest) -> Result<(Vec<Command>, Vec<bool>), Status> {
    let count = request.items.iter().map(|item| 1 + item.further_key_ids.len()).sum();
    if count == 0 || count > APPROVE_BATCH_MAX {
        return Err(Status::invalid_argument(format!("{count} keys: give 1 to {APPROVE_BATCH_MAX}")));
    }
    let cluster = cluster_id(&request.cluster_id)?;
    let holder = Holder { signer, incarnation: incarnation(&request.incarnation)? };
    let mut commands = Vec::with_capacity(count);
    let mut is_further = Vec::with_capacity(count);
    for (index, item) in request.items.iter().enumerate() {
        add_commands(cluster, &holder, item, &mut commands)
            .map_err(|error| Status::invalid_argument(format!("item {index}: {error}")))?;
        is_further.push(false);
        is_further.resize(commands.len(), true);
    }
    Ok((commands, is_further))
}

/// Adds a separate command for each key. The log stores their common data only once.
fn add_commands(
    cluster: ClusterId,
    holder: &Holder,
    item: &v1::ApproveItem,
    commands: &mut Vec<Command>,
) -> Result<(), ConversionError> {
    let (epoch, intent) = (Epoch(item.epoch), intent_from_wire(item.intent.as_ref())?);
    if epoch != Epoch::NONE && !item.further_key_ids.is_empty() {
        let value = i64::try_from(item.epoch).unwrap_or(i64::MAX);
        return Err(ConversionError::Unknown { field: "epoch beside further_key_ids", value });
    }
    for key in std::iter::once(&item.key_id).chain(&item.further_key_ids) {
        let action = Action::Approve { holder: holder.clone(), epoch, intent: intent.clone() };
        commands.push(Command { cluster, key: key_id(key)?, action });
    }
    Ok(())
}

/// Returns an outcome for each result. If approvals differ only in their keys, only the first one contains all data.
fn outcomes(verdicts: Vec<Result<Verdict, ProposeError>>, is_further: &[bool]) -> Vec<v1::ItemOutcome> {
    let mut whole: Option<Approved> = None;
    let outcomes = verdicts.into_iter().zip(is_further).map(|(verdict, is_further)| {
        if let Ok(Verdict::Approved(approved)) = &verdict {
            if *is_further && whole.as_ref().is_some_and(|whole| is_alike(whole, approved)) {
                let repeat = approved.approval == Approval::Repeat;
                let alike = v1::ApprovedAlike { key_id: approved.key.0.to_vec(), repeat };
                return v1::ItemOutcome { outcome: Some(Outcome::ApprovedAlike(alike)) };
            }
            whole = Some(approved.clone());
        }
        outcome(verdict)
    });
    outcomes.collect()
}

/// Whether two approvals differ only in their keys and in whether they repeat an earlier one.
fn is_alike(one: &Approved, other: &Approved) -> bool {
    let fields = |approved: &Approved| {
        let Approved { cluster, position, payload, timestamp, epoch, at, .. } = approved;
        (*cluster, *position, *payload, *timestamp, *epoch, at.log_index)
    };
    fields(one) == fields(other)
}

fn outcome(verdict: Result<Verdict, ProposeError>) -> v1::ItemOutcome {
    let outcome = match verdict {
        Ok(Verdict::Approved(approved)) => Outcome::Approved(approved_to_wire(&approved)),
        Ok(Verdict::Denied(denial)) => Outcome::Denied(denied_to_wire(&denial)),
        Ok(other) => Outcome::Unknown(format!("unexpected verdict {other:?}")),
        Err(ProposeError::NotCommitted { message, .. }) => Outcome::NotCommitted(message),
        Err(ProposeError::Unknown(message)) => Outcome::Unknown(message),
    };
    v1::ItemOutcome { outcome: Some(outcome) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use interlock_core::{Digest, KeyId, LogPosition, Position};

    fn not_committed() -> Result<Verdict, ProposeError> {
        Err(ProposeError::NotCommitted { leader: Some(2), message: "elsewhere".to_owned() })
    }

    #[test]
    fn what_is_approved_alike_is_said_once() {
        let approved = |key: u8, log_index| {
            Ok(Verdict::Approved(Approved {
                approval: Approval::Fresh,
                cluster: ClusterId([1; 16]),
                key: KeyId([key; 32]),
                position: Position::Generic([5, 0, 0]),
                payload: Digest([2; 32]),
                timestamp: None,
                epoch: Epoch::NONE,
                at: LogPosition { log_index, item: key.into() },
            }))
        };
        let verdicts = vec![approved(1, 7), approved(2, 7), not_committed(), approved(3, 7), approved(4, 8)];
        let items = outcomes(verdicts, &[false, true, true, true, true]);
        let kinds: Vec<u8> = items
            .iter()
            .map(|item| match &item.outcome {
                Some(Outcome::Approved(approved)) => approved.key_id[0],
                Some(Outcome::ApprovedAlike(alike)) => 100 + alike.key_id[0],
                _ => 0,
            })
            .collect();
        assert_eq!(kinds, [1, 102, 0, 103, 4], "another log entry is said anew");
        let items = outcomes(vec![approved(1, 7), approved(2, 7)], &[false, false]);
        assert!(
            items.iter().all(|item| matches!(item.outcome, Some(Outcome::Approved(_)))),
            "for old callers"
        );
    }

    /// The whole call must not return "not committed" if one item may have been committed.
    #[test]
    fn one_item_that_may_be_committed_makes_the_promise_impossible() {
        let committed = || Ok(Verdict::Changed { version: 1 });
        let unknown = || Err(ProposeError::Unknown("timeout".to_owned()));
        let whole = none_committed(&[not_committed(), not_committed()]).unwrap();
        assert!(matches!(whole, ProposeError::NotCommitted { leader: Some(2), .. }));
        assert_eq!(none_committed(&[not_committed(), unknown()]), None);
        assert_eq!(none_committed(&[committed(), not_committed()]), None);
        assert!(matches!(outcome(not_committed()).outcome, Some(Outcome::NotCommitted(_))));
        assert!(matches!(outcome(unknown()).outcome, Some(Outcome::Unknown(_))));
        assert!(matches!(outcome(committed()).outcome, Some(Outcome::Unknown(_))));
    }
}
