//! What lifts, statements and reports do to the `old_history` of one record.

use crate::book::is_quarantined;
use crate::denial::Denial;
use crate::intent::Claim;
use crate::key::{KeyRecord, OldHistory};
use crate::operator::{self, DISPROVED};
use crate::rule_version::OldRules;
use crate::verdict::Verdict;

pub(super) fn lacks_history(record: &KeyRecord) -> bool {
    matches!(record.old_history, Some(OldHistory::Missing | OldHistory::MissingSince))
}

pub(super) fn note_statement(record: &mut KeyRecord) {
    record.old_history = match record.old_history {
        Some(OldHistory::Missing) => Some(OldHistory::Stated),
        Some(OldHistory::MissingSince) => None,
        other => other,
    };
}

/// A key that was added after a restore needs a statement about the old cluster. A key with an identity lease needs
/// none: it has no heights to state.
pub(super) fn lift(record: &mut KeyRecord, expected: u64, is_new: bool) -> Result<Verdict, Denial> {
    operator::check_not_retired(record)?;
    if !is_quarantined(record) {
        return Ok(operator::already_done(record));
    }
    operator::check_version(record, expected)?;

    if is_new {
        if !matches!(record.old_history, Some(OldHistory::Missing | OldHistory::Stated)) {
            return Err(Denial::WasInOldCluster { name: record.name.clone() });
        }
        record.old_history = Some(OldHistory::Stated);
    } else if lacks_history(record) && record.policy.lease_ttl_ms.is_none() {
        return Err(operator::old_history_missing(record));
    }
    Ok(operator::end_quarantine(record))
}

/// A report above the record disproves what the operator has stated. So the key is quarantined, even if it was active,
/// and its history is missing again.
pub(super) fn raise_by_report(record: &mut KeyRecord, claim: &Claim) -> Result<(), Denial> {
    let reach_height = record.reach_height();
    operator::import(record, record.version, claim, false, OldRules::none())?;
    record.unused = None;
    if record.reach_height() > reach_height {
        record.old_history = Some(OldHistory::MissingSince);
        record.state = operator::quarantined_again(&record.state, DISPROVED);
    }
    Ok(())
}
