//! The step to rule version 10: an old quarantine becomes one of today's rule (R39).
//!
//! The old rules kept conclusions, and some were wrong. So only positions are carried over. An open quarantine needs a
//! new statement, or new reports of all its signers. A stored lift is dropped.
//!
//! Invariant: no key changes its state, its version or its watermark.

use super::evidence::{Evidence, Report as OldReport};
use super::record::lacks_history;
use crate::book::quarantine::{Answer, Facts, KeyFacts, Report, Scope, Statement};
use crate::book::{Book, is_quarantined};
use crate::cometbft::CometbftClaim;
use crate::ids::{ClusterId, KeyId};
use crate::intent::Claim;
use crate::key::{KeyRecord, OldHistory, Protocol};
use crate::local_history::OpenHistory;
use alloc::collections::BTreeSet;

pub(crate) fn convert(book: &mut Book) {
    let is_restored = book.continues().is_some() || book.keys().any(|(_, record)| is_quarantined(record));
    if book.facts.is_some() || !is_restored {
        return;
    }

    let mut facts = Facts { ancestors: book.ancestors(), ..Facts::default() };
    let evidence = book.evidence.take().unwrap_or_default();
    note_chains(&evidence, &mut facts);

    let known = book.keys.keys().chain(evidence.reports.keys()).chain(evidence.unknown_keys.keys());
    for key in known.copied().collect::<BTreeSet<KeyId>>() {
        let since = open_since(book, &evidence, &facts.ancestors, key);
        facts.keys.insert(key, key_facts(&evidence, key, book.key(key), since));
    }
    facts.enrolled = evidence.finished;

    for record in book.keys.values_mut() {
        record.old_history = record.old_history.map(|_| OldHistory::InFacts);
    }
    book.facts = Some(facts);
}

fn note_chains(evidence: &Evidence, facts: &mut Facts) {
    for (chain, claim) in &evidence.chains {
        facts.chains.entry(chain.clone()).or_default().statements.push(past(claim, true));
    }
    for (chain, claim) in evidence.jumps.chains() {
        facts.chains.entry(chain.clone()).or_default().statements.push(past(claim, false));
    }
    for (chain, stated) in &evidence.stated {
        facts.chains.entry(chain.clone()).or_default().signed.clone_from(&stated.signed_above);
    }
}

/// The oldest cluster in which the key may have signed more than this state shows.
fn open_since(book: &Book, evidence: &Evidence, ancestors: &[ClusterId], key: KeyId) -> ClusterId {
    let noted = evidence.reports.get(&key).and_then(|reports| reports.open_since);
    let since = match book.key(key) {
        Some(record) if record.old_history.is_none() => noted.or(book.continues()),
        // A key that came with no backup can be from any ancestor.
        _ => ancestors.first().copied(),
    };
    since.unwrap_or(book.cluster())
}

fn key_facts(evidence: &Evidence, key: KeyId, record: Option<&KeyRecord>, since: ClusterId) -> KeyFacts {
    let mut facts = KeyFacts::new(OpenHistory { since, approved_duty: 0 });
    facts.was_in_old_cluster = evidence.has_watermark(key);
    if let Some(claim) = evidence.unknown_keys.get(&key) {
        Report::add(&mut facts.sources, claim);
    }
    for (signer, claim) in evidence.stored_reports(key) {
        Report::add(&mut facts.signer(signer).earlier_report, claim);
    }
    for signer in evidence.discarded_signers(key) {
        facts.note_answer(signer, Answer::Discarded);
    }

    let Some(record) = record else {
        note_answers(evidence, key, &mut facts);
        return facts;
    };
    facts.was_in_old_cluster |= matches!(record.old_history, None | Some(OldHistory::MissingSince));
    facts.statements.extend(evidence.jumps.unconfirmed(key, record).map(|claim| past(claim, false)));

    // What the record has now must not look like a statement.
    if is_quarantined(record) || lacks_history(record) {
        facts.start_duty = record.duty();
        facts.open.approved_duty = record.watermark.approved_duty();
        facts.note_signers(record);
        note_answers(evidence, key, &mut facts);
    } else if evidence.relies_on_height(key, record) {
        // This key was lifted on the stated height of its chain. A signature above its record must still stop it.
        let claim = nothing_signed(record.chain.protocol());
        facts.statements.push(Statement { claim, scope: Scope::Chain, is_confirmed: true });
        note_answers(evidence, key, &mut facts);
    }
    facts
}

/// A signer that has answered is not awaited again. But its report is not stored, so it proves nothing.
fn note_answers(evidence: &Evidence, key: KeyId, facts: &mut KeyFacts) {
    for (signer, report) in evidence.reports_of(key) {
        facts.signer(signer).is_own = true;
        if matches!(report, OldReport::Empty | OldReport::Watermark) {
            facts.note_answer(signer, Answer::Incomplete);
        }
    }
}

fn past(claim: &Claim, is_confirmed: bool) -> Statement {
    Statement { claim: claim.clone(), scope: Scope::Past, is_confirmed }
}

fn nothing_signed(protocol: Protocol) -> Claim {
    match protocol {
        Protocol::Cometbft => Claim::Cometbft(CometbftClaim::floor(0)),
        Protocol::Ethereum => Claim::Ethereum(Default::default()),
        Protocol::Tezos => Claim::Tezos(Default::default()),
        Protocol::Generic => Claim::Generic(Default::default()),
    }
}
