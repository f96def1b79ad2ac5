//! The quarantines of a cluster that was restored (R39).
//!
//! Commands only note facts. Then they ask `rule.rs` whether the key may sign. Each one works on a copy, so a
//! refusal changes nothing.

mod draft;
mod facts;
mod rule;
mod sources;

pub(crate) use facts::{Answer, Facts, KeyFacts, Report};
pub use facts::{Scope, Statement};
pub use sources::Sources;

use super::restored::{WAITING_KEYS_MAX, is_quarantined, verdict};
use super::{ADDED_LATER, Book, quarantined};
use crate::command::{Action, AddKey, Command, OldCluster};
use crate::denial::Denial;
use crate::ids::KeyId;
use crate::intent::Claim;
use crate::key::{KeyRecord, OldHistory, StateName};
use crate::local_history::OpenHistory;
use crate::operator;
use crate::text::SignerId;
use crate::verdict::Verdict;
use alloc::vec::Vec;
use draft::{Draft, reported_history};
use facts::Lift;
use rule::History;

impl Book {
    /// Applies a report, a lift, a discard or a `CheckHistory`.
    pub(super) fn decide_quarantine(&mut self, command: &Command) -> Result<Verdict, Denial> {
        let key = command.key;
        let (open, cluster_matches) = (self.open_history(key), self.check_cluster(command));
        let Some(facts) = &mut self.facts else { return self.decide_without_restore(command) };
        cluster_matches?;
        let Some(record) = self.keys.get_mut(&key) else {
            return facts.report_without_key(command, open).map(|is_news| verdict(is_news, None));
        };

        let mut draft = Draft { facts: facts.copy_of(key, open), record: KeyRecord::clone(record) };
        match &command.action {
            Action::LiftQuarantine { .. } => match draft.lift(facts, &command.action) {
                Err(Denial::ReportsMissing { .. }) if draft.facts.lift.is_some() => {}
                result => result?,
            },
            _ if record.state.name() == StateName::Retired => {}
            Action::DiscardJump { expected_version, .. } => draft.discard(facts, *expected_version)?,
            Action::Report { signer, .. } => draft.report(facts, command, signer)?,
            _ => draft.settle(facts),
        }

        let is_news = draft.record != **record || facts.keys.get(&key) != Some(&draft.facts);
        facts.keys.insert(key, draft.facts);
        **record = draft.record;
        Ok(verdict(is_news, Some(record)))
    }

    /// A cluster that was not restored has no quarantine, so the command changes nothing.
    fn decide_without_restore(&mut self, command: &Command) -> Result<Verdict, Denial> {
        if matches!(command.action, Action::Report { .. }) {
            self.check_cluster(command)?;
            return Ok(verdict(false, None));
        }
        let record = self.record(command)?;
        if matches!(command.action, Action::LiftQuarantine { .. }) {
            operator::check_not_retired(record)?;
        }
        Ok(operator::already_done(record))
    }
}

impl Facts {
    fn copy_of(&self, key: KeyId, open: OpenHistory) -> KeyFacts {
        self.keys.get(&key).cloned().unwrap_or_else(|| KeyFacts::new(open))
    }

    fn history<'a>(&'a self, key: KeyId, record: &'a KeyRecord) -> Option<History<'a>> {
        Some(History { cluster: self, key: self.keys.get(&key)?, record })
    }

    /// Notes the end of an enrollment, or the watermark of a key that this cluster lacks. Returns whether it is news.
    fn report_without_key(&mut self, command: &Command, open: OpenHistory) -> Result<bool, Denial> {
        let key = command.key;
        let Action::Report { signer, .. } = &command.action else { return Err(Denial::UnknownKey { key }) };
        if key == KeyId::of_cluster(command.cluster) {
            return Ok(self.enrolled.insert(signer.clone()));
        }
        if self.keys.len() >= WAITING_KEYS_MAX {
            return Err(Denial::UnknownKey { key });
        }
        let Some(history) = reported_history(&command.action) else { return Ok(false) };

        let mut known = self.copy_of(key, open);
        known.note_report(signer, Some(&history));
        Ok(self.keys.insert(key, known.clone()) != Some(known))
    }

