//! A cluster that continues another one after a restore or a forced recovery.
//!
//! The new cluster does not know what the old cluster did after its state was saved: what it approved, and which keys
//! were added. So every key starts quarantined, even a key that is added later (R39). Every lease epoch is higher than
//! the old ones.

use super::{Book, Findings, RULES_WITH_KEPT_REPORTS, RULES_WITH_OLD_CLUSTER, RULES_WITH_REPORTS};
use crate::command::{AddKey, OldCluster};
use crate::denial::Denial;
use crate::ids::{ClusterId, Epoch, KeyId};
use crate::intent::Claim;
use crate::key::{KeyRecord, KeyState, OldHistory};
use crate::text::Reason;
use alloc::vec::Vec;
use minicbor::{Decode, Encode};

/// Why a key is quarantined that was added after a restore.
pub(crate) const ADDED_LATER: &str = "added after a restore";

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
        match &self.evidence {
            Some(evidence) if evidence.keeps_reports() => evidence.ancestors.clone(),
            _ => self.continues().into_iter().collect(),
        }
    }

    /// The book of a new cluster that continues this one after a restore or a forced recovery: [`Self::restored_as`],
    /// with the evidence. The new cluster starts with one node of this release, so the rules needed here are in force
    /// from the start.
    pub(crate) fn restored_with(&self, cluster: ClusterId, reason: &Reason, findings: Findings) -> Self {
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

    /// The book of a restored cluster under rule version 6, which stores no evidence. Every key that is not retired is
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
        record.old_history = Some(add.old_cluster.map_or(OldHistory::Missing, |_| OldHistory::Stated));
        if !matches!(add.old_cluster, Some(OldCluster::Never | OldCluster::NeverNamed)) {
            record.state = quarantined(ADDED_LATER);
        }
        self.evidence.as_mut().map_or(Ok(()), |evidence| evidence.add(key, add, record))
    }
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

/// The state of a key that the rules themselves quarantine.
pub(crate) fn quarantined(why: &'static str) -> KeyState {
    let Ok(reason) = Reason::parse(why) else { unreachable!("the text is short and printable") };
    KeyState::Quarantined { reason, frozen: None }
}
