//! Gives the settings of a receiver to its notifier, and turns each notice into a message. This file is pure.

use super::message::Message;
use crate::config::{Format, Webhook};
use interlock_core::{KeyName, KeyRecord, KeyState, State};
use interlock_health::incident::{Audience, Change, Notice, Style};
use interlock_health::{Kind, Severity, Subject};
use std::collections::BTreeMap;

/// The keys that have passed to another team. Filters match their new names, as limited certificates do.
#[derive(Default)]
pub(super) struct TeamNames(BTreeMap<String, String>);

impl TeamNames {
    pub(super) fn update(&mut self, record: &KeyRecord) {
        match &record.team_name {
            Some(team_name) => self.0.insert(record.name.to_string(), team_name.to_string()),
            None => self.0.remove(record.name.as_str()),
        };
    }

    pub(super) fn of<'a>(&'a self, key: &'a str) -> &'a str {
        self.0.get(key).map_or(key, String::as_str)
    }
}

impl Webhook {
    pub(super) fn style(&self) -> Style {
        match self.format {
            Format::Json if self.incidents => Style::Pager,
            Format::Json | Format::Heartbeat => Style::Alarms,
            Format::Slack | Format::Telegram | Format::Discord => Style::Chat,
            Format::PagerDuty => Style::Pager,
        }
    }

    pub(super) fn as_audience<T>(&self, names: &TeamNames, call: impl FnOnce(&Audience<'_>) -> T) -> T {
        let wants =
            |severity, keys: &[KeyName]| self.wants(severity, keys.iter().map(|key| names.of(key.as_str())));
        call(&Audience { style: self.style(), every: self.every(), wants: &wants })
    }
}

pub(super) fn message(change: Change, notice: Notice, style: Style, state: &State) -> Message {
    let is_freeze = style == Style::Alarms && notice.kind == Kind::Frozen;
    let [start, end] = match notice.severity {
        _ if is_freeze => ["key_frozen", "key_unfrozen"],
        Severity::Critical => ["alarm", "alarm_over"],
        Severity::Warning | Severity::Unknown => ["warning", "warning_over"],
        Severity::Advice | Severity::Well => ["advice", "advice_over"],
    };
    let key = notice.subject.key_name().map(ToString::to_string);
    let text = match (&key, notice.severity) {
        (Some(_), Severity::Critical) => notice.text,
        _ => format!("{}: {}", notice.subject, notice.text),
    };
    let message = Message {
        alarm: (!is_freeze).then_some(notice.kind.label()),
        about: (key.is_none() && notice.subject != Subject::Cluster).then(|| notice.subject.stable_name()),
        key,
        text,
        ..Message::default()
    };

    match change {
        Change::Start | Change::Repeat => Message {
            kind: start,
            cause: notice.cause,
            context: notice.context,
            help: Some(help(notice.page)),
            repeat: change == Change::Repeat,
            ..message
        },
        Change::Replaced => Message { kind: end, replaced: true, ..message },
        Change::End => {
            let record = state.key(notice.subject.id());
            let retired = record.is_some_and(|record| matches!(record.state, KeyState::Retired { .. }));
            Message { kind: end, retired, ..message }
        }
    }
}

fn help(page: &str) -> String {
    if page.starts_with("docs/") { page.to_owned() } else { format!("interlock explain {page}") }
}
