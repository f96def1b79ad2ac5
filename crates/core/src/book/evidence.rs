//! What a restored cluster has seen of the old one, and which signers it still waits for (R39).
//!
//! A statement of an operator can be wrong, but each signer has a record of what it signed. So a quarantine ends only
//! after each signer of the key has reported, or was declared lost. A report above the record disproves the statement.
//! Then the key needs a new statement, unless the watermarks of all its signers are known.
//!
//! Invariant: a signer raises only keys that it is registered for. For any other key, its report only delays the lift.

use super::{ADDED_LATER, Book, quarantined};
use crate::command::{Action, AddKey, Command, OldCluster};
use crate::denial::Denial;
use crate::ids::{Epoch, KeyId};
use crate::intent::{Claim, Watermark};
use crate::key::{ChainIdentity, KeyRecord, KeyState, OldHistory, Protocol, StateName};
use crate::names::Records;
use crate::rule::Rule;
use crate::text::SignerId;
use crate::verdict::Verdict;
use crate::{invariant, operator};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use minicbor::{Decode, Encode};

/// Most keys that can wait for reports before a report about an unknown key is refused.
const WAITING_KEYS_MAX: usize = 1_000_000;

/// What the sources of a restore show, besides the positions of the restored keys.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Findings {
    /// What keys have signed that the restored state does not have.
    pub unknown_keys: BTreeMap<KeyId, Claim>,
    /// How far any key may have signed on a chain.
    pub chains: Vec<(ChainIdentity, Claim)>,
    /// The local watermarks that the restore has read. Each counts as a report.
    pub watermarks: Vec<(KeyId, SignerId)>,
}

/// The evidence of all restores that led to this cluster.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default, Encode, Decode)]
pub(super) struct Evidence {
    /// See [`Findings`]. An entry stays after its key is added, because the key can be removed again.
    #[n(0)]
    unknown_keys: BTreeMap<KeyId, Claim>,
    #[n(1)]
    chains: BTreeMap<ChainIdentity, Claim>,
    /// Only for keys that are quarantined or unknown.
    #[n(2)]
    reports: BTreeMap<KeyId, Reports>,
    /// Signers that have reported all their watermarks to this cluster.
    #[n(3)]
    finished: BTreeSet<SignerId>,
}

/// The reports about one key.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default, Encode, Decode)]
struct Reports {
    #[n(0)]
    signers: BTreeMap<SignerId, Report>,
    /// An operator called the key new, without naming this cluster. It becomes active when its signers confirm that.
    #[n(1)]
    is_called_new: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Encode, Decode)]
#[cbor(index_only)]
enum Report {
    /// The signer is or was registered for the key, and has said nothing about it.
    #[n(0)]
    Awaited,
    /// It has a watermark that was not accepted: the key was unknown, or the signer was not registered.
    #[n(1)]
    Deferred,
    /// It has no watermark from an old cluster.
    #[n(2)]
    Empty,
    /// The record covers its watermark.
    #[n(3)]
    Watermark,
}

impl Evidence {
    /// Continues the evidence in a new cluster. All signers must report again, because they may have signed since.
    pub(super) fn restore(&mut self, findings: Findings, keys: &Records) {
        for (key, claim) in findings.unknown_keys {
            self.unknown_keys.entry(key).and_modify(|known| known.join(&claim)).or_insert(claim);
        }
        for (chain, claim) in findings.chains {
            self.chains.entry(chain).and_modify(|known| known.join(&claim)).or_insert(claim);
        }
        self.finished.clear();
        for reports in self.reports.values_mut() {
            reports.is_called_new = false;
            let accepted = reports.signers.values_mut().filter(|report| **report != Report::Deferred);
            accepted.for_each(|report| *report = Report::Awaited);
        }
        for (key, signer) in findings.watermarks {
            self.reports.entry(key).or_default().signers.insert(signer, Report::Watermark);
        }
        for (key, record) in keys {
            self.follow(*key, record);
        }
    }

