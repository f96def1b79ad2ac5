//! Writes the pages of the event trail, removes the old ones, and fetches missing or damaged ones from the peers.

use super::retention::expired_pages;
use crate::common::wall_clock::unix_ms;
use crate::consensus::cluster::Cluster;
use crate::consensus::raft::PeerAsker;
use interlock_core::LogPosition;
use interlock_core::events::{DAY_MS, Outline, Page};
use interlock_host::{Mutex, blocking, try_blocking};
use interlock_store::{AuditReader, DiskError, EventPages};
use std::collections::BTreeSet;
use std::fmt::Display;
use std::sync::Arc;
use std::time::{Duration, Instant};

const LOOK_EVERY: Duration = Duration::from_secs(1);
/// Each check also reads one page. So all pages of a year are read twice a day.
const CHECK_EVERY: Duration = Duration::from_secs(60);
const RETRY_EVERY: Duration = Duration::from_secs(10);

pub(crate) struct Keeper {
    cluster: Arc<Cluster>,
    asker: PeerAsker,
    audit: AuditReader,
    reach: Mutex<Reach>,
}

/// How far back the trails of this node reach, in ms since 1970. `None`: unknown.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Reach {
    pub(crate) approvals_ms: Option<u64>,
    pub(crate) events_ms: Option<u64>,
    /// The pages before this one have expired.
    pub(crate) first_page: usize,
    /// For each of the first so many pages: this node has it, or needs it no more, or has asked a peer in vain.
    checked_pages: usize,
}

impl Keeper {
    pub(crate) fn new(cluster: Arc<Cluster>, asker: PeerAsker, audit: AuditReader) -> Self {
        Self { cluster, asker, audit, reach: Mutex::default() }
    }

    pub(crate) fn reach(&self) -> Reach {
        *self.reach.lock()
    }

    pub(crate) fn pages_behind(&self) -> u64 {
        let full =
            self.cluster.state.read(|applied| applied.state.trail().map_or(0, |it| it.outline.full.len()));
        full.saturating_sub(self.reach().checked_pages) as u64
    }

    /// A full page, which the reader must check.
    pub(crate) async fn page(&self, index: u64) -> Result<Option<Vec<u8>>, impl Display + use<>> {
        let pages = self.cluster.state.event_pages();
        blocking(move || Some(pages.unchecked(index.try_into().ok()?)?.bytes)).await
    }

    /// Never returns. The type of its result is that of other tasks, which say why they ended.
    pub(crate) async fn run(self: Arc<Self>, retain_days: u64) -> String {
        let (mut seen, mut check_at) = (None, Instant::now());
        loop {
            let end = self.cluster.state.read(|applied| Some(applied.state.trail()?.outline.open.end));
            let present = Some((end, self.audit.summary().first_log_index));
            if present != seen || Instant::now() >= check_at {
                let is_complete = self.check(retain_days).await.unwrap_or_else(|error| {
                    tracing::warn!(%error, "cannot write the event trail; retrying");
                    false
                });
                seen = present;
                check_at = Instant::now() + if is_complete { CHECK_EVERY } else { RETRY_EVERY };
            }
            tokio::time::sleep(LOOK_EVERY).await;
        }
    }

    /// Returns whether another try can bring no further page soon.
    async fn check(&self, retain_days: u64) -> Result<bool, String> {
        let audit = self.audit.clone();
        let oldest = try_blocking(move || audit.page(LogPosition { log_index: 0, item: 0 }, 1, None)).await;
        self.reach.lock().approvals_ms =
            oldest.ok().and_then(|page| page.records.first()?.record.applied_at_ms);

        let Some(view) = self.cluster.state.read(|applied| applied.state.trail_view()) else {
            return Ok(true);
        };
        let (pages, outline) = (self.cluster.state.event_pages(), view.outline.clone());
        // One clock that is far ahead must not empty the trail on all nodes.
        let now_ms = unix_ms().unwrap_or(0).min(outline.unix_ms);
        let retain_ms = retain_days.saturating_mul(DAY_MS);
        let tidied = try_blocking(move || {
            pages.write_view(&view).and_then(|()| tidy(&pages, &view.outline, now_ms, retain_ms))
        });
        let Absent { expired, mut missing } = tidied.await?;
        self.reach.lock().first_page =
            (0..outline.full.len()).take_while(|index| expired.contains(index)).count();

        let (answered, asked) = self.fetch(&outline, &mut missing).await?;
        let lacking = outline
            .full
            .iter()
            .enumerate()
            .filter(|(index, _)| expired.contains(index) || missing.contains(index));
        let mut reach = self.reach.lock();
        reach.events_ms = lacking.map(|(_, label)| label.to_ms).max().or(outline.began_ms);
        if missing.is_empty() || answered > 0 {
            reach.checked_pages = outline.full.len();
        }
        Ok(missing.is_empty() || answered == asked)
    }

