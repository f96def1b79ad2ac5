//! The proof that a message is covered by the local watermark on disk (S7).

use interlock_core::KeyId;
use interlock_messages::Slashable;
use std::sync::atomic::{AtomicU64, Ordering};

static NEXT_SERIAL: AtomicU64 = AtomicU64::new(0);

/// A message whose mark is on disk. Only a watermark creates it, after its check and its fsync. It is used once: the
/// key signs the message, or the watermark takes the mark back. Dropping it keeps the mark.
#[derive(Debug)]
pub struct Pending {
    pub(crate) key: KeyId,
    pub(crate) message: Slashable,
    pub(crate) serial: u64,
}

/// What a watermark remembers of the newest [`Pending`] that it created. An older one cannot change the watermark,
/// because the newer one may depend on its mark.
#[derive(Debug)]
pub(crate) struct NewestPending<T>(Option<(u64, T)>);

impl<T> NewestPending<T> {
    pub(crate) const NONE: Self = Self(None);

    /// Call this only when the mark of the message is durable.
    pub(crate) fn create(&mut self, key: KeyId, message: Slashable, remembered: T) -> Pending {
        let serial = NEXT_SERIAL.fetch_add(1, Ordering::Relaxed);
        self.0 = Some((serial, remembered));
        Pending { key, message, serial }
    }

    pub(crate) fn take(&mut self, serial: u64) -> Option<T> {
        self.0.take_if(|(newest, _)| *newest == serial).map(|(_, remembered)| remembered)
    }
}
