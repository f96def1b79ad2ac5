//! What a restored cluster has seen of the old one, and which signers it still waits for (R39).
//!
//! A statement of an operator can be wrong, but each signer has a record of what it signed. So a quarantine ends only
//! after each signer of the key has reported, or was declared lost. A report above the record disproves the statement.
//! Then the key needs a new statement, unless the watermarks of all its signers are known.
//!
//! A lift that lacks only reports is stored. Each report tries it again, with the same checks.
//!
//! `judge.rs` decides what one report changes. Invariant: a signer raises only keys that it is or was registered for.

use super::judge::{StatedHeight, Unapplied};
use super::jumps::Jumps;
use super::record::{self, note_statement};
use crate::book::{ADDED_LATER, quarantined, verdict};
use crate::command::{Action, AddKey, Command, OldCluster};
use crate::denial::Denial;
use crate::ids::{ClusterId, KeyId};
use crate::intent::{Claim, Watermark};
use crate::key::{ChainIdentity, KeyRecord, KeyState, OldHistory, Protocol, StateName};
use crate::operator;
use crate::text::SignerId;
use crate::verdict::Verdict;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use minicbor::{Decode, Encode};

/// From this rule version on, a lift can wait for reports.
const STORES_LIFTS: u32 = 8;

/// The evidence of all restores that led to this cluster.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default, Encode, Decode)]
pub(crate) struct Evidence {
    /// What keys have signed that the restored state did not have. An entry stays after its key is added, because
    /// the key can be removed again.
    #[n(0)]
    pub(super) unknown_keys: BTreeMap<KeyId, Claim>,
    /// How far any key may have signed on a chain.
    #[n(1)]
    pub(super) chains: BTreeMap<ChainIdentity, Claim>,
    /// Under rule version 7, only for keys that are quarantined or unknown.
    #[n(2)]
    pub(super) reports: BTreeMap<KeyId, Reports>,
    /// Signers that have reported a whole state directory to this cluster.
    #[n(3)]
    pub(super) finished: BTreeSet<SignerId>,
    #[cbor(n(4), skip_if = "Jumps::is_empty")]
    pub(super) jumps: Jumps,
    /// The clusters that this one continues, oldest first. Empty if it was restored under rule version 7.
    #[cbor(n(5), skip_if = "Vec::is_empty")]
    pub(crate) ancestors: Vec<ClusterId>,
    /// What the newest restore was told about each chain.
    #[cbor(n(6), skip_if = "BTreeMap::is_empty")]
    pub(super) stated: BTreeMap<ChainIdentity, StatedHeight>,
}

/// The reports about one key.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default, Encode, Decode)]
pub(super) struct Reports {
    #[n(0)]
    pub(super) signers: BTreeMap<SignerId, Report>,
    /// An operator called the key new, without naming this cluster. It becomes active when its signers confirm that.
    #[n(1)]
    pub(super) is_called_new: bool,
    #[n(2)]
    pub(super) lift: Option<StoredLift>,
    /// The oldest cluster in which the key may have signed more than the restored state shows. `None`: nothing shows
    /// that the key was in an old cluster, or this one was restored under rule version 7.
    #[n(3)]
    pub(super) open_since: Option<ClusterId>,
    /// A signer of the key has enrolled it. So its signers are no programs that use only gRPC.
    #[cbor(n(4), skip_if = "core::ops::Not::not")]
    pub(super) is_enrolled: bool,
    /// The signers that have reported more than the record had.
    #[cbor(n(5), skip_if = "BTreeMap::is_empty")]
    pub(super) unapplied: BTreeMap<SignerId, Unapplied>,
}

/// A lift that waits for reports. Its attestation is in the audit trail.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Encode, Decode)]
pub(super) struct StoredLift {
    #[n(0)]
    pub(super) never_in_old_cluster: bool,
}

impl StoredLift {
    /// `None`: this command is never stored.
    fn of(command: &Command, version: u32) -> Option<Self> {
        let Action::LiftQuarantine { never_in_old_cluster, lost_signers, .. } = &command.action else {
            return None;
        };
        let can_wait = lost_signers.is_empty() && version >= STORES_LIFTS;
        can_wait.then_some(Self { never_in_old_cluster: *never_in_old_cluster })
    }
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Encode, Decode)]
#[cbor(index_only)]
pub(super) enum Report {
    /// The signer is or was registered for the key, and has said nothing about it.
    #[n(0)]
    Awaited,
    /// It has a watermark that was not accepted: the key was unknown, or the signer was not registered.
    #[n(1)]
    Deferred,
    /// It has no watermark that reaches back to the old cluster, or was declared lost.
    #[n(2)]
    Empty,
    /// The record covers its watermark.
    #[n(3)]
    Watermark,
}

