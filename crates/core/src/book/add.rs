//! Adds a key (R30 to R34, R39).

use super::Book;
use crate::command::{AddKey, OldCluster};
use crate::denial::Denial;
use crate::ids::{Epoch, KeyId};
use crate::intent::Watermark;
use crate::key::{KeyRecord, KeyState, Protocol};
use crate::verdict::Verdict;
use crate::{old, operator};
use alloc::sync::Arc;

impl Book {
    pub(super) fn add_key(&mut self, key: KeyId, add: &AddKey) -> Result<Verdict, Denial> {
        let old = self.old_rules();
        let computed = KeyId::of(&add.chain, &add.public_key);
        if computed != key {
            return Err(Denial::KeyIdMismatch { computed, asked: key });
        }
        if let Some(existing) = self.keys.get(&key) {
            return self.repeat_add(key, existing, add);
        }
        if let Some((by, _)) = self.key_named(&add.name) {
            return Err(Denial::NameTaken { name: add.name.clone(), by });
        }
        operator::check_signers(&add.signers)?;
        operator::check_policy(&add.chain, add.policy, old)?;
        let mut watermark = Watermark::empty(&add.chain);
        watermark.raise_under(&add.claim, old)?;
        self.check_removal_seen(key, add)?;
        operator::check_windows_known(add.policy, old)?;
        self.check_runs(key, add)?;
        self.check_one_protocol(add)?;

        let mut record = new_record(add, watermark);
        record.is_starting = !old.lacks_starts;
        record.freezes_by_default = !old.lacks_default_freeze && add.chain.protocol() == Protocol::Cometbft;
        self.continue_old_cluster(key, add, &mut record)?;
        self.continue_removed(key, &mut record);
        let version = record.version;
        self.insert(key, record);
        Ok(Verdict::Changed { version })
    }

    /// Answers an `AddKey` for an existing key. A copy of the command that created the record is harmless, even after
    /// the key has signed. Anything else would register the key again, which S4 forbids.
    fn repeat_add(&self, key: KeyId, existing: &KeyRecord, add: &AddKey) -> Result<Verdict, Denial> {
        let mut raised = existing.watermark.clone();
        let covered =
            raised.raise_under(&add.claim, self.old_rules()).is_ok() && raised == existing.watermark;
        let same =
            existing.name == add.name && *existing.signers == *add.signers && existing.policy == add.policy;
        let waits = existing.is_as_added_after_restore();
        if same && covered && (existing.state == KeyState::Active || waits) {
            // The sender expects an active key. So the refusal must say how to activate this one.
            let (stated, is_called_new) = match &self.facts {
                Some(facts) => (facts.is_stated(key, existing), facts.is_called_new(key)),
                None => (old::quarantine::is_stated(existing), old::quarantine::is_called_new(self, key)),
            };
            return match add.old_cluster {
                Some(OldCluster::Covered) if waits && !stated => Err(operator::old_history_missing(existing)),
                Some(OldCluster::Never) if is_called_new => Ok(operator::already_done(existing)),
                Some(OldCluster::Never | OldCluster::NeverNamed) if waits => {
                    Err(operator::old_history_missing(existing))
                }
                _ => Ok(operator::already_done(existing)),
            };
        }
        Err(Denial::KeyExists { name: existing.name.clone() })
    }

    /// R39: in a restored cluster, a new key starts quarantined. The old cluster may have had it, and signed with it.
    fn continue_old_cluster(
        &mut self,
        key: KeyId,
        add: &AddKey,
        record: &mut KeyRecord,
    ) -> Result<(), Denial> {
        let Some(first_epoch) = self.first_epoch() else { return Ok(()) };
        record.epoch = first_epoch;

        let open = self.open_history(key);
        match &mut self.facts {
            Some(facts) => facts.add(key, add, open, record),
            None => old::quarantine::add(self, key, add, record),
        }
    }
}

fn new_record(add: &AddKey, watermark: Watermark) -> KeyRecord {
    KeyRecord {
        name: add.name.clone(),
        chain: Arc::new(add.chain.clone()),
        public_key: add.public_key.clone(),
        state: KeyState::Active,
        policy: add.policy,
        signers: Arc::from(&*add.signers),
        epoch: Epoch(0),
        holder: None,
        version: 1,
        watermark,
        window_height: None,
        automation_paused: None,
        unused: None,
        removed_version: None,
        old_history: None,
        shares: None,
        is_starting: false,
        freezes_by_default: false,
        explained_height: None,
        freeze_note: None,
        team_name: None,
        wait_skipped_version: None,
        primary: None,
    }
}
