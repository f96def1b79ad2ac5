//! A stream of events about keys and leases. It starts with the audit trail, as far as the event trail does not reach,
//! and continues with the entries that this node applies.
//!
//! No buffer grows without a limit, and no reader delays the node. A slow reader loses events, and is told so.
//! Invariant: the audit chain connects all events. If it does not continue, the stream contains an event about the gap.

mod certificates;
mod cursor;
mod event;
mod trail;
mod unlisted;

use crate::api::Shared;
use crate::api::operator::audit;
use crate::api::outlet::{EventSender, Events, Gone};
use crate::api::team::sees_in_stream;
use crate::common::stopping::stopped;
use cursor::Cursor;
use event::gap;
use interlock_core::events::{Event, Fact, Outline};
use interlock_core::{AuditChain, KeyId, LogPosition};
use interlock_proto::{Identity, key_id, v1};
use interlock_store::{Applied as State, AuditPage, StoredRecord};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, broadcast};
use tonic::Status;

/// Largest number of open event streams on one node.
pub(super) const STREAMS_MAX: usize = 64;
/// Events that may wait for a slow reader. In addition, the channel of the state holds some thousand entries.
const WAITING_MAX: usize = 256;
/// If the reader gives no start, it gets this many events, and those in so many records of the audit trail.
const NEWEST_RECORDS: usize = 1000;
const PAGE_RECORDS: usize = 500;
/// The audit trail is written shortly after the state changes. This is the longest wait for that.
const TRAIL_PATIENCE: Duration = Duration::from_secs(2);
/// Pause between two checks of the audit trail.
const TRAIL_PAUSE: Duration = Duration::from_millis(10);
/// Pause between two checks of the certificates.
const WARNINGS_EVERY: Duration = Duration::from_millis(500);

pub(super) type EventStream = Events<v1::Event>;

pub(super) fn open(
    shared: &Arc<Shared>,
    streams: &Arc<Semaphore>,
    request: &v1::EventsRequest,
    who: Identity,
) -> Result<EventStream, Status> {
    let key = request.key_id.as_deref().map(key_id).transpose()?;
    let slot = Arc::clone(streams).try_acquire_owned().map_err(|_| {
        Status::resource_exhausted(format!(
            "{STREAMS_MAX} streams of events are open on this node: close one, or ask another node"
        ))
    })?;
    let (events, out) = EventSender::new(WAITING_MAX);
    let cursor = Cursor { key, ..Cursor::default() };
    let streamer = EventStreamer { shared: Arc::clone(shared), who, events, cursor };
    tokio::spawn(run(streamer, request.since_log_index, request.follow, slot));
    Ok(out)
}

async fn run(mut streamer: EventStreamer, since: Option<u64>, follow: bool, slot: OwnedSemaphorePermit) {
    let gone = streamer.events.gone();
    let stopping = streamer.shared.stopping.clone();
    let result = tokio::select! {
        result = streamer.send_events(since, follow) => result,
        // Check this separately: while nothing happens, no event is sent that could fail.
        () = gone => Ok(()),
        () = stopped(stopping) => Err(Status::unavailable("the node stops")),
    };
    if let Err(status) = result {
        streamer.events.end(status);
    }
    drop(slot);
}

/// The position of the state when the stream was opened.
#[derive(Clone, Copy)]
struct StreamStart {
    log_index: u64,
    /// The newest entry with commands that this node remembers. Later entries have not changed the chain.
    commands_up_to: u64,
    chain: AuditChain,
}

impl StreamStart {
    fn of(applied: &State) -> Self {
        let (log_index, chain) = (applied.last_applied.map_or(0, |at| at.index), applied.state.audit_chain());
        // An entry without commands does not change the chain.
        let has_no_commands = |index: &u64| applied.chains.at(index.saturating_sub(1)) == Some(chain);
        let mut down = (1..=log_index).rev();
        let commands_up_to = down.find(|index| !has_no_commands(index)).unwrap_or(0);
        let is_empty = chain == AuditChain::start();
        Self { log_index, commands_up_to: if is_empty { 0 } else { commands_up_to }, chain }
    }
}

/// The outline of the event trail, with the open counts and alarms.
fn present(applied: &State) -> Option<(Outline, Vec<Event>)> {
    let view = applied.state.trail_view()?;
    let at = LogPosition { log_index: applied.last_applied?.index, item: 0 };
    let open = applied.state.trail()?.alarms.values().filter(|alarm| alarm.is_open).map(|alarm| Event {
        at,
        unix_ms: view.outline.unix_ms,
        fact: Fact::Alarm(Box::new(alarm.clone())),
        key: Some(alarm.id.0),
        key_name: None,
        author: None,
        newest_record: None,
    });
    let events = view.pending.into_iter().chain(open).collect();
    Some((view.outline, events))
}

struct EventStreamer {
    shared: Arc<Shared>,
    who: Identity,
    events: EventSender<v1::Event>,
    cursor: Cursor,
}