impl Evidence {
    /// Waits for all signers of a quarantined key, and for no signer of another key.
    pub(super) fn follow(&mut self, key: KeyId, record: &KeyRecord) {
        if record.state.name() != StateName::Quarantined {
            if !self.keeps_reports() {
                self.reports.remove(&key);
            } else if let Some(reports) = self.reports.get_mut(&key) {
                reports.is_called_new = false;
                reports.lift = None;
            }
            self.jumps.remove_key(key);
            return;
        }
        // A confirmation is final, even if a later report adds a payload below the floor.
        if self.jumps.unconfirmed(key, record).is_none() {
            self.jumps.remove_key(key);
        }
        self.await_signers(key, record);
    }

    fn await_signers(&mut self, key: KeyId, record: &KeyRecord) {
        let reports = self.reports.entry(key).or_default();
        for signer in record.signers.iter() {
            reports.signers.entry(signer.clone()).or_insert(Report::Awaited);
        }
    }

    pub(super) fn reports_of(&self, key: KeyId) -> impl Iterator<Item = (&SignerId, Report)> {
        let signers = self.reports.get(&key).into_iter().flat_map(|reports| &reports.signers);
        signers.map(|(signer, report)| (signer, *report))
    }

    pub(super) fn was_registered(&self, key: KeyId, signer: &SignerId) -> bool {
        self.reports_of(key).any(|(known, report)| known == signer && report != Report::Deferred)
    }

    fn was_in_old_cluster(&self, key: KeyId) -> bool {
        self.reports.get(&key).is_some_and(|reports| reports.open_since.is_some())
    }

    /// Whether the silence of this signer counts as its report. It does not for a key of an old cluster: the signer may
    /// have that key in another state directory.
    pub(super) fn has_nothing(&self, key: KeyId, signer: &SignerId) -> bool {
        self.finished.contains(signer) && !self.was_in_old_cluster(key)
    }

    /// Agents and programs that use only gRPC have no local watermarks, and never report.
    pub(super) fn needs_reports(&self, key: KeyId, record: &KeyRecord) -> bool {
        let is_enrolled = self.reports.get(&key).is_some_and(|reports| reports.is_enrolled);
        record.chain.protocol() != Protocol::Generic || is_enrolled && record.policy.lease_ttl_ms.is_none()
    }

