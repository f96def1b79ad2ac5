//! The newest epoch in which a guard cluster approved an attestation for this signer, on disk.
//!
//! A restore imports the local watermarks. These also have the requests that failed while the cluster was down, so they
//! would explain the activity of a copy that began then. This epoch tells where the real approvals end.
//!
//! No vote waits for the file. Without it, a restored key can only wait longer.

use interlock_core::ClusterId;
use interlock_disk::{DirectoryLock, Disk, checksummed, read_checked, replace_file};
use interlock_host::try_blocking;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};
use tokio::sync::watch;

/// It has the cluster ID, and then the epoch in big-endian order.
const FILE: &str = "last-approval";
const BYTES_MAX: u64 = 64;

#[derive(Debug)]
pub(crate) struct LastApproval {
    disk: Arc<dyn Disk>,
    path: PathBuf,
    state_lock: Weak<DirectoryLock>,
    cluster: ClusterId,
    /// What the file had at the start, if it was of another cluster.
    pub(super) old_cluster_epoch: Option<u64>,
    epoch: watch::Sender<u64>,
}

impl LastApproval {
    pub(crate) fn open(
        disk: Arc<dyn Disk>,
        state_dir: &Path,
        state_lock: &Arc<DirectoryLock>,
        cluster: ClusterId,
    ) -> Self {
        let path = state_dir.join(FILE);
        let old_cluster_epoch = read_checked(&*disk, &path, BYTES_MAX).ok().and_then(|bytes| {
            let (found, epoch) = bytes.split_first_chunk()?;
            let epoch = u64::from_be_bytes(epoch.try_into().ok()?);
            (ClusterId(*found) != cluster).then_some(epoch)
        });
        let state_lock = Arc::downgrade(state_lock);
        Self { disk, path, state_lock, cluster, old_cluster_epoch, epoch: watch::Sender::new(0) }
    }

    pub(crate) fn raise(&self, epoch: u64) {
        self.epoch.send_if_modified(|known| std::mem::replace(known, epoch.max(*known)) < epoch);
    }

    /// Writes once in each epoch.
    pub(super) async fn keep_saving(&self) {
        let mut epochs = self.epoch.subscribe();
        let mut saved = 0;
        while let Ok(epoch) = epochs.wait_for(|epoch| *epoch > saved).await.map(|epoch| *epoch) {
            let Some(state_lock) = self.state_lock.upgrade() else { return };
            let bytes = checksummed([&self.cluster.0[..], &epoch.to_be_bytes()].concat());
            let (disk, path) = (Arc::clone(&self.disk), self.path.clone());
            let write = move || {
                let _held = state_lock;
                replace_file(&*disk, &path, &bytes)
            };

            let written: Result<(), String> = try_blocking(write).await;
            if let Err(error) = written {
                tracing::warn!("witness: cannot save the epoch of the last approval: {error}");
            }
            saved = epoch;
        }
    }
}
