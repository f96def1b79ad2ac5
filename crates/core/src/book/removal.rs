//! Keys that were removed, because nothing was ever approved for them (R38).
//!
//! A key that is added again continues the lease epochs and versions of its old record. So S3 holds across a removal,
//! and a command that refers to the old record is refused.

use super::Book;
use crate::command::{AddKey, Command};
use crate::denial::Denial;
use crate::ids::{Epoch, KeyId};
use crate::key::{KeyRecord, KeyState, Unused};
use crate::rule::Rule;
use crate::verdict::Verdict;
use alloc::collections::BTreeMap;
use minicbor::{Decode, Encode};

/// What is kept of the records of removed keys.
pub(super) type Removed = BTreeMap<KeyId, Trace>;

/// The numbers of a removed record that its successor continues.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Encode, Decode)]
pub(super) struct Trace {
    /// Epoch of its last lease.
    #[n(0)]
    pub(super) epoch: Epoch,
    /// Record version after the removal.
    #[n(1)]
    version: u64,
}

impl Book {
    /// Removes an unused, active key (R38, R35, R36, R37). A frozen key cannot be removed: its signer may have
    /// signed without an approval. A key that was added after a restore and is still quarantined can be removed: it is
    /// quarantined again when it is added again.
    pub(super) fn remove_key(&mut self, command: &Command, expected: u64) -> Result<Verdict, Denial> {
        if let Some(Trace { epoch, version }) = self.removed.get(&command.key).copied()
            && expected.checked_add(1) == Some(version)
            && !self.keys.contains_key(&command.key)
        {
            self.check_cluster(command)?;
            return Ok(Verdict::AlreadyDone { rule: Rule::KeyChanged, epoch, version });
        }
        let record = self.record(command)?;
        if record.unused.is_none() {
            return Err(Denial::KeyUsed { name: record.name.clone() });
        }
        if record.state != KeyState::Active && !record.is_as_added_after_restore() {
            return Err(Denial::StateUnfit { state: record.state.clone() });
        }
        if record.version != expected {
            return Err(Denial::VersionMoved { current: record.version, expected });
        }
        let trace = Trace { epoch: record.epoch, version: record.version.saturating_add(1) };
        let name = record.name.clone();
        self.keys.remove(&command.key);
        self.names.remove(&name, command.key);
        self.removed.insert(command.key, trace);
        Ok(Verdict::Changed { version: trace.version })
    }

    /// The version at which a key was removed; `None` if it exists or was added again.
    pub fn removed_version(&self, key: KeyId) -> Option<u64> {
        self.removed.get(&key).map(|trace| trace.version)
    }

    /// R36: a late copy of an earlier `AddKey` must not bring back its claim.
    pub(super) fn check_removal_seen(&self, key: KeyId, add: &AddKey) -> Result<(), Denial> {
        match self.removed_version(key) {
            Some(version) if add.removed_version != Some(version) && !self.old_rules().ignores_removals => {
                Err(Denial::KeyRemoved { name: add.name.clone(), version })
            }
            _ => Ok(()),
        }
    }

    /// Makes a new record continue the removed one. Marks it as unused. A claimed message that may repeat
    /// counts like an approval.
    pub(super) fn continue_removed(&mut self, key: KeyId, record: &mut KeyRecord) {
        if !self.old_rules().lacks_removal {
            record.unused = (!record.watermark.may_repeat()).then_some(Unused::Yes);
        }
        if let Some(Trace { epoch, version }) = self.removed.remove(&key) {
            (record.epoch, record.version) = (record.epoch.max(epoch), version.saturating_add(1));
            record.removed_version = Some(version);
        }
    }
}
