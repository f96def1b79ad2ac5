//! Converts one applied command to an event. This file is pure. Approvals and reservations are not events, because they
//! happen all the time.

use crate::audit_wire::{Item, summary};
use interlock_core::{Action, Command, Verdict};
use interlock_proto::{holder_to_wire, v1};

pub(super) fn event(item: &Item<'_>, key_name: impl FnOnce() -> String) -> Option<v1::Event> {
    let Item { at, command, verdict, at_ms } = item;
    let kind = match verdict {
        Verdict::Granted(_) => v1::EventKind::Grant,
        Verdict::Released { .. } => v1::EventKind::Release,
        Verdict::Denied(_) => v1::EventKind::Refusal,
        Verdict::Changed { .. } | Verdict::RulesRaised { .. } => v1::EventKind::Change,
        Verdict::Approved(_) | Verdict::Reserved(_) | Verdict::AlreadyDone { .. } => return None,
    };
    let (holder, previous, epoch) = match (verdict, &command.action) {
        (Verdict::Granted(grant), _) => (Some(&grant.holder), grant.previous.as_ref(), Some(grant.epoch)),
        (Verdict::Released { epoch }, Action::Release { holder, .. }) => (None, Some(holder), Some(*epoch)),
        _ => (None, None, None),
    };
    Some(v1::Event {
        kind: kind.into(),
        log_index: at.log_index,
        item: at.item,
        key_id: command.key.0.to_vec(),
        key_name: key_name(),
        rule: verdict.rule().number(),
        rule_name: verdict.rule().name().to_owned(),
        text: text(command, verdict),
        applied_at_ms: *at_ms,
        holder: holder.map(holder_to_wire),
        previous: previous.map(holder_to_wire),
        epoch: epoch.map(|epoch| epoch.0),
        ..v1::Event::default()
    })
}

/// The text of a grant also names the previous holder. Other texts are the same as in the audit trail.
fn text(command: &Command, verdict: &Verdict) -> String {
    let summary = summary(command, verdict);
    match verdict {
        Verdict::Granted(grant) => {
            let previous = grant.previous.as_ref();
            let from = previous.map_or_else(|| "none".to_owned(), ToString::to_string);
            format!("lease epoch {}, before: {from}; {summary}", grant.epoch)
        }
        _ => summary,
    }
}

/// An event that reports lost events before this position.
pub(super) fn gap(log_index: u64, text: String) -> v1::Event {
    v1::Event { kind: v1::EventKind::Gap.into(), log_index, text, ..v1::Event::default() }
}

#[cfg(test)]
#[path = "event_tests.rs"]
mod tests;
