//! The quarantines of clusters that were restored under rule versions 7 and 8.
//!
//! Their logs must give the same state in every release, so this code never changes its verdicts. It has known unsafe
//! lifts: the leader refuses those that the state shows. No program restores by these rules; tests do.

mod evidence;
mod judge;
mod jumps;
mod reports;

pub(super) use evidence::Evidence;
pub use evidence::Findings;
pub use jumps::Jumps;

use super::quarantine::{self, Facts, KeyFacts, Scope, Statement};
use super::restored::is_quarantined;
use super::{Book, RULES_WITH_KEPT_REPORTS, RULES_WITH_REPORTS};
use crate::denial::Denial;
use crate::ids::{ClusterId, KeyId};
use crate::intent::{Claim, Watermark};
use crate::key::{KeyRecord, OldHistory};
use crate::text::{Reason, SignerId};
use evidence::Report;

impl Book {
    /// The book of a new cluster, as rule versions 7 and 8 restore it.
    pub fn restored_with(&self, cluster: ClusterId, reason: &Reason, findings: Findings) -> Self {
        let mut restored = self.restored_as(cluster, reason);
        let rules = self.rules().max(findings.rules).max(RULES_WITH_REPORTS);
        restored.settings.raise_rules(rules);
        for (key, claims) in &findings.skipped_keys {
            if let Some(record) = restored.keys.get_mut(key) {
                skip(record, claims, rules);
            }
        }

        let evidence = restored.evidence.get_or_insert_default();
        if rules >= RULES_WITH_KEPT_REPORTS {
            evidence.inherit(self, &findings);
        }
        evidence.restore(findings, &restored.keys);
        restored
    }

    /// The evidence of this cluster as facts, for a restore under the newest rules.
    pub(super) fn legacy_facts(&self) -> Facts {
        let mut facts = Facts { ancestors: self.ancestors(), ..Facts::default() };
        let Some(evidence) = &self.evidence else { return facts };

        for (chain, claim) in &evidence.chains {
            facts.chains.entry(chain.clone()).or_default().statements.push(past(claim, true));
        }
        for (chain, claim) in evidence.jumps.chains() {
            facts.chains.entry(chain.clone()).or_default().statements.push(past(claim, false));
        }

        for key in evidence.reports.keys().chain(evidence.unknown_keys.keys()) {
            let mut known = KeyFacts::new(self.open_history(*key));
            known.was_in_old_cluster = evidence.has_watermark(*key);
            if let Some(claim) = evidence.unknown_keys.get(key) {
                quarantine::Report::add(&mut known.sources, claim);
            }
            let jump = self.key(*key).and_then(|record| evidence.jumps.unconfirmed(*key, record));
            known.statements.extend(jump.map(|claim| past(claim, false)));
            for (signer, _) in evidence.reports_of(*key) {
                known.signer(signer).is_own = true;
            }
            for (signer, claim) in evidence.stored_reports(*key) {
                quarantine::Report::add(&mut known.signer(signer).earlier_report, claim);
            }
            facts.keys.insert(*key, known);
        }
        facts
    }
}

impl Evidence {
    /// Refuses a lift without the watermarks of all signers, if the position of the key is only that of a report. These
    /// rules did not store each statement, so other unsafe lifts pass.
    pub(super) fn check_statement(
        &self,
        key: KeyId,
        record: &KeyRecord,
        lost: &[SignerId],
    ) -> Result<(), Denial> {
        let is_lost = |(signer, report): (&SignerId, Report)| {
            report == Report::Empty || (report != Report::Watermark && lost.contains(signer))
        };
        if !is_quarantined(record)
            || record.policy.lease_ttl_ms.is_some()
            || !self.reports_of(key).any(is_lost)
        {
            return Ok(());
        }

        let above = record.duty();
        let is_imported_report = self.stored_reports(key).any(|(_, claim)| claim.duty() == above);
        let is_applied_report = match &record.watermark {
            Watermark::Cometbft(known) => known
                .last
                .is_some_and(|last| last.pending.is_some() && last.position.height > known.floor_height),
            Watermark::Ethereum(_) | Watermark::Tezos(_) | Watermark::Generic(_) => false,
        };
        let is_chain_stated = self.chains.get(&record.chain).is_some_and(|claim| claim.duty() >= above);
        if (is_imported_report || is_applied_report) && !is_chain_stated {
            let (name, protocol) = (record.name.clone(), record.chain.protocol());
            return Err(Denial::OldHistoryMissing { name, protocol, above, was_there: true });
        }
        Ok(())
    }
}

fn past(claim: &Claim, is_confirmed: bool) -> Statement {
    Statement { claim: claim.clone(), scope: Scope::Past, is_confirmed }
}

/// Raises a key that no source covers. An import would count as a statement, unless the record covers it already.
fn skip(record: &mut KeyRecord, claims: &[Claim], rules: u32) {
    record.old_history = Some(OldHistory::MissingSince);
    for claim in claims {
        let mut raised = record.watermark.clone();
        // The restore imports each claim too, and reports a refusal then.
        if raised.raise(claim, rules).is_ok() {
            record.watermark = raised;
        }
    }
}
