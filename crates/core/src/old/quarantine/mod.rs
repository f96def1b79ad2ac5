//! The quarantines of clusters that were restored before rule version 9.
//!
//! Before version 6, a key only has its state. Version 6 adds `old_history` to its record, and versions 7 and 8 add
//! [`Evidence`]. These rules have known unsafe lifts, so a leader proposes no lift under them. Version 10 converts
//! such a cluster to today's rule.

mod convert;
mod evidence;
mod judge;
mod jumps;
mod record;
mod reports;

pub(crate) use convert::convert;
pub(crate) use evidence::Evidence;

use crate::book::{ADDED_LATER, Book, quarantined};
use crate::command::{Action, AddKey, Command, OldCluster};
use crate::denial::Denial;
use crate::ids::KeyId;
use crate::invariant;
use crate::key::{KeyRecord, OldHistory};
use crate::local_history::LocalHistory;
use crate::operator;
use crate::rule_version::OldRules;
use crate::verdict::Verdict;

/// Applies a report, a lift, a discard or a `CheckHistory`.
pub(crate) fn decide(book: &mut Book, command: &Command) -> Result<Verdict, Denial> {
    match &command.action {
        Action::Report { signer, claim, clusters } => {
            let history = claim.clone().map(|claim| LocalHistory { claim, clusters: clusters.clone() });
            reports::report(book, command, signer, history.as_ref())
        }
        Action::DiscardJump { expected_version, .. } => {
            reports::discard_jump(book, command, *expected_version)
        }
        Action::LiftQuarantine { expected_version, never_in_old_cluster, .. } => {
            lift(book, command, *expected_version, *never_in_old_cluster)
        }
        _ => reports::check_history(book, command),
    }
}

fn lift(book: &mut Book, command: &Command, expected: u64, is_new: bool) -> Result<Verdict, Denial> {
    let version = book.rules();
    let before = book.record(command)?.clone();
    let mut after = before.clone();
    let verdict = record::lift(&mut after, expected, is_new)?;
    after.is_starting |= after.state != before.state && !super::rules_of(version).lacks_starts;
    invariant::check(&before, &after).map_err(|invariant| Denial::Broken { invariant })?;

    if let Some(evidence) = &mut book.evidence
        && let Err(denial) = evidence.lift(command.key, &command.action, &before, &after)
    {
        return evidence.store_lift(command, denial, &before, version);
    }
    *book.record(command)? = after;
    Ok(verdict)
}

/// Quarantines a key that is added, unless its sender states that it never was in the old cluster.
pub(crate) fn add(book: &mut Book, key: KeyId, add: &AddKey, record: &mut KeyRecord) -> Result<(), Denial> {
    record.old_history = Some(add.old_cluster.map_or(OldHistory::Missing, |_| OldHistory::Stated));
    if !matches!(add.old_cluster, Some(OldCluster::Never | OldCluster::NeverNamed)) {
        record.state = quarantined(ADDED_LATER);
    }

    let Some(evidence) = &mut book.evidence else { return Ok(()) };
    evidence.raise(key, add, &mut record.watermark)?;
    evidence.add(key, add, record)
}

/// Follows any other change of a record.
pub(crate) fn follow(
    book: &mut Book,
    command: &Command,
    before: &KeyRecord,
    after: &mut KeyRecord,
    old: OldRules,
) {
    // A claim that does not raise the record says nothing about the old cluster.
    let mut raised = before.watermark.clone();
    if let Action::Import { claim, .. } = &command.action
        && raised.raise_under(claim, old).is_ok()
        && raised.newest_duty() > before.watermark.newest_duty()
    {
        record::note_statement(after);
    }

    // From now on, heights matter for this key, including those from the old cluster.
    let leaves_identity = before.policy.lease_ttl_ms.is_some() && after.policy.lease_ttl_ms.is_none();
    if leaves_identity && record::lacks_history(after) {
        after.state = operator::quarantined_again(&after.state, ADDED_LATER);
    }

    if let Some(evidence) = &mut book.evidence {
        evidence.follow(command.key, after);
    }
}

pub(crate) fn is_stated(record: &KeyRecord) -> bool {
    record.old_history == Some(OldHistory::Stated)
}

/// Whether `key add` has called this key new, and its signers must still confirm that.
pub(crate) fn is_called_new(book: &Book, key: KeyId) -> bool {
    book.evidence.as_ref().is_some_and(|evidence| evidence.is_called_new(key))
}

/// Whether a local watermark shows that the key was in an old cluster.
pub(crate) fn has_watermark(book: &Book, key: KeyId) -> bool {
    book.evidence.as_ref().is_some_and(|evidence| evidence.has_watermark(key))
}
