//! The part of a stream that comes from the event trail.

use super::event::{event, gap, of_trail};
use super::unlisted::UnlistedCommands;
use super::{EventStreamer, NEWEST_RECORDS, StreamStart};
use crate::api::answer::internal;
use crate::api::team::sees_in_stream;
use crate::common::audit_wire::Item;
use crate::consensus::trail::newest_events;
use interlock_core::events::{Event, Fact, Outline};
use interlock_core::{KeyId, Rule};
use interlock_host::blocking;
use interlock_proto::v1;
use interlock_store::EventPages;
use std::collections::BTreeSet;
use std::sync::Arc;
use tonic::Status;

const MISSING: &str = "earlier events are not on this node";

impl EventStreamer {
    /// Sends the newest events. `present` has the open counts and alarms.
    pub(super) async fn send_newest(
        &mut self,
        outline: Outline,
        present: &[Event],
        follow: bool,
    ) -> Result<(), Status> {
        let key = self.cursor.key;
        let pages = self.shared.state.event_pages();
        let shown = move |event: &Event| of_trail(event, key).filter(|_| !is_skipped_alarm(event, !follow));

        let (who, cluster) = (self.who.clone(), std::sync::Arc::clone(&self.shared.cluster));
        let is_wanted =
            move |event: &Event| shown(event).is_some_and(|it| sees_in_stream(&cluster, &who, &it));
        let newest = blocking(move || newest_events(&pages, &outline, NEWEST_RECORDS, is_wanted));
        let (events, is_cut) = newest.await.map_err(internal)?;
        let lost =
            is_cut.then(|| gap(events.first().map_or(0, |first| first.at.log_index), MISSING.to_owned()));
        self.send_all(lost.into_iter().chain(events.iter().filter_map(shown)).collect()).await?;

        // An open count has no log position of its own, so it would hide the next event of a reader that follows.
        let present = present.iter().filter(|it| !follow || matches!(it.fact, Fact::Alarm(_)));
        self.send_all(present.filter_map(|it| of_trail(it, key)).collect()).await
    }

    /// Sends each event from a log index on, or a gap. The audit trail supplies the commands that were only counted.
    pub(super) async fn send_since(
        &mut self,
        outline: Arc<Outline>,
        present: &[Event],
        since: u64,
        start: StreamStart,
        follow: bool,
    ) -> Result<(), Status> {
        let key = self.cursor.key;
        let pages = self.shared.state.event_pages();
        let searched = Arc::clone(&outline);
        let first = blocking(move || first_page(&pages, &searched, since)).await.map_err(internal)?;

        // The audit trail is large, so it is read only if something was counted.
        let mut rules: BTreeSet<Rule> = present.iter().filter_map(|it| counted_rule(it, key)).collect();
        for index in first..=outline.full.len() {
            let events = self.read_page(&outline, index, since).await?;
            rules.extend(events.iter().flatten().filter_map(|it| counted_rule(it, key)));
        }
        let from = since.max(outline.log_indexes.start);
        let is_written =
            rules.is_empty() || from > start.log_index || self.written_up_to(start.commands_up_to).await;
        let mut unlisted = UnlistedCommands::new(self.shared.audit.clone(), rules, from, start, is_written);

        for index in first..=outline.full.len() {
            let Some(events) = self.read_page(&outline, index, since).await? else {
                self.send(gap(since, MISSING.to_owned())).await?;
                continue;
            };
            for listed in &events {
                if !is_skipped_alarm(listed, !follow || since > 0) {
                    self.send_merged(listed, &mut unlisted, start).await?;
                }
            }
        }
        for open in present {
            self.send_merged(open, &mut unlisted, start).await?;
        }
        Ok(())
    }

    /// Sends an event after the unlisted commands before it. A count is a gap, unless all its commands were sent.
    async fn send_merged(
        &mut self,
        listed: &Event,
        unlisted: &mut UnlistedCommands,
        start: StreamStart,
    ) -> Result<(), Status> {
        let key = self.cursor.key;
        while let Some(record) = unlisted.next_before(listed.at).await {
            if key.is_none_or(|key| key == record.command.key) {
                let shown = event(&Item::of_record(&record), || self.names()(record.command.key));
                self.send_all(Vec::from_iter(shown)).await?;
            }
        }

        let shown = match listed.fact {
            Fact::Repeats { since_ms, .. } => {
                let is_gap = counted_rule(listed, key).is_some() && !unlisted.is_whole_since(since_ms);
                // An open count has the index of the next entry, which a reader must not skip.
                let log_index = listed.at.log_index.min(start.log_index);
                let count = of_trail(listed, None).filter(|_| is_gap);
                count.map(|count| v1::Event { kind: v1::EventKind::Gap.into(), log_index, ..count })
            }
            _ => of_trail(listed, key),
        };
        self.send_all(Vec::from_iter(shown)).await
    }

    /// The events of this cluster on a page, from a log index on. `None`: this node lacks the page.
    async fn read_page(
        &self,
        outline: &Arc<Outline>,
        index: usize,
        since: u64,
    ) -> Result<Option<Vec<Event>>, Status> {
        let pages = self.shared.state.event_pages();
        let outline = Arc::clone(outline);
        let read = move || {
            let events = pages.events(&outline, index)?;
            let own = events.into_iter().filter(|(link, _)| link.number > outline.inherited);
            Some(own.map(|(_, event)| event).filter(|event| event.at.log_index >= since).collect())
        };
        blocking(read).await.map_err(internal)
    }
}

/// An alarm of the past is one event, at its end.
fn is_skipped_alarm(event: &Event, with_ended: bool) -> bool {
    matches!(&event.fact, Fact::Alarm(alarm) if alarm.is_open || !with_ended)
}

/// The rule of a count that can contain commands of `only`. Many keys can share a count without a key.
fn counted_rule(event: &Event, only: Option<KeyId>) -> Option<Rule> {
    let Fact::Repeats { rule, .. } = event.fact else { return None };
    (only.is_none() || event.key.is_none() || event.key == only).then_some(rule)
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
