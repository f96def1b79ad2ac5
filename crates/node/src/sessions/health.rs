//! What a signer process reports about one key, and since when.

use interlock_core::cometbft::Position;
use interlock_core::{Epoch, KeyId};
use std::time::Instant;

/// The last report of a signer process about one key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct KeyHealth {
    /// The local disk and the key backend work.
    pub(crate) fit: bool,
    /// Since when the validator node is disconnected. `None`: it is connected.
    pub(crate) node_gone_since: Option<Instant>,
    /// Since when the validator node reports that it is catching up with its chain. `None`: it does not.
    pub(crate) catching_up_since: Option<Instant>,
    /// Newest height of the chain, as reported by the validator node. `None`: unknown.
    pub(crate) chain_height: Option<u64>,
    /// Newest position that the validator node requested.
    pub(crate) asked: Option<Position>,
    /// When this node learned of that request. `None`: it was already in the first report.
    pub(crate) asked_at: Option<Instant>,
    /// The same for the first request of its height.
    pub(crate) height_at: Option<Instant>,
    /// Newest position that the process signed.
    pub(crate) signed: Option<Position>,
    /// When this node learned of that signature. `None`: it was already in the first report.
    pub(crate) signed_at: Option<Instant>,
    /// The position that a validator node is waiting for now. The signer cannot sign it, because another process has
    /// the lease.
    pub(crate) waiting: Option<Position>,
    /// The process finished its height under this lease epoch, because a drain asked for it.
    pub(crate) drained_epoch: Option<Epoch>,
}

/// A heartbeat's report about one key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct KeyReport {
    pub(crate) key: KeyId,
    pub(crate) fit: bool,
    pub(crate) node_connected: bool,
    pub(crate) catching_up: bool,
    pub(crate) chain_height: Option<u64>,
    pub(crate) asked: Option<Position>,
    pub(crate) signed: Option<Position>,
    pub(crate) waiting: Option<Position>,
    pub(crate) drained_epoch: Option<Epoch>,
}

impl KeyReport {
    /// The health after this report. If a condition is unchanged, its start time stays the same.
    pub(super) fn after(&self, before: Option<&KeyHealth>, now: Instant) -> KeyHealth {
        let since = |is_true: bool, since: Option<Instant>| is_true.then(|| since.unwrap_or(now));
        let is_same_height =
            |old: &KeyHealth| old.asked.map(|at| at.height) == self.asked.map(|at| at.height);
        KeyHealth {
            fit: self.fit,
            node_gone_since: since(!self.node_connected, before.and_then(|health| health.node_gone_since)),
            catching_up_since: since(self.catching_up, before.and_then(|health| health.catching_up_since)),
            chain_height: self.chain_height,
            asked: self.asked,
            asked_at: before.and_then(|old| if old.asked == self.asked { old.asked_at } else { Some(now) }),
            height_at: before.and_then(|old| if is_same_height(old) { old.height_at } else { Some(now) }),
            signed: self.signed,
            signed_at: before
                .and_then(|old| if old.signed == self.signed { old.signed_at } else { Some(now) }),
            waiting: self.waiting,
            drained_epoch: self.drained_epoch,
        }
    }
}
