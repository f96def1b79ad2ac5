//! A cluster that continues another one after a restore or a forced recovery.
//!
//! The new cluster does not know what the old cluster did after its state was saved: what it approved, and which keys
//! were added. So every key starts quarantined, even a key that is added later (R39). Every lease epoch is higher than
//! the old ones.
//!
//! `quarantine` decides when a key signs again.

use super::{Book, RULES_NEWEST};
use crate::command::{Action, Command};
use crate::denial::Denial;
use crate::ids::{ClusterId, Epoch, KeyId, LogPosition};
use crate::intent::Claim;
use crate::key::{KeyRecord, KeyState, StateName};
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
pub(crate) const WAITING_KEYS_MAX: usize = 1_000_000;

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
            (None, Some(evidence)) if !evidence.ancestors.is_empty() => evidence.ancestors.clone(),
            (None, _) => self.continues().into_iter().collect(),
        }
    }

    /// The clusters that clients must no longer use: the ancestors, and other restores of them.
    pub fn replaced_clusters(&self) -> Vec<ClusterId> {
        let siblings = self.facts.iter().flat_map(|facts| facts.siblings.iter().copied());
        self.ancestors().into_iter().chain(siblings).collect()
    }

    /// Whether this cluster was restored, and takes the reports of signers.
    pub fn takes_reports(&self) -> bool {
        self.facts.is_some() || self.evidence.is_some()
    }

    /// The signers that have not reported about this quarantined key.
    pub fn awaited_signers(&self, key: KeyId) -> Vec<&SignerId> {
        match (&self.facts, self.key(key)) {
            (Some(facts), Some(record)) if is_quarantined(record) => facts.awaited(key, record),
            _ => Vec::new(),
        }
    }

    /// The position that this key must import, or an operator must discard, before its quarantine can end.
    pub fn unconfirmed_jump(&self, key: KeyId) -> Option<Claim> {
        let record = self.key(key).filter(|record| is_quarantined(record))?;
        self.facts.as_ref()?.unconfirmed(key, record)
    }

    /// What new reports imply for keys that they do not name: a stored lift can pass, or the stated height of their
    /// chain is wrong. A command changes only one key, so the leader must propose these commands.
    pub fn implied_reports(&self) -> Vec<Command> {
        let check = |key| Command { cluster: self.cluster, key, action: Action::CheckHistory };
        if let Some(facts) = &self.facts {
            let unsettled = self.keys().filter(|(key, record)| facts.is_unsettled(*key, record));
            return unsettled.map(|(key, _)| check(key)).collect();
        }

        if self.evidence.is_none() {
            return Vec::new();
        }

        // Only `apply` knows the rules of an old quarantine. So each command is tried on a copy.
        let mut copy = self.clone();
        let mut commands: Vec<Command> = self.keys().map(|(key, _)| check(key)).collect();
        let at = LogPosition { log_index: 0, item: 0 };
        commands.retain(|command| matches!(copy.apply(at, command), Verdict::Changed { .. }));
        commands
    }

    /// The leader checks this before it proposes a lift.
    ///
    /// # Errors
    /// If the quarantine has old rules, which accept unsafe lifts. And if the lift would only be stored, although its
    /// success would mislead a script: it names its cluster, or waits only for signers that have enrolled already.
    pub fn check_lift(&self, command: &Command, names_cluster: bool) -> Result<(), Denial> {
        let Some(record) = self.key(command.key).filter(|record| is_quarantined(record)) else {
            return Ok(());
        };
        if !matches!(command.action, Action::LiftQuarantine { .. }) {
            return Ok(());
        }
        self.check_cluster(command)?;

        let Some(facts) = &self.facts else {
            return Err(Denial::RulesTooOld { current: self.rules(), needed: RULES_NEWEST });
        };
        let Some(Denial::ReportsMissing { name, signers }) = facts.preview_lift(command, record) else {
            return Ok(());
        };
        if names_cluster || signers.iter().all(|signer| facts.enrolled.contains(signer)) {
            return Err(Denial::ReportsMissing { name, signers });
        }
        Ok(())
    }

    /// The lease epoch of a key before its first lease. `None`: this cluster was not restored.
    pub(super) fn first_epoch(&self) -> Option<Epoch> {
        self.continued.map(|continued| continued.first_epoch)
    }

    /// The first step of a restore. Every key that is not retired is quarantined and has no holder. All heights of its
    /// window are excluded. Watermarks stay or rise: later commands import the claims that raise them.
    ///
    /// # Panics
    /// When it is the same cluster: commands of its old signers would stay valid.
    pub(super) fn quarantined_as(&self, cluster: ClusterId, reason: &Reason) -> Self {
        assert!(cluster != self.cluster, "a restored cluster is another cluster");
        let mut restored = self.clone();
        restored.cluster = cluster;
        restored.fleet.grants.clear();
        let first_epoch = self.first_epoch_of(cluster);
        restored.continued = Some(Continued { cluster: self.cluster, first_epoch });
        restored.removed.values_mut().for_each(|trace| trace.epoch = first_epoch);
        for record in restored.keys.values_mut() {
            record.end_window_and_lease();
            record.holder = None;
            record.epoch = first_epoch;
            record.old_history = None;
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
        let newest = of_keys.chain(of_removed).chain(self.first_epoch()).max().unwrap_or(Epoch::NONE);
        let ClusterId([random, ..]) = restored;
        let steps = newest.0 / Epoch::OF_A_CLUSTER + 1 + u64::from(random);
        Epoch(steps.saturating_mul(Epoch::OF_A_CLUSTER))
    }
}

/// The state of a key that the rules themselves quarantine.
pub(crate) fn quarantined(why: &'static str) -> KeyState {
    let Ok(reason) = Reason::parse(why) else { unreachable!("the text is short and printable") };
    KeyState::Quarantined { reason, frozen: None }
}

pub(crate) fn is_quarantined(record: &KeyRecord) -> bool {
    record.state.name() == StateName::Quarantined
}

pub(crate) fn verdict(is_news: bool, record: Option<&KeyRecord>) -> Verdict {
    let (epoch, version) = record.map_or((Epoch::NONE, 0), |record| (record.epoch, record.version));
    if is_news {
        Verdict::Changed { version }
    } else {
        Verdict::AlreadyDone { rule: Rule::KeyChanged, epoch, version }
    }
}
