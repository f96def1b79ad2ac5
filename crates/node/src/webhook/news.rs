//! Decides which messages one receiver gets about the alarms. It is pure, with time as data.
//!
//! Invariants: each start has one end. An alarm stays without a message only while the receiver has its cause open,
//! and that cause is at least as serious.

use super::message::Message;
use crate::config::{Format, Webhook};
use crate::failover::{Alarm, AlarmId, AlarmKind, AlarmSet};
use interlock_health::{Delivery, Kind, Severity, Subject};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// If only the text of an alarm changes, the next message waits this long, because causes can change often.
const SAME_AGAIN: Duration = Duration::from_secs(60);
/// An effect that comes later than this after the message about its cause is news.
const SAME_INCIDENT: Duration = Duration::from_secs(45);
/// An effect may outlast its cause by this time without a message. A site comes back part by part.
const RECOVERY: Duration = Duration::from_secs(20);
/// Effects that the message about their cause names.
const EFFECTS_MAX: usize = 4;

#[derive(Debug)]
enum Known {
    /// With its worst severity. `is_own`: this leader has sent the last message.
    Sent { alarm: Alarm, at: Instant, is_own: bool },
    /// Its cause stands for it. That was last seen at this time.
    Folded(Instant),
}

#[derive(Debug)]
pub(super) struct Notifier {
    settings: Webhook,
    known: BTreeMap<AlarmId, Known>,
}

impl Notifier {
    /// `delivered`: the alarms that the previous leader has dealt with.
    pub(super) fn new(settings: &Webhook, delivered: &AlarmSet, now: Instant) -> Self {
        let mut notifier = Self { settings: settings.clone(), known: BTreeMap::new() };
        for (id, alarm) in delivered {
            if notifier.wants(alarm) {
                notifier.known.insert(*id, Known::Sent { alarm: alarm.clone(), at: now, is_own: false });
            }
        }
        notifier
    }

    fn wants(&self, alarm: &Alarm) -> bool {
        let own = alarm.key_name();
        self.settings.wants(
            alarm.severity,
            own.as_deref().into_iter().chain(alarm.keys.iter().map(|key| key.as_str())),
        )
    }

    pub(super) fn tick(&mut self, open: &AlarmSet, now: Instant) -> Vec<Message> {
        let mut messages = Vec::new();
        for (id, known) in self.known.extract_if(.., |id, _| !open.contains_key(id)) {
            if let Known::Sent { alarm, .. } = known
                && !has_own_message(id)
            {
                messages.push(message(id, &alarm, true));
            }
        }

        let mut wanted: Vec<_> = open.iter().filter(|(_, alarm)| self.wants(alarm)).collect();
        wanted.sort_by_key(|(_, alarm)| alarm.cause.is_some());
        for (&id, alarm) in wanted {
            let Some(repeat) = self.decide(id, alarm, now) else { continue };
            self.known.insert(id, Known::Sent { alarm: alarm.clone(), at: now, is_own: true });
            let start = self.start(id, alarm, open);
            match id.1 {
                AlarmKind::Problem(Kind::Frozen) if repeat => {
                    messages.push(Message { kind: "key_frozen", alarm: None, repeat, ..start });
                }
                _ if has_own_message(id) => {}
                _ => messages.push(Message { repeat, ..start }),
            }
        }
        messages
    }

    /// `None`: no message is due. Otherwise: whether it only repeats an earlier one.
    fn decide(&mut self, id: AlarmId, alarm: &Alarm, now: Instant) -> Option<bool> {
        let since = |at: &Instant| now.saturating_duration_since(*at);
        // Programs get each effect, and read its cause from the message.
        let cause_age = match alarm.cause.and_then(|cause| self.known.get(&cause)) {
            Some(Known::Sent { alarm: cause, .. })
                if cause.severity <= alarm.severity && self.is_for_people() =>
            {
                Some(Duration::from_millis(
                    alarm.raised_at_ms.unwrap_or(0).saturating_sub(cause.raised_at_ms.unwrap_or(0)),
                ))
            }
            _ => None,
        };
        let is_covered = cause_age.is_some_and(|age| age <= SAME_INCIDENT);

        match self.known.get(&id) {
            None | Some(Known::Folded(_)) if is_covered => {
                self.known.insert(id, Known::Folded(now));
                None
            }
            None => Some(false),
            Some(Known::Folded(at)) => (since(at) >= RECOVERY).then_some(false),
            Some(Known::Sent { alarm: sent, .. }) if alarm.severity < sent.severity => Some(false),
            Some(Known::Sent { alarm: sent, at, is_own }) => {
                let has_new_text = id.1.is_listed() && alarm.text != sent.text && since(at) >= SAME_AGAIN;
                let is_due = alarm.severity == Severity::Critical && since(at) >= self.settings.every();
                // The previous leader may have folded it. So it needs a message if it outlasts its cause.
                let is_left =
                    !is_own && self.is_for_people() && sent.cause.is_some() && alarm.cause.is_none();
                ((has_new_text || is_due || is_left) && !is_covered).then_some(true)
            }
        }
    }

    fn is_for_people(&self) -> bool {
        self.settings.format != Format::Json
    }

    fn start(&self, id: AlarmId, alarm: &Alarm, open: &AlarmSet) -> Message {
        let mut start = message(id, alarm, false);
        start.cause = alarm.cause.and_then(|cause| open.get(&cause)).map(line);
        if !self.is_for_people() {
            return start;
        }

        start.text.extend(start.cause.iter().map(|cause| format!(". Cause: {cause}")));
        let mut effects = open.values().filter(|effect| effect.cause == Some(id) && self.wants(effect));
        let mut named: Vec<String> = effects.by_ref().take(EFFECTS_MAX).map(line).collect();
        named.extend(Some(effects.count()).filter(|more| *more > 0).map(|more| format!("and {more} more")));
        if !named.is_empty() {
            start.text += &format!(". Effects: {}", named.join("; "));
        }
        start
    }
}

fn has_own_message((_, kind): AlarmId) -> bool {
    matches!(kind, AlarmKind::Problem(kind) if kind.delivery() == Delivery::OwnMessage)
}

fn line(alarm: &Alarm) -> String {
    format!("{}: {}", alarm.subject, alarm.text)
}

fn message(id: AlarmId, alarm: &Alarm, is_over: bool) -> Message {
    let [start, end] = match alarm.severity {
        Severity::Critical => ["alarm", "alarm_over"],
        Severity::Warning | Severity::Unknown => ["warning", "warning_over"],
        Severity::Advice | Severity::Well => ["advice", "advice_over"],
    };
    let key = alarm.key_name();
    Message {
        kind: if is_over { end } else { start },
        alarm: Some(id.1.label()),
        text: if key.is_some() && alarm.severity == Severity::Critical {
            alarm.text.clone()
        } else {
            line(alarm)
        },
        about: (key.is_none() && alarm.subject != Subject::Cluster).then(|| alarm.subject.stable_name()),
        key,
        ..Message::default()
    }
}
