//! Converts one applied command to an event. This file is pure. Approvals and reservations are not events, because they
//! happen all the time.

use crate::common::audit_wire::{Item, describe_event, summary};
use interlock_core::events::{AlarmRecord, Event, Fact};
use interlock_core::{Action, Command, KeyId, Rule, Verdict};
use interlock_health::incident::{Alarm, Member};
use interlock_health::{Severity, Subject};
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

/// `None`: streams do not show this event, or it is not about `only`.
pub(super) fn of_trail(recorded: &Event, only: Option<KeyId>) -> Option<v1::Event> {
    if only.is_some() && recorded.key != only {
        return None;
    }
    let key_name = || recorded.key_name.as_ref().map(ToString::to_string).unwrap_or_default();
    let log_index = recorded.at.log_index;
    let (kind, rule) = match &recorded.fact {
        Fact::Blocks(_) | Fact::Epochs(..) => return None,
        Fact::Command(..) => return event(&Item::of_event(recorded)?, key_name),
        Fact::Alarm(record) if let Some(member) = Member::from_record(record) => {
            return signer_alarm(recorded, record, &member);
        }
        Fact::Alarm(record) => return key_alarm(recorded, record),
        Fact::Repeats {
            rule: Rule::LeaseGranted | Rule::LeaseReleased | Rule::KeyChanged | Rule::Witnessed,
            ..
        } => (v1::EventKind::Gap, None),
        Fact::Repeats { rule, .. } => (v1::EventKind::Refusal, Some(rule)),
        Fact::Act(..) | Fact::Standing(_) | Fact::Restored { .. } => {
            (v1::EventKind::Change, Some(&Rule::KeyChanged))
        }
    };
    Some(v1::Event {
        kind: kind.into(),
        log_index,
        item: recorded.at.item,
        key_id: recorded.key.map(|key| key.0.to_vec()).unwrap_or_default(),
        key_name: key_name(),
        rule: rule.map_or(0, |rule| rule.number()),
        rule_name: rule.map(|rule| rule.name().to_owned()).unwrap_or_default(),
        text: describe_event(recorded),
        applied_at_ms: Some(recorded.unix_ms),
        ..v1::Event::default()
    })
}

fn key_alarm(recorded: &Event, record: &AlarmRecord) -> Option<v1::Event> {
    let ((key, _), alarm) = Alarm::from_record(record).filter(|((_, kind), _)| kind.is_listed())?;
    Some(v1::Event {
        key_id: key.0.to_vec(),
        key_name: alarm.key_name().unwrap_or_default(),
        ..alarm_event(recorded, record, alarm.text)
    })
}

/// A signer has an alarm while it is a critical member of an incident. Unlike its problems, that record keeps its
/// severity, so each alarm gets its end.
fn signer_alarm(recorded: &Event, record: &AlarmRecord, member: &Member) -> Option<v1::Event> {
    let is_shown = member.severity == Severity::Critical && matches!(member.subject, Subject::Signer(_));
    is_shown.then(|| alarm_event(recorded, record, format!("{}: {}", member.subject, member.text)))
}

fn alarm_event(recorded: &Event, record: &AlarmRecord, text: String) -> v1::Event {
    let kind = if record.is_open { v1::EventKind::Alarm } else { v1::EventKind::AlarmOver };
    v1::Event {
        kind: kind.into(),
        log_index: recorded.at.log_index,
        text,
        raised_at_ms: record.raised_at_ms,
        ended_at_ms: (!record.is_open).then_some(recorded.unix_ms),
        ..v1::Event::default()
    }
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
