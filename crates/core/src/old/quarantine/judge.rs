//! Judges a local watermark in a cluster that was restored under rule version 8 (R39). The sources of the
//! restore and the reports of signers both come here.
//!
//! Invariants: no report is dropped, unless an operator discards it. Each signer raises a key at most once, within R13.
//! Any other report above the record only stops the key. So a false report cannot stop it permanently (S8).

use super::evidence::{Evidence, Report, StoredLift};
use super::record::raise_by_report;
use crate::book::is_quarantined;
use crate::denial::Denial;
use crate::ids::KeyId;
use crate::intent::Claim;
use crate::key::{KeyRecord, OldHistory};
use crate::local_history::{LocalHistory, reaches_back, signed_duty};
use crate::rule::Rule;
use crate::text::SignerId;
use crate::{invariant, operator};
use alloc::collections::BTreeMap;
use minicbor::{Decode, Encode};

/// The statement about a chain, and the reports that disprove it. For Ethereum, the numbers are target epochs.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default, Encode, Decode)]
pub(super) struct StatedHeight {
    #[n(0)]
    excluded: u64,
    #[n(1)]
    pub(super) signed_above: BTreeMap<SignerId, u64>,
}

/// What became of the reports of one signer that were above the record of a key.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default, Encode, Decode)]
pub(super) struct Unapplied {
    /// It has raised the key, so its next report does not.
    #[n(0)]
    has_raised: bool,
    /// An operator has called its report false. Further ones are ignored.
    #[n(1)]
    is_discarded: bool,
    /// The key stays quarantined until its record excludes this.
    #[n(2)]
    claim: Option<Claim>,
}

impl Evidence {
    /// Whether this cluster was restored under rule version 8.
    pub(super) fn keeps_reports(&self) -> bool {
        !self.ancestors.is_empty()
    }

    /// Applies what a signer says about a key. Returns whether the evidence has changed. A refusal changes nothing.
    pub(super) fn judge(
        &mut self,
        key: KeyId,
        signer: &SignerId,
        history: Option<&LocalHistory>,
        record: &mut KeyRecord,
    ) -> Result<bool, Denial> {
        if self.unapplied(key, signer).is_some_and(|unapplied| unapplied.is_discarded) {
            return Ok(false);
        }
        let reports_before = self.reports.get(&key).cloned();
        let stated_before = self.stated.get(&record.chain).cloned();
        let is_own =
            record.is_registered(signer) || is_quarantined(record) && self.was_registered(key, signer);

        if let Some(history) = history {
            self.raise_or_store(key, (signer, is_own), &history.claim, record)?;
            self.compare_with_chain(signer, &history.claim, record);
        }
        if is_own {
            let report = self.classify(key, history);
            self.accept(key, signer, report, record);
        }
        self.settle(key, record);

        // The key was lifted before anything showed that its signers have watermarks of it.
        let is_early = is_own && !is_quarantined(record) && (history.is_some() || record.is_starting);
        if is_early && self.needs_reports(key, record) && self.awaited(key).next().is_some() {
            operator::stop_by_report(record);
            self.reports.entry(key).or_default().lift = Some(StoredLift { never_in_old_cluster: false });
        }
        Ok(self.reports.get(&key) != reports_before.as_ref()
            || self.stated.get(&record.chain) != stated_before.as_ref())
    }

    /// Notes the watermark of a key that this cluster does not have. `false`: it says nothing new.
    pub(super) fn note_unknown(&mut self, key: KeyId, signer: &SignerId, history: &LocalHistory) -> bool {
        if !self.keeps_reports() {
            return self.defer(key, signer);
        }
        let before = self.reports.get(&key).cloned();
        self.note_old_cluster(key);

        let is_from_source = self.unknown_keys.get(&key).is_some_and(|known| {
            let mut both = known.clone();
            both.join(&history.claim);
            both == *known
        });
        if is_from_source && self.was_registered(key, signer) {
            let report = self.classify(key, Some(history));
            self.reports.entry(key).or_default().signers.insert(signer.clone(), report);
        } else {
            self.defer(key, signer);
            self.store(key, signer, &history.claim);
        }
        self.reports.get(&key) != before.as_ref()
    }

    fn note_old_cluster(&mut self, key: KeyId) {
        let reports = self.reports.entry(key).or_default();
        reports.open_since = reports.open_since.or(self.ancestors.last().copied());
    }

    /// Notes that the key has an enrolled signer, and returns how much its report proves.
    fn classify(&mut self, key: KeyId, history: Option<&LocalHistory>) -> Report {
        let reports = self.reports.entry(key).or_default();
        reports.is_enrolled = true;
        match history.zip(reports.open_since) {
            Some((history, since)) if reaches_back(&history.clusters, since) => Report::Watermark,
            _ => Report::Empty,
        }
    }

    fn raise_or_store(
        &mut self,
        key: KeyId,
        (signer, is_own): (&SignerId, bool),
        claim: &Claim,
        record: &mut KeyRecord,
    ) -> Result<(), Denial> {
        let mut raised = record.clone();
        let is_near = match raise_by_report(&mut raised, claim) {
            Ok(()) => true,
            Err(denial) if denial.rule() == Rule::JumpBounded => false,
            Err(denial) => return Err(denial),
        };
        invariant::check(record, &raised).map_err(|invariant| Denial::Broken { invariant })?;

        let is_above = !record.watermark.excludes(claim);
        let has_raised = self.unapplied(key, signer).is_some_and(|unapplied| unapplied.has_raised);
        // S8 allows one signer of a running split key much less than R13.
        let was_lifted = !is_quarantined(record) || record.stopped_by_report().is_some();
        let is_limited = has_raised || record.is_split() && was_lifted;
        match (is_own, is_above) {
            (false, false) => return Ok(()),
            (true, false) => *record = raised,
            (true, true) if is_near && !is_limited => {
                *record = raised;
                self.unapplied_mut(key, signer).has_raised = true;
            }
            (_, true) => {
                // A command that confirms or discards the report names the version that its sender saw.
                if self.store(key, signer, claim) {
                    operator::finish_change(record);
                }
            }
        }

        self.note_old_cluster(key);
        if core::mem::take(&mut self.reports.entry(key).or_default().is_called_new) {
            record.old_history = Some(OldHistory::MissingSince);
        }
        Ok(())
    }

