//! The part of a stream that comes from the event trail.

use super::event::{gap, of_trail};
use super::{EventStreamer, NEWEST_RECORDS};
use crate::service::answer::internal;
use crate::trail::newest_events;
use interlock_core::events::{Event, Fact, Outline};
use interlock_host::blocking;
use interlock_proto::v1;
use interlock_store::EventPages;
use std::sync::Arc;
use tonic::Status;

const MISSING: &str = "earlier events are not on this node";

impl EventStreamer {
    /// Sends the events from a log index on, or the newest ones. An alarm of the past is one event, at its end.
    pub(super) async fn send_trail(
        &mut self,
        outline: Arc<Outline>,
        since: Option<u64>,
        follow: bool,
    ) -> Result<(), Status> {
        let (key, pages) = (self.cursor.key, self.shared.state.event_pages());
        let with_ended = !follow || since.is_some_and(|since| since > 0);
        let shown = move |event: &Event| -> Option<v1::Event> {
            let is_skipped = matches!(&event.fact, Fact::Alarm(alarm) if alarm.is_open || !with_ended);
            of_trail(Some(event).filter(|it| !is_skipped && Some(it.at.log_index) >= since)?, key)
        };

        let Some(since) = since else {
            let newest =
                blocking(move || newest_events(&pages, &outline, NEWEST_RECORDS, |it| shown(it).is_some()));
            let (events, is_cut) = newest.await.map_err(internal)?;
            let lost =
                is_cut.then(|| gap(events.first().map_or(0, |first| first.at.log_index), MISSING.to_owned()));
            return self.send_all(lost.into_iter().chain(events.iter().filter_map(shown)).collect()).await;
        };

        let (searched, read) = (Arc::clone(&pages), Arc::clone(&outline));
        let first = blocking(move || first_page(&searched, &read, since)).await.map_err(internal)?;
        for index in first..=outline.full.len() {
            let (pages, read) = (Arc::clone(&pages), Arc::clone(&outline));
            let events = match blocking(move || pages.events(&read, index)).await.map_err(internal)? {
                Some(events) => {
                    let own = events.iter().filter(|(link, _)| link.number > outline.inherited);
                    own.filter_map(|(_, event)| shown(event)).collect()
                }
                None => vec![gap(since, MISSING.to_owned())],
            };
            self.send_all(events).await?;
        }
        Ok(())
    }
}

/// The newest page that is missing, or begins before this log index or this cluster.
fn first_page(pages: &EventPages, outline: &Outline, log_index: u64) -> usize {
    let is_first = |index: &usize| {
        outline.start_of(*index).number <= outline.inherited
            || pages
                .events(outline, *index)
                .is_none_or(|all| all.first().is_some_and(|(_, it)| it.at.log_index < log_index))
    };
    (0..=outline.full.len()).rfind(is_first).unwrap_or(0)
}