    /// Waits for all signers of a quarantined key, and for no signer of another key.
    fn follow(&mut self, key: KeyId, record: &KeyRecord) {
        if record.state.name() != StateName::Quarantined {
            self.reports.remove(&key);
            return;
        }
        let reports = self.reports.entry(key).or_default();
        for signer in record.signers.iter() {
            reports.signers.entry(signer.clone()).or_insert(Report::Awaited);
        }
    }

    fn reports_of(&self, key: KeyId) -> impl Iterator<Item = (&SignerId, Report)> {
        let signers = self.reports.get(&key).into_iter().flat_map(|reports| &reports.signers);
        signers.map(|(signer, report)| (signer, *report))
    }

    /// The signers that may know more about the key than its record.
    fn awaited(&self, key: KeyId) -> impl Iterator<Item = &SignerId> {
        let is_awaited = |(signer, report): &(&SignerId, Report)| match report {
            Report::Awaited => !self.finished.contains(*signer),
            Report::Deferred => true,
            Report::Empty | Report::Watermark => false,
        };
        self.reports_of(key).filter(is_awaited).map(|(signer, _)| signer)
    }

    pub(super) fn is_called_new(&self, key: KeyId) -> bool {
        self.reports.get(&key).is_some_and(|reports| reports.is_called_new)
    }

    /// Whether a local watermark shows that the key was in an old cluster.
    pub(super) fn has_watermark(&self, key: KeyId) -> bool {
        let has_watermark = |(_, report)| matches!(report, Report::Deferred | Report::Watermark);
        self.unknown_keys.contains_key(&key) || self.reports_of(key).any(has_watermark)
    }

    /// Refuses the statement that a key never was in an old cluster, if it was.
    fn check_new(&self, key: KeyId, record: &KeyRecord) -> Result<(), Denial> {
        if self.has_watermark(key) {
            return Err(Denial::SeenInOldCluster { name: record.name.clone() });
        }
        Ok(())
    }

    /// The watermarks of all signers show everything that a key signed, so it needs no statement.
    fn complete_history(&self, key: KeyId, record: &mut KeyRecord) {
        if self.reports_of(key).all(|(_, report)| report == Report::Watermark) {
            record.old_history = record.old_history.and_then(OldHistory::after_import);
        }
    }

    /// Raises the watermark of a key that is added to what the restores have seen.
    pub(super) fn raise(
        &self,
        key: KeyId,
        add: &AddKey,
        watermark: &mut Watermark,
        rules: u32,
    ) -> Result<(), Denial> {
        let of_chain =
            self.chains.get(&add.chain).filter(|_| add.old_cluster != Some(OldCluster::NeverNamed));
        self.unknown_keys
            .get(&key)
            .into_iter()
            .chain(of_chain)
            .try_for_each(|claim| watermark.raise(claim, rules))
    }

    /// Checks the statement about a key that is added. An old script can repeat a statement that names no cluster. So
    /// such a statement counts only after all signers of the key have confirmed it.
    pub(super) fn add(&mut self, key: KeyId, add: &AddKey, record: &mut KeyRecord) -> Result<(), Denial> {
        if record.state == KeyState::Active {
            self.check_new(key, record)?;
        }
        let is_unconfirmed = add.old_cluster == Some(OldCluster::Never)
            && !record.signers.iter().all(|signer| self.finished.contains(signer));
        if is_unconfirmed {
            record.state = quarantined(ADDED_LATER);
        }
        self.follow(key, record);
        if let Some(reports) = self.reports.get_mut(&key) {
            reports.is_called_new = is_unconfirmed;
        }
        self.complete_history(key, record);
        Ok(())
    }

