//! Reads the event trail of a cluster or of a data directory. The head proves each page, whichever node gives it.

use super::source::Source;
use crate::error::AuditError;
use crate::times::{now_ms, time_of};
use interlock_client::{NodeReport, OperatorClient};
use interlock_core::events::{self, Event, Link, Outline, Page, TrailView};
use interlock_node::EventPages;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// A follower applies an entry a moment after the leader.
const CATCH_UP_TRIES: usize = 10;
const CATCH_UP_PAUSE: Duration = Duration::from_millis(100);

pub(crate) struct Trail {
    pub(crate) view: TrailView,
    /// The view has all events from before this time.
    pub(crate) until_ms: u64,
    /// The other guard nodes, with their heads if they answer.
    pub(crate) others: BTreeMap<u64, Option<Outline>>,
    pages: Pages,
}

enum Pages {
    Node(OperatorClient, u64),
    Directory(Arc<EventPages>),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, derive_more::Display)]
pub(crate) enum PageError {
    #[display("not in this event trail")]
    Absent,
    #[display("damaged")]
    Damaged,
}

impl Trail {
    /// Also chooses the node of the source. `None`: the cluster has no event trail.
    pub(crate) async fn open(source: &mut Source) -> Result<Option<Self>, AuditError> {
        match source {
            Source::Node { client, id } => Self::of_cluster(client, id).await,
            Source::Directory(_, pages) => Ok(pages.read_view().map(|view| Self {
                until_ms: view.outline.unix_ms,
                view,
                others: BTreeMap::new(),
                pages: Pages::Directory(Arc::clone(pages)),
            })),
        }
    }

    async fn of_cluster(
        client: &OperatorClient,
        chosen: &mut Option<u64>,
    ) -> Result<Option<Self>, AuditError> {
        let asked_ms = now_ms();
        let (mut others, mut leader) = (BTreeMap::new(), None);
        for NodeReport { node_id: id, status, .. } in client.node_status().await {
            let head = if status.is_ok() { head_of(client, id).await.unwrap_or(None) } else { None };
            if let Some((view, true)) = &head {
                leader = Some((id, view.outline.log_indexes.end));
            }
            others.insert(id, head.map(|(view, _)| view.outline));
        }
        let first = others.iter().find(|(_, head)| head.is_some()).map(|(id, _)| *id);
        let Some(mut id) = chosen.or(first) else { return Ok(None) };

        let is_current =
            |view: &TrailView| leader.is_some_and(|(_, end)| view.outline.log_indexes.end >= end);
        let mut head = head_of(client, id).await?;
        for _ in 0..CATCH_UP_TRIES {
            let Some((leader, _)) =
                leader.filter(|_| !head.as_ref().is_some_and(|(view, _)| is_current(view)))
            else {
                break;
            };
            tokio::time::sleep(CATCH_UP_PAUSE).await;
            id = chosen.unwrap_or(leader);
            head = head_of(client, id).await?;
        }

        *chosen = Some(id);
        others.remove(&id);
        Ok(head.map(|(view, _)| {
            let until_ms = if is_current(&view) { asked_ms } else { view.outline.unix_ms };
            Self { view, until_ms, others, pages: Pages::Node(client.clone(), id) }
        }))
    }

    /// A page as the source itself has it.
    pub(crate) async fn own_page(&self, index: usize) -> Result<Vec<(Link, Event)>, PageError> {
        let outline = &self.view.outline;
        match &self.pages {
            Pages::Node(client, id) => page_of(client, *id, outline, index).await,
            Pages::Directory(pages) => {
                check(outline, outline.open_page(index).or_else(|| pages.unchecked(index)))
            }
        }
    }

    /// A page from any node.
    pub(crate) async fn page(&self, index: usize) -> Result<Vec<(Link, Event)>, PageError> {
        let mut page = self.own_page(index).await;
        // A node that is behind would give a limited certificate only the start of the page.
        let has_page = |head: &Outline| index < head.full.len();
        for (id, _) in self.others.iter().filter(|(_, head)| head.as_ref().is_some_and(has_page)) {
            if let (Err(_), Pages::Node(client, _)) = (&page, &self.pages) {
                page = page_of(client, *id, &self.view.outline, index).await.or(page);
            }
        }
        page
    }

