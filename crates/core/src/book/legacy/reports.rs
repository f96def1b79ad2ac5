//! The commands and queries about the evidence of a restored cluster (R39).

use super::evidence::{Report, StoredLift};
use crate::book::Book;
use crate::book::restored::{WAITING_KEYS_MAX, is_quarantined, verdict};
use crate::command::{Action, Command};
use crate::denial::Denial;
use crate::ids::{ClusterId, KeyId};
use crate::intent::Claim;
use crate::key::{KeyRecord, OldHistory, StateName};
use crate::local_history::LocalHistory;
use crate::text::SignerId;
use crate::verdict::Verdict;
use crate::{invariant, operator};
use alloc::vec::Vec;

impl Book {
    /// The position that this key must import, or an operator must discard, before its quarantine can end.
    pub(in crate::book) fn legacy_jump(&self, key: KeyId) -> Option<&Claim> {
        let evidence = self.evidence.as_ref()?;
        let record = self.key(key)?;
        evidence.jumps.unconfirmed(key, record).or_else(|| Some(evidence.unconfirmed_report(key, record)?.1))
    }

    /// If this command is a lift that would only be stored: the refusal that names the missing reports.
    pub(in crate::book) fn legacy_why_lift_waits(&self, command: &Command) -> Option<Denial> {
        self.check_cluster(command).ok()?;
        let lift = StoredLift::of(command, &self.settings)?;
        let lifted =
            self.evidence.as_ref()?.lifted(command.key, self.key(command.key)?, lift, &self.settings);
        lifted.err().filter(|denial| matches!(denial, Denial::ReportsMissing { .. }))
    }

    /// The oldest cluster in which this key may have signed more than this state shows.
    pub(in crate::book) fn legacy_open_since(&self, key: KeyId) -> ClusterId {
        let noted = self.evidence.as_ref().and_then(|evidence| evidence.reports.get(&key)?.open_since);
        let since = match self.key(key) {
            Some(record) if !is_quarantined(record) => None,
            Some(record) if !record.is_as_added_after_restore() => noted.or(self.continues()),
            _ => noted,
        };
        since.unwrap_or(self.cluster)
    }

    /// See [`Self::implied_reports`].
    pub(in crate::book) fn legacy_implied_reports(&self, signer: &SignerId) -> Vec<Command> {
        let Some(evidence) = &self.evidence else { return Vec::new() };
        let action = if evidence.keeps_reports() {
            Action::CheckHistory
        } else {
            Action::Report { signer: signer.clone(), claim: None, clusters: Vec::new() }
        };

        let affected = evidence.reports.iter().filter(|(key, reports)| {
            let can_lift = reports.lift.is_some()
                && reports.signers.get(signer) == Some(&Report::Awaited)
                && evidence.has_nothing(**key, signer);
            let must_stop = |record: &KeyRecord| {
                let is_lifted = matches!(record.state.name(), StateName::Active | StateName::Frozen);
                is_lifted && evidence.disproved_at(**key, record).is_some()
            };
            can_lift || self.key(**key).is_some_and(must_stop)
        });
        affected
            .map(|(key, _)| Command { cluster: self.cluster, key: *key, action: action.clone() })
            .collect()
    }

    pub(in crate::book) fn check_history(&mut self, command: &Command) -> Result<Verdict, Denial> {
        let mut next = self.record(command)?.clone();
        self.settings.check_rules(command.action.rules_needed())?;
        if let Some(evidence) = &mut self.evidence {
            evidence.settle(command.key, &mut next, &self.settings);
        }

        let record = self.record(command)?;
        let is_news = next != *record;
        *record = next;
        Ok(verdict(is_news, Some(record)))
    }

    /// Without a stated position, the history is missing, unless the watermarks of all its signers are known.
    pub(in crate::book) fn discard_jump(
        &mut self,
        command: &Command,
        expected: u64,
    ) -> Result<Verdict, Denial> {
        let key = command.key;
        let mut next = self.record(command)?.clone();
        self.settings.check_rules(command.action.rules_needed())?;
        let is_waiting = self.legacy_jump(key).is_some();
        let Some(evidence) = self.evidence.as_mut().filter(|_| is_waiting) else {
            return Ok(operator::already_done(&next));
        };
        operator::check_version(&next, expected)?;

        if evidence.jumps.unconfirmed(key, &next).is_some() {
            evidence.jumps.discard(key, &next.chain);
            next.old_history = Some(OldHistory::MissingSince);
            evidence.complete_history(key, &mut next);
        } else {
            evidence.discard_report(key, &next);
        }
        let verdict = operator::finish_change(&mut next);
        *self.record(command)? = next;
        Ok(verdict)
    }

    /// Applies the report of a signer. With the ID of the cluster as its key, it says that the signer has finished.
    pub(in crate::book) fn report(
        &mut self,
        command: &Command,
        signer: &SignerId,
        history: Option<&LocalHistory>,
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
            return Ok(verdict(
                history.is_some_and(|history| evidence.note_unknown(key, signer, history)),
                None,
            ));
        };
        if record.state.name() == StateName::Retired {
            return Ok(verdict(false, Some(record)));
        }
        let mut next = KeyRecord::clone(record);
        if evidence.keeps_reports() {
            let is_news =
                evidence.judge(key, signer, history, &mut next, &self.settings)? || next != **record;
            **record = next;
            return Ok(verdict(is_news, Some(record)));
        }

        // This cluster was restored under rule version 7.
        let claim = history.map(|history| &history.claim);
        if let Some(claim) = claim {
            operator::raise_by_report(&mut next, claim, &self.settings)?;
        }
        let was_registered = evidence.was_registered(key, signer);
        if !record.is_registered(signer) && !was_registered {
            let matters = record.state.name() == StateName::Quarantined && next.watermark != record.watermark;
            return Ok(verdict(matters && evidence.defer(key, signer), Some(record)));
        }
        invariant::check(record, &next).map_err(|invariant| Denial::Broken { invariant })?;
        let report = claim.map_or(Report::Empty, |_| Report::Watermark);
        let is_news = evidence.accept(key, signer, report, &mut next);
        evidence.retry_lift(key, &mut next, &self.settings);
        let is_news = is_news || next != **record;
        **record = next;
        Ok(verdict(is_news, Some(record)))
    }
}