    /// Checks a change of a record, and follows it. Signers of generic keys are other programs, which do not report.
    pub(super) fn change(
        &mut self,
        key: KeyId,
        action: &Action,
        before: &KeyRecord,
        after: &KeyRecord,
    ) -> Result<(), Denial> {
        if let Action::LiftQuarantine { never_in_old_cluster, lost_signers, .. } = action
            && before.state != after.state
        {
            if *never_in_old_cluster {
                self.check_new(key, after)?;
            }
            let signers: Vec<SignerId> =
                self.awaited(key).filter(|signer| !lost_signers.contains(signer)).cloned().collect();
            if !signers.is_empty() && after.chain.protocol() != Protocol::Generic {
                return Err(Denial::ReportsMissing { name: after.name.clone(), signers });
            }
        }
        self.follow(key, after);
        Ok(())
    }

    /// Notes a watermark that cannot be accepted now. `false`: it was noted before.
    fn defer(&mut self, key: KeyId, signer: &SignerId) -> bool {
        let signers = &mut self.reports.entry(key).or_default().signers;
        signers.insert(signer.clone(), Report::Deferred) != Some(Report::Deferred)
    }

    /// Notes the report of a signer of this key, which `record` covers already. `false`: it says nothing new.
    fn accept(&mut self, key: KeyId, signer: &SignerId, report: Report, record: &mut KeyRecord) -> bool {
        self.follow(key, record);
        let Some(reports) = self.reports.get_mut(&key) else { return false };
        let known = reports.signers.entry(signer.clone()).or_insert(Report::Awaited);
        let is_news = *known < report;
        *known = report.max(*known);
        if report == Report::Watermark && core::mem::take(&mut reports.is_called_new) {
            record.old_history = Some(OldHistory::MissingSince);
        }
        self.complete_history(key, record);
        if self.is_called_new(key) && self.awaited(key).next().is_none() {
            operator::end_quarantine(record);
            self.follow(key, record);
        }
        is_news
    }
}

impl Book {
    /// Whether this cluster takes reports: it was restored under rule version 7 or later.
    pub fn takes_reports(&self) -> bool {
        self.evidence.is_some()
    }

    /// Applies the report of a signer. With the ID of the cluster as its key, it says that the signer has finished.
    pub(super) fn report(
        &mut self,
        command: &Command,
        signer: &SignerId,
        claim: Option<&Claim>,
    ) -> Result<Verdict, Denial> {
        self.check_cluster(command)?;
        self.settings.check_rules(command.action.rules_needed())?;
        let key = command.key;
        let Some(evidence) = &mut self.evidence else { return Ok(verdict(false, None)) };
        if key == KeyId::of_cluster(self.cluster) {
            return Ok(verdict(evidence.finished.insert(signer.clone()), None));
        }
        let Some(record) = self.keys.get_mut(&key) else {
            if evidence.reports.len() >= WAITING_KEYS_MAX {
                return Err(Denial::UnknownKey { key });
            }
            return Ok(verdict(claim.is_some() && evidence.defer(key, signer), None));
        };
        if record.state.name() == StateName::Retired {
            return Ok(verdict(false, Some(record)));
        }
        let mut next = KeyRecord::clone(record);
        if let Some(claim) = claim {
            operator::raise_by_report(&mut next, claim, &self.settings)?;
        }
        let was_registered =
            evidence.reports_of(key).any(|(known, report)| known == signer && report != Report::Deferred);
        if !record.is_registered(signer) && !was_registered {
            let matters = record.state.name() == StateName::Quarantined && next.watermark != record.watermark;
            return Ok(verdict(matters && evidence.defer(key, signer), Some(record)));
        }
        invariant::check(record, &next).map_err(|invariant| Denial::Broken { invariant })?;
        let report = claim.map_or(Report::Empty, |_| Report::Watermark);
        let is_news = evidence.accept(key, signer, report, &mut next) || next != **record;
        **record = next;
        Ok(verdict(is_news, Some(record)))
    }
}

fn verdict(is_news: bool, record: Option<&KeyRecord>) -> Verdict {
    let (epoch, version) = record.map_or((Epoch::NONE, 0), |record| (record.epoch, record.version));
    if is_news {
        Verdict::Changed { version }
    } else {
        Verdict::AlreadyDone { rule: Rule::KeyChanged, epoch, version }
    }
}
