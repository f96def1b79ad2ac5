//! Frees the secret, the files and the tasks of a key that a reload has removed.
//!
//! Invariant: a watermark file has one writer. So a key can come back only when nothing uses its old watermarks.

use super::{DRAIN_TIMEOUT, ReloadError, RunningKey, Signer};
use std::sync::Weak;
use std::time::Duration;
use tokio::time::{Instant, sleep};

const LOOK_EVERY: Duration = Duration::from_millis(10);

/// Each is alive while a request or a write can reach one local watermark of a key.
pub(super) type WatermarkUses = Vec<Weak<dyn Send + Sync>>;

impl RunningKey {
    /// After a failed write, only a new process may open the watermark again. So such a key stays.
    fn waits_for_close(&self) -> bool {
        self.adapters.is_none() && !self.signer.health.is_lost()
    }
}

impl Signer {
    /// Whether [`Self::close_stopped_keys`] must be called again.
    pub fn has_keys_to_close(&self) -> bool {
        self.keys.iter().any(RunningKey::waits_for_close)
    }

    /// A key stays until its lease is gone: only its signer knows what it signed in a reserved window.
    pub async fn close_stopped_keys(&mut self) {
        let is_due = |key: &mut RunningKey| key.waits_for_close() && key.signer.lease().is_none();
        for mut key in self.keys.extract_if(.., is_due).collect::<Vec<_>>() {
            key.tasks.shutdown().await;
            key.signer.health.close();
            self.closed.insert(key.section.name, key.watermark_uses);
        }
    }

    /// Call it before a key is opened. Any new section can be a closed key with another name.
    pub(super) async fn wait_for_closed_keys(&self) -> Result<(), ReloadError> {
        let deadline = Instant::now() + DRAIN_TIMEOUT;
        for (key, uses) in &self.closed {
            while uses.iter().any(|watermark| watermark.strong_count() > 0) {
                if Instant::now() >= deadline {
                    return Err(ReloadError::StillClosing { key: key.clone() });
                }
                sleep(LOOK_EVERY).await;
            }
        }
        Ok(())
    }
}
