//! The local watermarks of shared keys while their signer runs.
//!
//! Invariant: each key has one set of marks in memory, even if it is removed and added again. These marks are durable,
//! or below durable ones. They fall only when the newest request is taken back.

use super::LocalRefusal;
use super::validators::{Journal, KeyNotes, Marks, Opened, check, raised, with};
use crate::pending::{NewestPending, Pending};
use interlock_core::KeyId;
use interlock_core::ethereum::EthereumRecord;
use interlock_messages::Slashable;
use interlock_messages::ethereum::SlashableMessage;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{self, Arc, PoisonError};
use tokio::sync::{Mutex, OwnedMutexGuard};

/// The watermarks of all shared keys, and their journal.
#[derive(Debug)]
pub struct SharedWatermarks {
    journal: Arc<Journal>,
    keys: sync::Mutex<Keys>,
    /// Locked during a whole [`Self::raise`], so that no key gets its first marks twice.
    raising: Mutex<()>,
}

#[derive(Debug)]
struct Keys {
    enrolled: BTreeMap<KeyId, Arc<Mutex<EthereumRecord>>>,
    /// Marks of keys that do not sign: when this signer pinned the cluster, it did not know them, or knew less of them.
    left_out: Marks,
    /// Keys that this signer may have signed with, even if their marks no longer show it.
    used: BTreeSet<KeyId>,
}

/// The watermark of one shared key.
#[derive(Debug)]
pub struct SharedWatermark {
    key: KeyId,
    journal: Arc<Journal>,
    newest: Arc<Mutex<EthereumRecord>>,
}

/// A watermark that one request has locked, from its check to its signature.
#[derive(Debug)]
pub struct LockedWatermark<'a> {
    watermark: &'a SharedWatermark,
    newest: OwnedMutexGuard<EthereumRecord>,
    /// The marks before the request.
    before: NewestPending<EthereumRecord>,
}

impl From<Opened> for SharedWatermarks {
    fn from(opened: Opened) -> Self {
        let Opened { journal, mut marks, noted, .. } = opened;
        let left_out = marks.extract_if(.., |key, _| noted.left_out.contains(key)).collect();
        let enrolled = marks.into_iter().map(|(key, newest)| (key, Arc::new(Mutex::new(newest)))).collect();
        let keys = sync::Mutex::new(Keys { enrolled, left_out, used: noted.used });
        Self { journal: Arc::new(journal), keys, raising: Mutex::default() }
    }
}

impl SharedWatermarks {
    fn keys(&self) -> sync::MutexGuard<'_, Keys> {
        // A panic leaves no change half done.
        self.keys.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The keys that have a watermark and are not left out.
    pub fn enrolled(&self) -> Vec<KeyId> {
        self.keys().enrolled.keys().copied().collect()
    }

    /// `None`: the key was never enrolled, or is left out.
    pub fn get(&self, key: KeyId) -> Option<SharedWatermark> {
        let newest = Arc::clone(self.keys().enrolled.get(&key)?);
        Some(SharedWatermark { key, journal: Arc::clone(&self.journal), newest })
    }

    /// The marks of a key that is left out.
    pub fn left_out(&self, key: KeyId) -> Option<EthereumRecord> {
        self.keys().left_out.get(&key).copied()
    }

    /// Enrolls a key that comes to this signer, or raises its marks. It is then neither left out nor given up.
    pub async fn raise(&self, key: KeyId, newest: EthereumRecord) -> Result<(), LocalRefusal> {
        let _raising = self.raising.lock().await;
        if let Some(watermark) = self.get(key) {
            let mut marks = watermark.newest.lock().await;
            let both = raised(&marks, &newest);
            if both != *marks {
                self.keys().used.insert(key);
            }
            self.write(key, both).await?;
            *marks = both;
            return Ok(());
        }
        let newest = self.left_out(key).map_or(newest, |known| raised(&known, &newest));
        self.write(key, newest).await?;
        let mut keys = self.keys();
        keys.enrolled.insert(key, Arc::new(Mutex::new(newest)));
        keys.left_out.remove(&key);
        Ok(())
    }

    async fn write(&self, key: KeyId, newest: EthereumRecord) -> Result<(), LocalRefusal> {
        let marks = Marks::from([(key, newest)]);
        let is_used = self.keys().used.contains(&key);
        // `signer enroll --again` may lower marks that only an enrollment wrote.
        if is_used {
            self.journal.write(&marks).await
        } else {
            self.journal.enroll(None, &marks, &KeyNotes::default()).await
        }
    }

    /// Notes that this signer need not have a key any more. Its marks stay.
    pub async fn give_up(&self, key: KeyId) -> Result<(), LocalRefusal> {
        self.journal.give_up(key).await
    }
}

impl SharedWatermark {
    /// Waits until all earlier requests of this key have ended.
    pub async fn lock(&self) -> LockedWatermark<'_> {
        let newest = Arc::clone(&self.newest).lock_owned().await;
        LockedWatermark { watermark: self, newest, before: NewestPending::NONE }
    }
}

impl LockedWatermark<'_> {
    pub fn newest(&self) -> EthereumRecord {
        *self.newest
    }

    /// Whether this signer may request an approval for this message, and sign it.
    pub fn check(&self, message: &SlashableMessage) -> Result<(), LocalRefusal> {
        check(&self.newest, &message.ethereum_intent())
    }

    /// Whether the marks have this message already. All marks in memory were durable once, so it needs no write.
    #[must_use]
    pub fn is_repeat(&self, message: &SlashableMessage) -> bool {
        with(&self.newest, &message.ethereum_intent()) == *self.newest
    }

    /// Checks the message, and makes its mark durable. After a failed write, no further mark becomes durable.
    pub async fn begin(&mut self, message: SlashableMessage) -> Result<Pending, LocalRefusal> {
        self.check(&message)?;
        let SharedWatermark { key, journal, .. } = self.watermark;
        let marked = with(&self.newest, &message.ethereum_intent());
        if !self.is_repeat(&message) {
            journal.write(&Marks::from([(*key, marked)])).await?;
        }
        let before = std::mem::replace(&mut *self.newest, marked);
        Ok(self.before.create(*key, Slashable::Ethereum(message), before))
    }

    /// Takes a mark back that was certainly not approved. Only in memory: the mark on disk stays until the next write
    /// for this key.
    pub fn withdraw(&mut self, pending: Pending) {
        if let Some(before) = self.before.take(pending.serial) {
            *self.newest = before;
        }
    }
}
