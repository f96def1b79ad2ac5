//! The first facts of a restored cluster: what is still open in the old one, and what the restore was given.

use super::facts::{Facts, KeyFacts, Report, Scope, SignerFacts, Statement};
use crate::book::Book;
use crate::book::restored::ANCESTORS_MAX;
use crate::ids::{ClusterId, KeyId};
use crate::key::{ChainIdentity, StateName, Unused};
use crate::local_history::{LocalHistory, OpenHistory};
use crate::text::{Reason, SignerId};
use alloc::collections::BTreeMap;
use alloc::vec::Vec;

/// What an operator gives to a restore. It raises no key: the restore imports each confirmed position afterward.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Sources {
    /// Also of keys that the restored state does not have. Files of older releases do not name their signer.
    pub watermarks: BTreeMap<KeyId, Vec<(Option<SignerId>, LocalHistory)>>,
    pub statements: Vec<(KeyId, Statement)>,
    /// For keys that are added later, and for the comparison with reports.
    pub chains: Vec<(ChainIdentity, Statement)>,
    /// Duties that were approved after the state was saved. They can show that the local watermarks are outdated.
    pub approved: BTreeMap<KeyId, u64>,
}

impl Book {
    /// The book of a new cluster that continues this one, with the newest rules.
    ///
    /// # Panics
    /// If it is the same cluster.
    pub fn restored(&self, cluster: ClusterId, reason: &Reason, sources: Sources) -> Self {
        self.clone().with_newest_rules().continued_as(cluster, reason, sources)
    }

    fn continued_as(&self, cluster: ClusterId, reason: &Reason, sources: Sources) -> Self {
        let mut restored = self.quarantined_as(cluster, reason);
        let mut facts = self.open_facts();
        for (key, record) in &restored.keys {
            let known = self.old_key(&mut facts, *key);
            known.start_duty = record.duty();
            known.note_signers(record);
        }
        for (key, record) in &mut restored.keys {
            record.unused = self.still_unused(*key, &sources);
        }
        for (key, statement) in sources.statements {
            self.old_key(&mut facts, key).statements.push(statement);
        }
        for (chain, statement) in sources.chains {
            facts.chains.entry(chain).or_default().statements.push(statement);
        }

        for (key, watermarks) in &sources.watermarks {
            let known = self.old_key(&mut facts, *key);
            if let Some(duty) = sources.approved.get(key) {
                known.open.approved_duty = known.open.approved_duty.max(*duty);
            }
            note_watermarks(known, watermarks);
            for (_, history) in watermarks {
                facts.note_siblings(history, cluster);
            }
        }
        restored.facts = Some(facts);
        restored
    }

    /// The backup can have a mistyped floor that an operator has corrected since. So the key stays removable, if all
    /// its signers show that it never signed above that floor. The facts keep each lower signature for its next record.
    fn still_unused(&self, key: KeyId, sources: &Sources) -> Option<Unused> {
        let record = self.key(key).filter(|record| record.policy.lease_ttl_ms.is_none())?;
        let (watermarks, open) = (sources.watermarks.get(&key)?, self.open_history(key));
        let is_given = |signer| {
            let mut own = watermarks.iter().filter(|(owner, _)| owner.as_ref() == Some(signer));
            own.any(|(_, history)| open.is_reached_by(&history.clusters))
        };

        let are_complete = record.signers.iter().all(is_given) && !sources.approved.contains_key(&key);
        let are_below = watermarks.iter().all(|(_, history)| record.watermark.excludes(&history.claim));
        record.unused.filter(|_| are_complete && are_below)
    }

    /// What the local watermarks of a key must reach, if this state is restored. Ask a book with the newest rules.
    pub fn open_history(&self, key: KeyId) -> OpenHistory {
        let record = self.key(key);
        let approved_duty = record.map_or(0, |record| record.watermark.approved_duty());
        if self.has_lifted(key) {
            return OpenHistory { since: self.cluster, approved_duty };
        }
        if let Some(known) = self.facts.as_ref().and_then(|facts| facts.keys.get(&key)) {
            return OpenHistory { approved_duty: approved_duty.max(known.open.approved_duty), ..known.open };
        }

        // A key that came with no backup can be from any ancestor.
        let since = self.ancestors().first().copied().unwrap_or(self.cluster);
        OpenHistory { since, approved_duty }
    }

    fn has_lifted(&self, key: KeyId) -> bool {
        self.key(key).is_some_and(|record| record.state.name() != StateName::Quarantined)
    }

    fn old_key<'a>(&self, facts: &'a mut Facts, key: KeyId) -> &'a mut KeyFacts {
        let open = self.open_history(key);
        let known = facts.keys.entry(key).or_insert_with(|| KeyFacts::new(open));
        known.open = open;
        known.was_in_old_cluster = true;
        known
    }

    /// The facts that outlast another restore. They keep their positions, but keys may have signed since. So each
    /// signer must report again, and each statement is about the past.
    fn open_facts(&self) -> Facts {
        let mut facts = self.facts.clone().unwrap_or_default();
        facts.ancestors.push(self.cluster);
        facts.ancestors.drain(..facts.ancestors.len().saturating_sub(ANCESTORS_MAX));
        facts.enrolled.clear();

        for chain in facts.chains.values_mut() {
            chain.signed.clear();
            chain.statements.iter_mut().for_each(|statement| statement.scope = Scope::Past);
        }

        facts.keys.retain(|key, _| !self.has_lifted(*key));
        for known in facts.keys.values_mut() {
            known.is_called_new = false;
            known.lift = None;
            known.statements.iter_mut().for_each(|statement| statement.scope = Scope::Past);
            for signer in known.signers.values_mut() {
                let SignerFacts { is_own, report, mut earlier_report, .. } = core::mem::take(signer);
                if let Some(report) = report {
                    Report::add(&mut earlier_report, report.claim());
                }
                *signer = SignerFacts { is_own, earlier_report, ..SignerFacts::default() };
            }
        }
        facts
    }
}

/// Each local watermark counts as the report of its signer. Outdated copies do not: the key waits for the real ones.
fn note_watermarks(key: &mut KeyFacts, watermarks: &[(Option<SignerId>, LocalHistory)]) {
    let are_outdated = key.open.is_newer_than(watermarks.iter().map(|(_, history)| &history.claim));
    for (signer, history) in watermarks {
        Report::add(&mut key.sources, &history.claim);
        if let Some(signer) = signer
            && !are_outdated
        {
            key.signer(signer).is_own = true;
            key.note_report(signer, Some(history));
        }
    }
}
