//! Transfers leadership if the leader's own disk hangs.
//!
//! The other voters commit without this disk, and heartbeats need no disk, so they would not elect another leader. But
//! once the queue for the disk is full, no key of the cluster can sign.

use crate::leadership::{Leadership, TransferError};
use interlock_store::Batch;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Semaphore;
use tracing::warn;

/// How long the disk of this node may lack a batch that the other voters have committed.
const BEHIND_MAX: Duration = Duration::from_secs(2);

/// Checks whether this node's disk gets the committed batches.
#[derive(Clone)]
pub(crate) struct OwnDisk {
    leadership: Leadership,
    /// One check at a time is enough.
    check_slot: Arc<Semaphore>,
}

impl OwnDisk {
    pub(crate) fn new(leadership: Leadership) -> Self {
        Self { leadership, check_slot: Arc::new(Semaphore::new(1)) }
    }

    /// Call this when a batch was committed. If the batch does not reach the disk of this node, leadership is
    /// transferred.
    pub(crate) fn committed(&self, batch: Batch) {
        let Ok(slot) = Arc::clone(&self.check_slot).try_acquire_owned() else { return };
        let leadership = self.leadership.clone();
        tokio::spawn(async move {
            while tokio::time::timeout(BEHIND_MAX, batch.on_disk()).await.is_err() {
                match leadership.transfer(None).await {
                    Ok(leader) => warn!(leader, "disk stalled: this node gives up the leadership"),
                    Err(TransferError::NotLeader { .. } | TransferError::Stopped(_)) => break,
                    // Try again here: if nothing more is committed, this function is not called again.
                    Err(error) => {
                        warn!(%error, "disk stalled, and no other node is the leader yet")
                    }
                }
            }
            drop(slot);
        });
    }
}
