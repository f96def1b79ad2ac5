//! A second copy of the state, for snapshots. So apply never waits while a snapshot is encoded.
//!
//! Copying the state of 100,000 keys takes far longer than signing may pause. So a separate thread applies every entry
//! again, after the first copy. If a snapshot is needed, it encodes its own state, and new entries wait in its queue.
//! Invariant: a snapshot is made only if both copies have the same audit chain. If they differ, memory has failed and
//! the process stops.
//!
//! Rejected alternatives: records with reference counts (the map must still be copied), encoding under the lock (as
//! slow as copying), and `fork` (needs `unsafe`). The cost is twice the memory for the state.

use std::sync::Arc;
use std::time::Duration;

use interlock_core::{AuditChain, ClusterId, State};
use interlock_host::Worker;
use thiserror::Error;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};

use crate::fatal::{Fatal, FatalError};
use crate::snapshot::{self, SnapshotData};
use crate::types::{LogId, Payload, Snapshot, SnapshotMeta, StoredMembership, reach_text};

/// Most entries that may wait for the thread. If there are more, apply waits.
const QUEUE_ENTRIES_MAX: usize = 64 * 1024;
/// Most KiB of encoded commands that may wait for it.
const QUEUE_KIB_MAX: u32 = 64 * 1024;
/// The thread waits this long for more entries after it has applied all. Waking a thread costs more than applying an
/// entry. Each other job ends the wait, and so does a queue that is half full.
const GATHER: Duration = Duration::from_millis(500);

/// The log position and chain that both copies must have for a snapshot.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct StatePosition {
    pub(crate) last_applied: Option<LogId>,
    pub(crate) chain: AuditChain,
}

#[derive(Debug, Error)]
#[error(
    "memory failure on this machine: the two copies of the state differ: one has {} with audit chain {chain}, the other {} with audit chain {}",
    reach_text(applied.as_ref()), reach_text(shadow.last_applied.as_ref()), shadow.chain
)]
struct CopiesDiffer {
    applied: Option<LogId>,
    chain: AuditChain,
    shadow: StatePosition,
}

enum Job {
    Apply(LogId, Payload, Option<OwnedSemaphorePermit>),
    Replace(Box<Applied>),
    Encode(StatePosition, oneshot::Sender<Snapshot>),
    /// Returns `None` if the copy has not reached this position yet.
    Copy(Option<LogId>, oneshot::Sender<Option<State>>),
    /// Stops until the sender sends or is dropped, like a slow encoding.
    #[cfg(test)]
    Hold(oneshot::Receiver<()>),
}

/// The second copy of the state, with its log position and membership.
pub(crate) struct Applied {
    pub(crate) meta: SnapshotMeta,
    pub(crate) state: State,
}

/// The handle of the thread. Dropping it ends the thread.
#[derive(Debug)]
pub(crate) struct Shadow {
    sender: Option<mpsc::Sender<Job>>,
    room: Arc<Semaphore>,
    worker: Option<Worker>,
    fatal: Fatal,
}

impl Shadow {
    /// The thread decodes the first snapshot itself, so that the start does not wait.
    pub(crate) fn start(
        cluster: ClusterId,
        first: Option<Snapshot>,
        fatal: Fatal,
    ) -> std::io::Result<Shadow> {
        let (sender, jobs) = mpsc::channel(QUEUE_ENTRIES_MAX);
        let worker = Worker::start("interlock-shadow", run(cluster, first, jobs, fatal.clone()))?;
        let room = Arc::new(Semaphore::new(QUEUE_KIB_MAX as usize));
        Ok(Shadow { sender: Some(sender), room, worker: Some(worker), fatal })
    }

    /// Passes on an entry that the first copy has applied.
    pub(crate) async fn apply(&self, log_id: LogId, payload: Payload) -> Result<(), FatalError> {
        let bytes = if let Payload::Normal(batch) = &payload { batch.encoded().len() } else { 0 };
        // A request for more than the whole queue would never end.
        let kib = u32::try_from(bytes / 1024 + 1).unwrap_or(QUEUE_KIB_MAX).min(QUEUE_KIB_MAX);
        // The semaphore is never closed, so this always returns a permit.
        let room = Arc::clone(&self.room).acquire_many_owned(kib).await.ok();
        self.send(Job::Apply(log_id, payload, room)).await
    }

    pub(crate) async fn replace(&self, meta: SnapshotMeta, state: State) -> Result<(), FatalError> {
        self.send(Job::Replace(Box::new(Applied { meta, state }))).await
    }

