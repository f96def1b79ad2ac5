//! Converts alarms to events. An alarm is an event when it is raised, when its text changes,
//! and when it ends.

use crate::alarms::{Alarms, News};
use interlock_core::KeyId;
use interlock_proto::v1;
use std::collections::VecDeque;

/// Returns each new or changed warning. `sent`: those that the reader already has. These events are not about a key.
pub(super) fn certificate_news(
    sent: &mut Vec<String>,
    warnings: Vec<(String, Option<u64>)>,
) -> Vec<v1::Event> {
    let sent = std::mem::replace(sent, warnings.iter().map(|(text, _)| text.clone()).collect());
    let news = warnings.into_iter().filter(|(text, _)| !sent.contains(text));
    let event = |(text, raised_at_ms)| v1::Event {
        kind: v1::EventKind::Alarm.into(),
        text,
        raised_at_ms,
        ..v1::Event::default()
    };
    news.map(event).collect()
}

/// Converts an alarm to an event. It is about the whole cluster and has no log index yet.
pub(super) fn event(news: News) -> v1::Event {
    let kind = if news.over { v1::EventKind::AlarmOver } else { v1::EventKind::Alarm };
    v1::Event {
        kind: kind.into(),
        key_id: news.key.0.to_vec(),
        key_name: news.alarm.key_name().unwrap_or_default(),
        text: news.alarm.text,
        raised_at_ms: news.alarm.raised_at_ms,
        ended_at_ms: news.ended_at_ms,
        ..v1::Event::default()
    }
}

/// The ended alarms of one key, or of all, in the order of their ends.
pub(super) fn ended(alarms: &Alarms, only: Option<KeyId>) -> VecDeque<v1::Event> {
    let ended = alarms.ended().into_iter().filter(|ended| only.is_none_or(|only| only == ended.key));
    ended.map(event).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_certificate_is_warned_of_once_a_day_and_of_no_key() {
        let mut sent = Vec::new();
        let mut news = |warnings: &[&str]| {
            let warnings = warnings.iter().map(|&text| (text.to_owned(), Some(5))).collect();
            let events = certificate_news(&mut sent, warnings);
            assert!(events.iter().all(|event| event.key_id.is_empty()));
            assert!(events.iter().all(|event| event.raised_at_ms == Some(5)));
            events.into_iter().map(|event| event.text).collect::<Vec<_>>()
        };
        assert_eq!(news(&["expires in 7 day(s)"]), ["expires in 7 day(s)"]);
        assert_eq!(news(&["expires in 7 day(s)"]), Vec::<String>::new());
        assert_eq!(news(&["expires in 6 day(s)"]), ["expires in 6 day(s)"]);
        assert_eq!(news(&[]), Vec::<String>::new());
    }

    #[test]
    fn ended_alarms_are_listed_in_order_for_one_key_or_for_all() {
        let (alarms, kind) = (Alarms::default(), interlock_health::Kind::NoCandidate);
        for key in [KeyId([2; 32]), KeyId([1; 32])] {
            alarms.find(&[(key, "val", kind, "no standby")]);
            alarms.find(&[]);
        }
        let keys = |only: Option<KeyId>| {
            let events = ended(&alarms, only);
            assert!(
                events
                    .iter()
                    .all(|event| event.kind() == v1::EventKind::AlarmOver && event.ended_at_ms.is_some())
            );
            events.iter().map(|event| event.key_id[0]).collect::<Vec<u8>>()
        };
        assert_eq!((keys(None), keys(Some(KeyId([1; 32])))), (vec![2, 1], vec![1]));
    }
}
