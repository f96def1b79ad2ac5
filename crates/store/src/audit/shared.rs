//! Data that the writer, the indexer and the readers of the trail share.

use std::sync::{Condvar, PoisonError, RwLock};
use std::time::Duration;

use interlock_core::LogPosition;
use interlock_host::Mutex;
use tokio::sync::watch;

use super::IndexStatus;
use super::index::Index;
use super::indexer::IndexerTask;
use super::segments::{Location, SegmentReader};

/// How long the indexer waits for more records. Waking it costs more than indexing a record. Until then, queries read
/// these records from the segments.
const GATHER: Duration = Duration::from_millis(500);

/// What the trail holds.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct TrailEnd {
    pub(super) first_segment: Option<u64>,
    /// Where the next record will be written; `None` if there is no segment.
    pub(super) end: Option<Location>,
    pub(super) last: Option<LogPosition>,
    /// Bytes of all segments.
    pub(super) bytes: u64,
}

#[derive(Debug, Default)]
struct Work {
    end: TrailEnd,
    rebuild: Option<String>,
    /// Set when the trail is complete: whether it ended without a failure.
    closing: Option<bool>,
    given_up: bool,
    /// The indexer is waiting for the next record.
    idle: bool,
}

#[derive(Debug)]
pub(super) struct Shared {
    pub(super) segments: SegmentReader,
    pub(super) status: watch::Sender<IndexStatus>,
    work: Mutex<Work>,
    changed: Condvar,
    /// The index and the end of its records, after it first caught up. It is always slightly behind the trail.
    index: RwLock<Option<(Index, Location)>>,
}

impl Shared {
    pub(super) fn new(segments: SegmentReader, end: TrailEnd, status: IndexStatus) -> Shared {
        Shared {
            segments,
            status: watch::Sender::new(status),
            work: Mutex::new(Work { end, ..Work::default() }),
            changed: Condvar::new(),
            index: RwLock::new(None),
        }
    }

    pub(super) fn end(&self) -> TrailEnd {
        self.work.lock().end
    }

    /// The writer calls this after the bytes are in the file.
    pub(super) fn set_end(&self, end: TrailEnd) {
        let mut work = self.work.lock();
        work.end = end;
        // Waking the indexer for every entry would cost more than indexing most entries.
        if std::mem::take(&mut work.idle) {
            self.changed.notify_one();
        }
    }

    /// The owner calls this once, after the last [`Shared::set_end`].
    pub(super) fn close(&self, clean: bool) {
        self.work.lock().closing = Some(clean);
        self.changed.notify_one();
    }

    pub(super) fn disable_index(&self) {
        self.work.lock().given_up = true;
    }

    /// Waits until the indexer, which has processed everything up to `done`, has work. With `gather`, waits for more
    /// records.
    pub(super) fn wait_for_work(&self, done: Location, first_segment: u64, mut gather: bool) -> IndexerTask {
        let mut work = self.work.lock();
        loop {
            // When closing, do not wait for an incomplete build: the next start begins it again.
            let follow = !work.given_up && (work.closing.is_none() || self.has_index());
            if work.closing.is_none()
                && !work.given_up
                && let Some(reason) = work.rebuild.take()
            {
                return IndexerTask::Rebuild(reason);
            }
            let behind = work.end.end.is_some_and(|end| end != done);
            if follow && (behind || work.end.first_segment > Some(first_segment)) {
                if !std::mem::take(&mut gather) || work.closing.is_some() {
                    return IndexerTask::Follow;
                }
                let can_wait = |work: &mut Work| work.closing.is_none() && work.rebuild.is_none();
                let waited = self.changed.wait_timeout_while(work, GATHER, can_wait);
                work = waited.unwrap_or_else(PoisonError::into_inner).0;
                continue;
            }
            if let Some(clean) = work.closing {
                return IndexerTask::Close { clean };
            }
            work.idle = true;
            work = self.changed.wait(work).unwrap_or_else(PoisonError::into_inner);
        }
    }

    pub(super) fn index(&self) -> Option<(Index, Location)> {
        self.index.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub(super) fn has_index(&self) -> bool {
        self.index.read().unwrap_or_else(PoisonError::into_inner).is_some()
    }

    pub(super) fn publish_index(&self, index: Option<(Index, Location)>) {
        *self.index.write().unwrap_or_else(PoisonError::into_inner) = index;
    }

    /// Called by a query that found an error in the index. The index is no longer used, and is rebuilt.
    pub(super) fn distrust_index(&self, reason: &str) {
        tracing::warn!(reason, "wrong audit index: audit queries are slow until it is rebuilt");
        self.publish_index(None);
        self.status.send_replace(IndexStatus::Building { reason: reason.to_owned() });
        self.work.lock().rebuild = Some(reason.to_owned());
        self.changed.notify_one();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    impl Shared {
        /// Prevents the indexer from publishing its index, like a slow build.
        pub(in crate::audit) fn hold_index(
            &self,
        ) -> std::sync::RwLockReadGuard<'_, Option<(Index, Location)>> {
            self.index.read().unwrap_or_else(PoisonError::into_inner)
        }
    }
}