    /// Quarantines a key that is added, and raises it to all that is confirmed for it and for its chain.
    pub(super) fn add(
        &mut self,
        key: KeyId,
        add: &AddKey,
        open: OpenHistory,
        record: &mut KeyRecord,
    ) -> Result<(), Denial> {
        let mut facts = self.copy_of(key, open);
        facts.is_called_new = matches!(add.old_cluster, Some(OldCluster::Never | OldCluster::NeverNamed));
        if facts.is_called_new && facts.was_in_old_cluster {
            return Err(Denial::SeenInOldCluster { name: add.name.clone() });
        }
        facts.lift = facts.is_called_new.then_some(Lift::OfAddedKey);

        // Statements about a removed record of this key end with it: the removal corrects them.
        facts.statements.clear();
        if add.old_cluster == Some(OldCluster::Covered) {
            facts.statements.push(Statement {
                claim: add.claim.clone(),
                scope: Scope::Key,
                is_confirmed: true,
            });
        }
        if add.old_cluster == Some(OldCluster::NeverNamed) {
            facts.signers.clear();
        } else {
            facts.note_signers(record);
            let of_chain = self.chains.get(&add.chain).into_iter().flat_map(|chain| &chain.statements);
            let has_heights = add.policy.lease_ttl_ms.is_none();
            facts
                .statements
                .extend(of_chain.filter(|statement| statement.is_confirmed || has_heights).cloned());
        }

        let confirmed = facts.statements.iter().filter(|statement| statement.is_confirmed);
        for claim in
            confirmed.map(|statement| &statement.claim).chain(facts.sources.iter().map(Report::claim))
        {
            record.watermark.raise(claim)?;
        }
        facts.start_duty = record.duty();
        record.old_history = Some(OldHistory::InFacts);
        record.state = quarantined(ADDED_LATER);

        let mut draft = Draft { facts, record: record.clone() };
        draft.settle(self);
        record.state = draft.record.state;
        self.keys.insert(key, draft.facts);
        Ok(())
    }

    /// Follows any other change of a record.
    pub(super) fn follow(&mut self, key: KeyId, before: &KeyRecord, after: &mut KeyRecord) {
        // From now on, heights matter for this key. One that came with the backup is frozen for that (R35).
        let leaves_identity = before.policy.lease_ttl_ms.is_some() && after.policy.lease_ttl_ms.is_none();
        if leaves_identity && after.old_history.is_some() && !self.is_stated(key, after) {
            after.state = operator::quarantined_again(&after.state, ADDED_LATER);
        }

        if is_quarantined(after)
            && let Some(facts) = self.keys.get_mut(&key)
        {
            facts.note_signers(after);
        }
    }

    pub(super) fn is_stated(&self, key: KeyId, record: &KeyRecord) -> bool {
        self.history(key, record).is_some_and(History::is_stated)
    }

    /// Whether `key add` has called this key new, and its signers must still confirm that.
    pub(super) fn is_called_new(&self, key: KeyId) -> bool {
        self.keys.get(&key).is_some_and(|facts| facts.lift == Some(Lift::OfAddedKey))
    }

    pub(super) fn awaited<'a>(&'a self, key: KeyId, record: &'a KeyRecord) -> Vec<&'a SignerId> {
        self.history(key, record).into_iter().flat_map(History::awaited).collect()
    }

    /// One claim that covers all positions that the record does not exclude.
    pub(super) fn unconfirmed(&self, key: KeyId, record: &KeyRecord) -> Option<Claim> {
        let history = self.history(key, record)?;
        let mut all = history.highest_unconfirmed()?.1.clone();
        history.unconfirmed().for_each(|(_, claim)| all.join(claim));
        Some(all)
    }

    /// The refusal of the rule for this lift, even if the lift would be stored.
    pub(super) fn preview_lift(&self, command: &Command, record: &KeyRecord) -> Option<Denial> {
        let facts = self.keys.get(&command.key)?.clone();
        Draft { facts, record: record.clone() }.lift(self, &command.action).err()
    }

    /// Whether facts about other keys change the state of this one: an enrollment, or a signature on its chain.
    pub(super) fn is_unsettled(&self, key: KeyId, record: &KeyRecord) -> bool {
        let Some(history) = self.history(key, record) else { return false };
        match (record.state.name(), history.key.lift) {
            (StateName::Quarantined, Some(lift)) => history.check(lift).is_ok(),
            (StateName::Active | StateName::Frozen, _) => {
                !history.is_stated() && history.check(Lift::Attested).is_err()
            }
            (StateName::Quarantined, None) | (StateName::Retired, _) => false,
        }
    }
}

#[cfg(test)]
mod tests;
