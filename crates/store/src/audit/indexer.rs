//! The thread that maintains the index. It follows the segments, and nothing waits for it.
//!
//! It reads all new records from the segments. So one loop serves normal work, a rebuild after an unclean stop, and
//! catching up with a busy writer. Neither apply nor the writer depends on this thread. Invariant: a manifest confirms
//! the index only if the index contains exactly what the segments contain.

use std::ops::ControlFlow;
use std::sync::Arc;

use super::IndexStatus;
use super::index::{Additions, Index, IndexError};
use super::manifest::IndexPlace;
use super::segments::Location;
use super::shared::Shared;

/// Records that enter the index together.
const STEP_RECORDS: usize = 16 * 1024;
/// After this many failed builds in a row, the index is not built again until the next start.
const BUILDS_MAX: u32 = 3;

/// Most entries that one process adds to the trees of the index. For each entry, sled 0.34 keeps about 7 bytes of
/// memory until the process ends (measured under load). After this limit, queries read the segments until the next
/// start.
const ENTRIES_MAX: u64 = if cfg!(test) { 200 } else { 50_000_000 };

/// What the thread must do next.
pub(super) enum IndexerTask {
    /// Continue: there are new records, or segments were removed.
    Follow,
    /// Rebuild, because a query found an error in the index.
    Rebuild(String),
    /// Close, because the trail is complete. `clean` is false after a storage failure: then there is no manifest.
    Close { clean: bool },
}

pub(super) struct Indexer {
    place: IndexPlace,
    shared: Arc<Shared>,
    index: Option<Index>,
    /// The index matches the segments up to here.
    done: Location,
    first_segment: u64,
    failed_builds: u32,
    entries: u64,
    /// The last step reached the end of the trail, so the next step can wait for more records.
    at_end: bool,
}

impl Indexer {
    pub(super) fn new(place: IndexPlace, shared: Arc<Shared>) -> Indexer {
        let done = Location::start_of(0);
        Indexer {
            place,
            shared,
            index: None,
            done,
            first_segment: 0,
            failed_builds: 0,
            entries: 0,
            at_end: false,
        }
    }

    pub(super) fn run(mut self) {
        self.start();
        self.follow();
        loop {
            match self.shared.wait_for_work(self.done, self.first_segment, self.at_end) {
                IndexerTask::Follow => self.follow(),
                IndexerTask::Rebuild(reason) => {
                    self.rebuild(reason);
                    self.follow();
                }
                IndexerTask::Close { clean } => return self.close(clean),
            }
        }
    }

    fn start(&mut self) {
        let end = self.shared.end();
        match self.place.open_clean(end.last) {
            Ok(Ok(index)) => {
                // The index of the newest segment was only in the memory of the previous process.
                self.done = end.end.map_or(self.done, |end| Location::start_of(end.segment));
                self.shared.publish_index(Some((index.clone(), self.done)));
                self.index = Some(index);
                self.shared.status.send_replace(IndexStatus::Reopened);
            }
            Ok(Err(reason)) => self.rebuild(reason),
            Err(error) => self.rebuild(error.to_string()),
        }
    }

    /// Starts an empty index, which the loop then fills.
    fn rebuild(&mut self, reason: String) {
        // At the first start of a node, there is nothing to build from, so this is no error.
        if self.shared.end().last.is_some() {
            tracing::warn!(%reason, "rebuilding the audit index in the background");
        }
        self.shared.publish_index(None);
        self.shared.status.send_replace(IndexStatus::Building { reason });
        self.done = Location::start_of(0);
        let created = match self.index.take() {
            Some(index) => self.place.abandon(index).and_then(|()| self.place.create()),
            None => self.place.create(),
        };
        match created {
            Ok(index) => self.index = Some(index),
            Err(error) => self.failed(&error),
        }
    }