    /// Whether another node has the same chain up to this link. `None`: unknown.
    pub(crate) async fn agrees(&self, id: u64, link: Link) -> Option<bool> {
        let (outline, Pages::Node(client, _)) = (self.others.get(&id)?.as_ref()?, &self.pages) else {
            return None;
        };
        let (index, label) = outline.labels().find(|(_, label)| label.end.number >= link.number)?;
        if label.end.number == link.number || link.number == 0 {
            return Some(link == label.end || link == Link::start());
        }
        let events = page_of(client, id, outline, index).await.ok()?;
        let (found, _) = events.iter().find(|(found, _)| found.number == link.number)?;
        Some(*found == link)
    }
}

/// The newest result of `judge`, which gets the events backwards until a page is missing.
pub async fn newest_event<T>(
    client: &OperatorClient,
    judge: impl Fn(&Event) -> Option<T>,
) -> Result<Option<T>, AuditError> {
    let Some(trail) = Trail::of_cluster(client, &mut None).await? else { return Ok(None) };
    for (index, _) in trail.view.outline.labels().rev() {
        let Ok(events) = trail.page(index).await else { break };
        if let Some(found) = events.iter().rev().find_map(|(_, event)| judge(event)) {
            return Ok(Some(found));
        }
    }
    Ok(None)
}

/// The pages that cannot be read. Neighbors are joined.
#[derive(Default)]
pub(crate) struct Holes(Vec<Hole>);

struct Hole {
    error: PageError,
    last_index: usize,
    from_ms: u64,
    to_ms: u64,
}

impl Holes {
    pub(crate) fn add(&mut self, outline: &Outline, index: usize, error: PageError) {
        let label = outline.full.get(index).unwrap_or(&outline.open);
        let before = self.0.pop_if(|hole| hole.error == error && hole.last_index + 1 == index);
        let (from_ms, to_ms) = before.map_or((u64::MAX, 0), |hole| (hole.from_ms, hole.to_ms));
        self.0.push(Hole {
            error,
            last_index: index,
            from_ms: from_ms.min(label.from_ms),
            to_ms: to_ms.max(label.to_ms),
        });
    }

    pub(crate) fn texts(&self, of: PageError) -> Vec<String> {
        let text = |hole: &Hole| {
            format!("events from {} to {} are {of}", time_of(hole.from_ms), time_of(hole.to_ms))
        };
        self.0.iter().filter(|hole| hole.error == of).map(text).collect()
    }
}

/// Also returns whether a majority has confirmed the head.
async fn head_of(client: &OperatorClient, id: u64) -> Result<Option<(TrailView, bool)>, AuditError> {
    let answer = client.event_trail(id, None).await?;
    let Some(bytes) = answer.encoded else { return Ok(None) };
    let view = events::from_bytes(&bytes)
        .ok_or_else(|| AuditError::Answer("the event trail is from a later release".to_owned()))?;
    Ok(Some((view, answer.confirmed)))
}

async fn page_of(
    client: &OperatorClient,
    id: u64,
    outline: &Outline,
    index: usize,
) -> Result<Vec<(Link, Event)>, PageError> {
    if client.is_limited() {
        return limited_page_of(client, id, outline, index).await;
    }
    let mut page = outline.open_page(index);
    if page.is_none() {
        let answer = client.event_trail(id, Some(index as u64)).await.ok();
        page = answer.and_then(|answer| Some(Page { index, bytes: answer.encoded? }));
    }
    check(outline, page)
}

/// The events of a page that a limited certificate may see. The guard node has verified the page.
async fn limited_page_of(
    client: &OperatorClient,
    id: u64,
    outline: &Outline,
    index: usize,
) -> Result<Vec<(Link, Event)>, PageError> {
    let answer = client.event_trail(id, Some(index as u64)).await.map_err(|_| PageError::Absent)?;
    let bytes = answer.encoded.ok_or(PageError::Absent)?;
    let mut events: Vec<(Link, Event)> = events::from_bytes(&bytes).ok_or(PageError::Damaged)?;

    // The open page has grown since the head was read.
    events.retain(|(link, _)| link.number <= outline.open.end.number);
    Ok(events)
}

fn check(outline: &Outline, page: Option<Page>) -> Result<Vec<(Link, Event)>, PageError> {
    outline.read(&page.ok_or(PageError::Absent)?).ok_or(PageError::Damaged)
}