impl EventStreamer {
    async fn send_events(&mut self, since: Option<u64>, follow: bool) -> Result<(), Status> {
        // The order matters: entries that are applied after the state is read arrive through the channel.
        let mut applied = self.shared.state.subscribe();
        let (start, trail) = self.shared.state.read(|applied| (StreamStart::of(applied), present(applied)));
        if let Some((outline, present)) = trail {
            let first = outline.log_indexes.start;
            if since.map_or(outline.has_earlier_keys, |since| since < first) && outline.inherited == 0 {
                self.history(
                    since,
                    StreamStart { log_index: first.saturating_sub(1), commands_up_to: 0, ..start },
                )
                .await?;
            }
            match since {
                Some(since) => self.send_since(Arc::new(outline), &present, since, start, follow).await?,
                None => self.send_newest(outline, &present, follow).await?,
            }
        } else {
            self.history(since, start).await?;
        }
        (self.cursor.chain, self.cursor.up_to) = (Some(start.chain), start.log_index);
        let from = since.unwrap_or(0).max(start.log_index.saturating_add(1));
        let mut warnings = Vec::new();
        let mut ticks = tokio::time::interval(WARNINGS_EVERY);
        if !follow {
            return self.send_warnings(&mut warnings).await;
        }
        loop {
            let entry = tokio::select! {
                entry = applied.recv() => entry,
                _ = ticks.tick() => {
                    self.send_warnings(&mut warnings).await?;
                    continue;
                }
            };
            match entry {
                Ok(entry) if entry.log_id.index < from => self.cursor.pass_over(&entry),
                Ok(entry) => {
                    let events = self.cursor.entry(&entry, entry.unix_ms(), &self.names());
                    self.send_all(events).await?;
                }
                // The next entry will show the gap, because its chain does not continue the last event.
                Err(broadcast::error::RecvError::Lagged(_)) => {}
                Err(broadcast::error::RecvError::Closed) => return Ok(()),
            }
        }
    }

    /// Sends the warnings about certificates that changed since the last check.
    async fn send_warnings(&mut self, sent: &mut Vec<String>) -> Result<(), Status> {
        if self.cursor.key.is_some() {
            return Ok(());
        }
        let news = certificates::certificate_news(sent, self.shared.certificate_warnings());
        self.send_all(news.into_iter().map(|warning| self.cursor.alarm(warning)).collect()).await
    }

    /// Sends the records of the audit trail from `since` up to the position of the state.
    async fn history(&mut self, since: Option<u64>, start: StreamStart) -> Result<(), Status> {
        let is_written = self.written_up_to(start.commands_up_to).await;
        let mut from = match since {
            Some(since) => LogPosition { log_index: since, item: 0 },
            None => self.newest().await?,
        };
        let has_start = since.is_some_and(|since| since > 0);
        while from.log_index <= start.log_index {
            let page = audit::read(&self.shared.audit, move |reader| reader.page(from, PAGE_RECORDS, None));
            let page = page.await?;
            let first = page.records.first();
            if self.cursor.chain.is_none()
                && has_start
                && first.is_some_and(|first| starts_after_gap(from, first))
            {
                self.send(gap(from.log_index, "earlier events are no longer in the audit trail".into()))
                    .await?;
            }
            if self.page(&page, start.log_index).await? {
                return Ok(());
            }
            from = page.next;
            if page.end {
                let is_complete = is_written || self.cursor.chain == Some(start.chain);
                let lost = "earlier events are missing: they came in a snapshot";
                if !is_complete {
                    self.send(gap(start.log_index, lost.to_owned())).await?;
                }
                break;
            }
        }
        Ok(())
    }

    /// Waits until the audit trail contains this log index. Returns false if that takes too long.
    async fn written_up_to(&self, log_index: u64) -> bool {
        let written = async {
            while self.shared.audit.summary().last.map_or(0, |last| last.log_index) < log_index {
                tokio::time::sleep(TRAIL_PAUSE).await;
            }
        };
        tokio::time::timeout(TRAIL_PATIENCE, written).await.is_ok()
    }

    /// The position where the newest records start.
    async fn newest(&self) -> Result<LogPosition, Status> {
        let records = audit::newest(&self.shared.audit, NEWEST_RECORDS, self.cursor.key);
        Ok(records.await?.first().map_or(LogPosition { log_index: 0, item: 0 }, |record| record.at))
    }

    /// Sends the records of one page. Returns whether the end of the history is reached.
    async fn page(&mut self, page: &AuditPage, last_index: u64) -> Result<bool, Status> {
        for damage in &page.damage {
            self.send(gap(page.next.log_index, format!("cannot read the audit trail: {damage}"))).await?;
        }
        for stored in &page.records {
            if stored.record.at.log_index > last_index {
                return Ok(true);
            }
            let events = self.cursor.record(stored, &self.names());
            self.send_all(events).await?;
        }
        Ok(false)
    }

    /// Returns the present names of keys.
    fn names(&self) -> impl Fn(KeyId) -> String + Send + Sync + use<> {
        let state = self.shared.state.clone();
        move |key| {
            let name = |applied: &State| Some(applied.state.key(key)?.name.to_string());
            state.read(name).unwrap_or_default()
        }
    }

    async fn send_all(&mut self, events: Vec<v1::Event>) -> Result<(), Status> {
        for event in events {
            self.send(event).await?;
        }
        Ok(())
    }

    async fn send(&mut self, mut event: v1::Event) -> Result<(), Status> {
        // Readers rely on a key ID in each change.
        if event.kind() == v1::EventKind::Change && event.key_id.is_empty() {
            event.key_id = KeyId::of_cluster(self.shared.local.cluster).0.to_vec();
        }
        if !sees_in_stream(&self.shared.cluster, &self.who, &event) {
            return Ok(());
        }
        // No reader gets this status: it has gone, or its stream has already ended.
        self.events.send(event).await.map_err(|Gone| Status::cancelled("the reader has gone"))
    }
}

/// Whether records between the requested start and the first remaining one were removed.
fn starts_after_gap(from: LogPosition, first: &StoredRecord) -> bool {
    let later = first.record.at.log_index > from.log_index;
    later && first.before.is_some_and(|before| before != AuditChain::start())
}
