//! What a signer process reports about one key, and since when.

use crate::times::BLOCK_MAX;
use interlock_core::cometbft::Position;
use interlock_core::{Epoch, KeyId};
use std::time::{Duration, Instant};

/// The last report of a signer process about one key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct KeyHealth {
    /// The local disk and the key backend work.
    pub fit: bool,
    /// Since when the validator node is disconnected. `None`: it is connected.
    pub node_gone_since: Option<Instant>,
    /// Since when the validator node reports that it is catching up with its chain. `None`: it does not.
    pub catching_up_since: Option<Instant>,
    /// Newest height of the chain, as reported by the validator node. `None`: unknown.
    pub chain_height: Option<u64>,
    /// Newest position that the validator node requested.
    pub asked: Option<Position>,
    /// When this node learned of that request. `None`: it was already in the first report.
    pub asked_at: Option<Instant>,
    /// The same for the first request of its height.
    pub height_at: Option<Instant>,
    pub rhythm: Rhythm,
    /// Newest position that the process signed.
    pub signed: Option<Position>,
    /// When this node learned of that signature. `None`: it was already in the first report.
    pub signed_at: Option<Instant>,
    /// The position that a validator node is waiting for now. The signer cannot sign it, because another process has
    /// the lease.
    pub waiting: Option<Position>,
    /// The process finished its height under this lease epoch, because a drain asked for it.
    pub drained_epoch: Option<Epoch>,
}

/// A heartbeat's report about one key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct KeyReport {
    pub key: KeyId,
    pub fit: bool,
    pub node_connected: bool,
    pub catching_up: bool,
    pub chain_height: Option<u64>,
    pub asked: Option<Position>,
    pub signed: Option<Position>,
    pub waiting: Option<Position>,
    pub drained_epoch: Option<Epoch>,
}

impl KeyReport {
    /// The health after this report. If a condition is unchanged, its start time stays the same.
    pub fn after(&self, before: Option<&KeyHealth>, now: Instant) -> KeyHealth {
        let mut health = KeyHealth {
            fit: self.fit,
            node_gone_since: if self.node_connected { None } else { Some(now) },
            catching_up_since: if self.catching_up { Some(now) } else { None },
            chain_height: self.chain_height,
            asked: self.asked,
            asked_at: None,
            height_at: None,
            rhythm: Rhythm::default(),
            signed: self.signed,
            signed_at: None,
            waiting: self.waiting,
            drained_epoch: self.drained_epoch,
        };
        let Some(before) = before else { return health };

        if !self.node_connected {
            health.node_gone_since = before.node_gone_since.or(Some(now));
        }
        if self.catching_up {
            health.catching_up_since = before.catching_up_since.or(Some(now));
        }
        health.asked_at = if before.asked == self.asked { before.asked_at } else { Some(now) };
        health.signed_at = if before.signed == self.signed { before.signed_at } else { Some(now) };

        health.height_at = before.height_at;
        health.rhythm = before.rhythm;
        if before.asked.map(|at| at.height) != self.asked.map(|at| at.height)
            && let Some(last) = health.height_at.replace(now)
        {
            health.rhythm.record(now - last);
        }
        health
    }
}

/// The newest times between two heights of a validator node, in ms. Zero: not measured yet.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Rhythm([u16; 5]);

impl Rhythm {
    fn record(&mut self, interval: Duration) {
        self.0.rotate_right(1);
        self.0[0] = u16::try_from(interval.min(BLOCK_MAX).as_millis()).unwrap_or(u16::MAX);
    }

    pub(super) fn newest(self) -> Option<Duration> {
        match self.0[0] {
            0 => None,
            ms => Some(Duration::from_millis(ms.into())),
        }
    }

    /// The median, so that a halt or a burst does not count.
    pub(super) fn block_time(mut self) -> Option<Duration> {
        self.0.sort_unstable();
        let known = &self.0[self.0.partition_point(|ms| *ms == 0)..];
        Some(Duration::from_millis((*known.get(known.len() / 2)?).into()))
    }
}
