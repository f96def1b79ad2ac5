//! One approval for each of many keys, all at the same time, like an Ethereum slot of a large operator.

use crate::approver::intent;
use crate::error::BenchError;
use crate::keys::{BenchCluster, BenchKey, BenchKeys};
use crate::load::Measured;
use interlock_client::{ApproveOutcome, BatchItem, GuardClient};
use interlock_proto::APPROVE_BATCH_MAX;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::Instant;

/// Longest wait for an approval of the burst.
const DEADLINE: Duration = Duration::from_secs(30);

/// How the approvals of a burst are requested.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BurstCalls {
    /// Each approval has its own call, all at once.
    Single,
    /// Each call has many approvals, and all calls are sent at once.
    Batch,
}

/// A burst over all keys.
#[derive(Debug, Clone, Copy)]
pub struct Burst {
    pub calls: BurstCalls,
    /// Connections to each node.
    pub connections: usize,
}

impl Burst {
    /// Requests the next position of every key. Latencies count from the time when all were due.
    ///
    /// # Errors
    /// If the channels cannot be created, or a task panicked.
    pub async fn run(self, cluster: &BenchCluster, keys: &mut BenchKeys) -> Result<Measured, BenchError> {
        let guards = cluster.guards(keys, self.connections)?;
        let items: Vec<BatchItem> = keys.keys().iter().map(|key| next(*key)).collect();
        let in_one_call = match self.calls {
            BurstCalls::Single => 1,
            BurstCalls::Batch => APPROVE_BATCH_MAX,
        };
        let due = Instant::now();
        let mut tasks = JoinSet::new();
        for (index, items) in items.chunks(in_one_call).enumerate() {
            let (guard, items) = (guards[index % guards.len()].clone(), items.to_vec());
            tasks.spawn(async move {
                let outcomes = ask(&guard, &items, self.calls, due + DEADLINE).await;
                (outcomes, due.elapsed())
            });
        }
        let mut measured = Measured::default();
        while let Some(ended) = tasks.join_next().await {
            let (outcomes, latency) = ended?;
            outcomes.into_iter().for_each(|outcome| measured.count(approved(&outcome), latency));
        }
        measured.took = due.elapsed();
        keys.advance_all();
        Ok(measured)
    }
}

fn next(key: BenchKey) -> BatchItem {
    BatchItem { key: key.key, epoch: key.epoch, intent: intent(key.position + 1) }
}

async fn ask(
    guard: &GuardClient,
    items: &[BatchItem],
    calls: BurstCalls,
    deadline: Instant,
) -> Vec<ApproveOutcome> {
    match (calls, items) {
        (BurstCalls::Single, [item]) => {
            vec![guard.approve(item.key, item.epoch, &item.intent, deadline).await]
        }
        _ => guard.approve_batch(items, deadline).await,
    }
}

fn approved(outcome: &ApproveOutcome) -> Result<(), String> {
    match outcome {
        ApproveOutcome::Permitted(_) => Ok(()),
        other => Err(format!("{other:?}")),
    }
}
