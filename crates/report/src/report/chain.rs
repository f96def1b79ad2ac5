//! Checks the digest chain only for the period: from the last record before it to the last record in it. Pure.

use interlock_node::{ChainCheck, ChainReport, StoredRecord};

#[derive(Debug, Default)]
pub(super) struct PeriodChain {
    /// The newest record before the period. The first record of the period must follow from it.
    before: Option<StoredRecord>,
    /// The check since the period began. It includes the records after the period.
    running: Option<ChainCheck>,
    /// The check up to the newest record of the period. Set when a later record comes.
    until_period_end: Option<ChainCheck>,
}

impl PeriodChain {
    /// Takes the next record of the trail.
    pub(super) fn add(&mut self, stored: StoredRecord, is_inside: bool) {
        let Some(running) = &mut self.running else {
            if is_inside {
                let mut check = ChainCheck::default();
                self.before.take().iter().chain([&stored]).for_each(|stored| check.add(stored));
                self.running = Some(check);
            } else {
                self.before = Some(stored);
            }
            return;
        };
        if is_inside {
            self.until_period_end = None;
        } else if self.until_period_end.is_none() {
            self.until_period_end = Some(running.clone());
        }
        running.add(&stored);
    }

    /// The result; `None`: the period has no record.
    pub(super) fn finish(self) -> Option<ChainReport> {
        self.until_period_end.or(self.running).map(ChainCheck::finish)
    }
}
