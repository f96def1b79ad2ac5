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
            transfer_while_stalled(|| batch.on_disk(), || leadership.transfer(None)).await;
            drop(slot);
        });
    }
}

/// Calls `transfer` after each [`BEHIND_MAX`] until the batch is on the disk, or this node no longer leads.
async fn transfer_while_stalled<D, T>(on_disk: impl Fn() -> D, transfer: impl Fn() -> T)
where
    D: Future<Output = ()>,
    T: Future<Output = Result<u64, TransferError>>,
{
    while tokio::time::timeout(BEHIND_MAX, on_disk()).await.is_err() {
        match transfer().await {
            Ok(leader) => warn!(leader, "disk stalled: this node gives up the leadership"),
            Err(TransferError::NotLeader { .. } | TransferError::Stopped(_)) => break,
            // Try again here: if nothing more is committed, no new check starts.
            Err(error) => warn!(%error, "disk stalled, and no other node is the leader yet"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::cell::Cell;
    use tokio::time::{Instant, sleep_until};

    /// Counts the transfers while the disk stalls for this long. Each transfer has this result.
    async fn transfers(stall: Duration, result: Result<u64, TransferError>) -> u32 {
        let (on_disk_at, count) = (Instant::now() + stall, Cell::new(0));
        let transfer = || {
            count.set(count.get() + 1);
            std::future::ready(result.clone())
        };
        transfer_while_stalled(|| sleep_until(on_disk_at), transfer).await;
        count.get()
    }

    #[tokio::test(start_paused = true)]
    async fn a_leader_with_a_stalled_disk_transfers_again_until_it_no_longer_leads() {
        assert_eq!(transfers(BEHIND_MAX / 2, Ok(2)).await, 0);
        for (result, expected) in [
            (Err(TransferError::NotTaken { to: 2, waited_ms: 1 }), 3),
            (Err(TransferError::NoCandidate), 3),
            (Err(TransferError::UnderWay), 3),
            // The voters may elect this node again.
            (Ok(2), 3),
            (Err(TransferError::NotLeader { node_id: 1, leader: None }), 1),
            (Err(TransferError::Stopped(String::new())), 1),
        ] {
            assert_eq!(transfers(BEHIND_MAX * 7 / 2, result.clone()).await, expected, "{result:?}");
        }
    }
}
