//! What a lift, a report and a discard do to one key.
//!
//! Invariants: only an operator removes a fact. A report raises a key at most once for each of its own signers, within
//! R13. Any other report only stops the key, so a false one cannot stop it permanently (S8).

use super::facts::{Answer, Facts, KeyFacts, Lift, SignerFacts};
use super::rule::History;
use crate::book::restored::is_quarantined;
use crate::command::{Action, Command};
use crate::denial::Denial;
use crate::intent::Claim;
use crate::key::KeyRecord;
use crate::local_history::{LocalHistory, signed_duty};
use crate::rule::Rule;
use crate::rule_version::OldRules;
use crate::text::SignerId;
use crate::{invariant, operator};

/// A copy of one key, for a command to change.
pub(super) struct Draft {
    pub(super) facts: KeyFacts,
    pub(super) record: KeyRecord,
}

impl Draft {
    fn history<'a>(&'a self, cluster: &'a Facts) -> History<'a> {
        History { cluster, key: &self.facts, record: &self.record }
    }

    /// The only place where a quarantine ends.
    fn try_lift(&mut self, cluster: &Facts, lift: Lift) -> Result<(), Denial> {
        self.history(cluster).check(lift)?;
        operator::end_quarantine(&mut self.record);
        self.record.is_starting = true;
        self.facts.lift = None;
        Ok(())
    }

    /// After a refusal, the draft has the lift if it can wait for reports. One that declares a signer lost cannot.
    pub(super) fn lift(&mut self, cluster: &Facts, action: &Action) -> Result<(), Denial> {
        let Action::LiftQuarantine { expected_version, never_in_old_cluster, lost_signers, .. } = action
        else {
            return Ok(());
        };
        operator::check_not_retired(&self.record)?;
        if !is_quarantined(&self.record) {
            return Ok(());
        }
        operator::check_version(&self.record, *expected_version)?;

        for signer in lost_signers {
            if self.facts.signers.contains_key(signer) {
                self.facts.note_answer(signer, Answer::Lost);
            }
        }
        self.facts.is_called_new |= *never_in_old_cluster;

        let lift = if *never_in_old_cluster { Lift::OfNewKey } else { Lift::Attested };
        self.facts.lift = lost_signers.is_empty().then_some(lift);
        self.try_lift(cluster, lift)
    }

    /// Asks the rule again, because the facts have changed.
    pub(super) fn settle(&mut self, cluster: &Facts) {
        if let Some(lift) = self.facts.lift {
            match self.try_lift(cluster, lift) {
                Err(Denial::ReportsMissing { .. } | Denial::ReportUnconfirmed { .. }) => {}
                Ok(()) | Err(_) => self.facts.lift = None,
            }
        }
        if is_quarantined(&self.record) {
            return;
        }

        let history = self.history(cluster);
        match history.check(Lift::Attested) {
            Ok(()) => {}
            // A wait is useless for a key that has signed here already.
            Err(Denial::ReportsMissing { .. }) if history.is_stated() && !self.record.is_starting => {}
            // The lift came before anything showed that these signers have local watermarks. It stays valid.
            Err(Denial::ReportsMissing { .. }) => {
                self.stop();
                self.facts.lift = Some(Lift::Attested);
            }
            Err(_) => self.stop(),
        }
    }

    fn stop(&mut self) {
        operator::stop_by_report(&mut self.record);
        self.facts.note_signers(&self.record);
    }

    pub(super) fn report(
        &mut self,
        cluster: &mut Facts,
        command: &Command,
        signer: &SignerId,
    ) -> Result<(), Denial> {
        let known = self.facts.signers.get(signer).cloned().unwrap_or_default();
        if known.answer == Answer::Discarded {
            return Ok(());
        }
        let was_lifted = !is_quarantined(&self.record) || self.record.stopped_by_report().is_some();
        let is_own = self.record.is_registered(signer) || (known.is_own && !was_lifted);
        let Some(history) = reported_history(&command.action) else {
            if is_own {
                self.facts.note_report(signer, None);
                self.settle(cluster);
            }
            return Ok(());
        };

        // A key that was called new has not waited for its signers.
        if !self.facts.was_in_old_cluster {
            self.facts.note_signers(&self.record);
        }
        self.facts.note_report(signer, Some(&history));

        let raised = raised_within_limit(&self.record, &history.claim)?;
        if !self.record.watermark.excludes(&history.claim) {
            // S8 allows one signer of a running split key much less than R13.
            let is_limited = known.has_raised || (self.record.is_split() && was_lifted);
            match raised {
                Some(raised) if is_own && !is_limited => {
                    self.record = raised;
                    self.facts.signer(signer).has_raised = true;
                }
                // A command that confirms or discards the report names the version that its sender saw.
                _ if self.facts.signer(signer).report != known.report => {
                    operator::finish_change(&mut self.record);
                }
                _ => {}
            }
            self.stop();
        }

        if let Some(chain) = cluster.chains.get_mut(&self.record.chain) {
            let signed = chain.signed.entry(signer.clone()).or_default();
            *signed = signed_duty(&history.claim).max(*signed);
        }
        // A key that was added here can come from a cluster that still runs.
        if is_own && self.record.old_history.is_none() {
            cluster.note_siblings(&history, command.cluster);
        }
        self.settle(cluster);
        Ok(())
    }

    /// Withdraws the highest position that the record does not exclude, also as a fact about the chain.
    pub(super) fn discard(&mut self, cluster: &mut Facts, expected_version: u64) -> Result<(), Denial> {
        let Some((signer, claim)) = self.history(cluster).highest_unconfirmed() else { return Ok(()) };
        let (signer, claim) = (signer.cloned(), claim.clone());
        operator::check_version(&self.record, expected_version)?;

        let chain = cluster.chains.get_mut(&self.record.chain);
        if let Some(signer) = signer {
            let known = self.facts.signer(&signer);
            *known =
                SignerFacts { is_own: known.is_own, answer: Answer::Discarded, ..SignerFacts::default() };
            if let Some(chain) = chain {
                chain.signed.remove(&signer);
            }
        } else {
            self.facts.statements.retain(|statement| statement.claim != claim);
            if let Some(chain) = chain {
                chain.statements.retain(|statement| statement.claim != claim);
            }
        }

        // What this fact has added to the record must not look like a statement.
        self.facts.start_duty = self.record.duty();
        operator::finish_change(&mut self.record);
        Ok(())
    }
}

pub(super) fn reported_history(action: &Action) -> Option<LocalHistory> {
    let Action::Report { claim, clusters, .. } = action else { return None };
    Some(LocalHistory { claim: claim.clone()?, clusters: clusters.clone() })
}

/// The record after an import of this claim. `None`: R13 forbids it.
fn raised_within_limit(record: &KeyRecord, claim: &Claim) -> Result<Option<KeyRecord>, Denial> {
    let mut raised = KeyRecord { unused: None, ..record.clone() };
    match operator::import(&mut raised, record.version, claim, false, OldRules::none()) {
        Ok(_) => {}
        Err(denial) if denial.rule() == Rule::JumpBounded => return Ok(None),
        Err(denial) => return Err(denial),
    }
    invariant::check(record, &raised).map_err(|invariant| Denial::Broken { invariant })?;
    Ok(Some(raised))
}
