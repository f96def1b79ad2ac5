//! Opens the key of a `[[key]]` section, and gives it to the gate.

use crate::worker::{Known, Worker};
use crate::{KeyError, KeyPlace, Opened, SplitKey, tezos};
use interlock_core::ChainIdentity;
use interlock_gate::{Key, SchemeKey};
use std::ops::Deref;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// A [`Key`], with the state of its key store.
#[derive(Debug, Clone)]
pub struct StoredKey {
    key: Key,
    works: Option<watch::Receiver<bool>>,
    worker: Option<Arc<Worker>>,
    split: Option<Arc<SplitKey>>,
}

impl Deref for StoredKey {
    type Target = Key;

    fn deref(&self) -> &Key {
        &self.key
    }
}

impl From<Key> for StoredKey {
    fn from(key: Key) -> Self {
        Self { key, works: None, worker: None, split: None }
    }
}

impl StoredKey {
    /// Opens a key, as a start does. A store outside this process must sign a trial message. Blocks. If the store is
    /// unreachable but its public key is `known`, this is not an error: the key is not healthy until the store signs.
    pub fn open(
        place: &KeyPlace,
        chain: &ChainIdentity,
        timeout: Duration,
        known: Option<Known>,
    ) -> Result<Self, KeyError> {
        let failed = |source| KeyError::Store { place: place.to_string(), source };
        match tezos::fit(place.fields().open()?, chain).map_err(failed)? {
            Opened::Memory(key) => Ok(Key::in_memory(key, chain).into()),
            Opened::Outside(store) => {
                let (worker, public_key) = Worker::start(store, timeout, known).map_err(failed)?;
                let works = Some(worker.works());
                let worker = Arc::new(worker);
                Ok(Self {
                    key: Key::outside(worker.clone(), public_key, chain),
                    works,
                    worker: Some(worker),
                    split: None,
                })
            }
            Opened::Split(split) => Ok(Self::of_share(split, chain)),
        }
    }

    /// Opens a key only if it is on this machine. `None`: it is in a key store, which is not contacted.
    pub fn open_here(place: &KeyPlace, chain: &ChainIdentity) -> Result<Option<Self>, KeyError> {
        let failed = |source| KeyError::Store { place: place.to_string(), source };
        match tezos::fit(place.fields().open()?, chain).map_err(failed)? {
            Opened::Memory(key) => Ok(Some(Key::in_memory(key, chain).into())),
            Opened::Split(split) => Ok(Some(Self::of_share(split, chain))),
            Opened::Outside(_) => Ok(None),
        }
    }

    /// Takes the public key from the share file. So it does not wait for other signers, which may wait for this one.
    fn of_share(split: Arc<SplitKey>, chain: &ChainIdentity) -> Self {
        let key = Key::outside(split.clone(), SchemeKey::Ed25519(split.public_key()), chain);
        Self { key, works: Some(split.works.subscribe()), worker: None, split: Some(split) }
    }

    /// Whether the key store signs, now and after each change. `None`: the key is in memory.
    pub fn store_works(&self) -> Option<watch::Receiver<bool>> {
        let mut works = self.works.clone()?;
        works.mark_unchanged();
        Some(works)
    }

    /// How long one signature takes now. It may sign a trial message. `None`: that failed.
    pub async fn signature_time(self) -> Option<Duration> {
        match (&self.worker, &self.split) {
            (Some(worker), _) => worker.signature_time().await,
            (_, Some(split)) => split.signature_time().await,
            (None, None) => Some(Duration::ZERO),
        }
    }

    /// The share of this signer, if the key is split.
    pub fn split(&self) -> Option<&Arc<SplitKey>> {
        self.split.as_ref()
    }
}
