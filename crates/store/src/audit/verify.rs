//! Checks the audit chain over the retained trail: each record must follow from the previous one.
//!
//! This detects accidental changes. It also detects a deliberate change, unless all later chain values were
//! recalculated. To detect that too, compare the newest value with another node's.

use interlock_core::{AuditChain, LogPosition};

use super::pages::StoredRecord;

/// Most gaps and breaks in the lists. Further ones are only counted.
const LISTED_MAX: usize = 100;

/// Records that are missing in this trail, because they were in a snapshot or were removed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Gap {
    /// Position of the last record before the gap.
    pub after: LogPosition,
    /// Position of the first record after the gap.
    pub before: LogPosition,
}

/// A record whose chain value does not follow from the previous one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Break {
    pub at: LogPosition,
    /// The value calculated from the previous one and this record.
    pub expected: AuditChain,
    /// The value stored in this record.
    pub found: AuditChain,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ChainReport {
    pub records: u64,
    pub first: Option<LogPosition>,
    pub last: Option<LogPosition>,
    /// The chain after the newest record.
    pub chain: Option<AuditChain>,
    pub gaps: Vec<Gap>,
    /// Number of gaps. Only the first ones are listed.
    pub gap_count: u64,
    /// Records that do not follow from the previous one.
    pub breaks: Vec<Break>,
    /// Number of breaks. Only the first ones are listed.
    pub break_count: u64,
}

impl ChainReport {
    /// Whether every record follows from the one before it.
    pub fn holds(&self) -> bool {
        self.break_count == 0
    }
}

/// A running check. Pass it all records in order.
#[derive(Debug, Clone, Default)]
pub struct ChainCheck {
    report: ChainReport,
}

impl ChainCheck {
    pub fn add(&mut self, stored: &StoredRecord) {
        let record = &stored.record;
        let report = &mut self.report;
        if let (Some(after), Some(chain), Some(before)) = (report.last, report.chain, stored.before)
            && before != chain
        {
            report.gap_count += 1;
            if report.gaps.len() < LISTED_MAX {
                report.gaps.push(Gap { after, before: record.at });
            }
        }
        // The first record of a trail from an older release has no previous value.
        if let Some(before) = stored.before.or(report.chain) {
            let expected = before.extend(record.at, &record.command, &record.verdict);
            if expected != record.chain || report.last >= Some(record.at) {
                report.break_count += 1;
                if report.breaks.len() < LISTED_MAX {
                    report.breaks.push(Break { at: record.at, expected, found: record.chain });
                }
            }
        }
        report.records += 1;
        report.first = report.first.or(Some(record.at));
        report.last = Some(record.at);
        report.chain = Some(record.chain);
    }

    pub fn finish(self) -> ChainReport {
        self.report
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::audit::record::AuditRecord;
    use interlock_core::{Action, ClusterId, Command, KeyId, Verdict};

    /// A record that follows from `before`, and starts a segment.
    fn after(before: AuditChain, log_index: u64) -> StoredRecord {
        let (at, cluster) = (LogPosition { log_index, item: 0 }, ClusterId([1; 16]));
        let action = Action::RaiseRules { expected_rules: 1, rules: 2 };
        let command = Command { cluster, key: KeyId::of_cluster(cluster), action };
        let verdict = Verdict::RulesRaised { rules: 2 };
        let chain = before.extend(at, &command, &verdict);
        StoredRecord {
            record: AuditRecord { at, command, verdict, chain, applied_at_ms: None },
            before: Some(before),
        }
    }

    #[test]
    fn a_position_that_does_not_rise_is_a_break_even_if_the_chain_follows() {
        let first = after(AuditChain::start(), 5);
        for (log_index, holds) in [(4, false), (5, false), (6, true)] {
            let mut check = ChainCheck::default();
            check.add(&first);
            check.add(&after(first.record.chain, log_index));
            let report = check.finish();
            assert_eq!((report.holds(), report.gap_count, report.first), (holds, 0, Some(first.record.at)));
        }
    }

    #[test]
    fn the_first_record_of_a_segment_is_checked_too_and_all_findings_are_counted() {
        let mut check = ChainCheck::default();
        for log_index in 0..200 {
            let mut changed = after(AuditChain::start(), log_index);
            changed.record.verdict = Verdict::RulesRaised { rules: 3 };
            check.add(&changed);
        }
        let report = check.finish();
        assert_eq!((report.break_count, report.gap_count), (200, 199));
        assert_eq!((report.breaks.len(), report.gaps.len()), (LISTED_MAX, LISTED_MAX));
    }
}
