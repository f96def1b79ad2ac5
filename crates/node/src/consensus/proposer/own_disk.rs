//! Tells the planner how long commits take, and if the leader's own disk hangs.
//!
//! The other voters commit without this disk, and heartbeats need no disk, so they would not elect another leader. But
//! once the queue for the disk is full, no key of the cluster can sign.

use crate::consensus::leadership::Leadership;
use interlock_planner::leader::Sign;
use interlock_planner::times::DISK_HANGS;
use interlock_store::Batch;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::Semaphore;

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

    /// Call this when a batch was committed.
    pub(crate) fn committed(&self, batch: Batch, took: Duration) {
        self.leadership.memory().record_delay(took, Instant::now());

        let Ok(slot) = Arc::clone(&self.check_slot).try_acquire_owned() else { return };
        let leadership = self.leadership.clone();
        tokio::spawn(async move {
            report_while_stalled(|| batch.on_disk(), || leadership.report(Sign::DiskHangs)).await;
            drop(slot);
        });
    }
}

/// One report is not enough: the voters may elect this node again, and without a commit no new check starts.
async fn report_while_stalled<D: Future<Output = ()>>(on_disk: impl Fn() -> D, mut report: impl FnMut()) {
    while tokio::time::timeout(DISK_HANGS, on_disk()).await.is_err() {
        report();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::time::{Instant, sleep_until};

    #[tokio::test(start_paused = true)]
    async fn a_stalled_disk_is_reported_until_it_has_the_batch() {
        for (stall, expected) in [(DISK_HANGS / 2, 0), (DISK_HANGS * 7 / 2, 3)] {
            let on_disk_at = Instant::now() + stall;
            let mut count = 0;
            report_while_stalled(|| sleep_until(on_disk_at), || count += 1).await;
            assert_eq!(count, expected);
        }
    }
}
