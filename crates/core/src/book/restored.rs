//! A cluster that continues another one after a restore or a forced recovery.
//!
//! The new cluster does not know what the old cluster did after its state was saved: what it approved, and which keys
//! were added. So every key starts quarantined, even a key that is added later (R39). Every lease epoch is higher than
//! the old ones.
//!
//! `quarantine` decides when a key signs again. In a cluster that an older release restored, `legacy` does.

use super::{Book, RULES_WITH_OLD_CLUSTER};
use crate::command::{Action, AddKey, Command, OldCluster};
use crate::denial::Denial;
use crate::ids::{ClusterId, Epoch, KeyId};
use crate::intent::Claim;
use crate::key::{KeyRecord, KeyState, OldHistory, StateName};
use crate::rule::Rule;
use crate::text::{Reason, SignerId};
use crate::verdict::Verdict;
use alloc::vec::Vec;
use minicbor::{Decode, Encode};

/// Why a key is quarantined that was added after a restore.
pub(crate) const ADDED_LATER: &str = "added after a restore";

/// A cluster forgets older ancestors.
pub(super) const ANCESTORS_MAX: usize = 256;
/// Most keys that can wait for reports before a report about an unknown key is refused.
pub(super) const WAITING_KEYS_MAX: usize = 1_000_000;

/// What a restored cluster stores about the cluster that it continues.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Encode, Decode)]
pub(super) struct Continued {
    #[n(0)]
    cluster: ClusterId,
    /// Lease epoch of every key before its first lease in this cluster.
    #[n(1)]
    first_epoch: Epoch,
}

impl Book {
    /// The cluster that this one continues after a restore. `None` if this cluster started without keys, or if a
    /// release before rule version 6 restored it.
    pub fn continues(&self) -> Option<ClusterId> {
        self.continued.map(|continued| continued.cluster)
    }

    /// All clusters that this one is known to continue, oldest first.
    pub fn ancestors(&self) -> Vec<ClusterId> {
        match (&self.facts, &self.evidence) {
            (Some(facts), _) => facts.ancestors.clone(),
            (None, Some(evidence)) if evidence.keeps_reports() => evidence.ancestors.clone(),
            (None, _) => self.continues().into_iter().collect(),
        }
    }

    /// The clusters that clients must no longer use: the ancestors, and other restores of them.
    pub fn replaced_clusters(&self) -> Vec<ClusterId> {
        let siblings = self.facts.iter().flat_map(|facts| facts.siblings.iter().copied());
        self.ancestors().into_iter().chain(siblings).collect()
    }

    /// Whether this cluster takes reports: it was restored under rule version 7 or later.
    pub fn takes_reports(&self) -> bool {
        self.facts.is_some() || self.evidence.is_some()
    }

    /// The signers that have not reported about this quarantined key.
    pub fn awaited_signers(&self, key: KeyId) -> Vec<&SignerId> {
        let Some(record) = self.key(key).filter(|record| is_quarantined(record)) else { return Vec::new() };
        match &self.facts {
            Some(facts) => facts.awaited(key, record),
            None => self.evidence.iter().flat_map(|evidence| evidence.awaited(key)).collect(),
        }
    }

    /// The position that this key must import, or an operator must discard, before its quarantine can end.
    pub fn unconfirmed_jump(&self, key: KeyId) -> Option<Claim> {
        match &self.facts {
            Some(facts) => facts.unconfirmed(key, self.key(key).filter(|record| is_quarantined(record))?),
            None => self.legacy_jump(key).cloned(),
        }
    }

    /// What the reports of this signer imply for keys that they do not name: a stored lift can pass, or the stated
    /// height of their chain is wrong. A command changes only one key, so the leader must propose these commands.
    pub fn implied_reports(&self, signer: &SignerId) -> Vec<Command> {
        let Some(facts) = &self.facts else { return self.legacy_implied_reports(signer) };
        let unsettled = self.keys().filter(|(key, record)| facts.is_unsettled(*key, record));
        unsettled
            .map(|(key, _)| Command { cluster: self.cluster, key, action: Action::CheckHistory })
            .collect()
    }

    /// The leader checks this before it proposes a lift.
    ///
    /// # Errors
    /// If older rules would accept an unsafe lift. And if the lift would only be stored, although its success would
    /// mislead a script: it names its cluster, or waits only for signers that have enrolled already.
    pub fn check_lift(&self, command: &Command, names_cluster: bool) -> Result<(), Denial> {
        let (Some(record), Action::LiftQuarantine { lost_signers, .. }) =
            (self.key(command.key), &command.action)
        else {
            return Ok(());
        };
        self.check_cluster(command)?;

        let (refusal, enrolled) = match (&self.facts, &self.evidence) {
            (Some(facts), _) => (facts.preview_lift(command, record), &facts.enrolled),
            (None, Some(evidence)) => {
                evidence.check_statement(command.key, record, lost_signers)?;
                (self.legacy_why_lift_waits(command), &evidence.finished)
            }
            (None, None) => return Ok(()),
        };
        let Some(Denial::ReportsMissing { name, signers }) = refusal else { return Ok(()) };
        if names_cluster || signers.iter().all(|signer| enrolled.contains(signer)) {
            return Err(Denial::ReportsMissing { name, signers });
        }
        Ok(())
    }