    fn unapplied(&self, key: KeyId, signer: &SignerId) -> Option<&Unapplied> {
        self.reports.get(&key)?.unapplied.get(signer)
    }

    fn unapplied_mut(&mut self, key: KeyId, signer: &SignerId) -> &mut Unapplied {
        self.reports.entry(key).or_default().unapplied.entry(signer.clone()).or_default()
    }

    /// `false`: it was stored before.
    fn store(&mut self, key: KeyId, signer: &SignerId, claim: &Claim) -> bool {
        let stored = &mut self.unapplied_mut(key, signer).claim;
        let before = stored.clone();
        stored.get_or_insert_with(|| claim.clone()).join(claim);
        *stored != before
    }

    /// A chain is at least as far as any signature on it.
    fn compare_with_chain(&mut self, signer: &SignerId, claim: &Claim, record: &KeyRecord) {
        let signed = signed_duty(claim);
        if let Some(stated) = self.stated.get_mut(&record.chain).filter(|stated| signed > stated.excluded) {
            let known = stated.signed_above.entry(signer.clone()).or_default();
            *known = signed.max(*known);
        }
    }

    /// Stops the key if the reports contradict its history. Otherwise tries its stored lift.
    pub(super) fn settle(&mut self, key: KeyId, record: &mut KeyRecord) {
        if self.check_reports(key, record).is_err() {
            operator::stop_by_report(record);
            self.follow(key, record);
        }
        self.retry_lift(key, record);
    }

    /// Refuses while a report is above the record, or disproves the height that the key relies on.
    pub(super) fn check_reports(&self, key: KeyId, record: &KeyRecord) -> Result<(), Denial> {
        let name = record.name.clone();
        if let Some((signer, claim)) = self.unconfirmed_report(key, record) {
            let signer = signer.clone();
            return Err(Denial::ReportUnconfirmed { name, signer, reported_height: claim.reach_height() });
        }
        match self.disproved_at(key, record) {
            Some(above) => Err(Denial::OldHistoryMissing {
                name,
                protocol: record.chain.protocol(),
                above,
                was_there: true,
            }),
            None => Ok(()),
        }
    }

    pub(super) fn stored_reports(&self, key: KeyId) -> impl Iterator<Item = (&SignerId, &Claim)> {
        let unapplied = self.reports.get(&key).into_iter().flat_map(|reports| &reports.unapplied);
        unapplied.filter_map(|(signer, unapplied)| Some((signer, unapplied.claim.as_ref()?)))
    }

    /// The highest stored report that the record does not exclude.
    pub(super) fn unconfirmed_report(&self, key: KeyId, record: &KeyRecord) -> Option<(&SignerId, &Claim)> {
        let stored = self.stored_reports(key);
        let above = stored.filter(|(_, claim)| !record.watermark.excludes(claim));
        above.max_by_key(|(_, claim)| claim.reach_height())
    }

    /// The signature on its chain that the key must be raised above. `None`: the stated height holds, or the key does
    /// not rely on it.
    fn disproved_at(&self, key: KeyId, record: &KeyRecord) -> Option<u64> {
        let signed = *self.stated.get(&record.chain)?.signed_above.values().max()?;
        let is_disproved =
            self.relies_on_height(key, record) && record.watermark.newest_duty() <= Some(signed);
        is_disproved.then_some(signed)
    }

    /// Whether only the stated height of its chain covers what the key has signed.
    pub(super) fn relies_on_height(&self, key: KeyId, record: &KeyRecord) -> bool {
        let Some(reports) = self.reports.get(&key) else { return false };
        let is_exact = reports.signers.values().all(|report| *report == Report::Watermark);
        let has_height = self.stated.contains_key(&record.chain) && record.policy.lease_ttl_ms.is_none();
        has_height && reports.open_since.is_some() && !is_exact
    }

    pub(super) fn discarded_signers(&self, key: KeyId) -> impl Iterator<Item = &SignerId> {
        let unapplied = self.reports.get(&key).into_iter().flat_map(|reports| &reports.unapplied);
        unapplied.filter(|(_, unapplied)| unapplied.is_discarded).map(|(signer, _)| signer)
    }

    /// Withdraws [`Self::unconfirmed_report`], and what its signer has said about the chain.
    pub(super) fn discard_report(&mut self, key: KeyId, record: &KeyRecord) {
        let Some(signer) = self.unconfirmed_report(key, record).map(|(signer, _)| signer.clone()) else {
            return;
        };
        *self.unapplied_mut(key, &signer) = Unapplied { is_discarded: true, ..Unapplied::default() };
        if let Some(stated) = self.stated.get_mut(&record.chain) {
            stated.signed_above.remove(&signer);
        }
        self.reports
            .entry(key)
            .or_default()
            .signers
            .entry(signer)
            .and_modify(|report| *report = Report::Empty);
    }
}