    /// Requests a snapshot of the state after all entries passed on so far.
    pub(crate) async fn encode(&self, at: StatePosition) -> Result<oneshot::Receiver<Snapshot>, FatalError> {
        let (answer, snapshot) = oneshot::channel();
        self.send(Job::Encode(at, answer)).await?;
        Ok(snapshot)
    }

    /// A copy of the state, if it has reached `at_least` by then.
    pub(crate) async fn copy(&self, at_least: Option<LogId>) -> Result<Option<State>, FatalError> {
        let (answer, copy) = oneshot::channel();
        self.send(Job::Copy(at_least, answer)).await?;
        copy.await.map_err(|_| self.gone())
    }

    /// The error for a thread that has ended or is ending.
    pub(crate) fn gone(&self) -> FatalError {
        self.fatal.raise("make a snapshot", &std::io::Error::other("the thread of the second copy is gone"))
    }

    async fn send(&self, job: Job) -> Result<(), FatalError> {
        let sender = self.sender.as_ref().ok_or_else(|| self.gone())?;
        let has_room = self.room.available_permits() > QUEUE_KIB_MAX as usize / 2;
        let can_wait = has_room && matches!(job, Job::Apply(..));
        sender.send(job).await.map_err(|_| self.gone())?;
        if !can_wait {
            self.worker.iter().for_each(Worker::wake);
        }
        Ok(())
    }
}

impl Drop for Shadow {
    fn drop(&mut self) {
        drop(self.sender.take());
        if let Some(worker) = self.worker.take()
            && worker.join().is_err()
        {
            tracing::error!("the thread of the second copy panicked");
        }
    }
}

async fn run(cluster: ClusterId, first: Option<Snapshot>, mut jobs: mpsc::Receiver<Job>, fatal: Fatal) {
    let first = match first {
        Some(first) => snapshot::decode(&first.snapshot, cluster).map(|(_, state)| (first.meta, state)),
        None => Ok((SnapshotMeta::default(), State::genesis(cluster))),
    };
    let mut copy = match first {
        Ok((meta, state)) => Applied { meta, state },
        Err(error) => {
            fatal.raise("read the snapshot again", &error);
            return;
        }
    };
    let mut size = 0;
    while let Some(job) = jobs.recv().await {
        match job {
            Job::Apply(log_id, payload, _room) => copy.apply(log_id, payload),
            #[cfg(test)]
            Job::Hold(until) => {
                let _ = until.await;
            }
            Job::Replace(with) => copy = *with,
            Job::Copy(at_least, answer) => {
                let has_reached = copy.meta.last_log_id >= at_least;
                // The requesting task may have been cancelled.
                drop(answer.send(has_reached.then(|| copy.state.clone())));
            }
            Job::Encode(at, answer) => match copy.encode(at, &mut size) {
                // The requesting task may have been cancelled.
                Ok(snapshot) => drop(answer.send(snapshot)),
                Err(error) => {
                    fatal.raise("make a snapshot", error.as_ref());
                    // Drop it only now, so that the requesting task gets the real error, and not that this thread has
                    // ended.
                    drop(answer);
                    return;
                }
            },
        }
        if jobs.is_empty() {
            interlock_host::rest(GATHER).await;
        }
    }
}

impl Applied {
    fn apply(&mut self, log_id: LogId, payload: Payload) {
        match payload {
            Payload::Blank => {}
            Payload::Membership(membership) => {
                self.meta.last_membership = StoredMembership::new(Some(log_id), membership);
            }
            Payload::Normal(batch) => {
                let verdicts = self.state.apply_batch(log_id.index(), batch.commands());
                self.state.record(log_id.index(), batch.stamp(), batch.commands(), &verdicts);
            }
        }
        self.meta.last_log_id = Some(log_id);
    }

    fn encode(&self, at: StatePosition, size: &mut usize) -> Result<Snapshot, Box<dyn std::error::Error>> {
        let shadow = StatePosition { last_applied: self.meta.last_log_id, chain: self.state.audit_chain() };
        if shadow != at {
            return Err(Box::new(CopiesDiffer { applied: at.last_applied, chain: at.chain, shadow }));
        }
        let data = snapshot::encode(&self.meta, &self.state, *size)?;
        // Leave room for growth, so that the next snapshot is written without reallocation.
        *size = data.len() + data.len() / 8;
        Ok(Snapshot { meta: self.meta.clone(), snapshot: SnapshotData::from_bytes(data) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    impl Shadow {
        /// Keeps the thread busy until the sender sends or is dropped.
        pub(crate) async fn hold(&self) -> oneshot::Sender<()> {
            let (release, until) = oneshot::channel();
            self.send(Job::Hold(until)).await.unwrap();
            release
        }
    }
}