    /// The first step of each restore, and the only one under rule version 6. Every key that is not retired is
    /// quarantined and has no holder. All heights of its window are excluded. Watermarks stay or rise: later commands
    /// import the claims that raise them.
    ///
    /// # Panics
    /// When it is the same cluster: commands of its old signers would stay valid.
    pub fn restored_as(&self, cluster: ClusterId, reason: &Reason) -> Self {
        assert!(cluster != self.cluster, "a restored cluster is another cluster");
        let mut restored = self.clone();
        restored.cluster = cluster;
        restored.settings.raise_rules(self.rules().max(RULES_WITH_OLD_CLUSTER));
        let first_epoch = self.first_epoch_of(cluster);
        restored.continued = Some(Continued { cluster: self.cluster, first_epoch });
        restored.removed.values_mut().for_each(|trace| trace.epoch = first_epoch);
        for record in restored.keys.values_mut() {
            record.end_window_and_lease();
            record.holder = None;
            record.epoch = first_epoch;
            // What was approved since the backup is not known.
            record.unused = None;
            record.old_history = record.old_history.and_then(OldHistory::after_restore);
            record.version = record.version.saturating_add(1);
            record.state = match &record.state {
                retired @ KeyState::Retired { .. } => retired.clone(),
                KeyState::Active => KeyState::Quarantined { reason: reason.clone(), frozen: None },
                KeyState::Frozen { reason: why } | KeyState::Quarantined { frozen: Some(why), .. } => {
                    KeyState::Quarantined { reason: reason.clone(), frozen: Some(why.clone()) }
                }
                KeyState::Quarantined { frozen: None, .. } => {
                    KeyState::Quarantined { reason: reason.clone(), frozen: None }
                }
            };
        }
        restored
    }

    /// Higher than every lease epoch of this cluster, including leases granted after this state was saved. Two clusters
    /// restored from one backup usually get different epochs, because the epoch depends on the random cluster ID.
    fn first_epoch_of(&self, restored: ClusterId) -> Epoch {
        let of_keys = self.keys.values().map(|record| record.epoch);
        let of_removed = self.removed.values().map(|trace| trace.epoch);
        let of_cluster = self.continued.map(|continued| continued.first_epoch);
        let newest = of_keys.chain(of_removed).chain(of_cluster).max().unwrap_or(Epoch::NONE);
        let ClusterId([random, ..]) = restored;
        let steps = newest.0 / Epoch::OF_A_CLUSTER + 1 + u64::from(random);
        Epoch(steps.saturating_mul(Epoch::OF_A_CLUSTER))
    }

    /// R39: in a restored cluster, a new key starts quarantined, unless the sender states that it never was in the old
    /// cluster. The old cluster may have had this key, and may have signed with it.
    pub(super) fn continue_old_cluster(
        &mut self,
        key: KeyId,
        add: &AddKey,
        record: &mut KeyRecord,
    ) -> Result<(), Denial> {
        let Some(Continued { first_epoch, .. }) = self.continued else { return Ok(()) };
        record.epoch = first_epoch;
        let open = self.open_history(key);
        if let Some(facts) = &mut self.facts {
            return facts.add(key, add, open, record);
        }

        record.old_history = Some(add.old_cluster.map_or(OldHistory::Missing, |_| OldHistory::Stated));
        if !matches!(add.old_cluster, Some(OldCluster::Never | OldCluster::NeverNamed)) {
            record.state = quarantined(ADDED_LATER);
        }
        self.evidence.as_mut().map_or(Ok(()), |evidence| evidence.add(key, add, record))
    }
}

/// The state of a key that the rules themselves quarantine.
pub(crate) fn quarantined(why: &'static str) -> KeyState {
    let Ok(reason) = Reason::parse(why) else { unreachable!("the text is short and printable") };
    KeyState::Quarantined { reason, frozen: None }
}

pub(super) fn is_quarantined(record: &KeyRecord) -> bool {
    record.state.name() == StateName::Quarantined
}

pub(super) fn verdict(is_news: bool, record: Option<&KeyRecord>) -> Verdict {
    let (epoch, version) = record.map_or((Epoch::NONE, 0), |record| (record.epoch, record.version));
    if is_news {
        Verdict::Changed { version }
    } else {
        Verdict::AlreadyDone { rule: Rule::KeyChanged, epoch, version }
    }
}
