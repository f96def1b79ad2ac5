//! Converts the warnings about this node's certificates to events. They are not in the log.

use interlock_proto::v1;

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
}
