//! Each enrollment in a restored guard cluster reports all local watermarks from old clusters (R39).
//!
//! The report has the whole state directory, also keys that are no longer configured. So the guard cluster knows
//! afterwards that this directory has nothing more. Each freeze that this signer remembers is repeated first.

use interlock_client::memory::{KeyMemory, MemoryError};
use interlock_client::{GetKeyError, LeaderClient, takes_reports};
use interlock_core::{ClusterId, KeyId, LocalHistory};
use interlock_disk::Disk;
use interlock_gate::watermark::{WatermarkError, read_state_dir};
use std::collections::BTreeMap;
use std::path::Path;

/// Most refusals that the log shows.
const REFUSALS_SHOWN: usize = 10;

/// Why the guard cluster does not have the whole report.
#[derive(Debug, thiserror::Error)]
pub enum ReportError {
    #[error(transparent)]
    Guard(#[from] GetKeyError),
    #[error("cannot report to the restored guard cluster: {0}; repair the file, or move it away")]
    Unreadable(#[from] WatermarkError),
    #[error(
        "cannot report to the restored guard cluster: {0}; freeze each key that was stopped, and move the file away"
    )]
    Memory(#[from] MemoryError),
}

/// Reports, if the guard cluster takes reports. If `pinned` is given, only this cluster gets them. `enrolling` are the
/// keys that get their first watermark here.
pub(crate) async fn report(
    disk: &dyn Disk,
    state_dir: &Path,
    leader: &LeaderClient,
    pinned: Option<ClusterId>,
    enrolling: Vec<KeyId>,
) -> Result<(), ReportError> {
    let cluster = takes_reports(leader).await?;
    leader.channels().remember_replaced(disk, state_dir);
    let Some(cluster) = cluster.filter(|cluster| pinned.is_none_or(|pinned| pinned == *cluster)) else {
        return Ok(());
    };
    let mut watermarks: BTreeMap<KeyId, Option<LocalHistory>> =
        enrolling.into_iter().map(|key| (key, None)).collect();
    for found in read_state_dir(disk, state_dir)? {
        if found.cluster != cluster || found.is_left_out {
            let known = watermarks.entry(found.key).or_default();
            let history = LocalHistory { claim: found.claim, clusters: found.clusters };
            known.get_or_insert_with(|| history.clone()).join(&history);
        }
    }

    let memory = KeyMemory::read(disk, state_dir)?;
    let stopped = watermarks.keys().copied().filter(|key| memory.was_stopped_before(*key, cluster));
    interlock_client::report_stops(leader, cluster, &Vec::from_iter(stopped)).await?;

    let refusals = interlock_client::report_histories(leader, cluster, &watermarks).await?;
    for refusal in refusals.iter().take(REFUSALS_SHOWN) {
        tracing::warn!(
            of = refusals.len(),
            "report refused; the guard cluster still waits for this signer: {refusal}"
        );
    }
    Ok(())
}
