//! Measures a failover: from the end of a signer process to the first approval of its standby, for each key.

use crate::approver::intent;
use crate::error::BenchError;
use crate::keys::{BenchCluster, BenchKeys, Standby};
use crate::load::Measured;
use interlock_client::{ApproveOutcome, GuardClient};
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::Instant;

/// Longest wait for a lease and the next approval.
const DEADLINE: Duration = Duration::from_secs(60);

/// Ends the sessions of the process that holds `keys`, and measures the time until `standby` has an approval for each.
/// `standby` has its own sessions. A failed call is counted, and the others continue.
///
/// # Errors
/// If the channels cannot be created, or a task panicked.
pub async fn fail_over(
    cluster: &BenchCluster,
    keys: BenchKeys,
    standby: &Standby,
    connections: usize,
) -> Result<Measured, BenchError> {
    let guards = cluster.guards_of(standby.cluster, standby.incarnation, connections)?;
    let positions: Vec<_> = keys.keys().iter().map(|key| (key.key, key.position)).collect();
    standby.sees(&keys).await?;
    connect(&guards, &keys).await?;
    let gone = Instant::now();
    drop(keys);
    let mut tasks = JoinSet::new();
    for (index, (key, position)) in positions.into_iter().enumerate() {
        let guard = guards[index % guards.len()].clone();
        let lease = standby.lease(key, gone + DEADLINE);
        tasks.spawn(async move {
            let Some(epoch) = lease.await else {
                return (Err(format!("no lease within {DEADLINE:?}")), gone.elapsed());
            };
            let outcome = guard.approve(key, epoch, &intent(position + 1), gone + DEADLINE).await;
            let approved = match outcome {
                ApproveOutcome::Permitted(_) => Ok(()),
                other => Err(format!("{other:?}")),
            };
            (approved, gone.elapsed())
        });
    }
    let mut measured = Measured::default();
    while let Some(ended) = tasks.join_next().await {
        let (approved, latency) = ended?;
        measured.count(approved, latency);
    }
    measured.took = gone.elapsed();
    Ok(measured)
}

/// Opens every connection, like those of a real standby, whose validator sends requests. Each caller requests an
/// approval while another process holds the lease, and is refused.
async fn connect(guards: &[GuardClient], keys: &BenchKeys) -> Result<(), BenchError> {
    let Some(held) = keys.keys().first() else { return Ok(()) };
    for guard in guards {
        let (next, deadline) = (intent(held.position + 1), Instant::now() + DEADLINE);
        let outcome = guard.approve(held.key, held.epoch, &next, deadline).await;
        if !matches!(outcome, ApproveOutcome::Denied { .. }) {
            return Err(BenchError::NotRefused { outcome: format!("{outcome:?}") });
        }
    }
    Ok(())
}
