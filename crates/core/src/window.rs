//! Reserved windows: what a signer process remembers about the windows that the cluster reserved for it.
//!
//! Inside a window, the holder needs no network. It checks each payload here, with the same rules and the record that
//! the cluster committed with the window. While the window is open, the cluster approves nothing for the key, and this
//! process approves nothing above the window. So each height is decided in only one place.
//!
//! This module allows at most one window per lease epoch: [`Windows::close`] is permanent. So a late or repeated answer
//! of the cluster cannot restart a window from an old record. Nothing is on disk: a restarted process is a new holder,
//! and the cluster excludes the heights of the replaced holder's window.

use crate::denial::Denial;
use crate::ids::{ClusterId, Epoch, Holder, KeyId};
use crate::intent::{Intent, Watermark};
use crate::rule_version::OldRules;
use crate::signing::{self, LeaseContext};
use crate::verdict::{Approved, Reserved};

/// The windows of one key in one signer process, while it runs, in its pinned cluster.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Windows {
    cluster: ClusterId,
    key: KeyId,
    me: Holder,
    /// Newest epoch in which a window was opened or closed. Invariant: never decreases.
    newest_epoch: Option<Epoch>,
    open: Option<Reserved>,
}

/// Why a reservation is not used. Nothing changed.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum WindowRefused {
    /// This process already closed its window in this lease, or has a newer lease.
    #[error(
        "reserved window of lease epoch {reserved} not used: this process already closed lease epoch {closed}"
    )]
    Closed {
        reserved: Epoch,
        /// The newest epoch in which a window was opened or closed here.
        closed: Epoch,
    },
    #[error(
        "the reserved window belongs to {holder} for key {key} in cluster {cluster}, not to this process"
    )]
    Foreign { holder: Holder, key: KeyId, cluster: ClusterId },
}

impl Windows {
    /// The memory of a new process, without an open window.
    pub fn new(cluster: ClusterId, key: KeyId, me: Holder) -> Self {
        Self { cluster, key, me, newest_epoch: None, open: None }
    }

    /// Accepts a reservation from the cluster. It opens the window, or extends the open window of the same epoch. An
    /// extension keeps what this process has approved since.
    ///
    /// # Errors
    /// If the reservation belongs to another process, or its epoch is closed or older than the newest one.
    pub fn reserved(&mut self, reserved: Reserved) -> Result<(), WindowRefused> {
        if (reserved.cluster, reserved.key, &reserved.holder) != (self.cluster, self.key, &self.me) {
            let Reserved { cluster, key, holder, .. } = reserved;
            return Err(WindowRefused::Foreign { holder, key, cluster });
        }
        if let Some(open) = &mut self.open
            && open.epoch == reserved.epoch
        {
            if reserved.up_to_height > open.up_to_height {
                (open.up_to_height, open.at) = (reserved.up_to_height, reserved.at);
                open.policy = reserved.policy;
            }
            return Ok(());
        }
        if let Some(closed) = self.newest_epoch.filter(|newest| reserved.epoch <= *newest) {
            return Err(WindowRefused::Closed { reserved: reserved.epoch, closed });
        }
        self.newest_epoch = Some(reserved.epoch);
        self.open = Some(reserved);
        Ok(())
    }

    /// Last height of the open window.
    pub fn up_to_height(&self) -> Option<u64> {
        self.open.as_ref().map(|open| open.up_to_height)
    }

    pub fn epoch(&self) -> Option<Epoch> {
        self.open.as_ref().map(|open| open.epoch)
    }

    /// Approves one payload from memory. `None` if no window is open: then ask the cluster. This also works after the
    /// lease has moved, because the heights of a window stay excluded for all other holders.
    ///
    /// # Errors
    /// If the payload is above the window, or an approval rule refuses it.
    pub fn approve(&mut self, intent: &Intent) -> Option<Result<Approved, Denial>> {
        self.open.as_mut().map(|open| approve(open, intent))
    }

    /// Closes the window of an epoch permanently, and returns the watermark to give back to the cluster. Call this
    /// before releasing the lease, even without a window: an answer that is still on its way could otherwise open one.
    pub fn close(&mut self, epoch: Epoch) -> Option<Watermark> {
        self.newest_epoch = self.newest_epoch.max(Some(epoch));
        if self.open.as_ref().is_some_and(|open| open.epoch <= epoch) {
            return self.open.take().filter(|open| open.epoch == epoch).map(|open| open.watermark);
        }
        None
    }
}

fn approve(open: &mut Reserved, intent: &Intent) -> Result<Approved, Denial> {
    let asked = intent.position();
    if asked.height() > open.up_to_height {
        return Err(Denial::BeyondWindow { up_to_height: open.up_to_height, asked });
    }
    // The cluster approves any first level of a new baker. Inside a window, the limit stays.
    let old = OldRules { lacks_bakers: true, ..OldRules::none() };
    let lease = LeaseContext { cluster: open.cluster, key: open.key, epoch: open.epoch, at: open.at, old };
    signing::judge_and_advance(&mut open.watermark, open.policy, lease, intent)
}

#[cfg(test)]
#[path = "window_tests.rs"]
mod tests;
