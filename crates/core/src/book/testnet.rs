//! Keys of test networks that restart under their old chain ID (R30).
//!
//! Each run of such a network has its own key record, with its own ID. So no watermark is ever lowered.
//!
//! Invariant: a public key signs on a chain either without a run, or in one run after the other, never both.

use super::Book;
use crate::command::AddKey;
use crate::denial::Denial;
use crate::ids::KeyId;
use crate::key::{ChainIdentity, KeyRecord, PublicKey, StateName};
use crate::old;
use crate::text::KeyName;
use core::num::NonZeroU32;

impl Book {
    /// Checks a new key against the other records of its public key and chain ID.
    pub(super) fn check_runs(&self, key: KeyId, add: &AddKey) -> Result<(), Denial> {
        let name = &add.name;
        match &add.chain {
            // The first run is enough, because it can be removed only while it is the last one.
            ChainIdentity::Cometbft(_) => match self.key(key.in_run(Some(NonZeroU32::MIN))) {
                Some(first) if !self.has_seen(key) => Err(Denial::HasRuns { name: first.name.clone() }),
                _ => Ok(()),
            },
            ChainIdentity::Testnet { run, .. } => {
                let without_run = self.check_only_runs(name, &add.chain, &add.public_key)?;
                let Some(previous) = NonZeroU32::new(run.get() - 1) else { return Ok(()) };
                match self.key(without_run.in_run(Some(previous))).map(|record| record.state.name()) {
                    Some(StateName::Retired) => Ok(()),
                    _ => Err(Denial::RunNotRetired { name: name.clone(), previous }),
                }
            }
            ChainIdentity::Ethereum { .. } | ChainIdentity::Tezos(_) | ChainIdentity::Generic(_) => Ok(()),
        }
    }

    /// A restored cluster can learn of the key without a run after a run was added. Then that run signs no more.
    pub(super) fn check_run_may_sign(&self, key: KeyId) -> Result<(), Denial> {
        match self.takes_reports().then(|| self.key(key)).flatten() {
            Some(KeyRecord { name, chain, public_key, .. }) if chain.testnet_run().is_some() => {
                self.check_only_runs(name, chain, public_key).map(drop)
            }
            _ => Ok(()),
        }
    }

    /// Refuses a run of a key that was ever added without one. Returns the ID that it would have had then.
    fn check_only_runs(
        &self,
        name: &KeyName,
        chain: &ChainIdentity,
        public_key: &PublicKey,
    ) -> Result<KeyId, Denial> {
        let key = KeyId::without_run(chain, public_key);
        if self.has_seen(key) { Err(Denial::AddedWithoutRun { name: name.clone() }) } else { Ok(key) }
    }

    /// Whether this cluster has the key or had it, or knows of a local watermark from an old cluster.
    fn has_seen(&self, key: KeyId) -> bool {
        self.keys.contains_key(&key)
            || self.removed.contains_key(&key)
            || old::quarantine::has_watermark(self, key)
            || self
                .facts
                .as_ref()
                .and_then(|facts| facts.keys.get(&key))
                .is_some_and(|key| key.was_in_old_cluster)
    }
}
