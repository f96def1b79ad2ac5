//! Reads from the audit trail the commands that the event trail only counts, and notices where records are missing.

use super::{PAGE_RECORDS, StreamStart, starts_after_gap};
use crate::api::operator::audit;
use crate::common::audit_wire::Item;
use interlock_core::{AuditChain, LogPosition, Rule};
use interlock_store::{AuditReader, AuditRecord, StoredRecord};
use std::collections::{BTreeSet, VecDeque};

/// The end of a gap that no readable record follows.
const UNKNOWN_MS: u64 = u64::MAX;

pub(super) struct UnlistedCommands {
    reader: AuditReader,
    /// The rules that have a count.
    rules: BTreeSet<Rule>,
    from: LogPosition,
    start: StreamStart,
    /// Whether the audit trail is known to reach `start`.
    is_written: bool,
    next_page: Option<LogPosition>,
    records: VecDeque<StoredRecord>,
    /// The audit chain before `records`. `None`: no record was taken yet.
    chain: Option<AuditChain>,
    /// Records up to this time may be missing. `None`: there was no gap so far.
    gap_until_ms: Option<u64>,
}

impl UnlistedCommands {
    pub(super) fn new(
        reader: AuditReader,
        rules: BTreeSet<Rule>,
        log_index: u64,
        start: StreamStart,
        is_written: bool,
    ) -> Self {
        let from = LogPosition { log_index, item: 0 };
        let next_page = (!rules.is_empty()).then_some(from);
        Self {
            reader,
            rules,
            from,
            start,
            is_written,
            next_page,
            records: VecDeque::new(),
            chain: None,
            gap_until_ms: None,
        }
    }

    /// The next command before an event of the event trail. The command of that event is skipped.
    pub(super) async fn next_before(&mut self, listed: LogPosition) -> Option<AuditRecord> {
        loop {
            self.fill().await;
            self.gap_until_ms = self.gap_until_ms.max(self.gap_before_next());

            let at = self.records.front()?.record.at;
            if at > listed || at.log_index > self.start.log_index {
                return None;
            }
            let record = self.records.pop_front()?.record;
            self.chain = Some(record.chain);
            if at < listed && self.rules.contains(&record.verdict.rule()) {
                return Some(record);
            }
        }
    }

    /// Whether no record was missing from this time on.
    pub(super) fn is_whole_since(&self, unix_ms: u64) -> bool {
        self.gap_until_ms.is_none_or(|until_ms| until_ms < unix_ms)
    }

    /// An audit trail that cannot be read is a gap. It must not hide the event trail.
    async fn fill(&mut self) {
        while self.records.is_empty()
            && let Some(from) = self.next_page.take()
        {
            let page = audit::read(&self.reader, move |reader| reader.page(from, PAGE_RECORDS, None));
            let Ok(page) = page.await else {
                self.gap_until_ms = Some(UNKNOWN_MS);
                return;
            };
            if !page.damage.is_empty() {
                self.gap_until_ms = Some(UNKNOWN_MS);
            }
            self.next_page = (!page.end).then_some(page.next);
            self.records = page.records.into();
        }
    }

    /// If records are missing before the next one: the time at which that gap ends.
    fn gap_before_next(&self) -> Option<u64> {
        let Some(next) = self.records.front() else {
            let is_complete = self.is_written || self.chain == Some(self.start.chain);
            return (!is_complete).then_some(UNKNOWN_MS);
        };
        let is_gap = match self.chain {
            Some(chain) => next.before.is_some_and(|before| before != chain),
            None => starts_after_gap(self.from, next),
        };
        is_gap.then(|| Item::of_record(&next.record).at_ms.unwrap_or(UNKNOWN_MS))
    }
}
