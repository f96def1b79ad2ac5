//! A running node: its alarms and counters, how it stops, and why it stopped.

use crate::alarms::health::Monitor;
use crate::consensus::divergence::Finding;
use crate::consensus::leadership::Leadership;
use crate::consensus::raft::{PeerNetwork, Roles};
use interlock_store::Raft;
use openraft::async_runtime::WatchReceiver;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tracing::error;

/// Longest wait for open requests when the node stops.
const STOP_WAIT: Duration = Duration::from_secs(2);
/// How long a leader that stops waits for its successor.
const TRANSFER_WAIT: Duration = Duration::from_secs(1);
/// After that, longest wait for the disk.
const DISK_PATIENCE: Duration = Duration::from_secs(8);

#[derive(Debug, thiserror::Error)]
pub enum StopError {
    /// Raft has stopped, usually because of a failed write.
    #[error("consensus stopped: {0}")]
    Consensus(String),
    /// The peers remember newer or other data of this node.
    #[error("{0}")]
    Refused(String),
    /// A majority of voters has a different state. This node never starts again.
    #[error("this node diverged: {finding}. Replace it with a new node")]
    Diverged { finding: String },
    /// A server or task ended unexpectedly.
    #[error("{0}")]
    Task(String),
}

pub struct RunningNode {
    pub(crate) health: Arc<Monitor>,
    pub(crate) raft: Raft,
    pub(crate) roles: Roles,
    pub(crate) leadership: Leadership,
    pub(crate) network: PeerNetwork,
    pub(crate) tasks: JoinSet<String>,
    pub(crate) stop: watch::Sender<bool>,
    pub(crate) diverged: Finding,
    /// The address for other guard nodes.
    pub peers: SocketAddr,
    /// The address for signers and operators.
    pub clients: SocketAddr,
}

impl RunningNode {
    /// Waits until the node must stop. On a healthy node, this never returns.
    ///
    /// # Errors
    /// Always: the reason for the stop.
    pub async fn stopped(&mut self) -> Result<std::convert::Infallible, StopError> {
        let mut consensus = self.roles.clone();
        let peers = Arc::clone(&self.network.peers);
        loop {
            if let Some(finding) = self.diverged.get().map(str::to_owned) {
                self.diverged.marked().await;
                self.stop.send_replace(true);
                return Err(StopError::Diverged { finding });
            }
            self.check_consensus()?;
            tokio::select! {
                changed = consensus.changed() => {
                    if changed.is_err() {
                        self.check_consensus()?;
                        return Err(StopError::Consensus("its task has ended".to_owned()));
                    }
                }
                reason = peers.admission.refused() => return Err(StopError::Refused(reason)),
                Some(ended) = self.tasks.join_next() => {
                    let reason = ended.unwrap_or_else(|error| error.to_string());
                    if self.diverged.get().is_none() {
                        // If Raft has stopped, that is the real reason, and this task ended only because of it.
                        self.check_consensus()?;
                        return Err(StopError::Task(reason));
                    }
                }
            }
        }
    }

    fn check_consensus(&self) -> Result<(), StopError> {
        let running = self.raft.metrics().borrow_watched().running_state.clone();
        running.map_err(|fatal| {
            error!(%fatal, "consensus has stopped");
            StopError::Consensus(fatal.to_string())
        })
    }

    /// What this node reports about itself.
    pub fn check_in(&self) -> &interlock_tls::CheckIn {
        &self.health.check_in
    }

    /// The present alarms, one line each. Only the leader has any.
    pub fn alarms(&self) -> Vec<String> {
        let (alarms, untold) = self.health.alarms.list();
        let lines = alarms
            .into_iter()
            .map(|(_, _, alarm)| format!("{}: {}", alarm.key_name().unwrap_or_default(), alarm.text));
        lines.chain((untold > 0).then(|| format!("and {untold} more"))).collect()
    }

    /// Number of automatic failovers since this node started, by cause.
    pub fn failovers(&self) -> BTreeMap<String, u64> {
        self.health
            .findings
            .counts
            .all()
            .into_iter()
            .map(|(cause, count)| (cause.to_string(), count))
            .collect()
    }

    /// Call this before a planned stop, so that no vote waits for an election timeout.
    pub async fn pass_leadership_on(&self) {
        if self.raft.is_leader() && !self.leadership.candidates().is_empty() {
            // If this fails, the others elect a leader as after a crash.
            drop(tokio::time::timeout(TRANSFER_WAIT, self.leadership.transfer(None)).await);
        }
    }

    /// Stops sessions and requests first, then Raft, then the store. The data directory is unlocked when the last task
    /// that reads it has ended.
    pub async fn shutdown(mut self) {
        self.stop.send_replace(true);
        let done = tokio::time::timeout(STOP_WAIT, async { while self.tasks.join_next().await.is_some() {} });
        if done.await.is_err() {
            self.tasks.shutdown().await;
        }
        // Both wait for the disk, which may hang. If they do not finish, the next start can handle that.
        let ended = async {
            if let Err(error) = self.raft.shutdown().await {
                error!(%error, "consensus did not stop cleanly");
            }
            let peers = Arc::clone(&self.network.peers);
            if let Ok(Err(error)) = interlock_host::blocking(move || peers.save()).await {
                error!(%error, "cannot write the last reports of the peers");
            }
        };
        if tokio::time::timeout(DISK_PATIENCE, ended).await.is_err() {
            error!("disk stalled: stopping without waiting for it");
        }
    }
}
