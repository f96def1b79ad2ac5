//! Compares what one receiver has got with what it should take for open. Each start gets one end.

use super::notice::{notices, of_alarm};
use super::{AlarmId, Audience, Notice, Open, Style};
use crate::{Kind, Severity};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// If only the text of an alarm changes, the next message waits this long, because causes can change often.
const SAME_AGAIN: Duration = Duration::from_mins(1);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Change {
    Start,
    /// A new text, or a reminder.
    Repeat,
    End,
    /// An end without a recovery: another start covers its subjects. Only a pager gets it.
    Replaced,
}

#[derive(Debug)]
struct Sent {
    /// With all kinds that were reported since its start.
    notice: Notice,
    at: Instant,
    /// The previous leader sent it.
    is_inherited: bool,
}

#[derive(Debug)]
pub struct Notifier {
    sent: BTreeMap<AlarmId, Sent>,
}

impl Notifier {
    /// `delivered`: what the receiver knows already.
    pub fn new(delivered: &Open, audience: &Audience<'_>, now: Instant) -> Self {
        let mut known = notices(delivered, audience);
        // The log of an older release has alarms without incidents. Their receiver still waits for each end.
        for (&id, alarm) in delivered.alarms.iter().filter(|_| delivered.members.is_empty()) {
            if alarm.needs_incident(id.1) && audience.gets(alarm.severity, &alarm.subject, &alarm.keys) {
                known.insert(id, of_alarm(delivered, id, alarm));
            }
        }
        let sent = known.into_iter().map(|(id, notice)| (id, Sent { notice, at: now, is_inherited: true }));
        Self { sent: sent.collect() }
    }

    /// Returns the messages that are due, in their order.
    pub fn tick(&mut self, open: &Open, audience: &Audience<'_>, now: Instant) -> Vec<(Change, Notice)> {
        let present = notices(open, audience);
        let mut messages = Vec::new();
        for (id, notice) in &present {
            self.update(*id, notice, audience, now, &mut messages);
        }

        let is_gone =
            |id: &AlarmId, sent: &mut Sent| !present.contains_key(id) && !sent.still_holds(*id, open);
        for (_, Sent { notice, .. }) in self.sent.extract_if(.., is_gone) {
            let mut worse =
                present.values().filter(|it| it.paged_at_ms.is_some() && it.severity <= notice.severity);
            let is_replaced = notice.paged_at_ms.is_some() && worse.any(|it| it.continues(&notice));
            messages.push((if is_replaced { Change::Replaced } else { Change::End }, notice));
        }

        if audience.style != Style::Pager {
            messages.retain(|(change, notice)| match change {
                Change::Start | Change::End => !notice.kinds.iter().eq(&[Kind::Frozen]),
                Change::Repeat => true,
                Change::Replaced => false,
            });
        }
        messages
    }

    fn update(
        &mut self,
        id: AlarmId,
        notice: &Notice,
        audience: &Audience<'_>,
        now: Instant,
        messages: &mut Vec<(Change, Notice)>,
    ) {
        let mut next = Sent { notice: notice.clone(), at: now, is_inherited: false };
        match self.sent.get_mut(&id) {
            None => messages.push((Change::Start, notice.clone())),
            Some(sent) if notice.severity > sent.notice.severity => {
                messages.extend([(Change::End, sent.notice.clone()), (Change::Start, notice.clone())]);
            }
            Some(sent) if notice.is_worse_than(&sent.notice) => {
                messages.extend([(Change::Replaced, sent.notice.clone()), (Change::Start, notice.clone())]);
            }
            Some(sent) if sent.needs_repeat(notice, audience.every, now) => {
                next.notice.kinds.append(&mut sent.notice.kinds);
                messages.push((Change::Repeat, notice.clone()));
            }
            Some(sent) => {
                sent.notice.covers = next.notice.covers;
                return;
            }
        }
        self.sent.insert(id, next);
    }
}

impl Sent {
    fn needs_repeat(&self, notice: &Notice, every: Duration, now: Instant) -> bool {
        let age = now.saturating_duration_since(self.at);
        let has_news = match (self.notice.paged_at_ms, notice.paged_at_ms) {
            (_, None) => notice.kind.is_listed() && notice.text != self.notice.text && age >= SAME_AGAIN,
            // The alarm may have been too young for an incident, so the receiver may not have it.
            (None, Some(_)) => true,
            (Some(_), Some(_)) => !notice.kinds.is_subset(&self.notice.kinds),
        };
        has_news || notice.severity == Severity::Critical && !notice.is_muted && age >= every
    }

    /// This leader would not send it, but it has not ended. It is the alarm of an older release, or the log did not
    /// say which keys it is about.
    fn still_holds(&self, id: AlarmId, open: &Open) -> bool {
        let severity = match self.notice.paged_at_ms {
            None => open.alarms.get(&id).map(|alarm| alarm.severity),
            Some(_) => open.members.get(&id.0).filter(|it| it.incident() == id).map(|it| it.severity),
        };
        self.is_inherited && severity == Some(self.notice.severity)
    }
}

impl Notice {
    fn is_worse_than(&self, sent: &Self) -> bool {
        let has_new_page = sent.paged_at_ms.is_some() && self.paged_at_ms > sent.paged_at_ms;
        self.severity < sent.severity || self.severity == Severity::Critical && has_new_page
    }

    fn continues(&self, earlier: &Self) -> bool {
        self.subject == earlier.subject || !self.covers.is_disjoint(&earlier.covers)
    }
}
