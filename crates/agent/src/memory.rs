//! Keeps on disk whether the key is frozen or retired, so that it stays stopped after a restore.
//!
//! Invariant: no renewal and no stop of the validator waits for this file.

use interlock_client::memory::KeyMemory;
use interlock_client::{CallLimits, GetKeyError, KeySelector, KeyState, LeaderClient, Repeat, get_key};
use interlock_core::{ClusterId, KeyId};
use interlock_disk::{DiskError, RealDisk};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Mutex, watch};
use tokio::task::JoinError;
use tokio::time::{Instant, sleep, timeout};

const CALL_TIMEOUT: Duration = Duration::from_secs(1);
const RETRY_AFTER: Duration = Duration::from_secs(5);

#[derive(Debug, thiserror::Error)]
enum SaveError {
    #[error(transparent)]
    Guard(#[from] GetKeyError),
    #[error("cluster {0} has answered")]
    OtherCluster(ClusterId),
    #[error(transparent)]
    Disk(#[from] DiskError),
    #[error(transparent)]
    Thread(#[from] JoinError),
}

#[derive(Debug, Clone)]
pub(crate) struct StopMemory {
    leader: LeaderClient,
    cluster: ClusterId,
    key: KeyId,
    state_dir: PathBuf,
    /// What the file has. Each write holds the lock.
    saved: Arc<Mutex<KeyMemory>>,
}

impl StopMemory {
    /// Makes a restored cluster repeat a remembered freeze. Call it before the agent asks for the lease.
    pub(crate) async fn open(
        leader: LeaderClient,
        cluster: ClusterId,
        key: KeyId,
        state_dir: &Path,
    ) -> Result<Self, GetKeyError> {
        let saved = KeyMemory::read_or_forget(&RealDisk, state_dir);
        if saved.was_stopped_before(key, cluster) {
            interlock_client::report_stops(&leader, cluster, &[key]).await?;
        }
        Ok(Self { leader, cluster, key, state_dir: state_dir.to_owned(), saved: Arc::new(saved.into()) })
    }

    /// A renewal says only whether the key is active. So each change of that is followed by a confirmed read.
    pub(crate) async fn keep_saving(self, mut is_active: watch::Receiver<Option<bool>>) {
        while is_active.changed().await.is_ok() {
            while let Err(error) = self.save().await {
                tracing::warn!("cannot save the state of the key; retrying: {error}");
                sleep(RETRY_AFTER).await;
            }
        }
    }

    /// An operator can stop an agent right after a freeze.
    pub(crate) async fn save_at_end(&self) {
        if !matches!(timeout(CALL_TIMEOUT, self.save()).await, Ok(Ok(()))) {
            tracing::info!("cannot save the newest state of the key");
        }
    }

    async fn save(&self) -> Result<(), SaveError> {
        let mut saved = Arc::clone(&self.saved).lock_owned().await;
        let deadline = Instant::now() + CALL_TIMEOUT;
        let limits = CallLimits { deadline, attempt_timeout: CALL_TIMEOUT, repeat: Repeat::Always };
        let (cluster, found) = get_key(&self.leader, &KeySelector::Id(self.key), limits).await?;
        if cluster != self.cluster {
            return Err(SaveError::OtherCluster(cluster));
        }

        let mut memory = saved.clone();
        if !memory.learn_stop(self.key, cluster, KeyState::from(&found).stays_stopped()) {
            return Ok(());
        }
        let state_dir = self.state_dir.clone();
        let write = move || {
            memory.write(&RealDisk, &state_dir)?;
            *saved = memory;
            Ok(())
        };
        tokio::task::spawn_blocking(write).await?
    }
}
