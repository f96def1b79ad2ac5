//! The commands about the evidence of a restored cluster (R39).

use super::evidence::Report;
use super::record::raise_by_report;
use crate::book::{Book, WAITING_KEYS_MAX, verdict};
use crate::command::Command;
use crate::denial::Denial;
use crate::ids::KeyId;
use crate::key::{KeyRecord, OldHistory, StateName};
use crate::local_history::LocalHistory;
use crate::text::SignerId;
use crate::verdict::Verdict;
use crate::{invariant, operator};

pub(super) fn check_history(book: &mut Book, command: &Command) -> Result<Verdict, Denial> {
    let mut next = book.record(command)?.clone();
    if let Some(evidence) = &mut book.evidence {
        evidence.settle(command.key, &mut next);
    }

    let record = book.record(command)?;
    let is_news = next != *record;
    *record = next;
    Ok(verdict(is_news, Some(record)))
}

/// Without a stated position, the history is missing, unless the watermarks of all its signers are known.
pub(super) fn discard_jump(book: &mut Book, command: &Command, expected: u64) -> Result<Verdict, Denial> {
    let key = command.key;
    let mut next = book.record(command)?.clone();
    let Some(evidence) = &mut book.evidence else { return Ok(operator::already_done(&next)) };
    let has_jump = evidence.jumps.unconfirmed(key, &next).is_some();
    if !has_jump && evidence.unconfirmed_report(key, &next).is_none() {
        return Ok(operator::already_done(&next));
    }
    operator::check_version(&next, expected)?;

    if has_jump {
        evidence.jumps.discard(key, &next.chain);
        next.old_history = Some(OldHistory::MissingSince);
        evidence.complete_history(key, &mut next);
    } else {
        evidence.discard_report(key, &next);
    }
    let verdict = operator::finish_change(&mut next);
    *book.record(command)? = next;
    Ok(verdict)
}

/// Applies the report of a signer. With the ID of the cluster as its key, it says that the signer has finished.
pub(super) fn report(
    book: &mut Book,
    command: &Command,
    signer: &SignerId,
    history: Option<&LocalHistory>,
) -> Result<Verdict, Denial> {
    book.check_cluster(command)?;
    let key = command.key;
    let Some(evidence) = &mut book.evidence else { return Ok(verdict(false, None)) };
    if key == KeyId::of_cluster(command.cluster) {
        return Ok(verdict(evidence.finished.insert(signer.clone()), None));
    }
    let Some(record) = book.keys.get_mut(&key) else {
        if evidence.reports.len() >= WAITING_KEYS_MAX {
            return Err(Denial::UnknownKey { key });
        }
        return Ok(verdict(history.is_some_and(|history| evidence.note_unknown(key, signer, history)), None));
    };
    if record.state.name() == StateName::Retired {
        return Ok(verdict(false, Some(record)));
    }
    let mut next = KeyRecord::clone(record);
    if evidence.keeps_reports() {
        let is_news = evidence.judge(key, signer, history, &mut next)? || next != **record;
        **record = next;
        return Ok(verdict(is_news, Some(record)));
    }

    // This cluster was restored under rule version 7.
    let claim = history.map(|history| &history.claim);
    if let Some(claim) = claim {
        raise_by_report(&mut next, claim)?;
    }
    let was_registered = evidence.was_registered(key, signer);
    if !record.is_registered(signer) && !was_registered {
        let matters = record.state.name() == StateName::Quarantined && next.watermark != record.watermark;
        return Ok(verdict(matters && evidence.defer(key, signer), Some(record)));
    }
    invariant::check(record, &next).map_err(|invariant| Denial::Broken { invariant })?;
    let report = claim.map_or(Report::Empty, |_| Report::Watermark);
    let is_news = evidence.accept(key, signer, report, &mut next);
    evidence.retry_lift(key, &mut next);
    let is_news = is_news || next != **record;
    **record = next;
    Ok(verdict(is_news, Some(record)))
}
