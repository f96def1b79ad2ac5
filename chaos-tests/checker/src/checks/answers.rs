//! The answers of the guard cluster must match the log. If an answer says approved, the log has the approval. If it
//! says certainly not committed, the log does not have it.

use super::KeyHistory;
use super::calls::Call;
use super::replay::{Approval, Replay};
use crate::history::{Answer, Ask};
use crate::report::{Check, Report};
use std::collections::BTreeMap;

/// Compares each answered approval with the log. This needs a log that starts with the creation of the key.
pub(crate) fn check(key: &KeyHistory, calls: &[&Call], replay: &Replay<'_>, report: &mut Report) {
    if !replay.is_from_start {
        return;
    }
    let mut alike: BTreeMap<_, Vec<&Call>> = BTreeMap::new();
    for call in calls {
        if let Ask::Approve { holder, epoch, position, payload } = &call.asked.ask {
            alike.entry((*position, *payload, *epoch, holder.as_str())).or_default().push(call);
        }
    }
    for ((position, payload, epoch, holder), calls) in alike {
        let known = replay.approvals.get(&(position, payload)).map(Vec::as_slice).unwrap_or_default();
        let committed = known.iter().find(|approval| is_under(approval, holder, epoch));
        let approved = calls.iter().find(|call| matches!(call.answer, Some((Answer::Approved { .. }, _))));
        if let (Some(call), None) = (approved, committed) {
            let evidence = vec![call.seen.evidence(format!("call {} was approved", call.asked.call))];
            let message = format!("nothing in the log approves this for {holder} under epoch {epoch}");
            report.add(key.violation(Check::Uncommitted, Some(position), message, evidence));
        }
        // After a call that was certainly not committed, another call with the same content may have been committed.
        let none_was_done =
            calls.iter().all(|call| matches!(call.answer, Some((Answer::Unavailable { .. }, _))));
        if let (Some(approval), true) = (committed, none_was_done) {
            let said =
                calls[0].seen.evidence(format!("call {} was said to be not done", calls[0].asked.call));
            let message = "the log approves what was said to be certainly not done".to_owned();
            let evidence = vec![said, approval.item.evidence()];
            report.add(key.violation(Check::FalselyUnavailable, Some(position), message, evidence));
        }
    }
}

fn is_under(approval: &Approval<'_>, holder: &str, epoch: u64) -> bool {
    approval.holder == holder && approval.epoch == epoch
}