    /// The signers that may know more about the key than its record.
    pub(super) fn awaited(&self, key: KeyId) -> impl Iterator<Item = &SignerId> {
        let is_awaited = move |(signer, report): &(&SignerId, Report)| match report {
            Report::Awaited => !self.has_nothing(key, signer),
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
        self.unknown_keys.contains_key(&key)
            || self.was_in_old_cluster(key)
            || self.reports_of(key).any(has_watermark)
    }

    /// Refuses the statement that a key never was in an old cluster, if it was.
    fn check_new(&self, key: KeyId, record: &KeyRecord) -> Result<(), Denial> {
        if self.has_watermark(key) {
            return Err(Denial::SeenInOldCluster { name: record.name.clone() });
        }
        Ok(())
    }

    /// The watermarks of all signers show everything that a key signed, so it needs no statement.
    pub(super) fn complete_history(&self, key: KeyId, record: &mut KeyRecord) {
        if self.reports_of(key).all(|(_, report)| report == Report::Watermark) {
            note_statement(record);
        }
    }

    /// Raises the watermark of a key that is added to what the restores have seen.
    pub(super) fn raise(&self, key: KeyId, add: &AddKey, watermark: &mut Watermark) -> Result<(), Denial> {
        let of_chain =
            self.chains.get(&add.chain).filter(|_| add.old_cluster != Some(OldCluster::NeverNamed));
        self.unknown_keys.get(&key).into_iter().chain(of_chain).try_for_each(|claim| watermark.raise(claim))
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

        let needs_height =
            add.old_cluster != Some(OldCluster::NeverNamed) && record.policy.lease_ttl_ms.is_none();
        let has_jump = needs_height && self.jumps.inherit(key, record);
        if has_jump {
            record.state = quarantined(ADDED_LATER);
        }

        // Even an active key notes its signers: another state directory can still disprove the statement.
        if self.keeps_reports() && add.old_cluster == Some(OldCluster::Never) {
            self.await_signers(key, record);
        }
        self.follow(key, record);
        if let Some(reports) = self.reports.get_mut(&key) {
            reports.is_called_new = is_unconfirmed && !has_jump;
            reports.lift = None;
        }
        self.complete_history(key, record);
        Ok(())
    }

    /// Checks a lift, and follows it.
    pub(super) fn lift(
        &mut self,
        key: KeyId,
        action: &Action,
        before: &KeyRecord,
        after: &KeyRecord,
    ) -> Result<(), Denial> {
        if let Action::LiftQuarantine { never_in_old_cluster, lost_signers, .. } = action
            && before.state != after.state
        {
            self.check_lift(key, after, *never_in_old_cluster, lost_signers)?;
            let signers = self.reports.get_mut(&key).into_iter().flat_map(|reports| &mut reports.signers);
            for (_, report) in signers.filter(|(signer, _)| lost_signers.contains(signer)) {
                *report = Report::Empty.max(*report);
            }
        }
        self.follow(key, after);
        Ok(())
    }

    /// Checks for missing reports last.
    fn check_lift(
        &self,
        key: KeyId,
        record: &KeyRecord,
        never_in_old_cluster: bool,
        lost_signers: &[SignerId],
    ) -> Result<(), Denial> {
        if never_in_old_cluster {
            self.check_new(key, record)?;
        }
        if let Some(claim) = self.jumps.unconfirmed(key, record) {
            return Err(Denial::JumpUnconfirmed {
                name: record.name.clone(),
                stated_height: claim.reach_height(),
            });
        }
        self.check_reports(key, record)?;

        let signers: Vec<SignerId> =
            self.awaited(key).filter(|signer| !lost_signers.contains(signer)).cloned().collect();
        if !signers.is_empty() && self.needs_reports(key, record) {
            return Err(Denial::ReportsMissing { name: record.name.clone(), signers });
        }
        Ok(())
    }

    /// Stores a lift that lacks only reports, and declares no signer lost. Any other command keeps its refusal.
    pub(super) fn store_lift(
        &mut self,
        command: &Command,
        denial: Denial,
        record: &KeyRecord,
        version: u32,
    ) -> Result<Verdict, Denial> {
        let (Some(lift), Denial::ReportsMissing { .. }) = (StoredLift::of(command, version), &denial) else {
            return Err(denial);
        };
        let before = self.reports.entry(command.key).or_default().lift.replace(lift);
        Ok(verdict(before != Some(lift), Some(record)))
    }

    /// The record after this lift.
    fn lifted(&self, key: KeyId, record: &KeyRecord, lift: StoredLift) -> Result<KeyRecord, Denial> {
        let mut lifted = record.clone();
        record::lift(&mut lifted, record.version, lift.never_in_old_cluster)?;
        self.check_lift(key, &lifted, lift.never_in_old_cluster, &[])?;
        lifted.is_starting = true;
        Ok(lifted)
    }

    /// Tries the stored lift after a report. It stays stored only while further reports can make it pass.
    pub(super) fn retry_lift(&mut self, key: KeyId, after: &mut KeyRecord) {
        let Some(lift) = self.reports.get_mut(&key).and_then(|reports| reports.lift.take()) else { return };
        let awaits_reports = self.awaited(key).next().is_some();

        match self.lifted(key, after, lift) {
            Ok(lifted) => {
                *after = lifted;
                self.follow(key, after);
            }
            Err(Denial::ReportsMissing { .. } | Denial::OldHistoryMissing { .. }) if awaits_reports => {
                self.reports.entry(key).or_default().lift = Some(lift);
            }
            Err(Denial::ReportUnconfirmed { .. }) => self.reports.entry(key).or_default().lift = Some(lift),
            Err(_) => {}
        }
    }

    /// Notes a watermark that cannot be accepted now. `false`: it was noted before.
    pub(super) fn defer(&mut self, key: KeyId, signer: &SignerId) -> bool {
        let signers = &mut self.reports.entry(key).or_default().signers;
        signers.insert(signer.clone(), Report::Deferred) != Some(Report::Deferred)
    }

    /// Notes the report of a signer of this key, which `record` covers already. `false`: it says nothing new.
    pub(super) fn accept(
        &mut self,
        key: KeyId,
        signer: &SignerId,
        report: Report,
        record: &mut KeyRecord,
    ) -> bool {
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