    /// Returns how many peers have answered all requests, and the number of all peers.
    async fn fetch(
        &self,
        outline: &Outline,
        missing: &mut BTreeSet<usize>,
    ) -> Result<(usize, usize), String> {
        let peers = self.cluster.other_voters();
        let mut answered = 0;
        'peers: for (id, node) in &peers {
            if missing.is_empty() {
                break;
            }
            let Ok(mut source) = self.asker.page_source(*id, node) else { continue };
            for index in missing.clone().into_iter().rev() {
                let Ok(answer) = source.ask(Some(index as u64)).await else { continue 'peers };
                let page = answer.page.map(|bytes| Page { index, bytes });
                let Some(page) = page.filter(|page| outline.read(page).is_some()) else { continue };

                let pages = self.cluster.state.event_pages();
                pages.add([page]);
                try_blocking(move || pages.write()).await.map_err(|error| error.to_string())?;
                missing.remove(&index);
            }
            answered += 1;
        }
        Ok((answered, peers.len()))
    }
}

/// The pages that this node does not have.
struct Absent {
    expired: BTreeSet<usize>,
    /// These must be fetched.
    missing: BTreeSet<usize>,
}

/// Removes the pages that are older than `retain_ms`, and reads one of the others.
fn tidy(pages: &EventPages, outline: &Outline, now_ms: u64, retain_ms: u64) -> Result<Absent, DiskError> {
    let present = pages.list()?;
    let minute = usize::try_from(unix_ms().unwrap_or(0) / 60_000).unwrap_or(0);
    let sample = minute.checked_rem(outline.full.len());
    let removable = expired_pages(&outline.full, now_ms, retain_ms);
    let mut expired = BTreeSet::new();
    let mut missing = BTreeSet::new();

    for (index, label) in outline.full.iter().enumerate() {
        let is_old = label.to_ms < now_ms.saturating_sub(retain_ms);
        if is_old && !present.contains(&index) {
            expired.insert(index);
        } else if is_old && index < removable {
            pages.remove(index)?;
            expired.insert(index);
        } else if !present.contains(&index) {
            missing.insert(index);
        } else if sample == Some(index) && pages.events(outline, index).is_none() {
            tracing::error!(
                page = index,
                "a page of the event trail is damaged; asking the other nodes for it"
            );
            missing.insert(index);
        }
    }
    Ok(Absent { expired, missing })
}

#[cfg(test)]
mod tests {
    use super::*;
    use interlock_core::events::{HOUR_MS, Link, PageLabel};
    use interlock_disk::SimDisk;
    use std::path::Path;

    const RETAIN_MS: u64 = 40 * DAY_MS;

    /// How many pages are removed, if they were filled at these times.
    fn removed(times_ms: &[u64], now_ms: u64) -> usize {
        let mut outline = Outline::default();
        let label = |pair: &[u64]| PageLabel { end: Link::start(), from_ms: pair[0], to_ms: pair[1] };
        outline.full = times_ms.windows(2).map(label).collect();
        let pages = EventPages::new(Arc::new(SimDisk::new()), Path::new("/"));
        pages.import((0..outline.full.len()).map(|index| Page { index, bytes: vec![0] })).unwrap();

        let absent = tidy(&pages, &outline, now_ms, RETAIN_MS).unwrap();
        assert_eq!(pages.list().unwrap().len() + absent.expired.len(), outline.full.len());
        absent.expired.len()
    }

    #[test]
    fn pages_expire_on_time_and_a_jump_of_the_clock_costs_at_most_a_day() {
        for (pace_ms, count) in [(1, 1), (1_000, 30), (10 * HOUR_MS, 120), (30 * DAY_MS, 1), (30 * DAY_MS, 9)]
        {
            let times_ms: Vec<u64> = (0..=count).map(|page| 9_000 * DAY_MS + page * pace_ms).collect();
            let now_ms = times_ms[times_ms.len() - 1] + pace_ms / 2;
            let old_at = |at_ms| times_ms[1..].iter().filter(|to_ms| **to_ms + RETAIN_MS < at_ms).count();
            assert_eq!(removed(&times_ms, now_ms), old_at(now_ms), "{count} pages of {pace_ms} ms");

            let wrong_ms = now_ms + 500 * DAY_MS;
            let with_wrong_page = [&times_ms[..], &[wrong_ms]].concat();
            for (times_ms, clock_ms) in
                [(&times_ms, wrong_ms), (&with_wrong_page, wrong_ms), (&with_wrong_page, now_ms)]
            {
                assert!(
                    removed(times_ms, clock_ms) <= old_at(now_ms + DAY_MS),
                    "{count} pages of {pace_ms} ms"
                );
            }
        }
    }
}