    fn failed(&mut self, error: &IndexError) {
        self.failed_builds += 1;
        let reason = error.to_string();
        if self.failed_builds < BUILDS_MAX {
            return self.rebuild(reason);
        }
        tracing::error!(%reason, "cannot build the audit index");
        self.give_up(reason);
    }

    fn give_up(&mut self, reason: String) {
        tracing::warn!(%reason, "audit queries are slow until the next start");
        self.shared.publish_index(None);
        self.index = None;
        self.shared.status.send_replace(IndexStatus::Failed { reason });
        self.shared.disable_index();
    }

    fn follow(&mut self) {
        let Some(index) = self.index.clone() else { return };
        match self.step(&index) {
            Ok(()) if self.entries > ENTRIES_MAX => {
                drop(index);
                self.give_up(format!("it took {ENTRIES_MAX} entries, and memory would grow without end"));
            }
            Ok(()) => self.caught_up(index),
            Err(error) => self.failed(&error),
        }
    }

    /// Removes deleted segments from the index, and makes one step towards the end of the trail.
    fn step(&mut self, index: &Index) -> Result<(), IndexError> {
        let end = self.shared.end();
        if let Some(first) = end.first_segment.filter(|first| *first > self.first_segment) {
            index.forget_before(first)?;
            self.first_segment = first;
            self.done = self.done.max(Location::start_of(first));
        }
        let Some(trail_end) = end.end else { return Ok(()) };
        self.at_end = false;
        let within = (trail_end.segment == self.done.segment).then_some(trail_end.offset);
        let mut additions = Additions::default();
        let scanned = self.shared.segments.scan(self.done, within, &mut |location, record| {
            additions.add(location, &record);
            let is_full = additions.by_key.len() >= STEP_RECORDS;
            if is_full { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        });
        let scanned = match scanned {
            Err(error) if error.is_not_found() => return self.next_segment(index),
            other => other?,
        };
        let complete = additions.by_key.len() < STEP_RECORDS;
        if !additions.by_key.is_empty() {
            self.entries += index.insert(self.done.segment, additions)? as u64;
        }
        self.done.offset = self.done.offset.max(scanned.end);
        self.at_end = complete && within.is_some();
        match within {
            None if complete => self.next_segment(index),
            Some(end) if complete && scanned.end < end => {
                tracing::error!(
                    segment = self.done.segment,
                    offset = scanned.end,
                    "cannot read an audit record"
                );
                self.done.offset = end;
                Ok(())
            }
            _ => Ok(()),
        }
    }

    fn next_segment(&mut self, index: &Index) -> Result<(), IndexError> {
        self.entries += index.complete()? as u64;
        let segments = self.shared.segments.segments()?;
        if let Some(next) = segments.into_iter().find(|segment| *segment > self.done.segment) {
            self.done = Location::start_of(next);
        }
        Ok(())
    }

    /// After each step: gives the index to queries. A new index is given only when it has reached the end of the trail.
    fn caught_up(&mut self, index: Index) {
        if self.shared.has_index() {
            self.shared.publish_index(Some((index, self.done)));
        } else if self.shared.end().end.is_none_or(|end| end == self.done) {
            self.shared.publish_index(Some((index, self.done)));
            self.failed_builds = 0;
            let status = self.shared.status.borrow().clone();
            if let IndexStatus::Building { reason } = status {
                tracing::info!("audit index built");
                self.shared.status.send_replace(IndexStatus::Rebuilt { reason });
            }
        }
    }

    fn close(mut self, clean: bool) {
        let is_confirmed = clean && self.shared.has_index();
        self.shared.publish_index(None);
        let Some(index) = self.index.take() else { return };
        let trail = self.shared.end();
        let is_complete = trail.end.is_none_or(|end| end == self.done);
        let closed = if is_confirmed && is_complete {
            self.place.close(index, trail.last)
        } else {
            self.place.abandon(index)
        };
        if let Err(error) = closed {
            // Without a manifest, the next start rebuilds the index.
            tracing::warn!(%error, "the audit index did not close cleanly");
        }
    }
}
