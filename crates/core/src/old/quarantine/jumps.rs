//! Positions that an operator gave to a restore, and that are too far ahead to apply without a confirmation (R39).
//!
//! Such a position is true for a key that was idle, and a typing error otherwise. Nothing lowers a watermark, so the
//! position waits here. Invariant: its key stays quarantined until the record covers it, or an operator discards it.

use crate::ids::KeyId;
use crate::intent::Claim;
use crate::key::{ChainIdentity, KeyRecord};
use alloc::collections::BTreeMap;
use minicbor::{Decode, Encode};

/// The unconfirmed positions of keys and chains.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default, Encode, Decode)]
pub(super) struct Jumps {
    #[n(0)]
    keys: BTreeMap<KeyId, Claim>,
    /// For keys that are added later.
    #[n(1)]
    chains: BTreeMap<ChainIdentity, Claim>,
}

impl Jumps {
    fn add_key(&mut self, key: KeyId, claim: Claim) {
        self.keys.entry(key).and_modify(|known| known.join(&claim)).or_insert(claim);
    }

    pub(super) fn chains(&self) -> impl Iterator<Item = (&ChainIdentity, &Claim)> {
        self.chains.iter()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.keys.is_empty() && self.chains.is_empty()
    }

    /// The position of this key, unless its record covers it.
    pub(super) fn unconfirmed(&self, key: KeyId, record: &KeyRecord) -> Option<&Claim> {
        self.keys.get(&key).filter(|claim| {
            let mut raised = record.watermark.clone();
            raised.raise(claim).is_err() || raised != record.watermark
        })
    }

    /// Gives an added key the position of its chain. Returns whether the key must wait for it.
    pub(super) fn inherit(&mut self, key: KeyId, record: &KeyRecord) -> bool {
        if let Some(claim) = self.chains.get(&record.chain) {
            self.add_key(key, claim.clone());
        }
        self.unconfirmed(key, record).is_some()
    }

    pub(super) fn remove_key(&mut self, key: KeyId) {
        self.keys.remove(&key);
    }

    /// Removes the position of a key, and that of its chain if it is the same.
    pub(super) fn discard(&mut self, key: KeyId, chain: &ChainIdentity) {
        if self.keys.remove(&key).as_ref() == self.chains.get(chain) {
            self.chains.remove(chain);
        }
    }
}
