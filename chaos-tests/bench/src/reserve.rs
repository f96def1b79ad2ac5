//! Windows of heights: measures reservations, and the approvals inside a window.

use crate::approver::intent;
use crate::error::BenchError;
use crate::keys::{BenchCluster, BenchKey, BenchKeys};
use crate::load::Measured;
use interlock_client::{GuardClient, ReserveOutcome, Window};
use interlock_core::{Holder, SignerId};
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::Instant;

/// Longest wait for a reservation. It is longer than the wait for one node.
const DEADLINE: Duration = Duration::from_secs(30);

/// A run over all keys. Each key has its own task.
#[derive(Debug, Clone, Copy)]
pub struct ReserveRun {
    /// Heights of each window.
    pub window_heights: u64,
    /// Number of windows per key, one after the other.
    pub rounds: u32,
    /// Connections to each node.
    pub connections: usize,
}

#[derive(Debug, Clone, Default)]
pub struct ReserveMeasured {
    /// The reservations. Each needs a commit of the cluster.
    pub reserve: Measured,
    /// The approvals inside the windows, from memory.
    pub inside: Measured,
}

impl ReserveRun {
    /// Reserves windows, and approves every height in each. Then gives the leases back with these approvals.
    ///
    /// # Errors
    /// If the channels cannot be created, the signer's name is invalid, or a task panicked.
    pub async fn run(self, cluster: &BenchCluster, keys: &BenchKeys) -> Result<ReserveMeasured, BenchError> {
        let guards = cluster.guards(keys, self.connections)?;
        let name = cluster.signer.identity().name.clone();
        let signer =
            SignerId::parse(&name).map_err(|error| BenchError::Name { name, reason: error.to_string() })?;
        let holder = Holder { signer, incarnation: guards[0].incarnation() };
        let begun = Instant::now();
        let mut tasks = JoinSet::new();
        for (index, key) in keys.keys().iter().enumerate() {
            let (guard, key) = (guards[index % guards.len()].clone(), *key);
            let window = Window::new(guard.cluster(), key.key, holder.clone());
            tasks.spawn(self.of_key(guard, key, window));
        }
        let mut all = ReserveMeasured::default();
        while let Some(ended) = tasks.join_next().await {
            let ReserveMeasured { reserve, inside } = ended?;
            all.reserve.add(reserve);
            all.inside.add(inside);
        }
        all.reserve.took = begun.elapsed();
        all.inside.took = begun.elapsed();
        Ok(all)
    }

    async fn of_key(self, guard: GuardClient, key: BenchKey, mut window: Window) -> ReserveMeasured {
        let mut measured = ReserveMeasured::default();
        let mut height = key.position;
        for _ in 0..self.rounds {
            let (next, up_to) = (height + 1, height + self.window_heights);
            let begun = Instant::now();
            let reserved = guard.reserve(key.key, key.epoch, next, up_to, begun + DEADLINE).await;
            let took = begun.elapsed();
            let opened = match reserved {
                ReserveOutcome::Reserved(reservation) => {
                    window.open(reservation).map_err(|error| error.to_string())
                }
                other => Err(format!("{other:?}")),
            };
            let failed = opened.is_err();
            measured.reserve.count(opened, took);
            if failed {
                break;
            }
            for height in next..=up_to {
                let begun = Instant::now();
                let permit = window.permit(&intent(height));
                let took = begun.elapsed();
                measured.inside.count(permitted(permit), took);
            }
            height = up_to;
        }
        let closed = window.close(key.epoch);
        // Ignore errors: the keys are retired anyway, which excludes the rest of the window.
        let _given_back = guard.give_back(key.key, &closed, Instant::now() + DEADLINE).await;
        measured
    }
}

fn permitted<T, E: std::fmt::Display>(permit: Option<Result<T, E>>) -> Result<(), String> {
    match permit {
        Some(Ok(_)) => Ok(()),
        Some(Err(refused)) => Err(refused.to_string()),
        None => Err("no window is open".to_owned()),
    }
}
