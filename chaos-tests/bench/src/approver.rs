//! One caller that requests approvals for one key, each at the next position.

use crate::keys::BenchKey;
use crate::load::Client;
use interlock_client::{ApproveOutcome, GuardClient};
use interlock_core::generic::GenericIntent;
use interlock_core::{Digest, Intent};
use std::time::Duration;
use tokio::time::Instant;

/// Longest wait for an approval. It is longer than the wait for one node. Otherwise, a caller without a session, which
/// may ask a follower first, would have no time left for the leader.
const DEADLINE: Duration = Duration::from_secs(30);

/// Requests one approval after the other, with the same code as signers. Every approval is compared with the request,
/// and its permit is dropped.
#[derive(Debug, Clone)]
pub struct Approver {
    guard: GuardClient,
    key: BenchKey,
    position: u64,
}

impl Approver {
    /// Starts after the last requested position of the key.
    pub(crate) fn new(guard: GuardClient, key: BenchKey) -> Self {
        Self { guard, position: key.position, key }
    }

    /// The key with its last requested position.
    #[must_use]
    pub fn into_key(self) -> BenchKey {
        BenchKey { position: self.position, ..self.key }
    }
}

pub(crate) fn intent(position: u64) -> Intent {
    let mut payload = [0; 32];
    payload[..8].copy_from_slice(&position.to_be_bytes());
    Intent::Generic(GenericIntent { position: [position, 0, 0], payload: Digest(payload) })
}

impl Client for Approver {
    async fn call(&mut self) -> Result<(), String> {
        self.position += 1;
        let deadline = Instant::now() + DEADLINE;
        let BenchKey { key, epoch, .. } = self.key;
        match self.guard.approve(key, epoch, &intent(self.position), deadline).await {
            ApproveOutcome::Permitted(permit) if !permit.is_repeat() => Ok(()),
            // The client repeats its request only after it lost an answer. Only then can the approval be a repeat.
            ApproveOutcome::Permitted(_) => Err("approved before: an answer was lost".to_owned()),
            ApproveOutcome::Denied { refusal, .. } => Err(format!("denied: {refusal}")),
            ApproveOutcome::Unavailable { message } => Err(format!("unavailable: {message}")),
            ApproveOutcome::Unknown(cause) => Err(format!("unknown: {cause}")),
        }
    }
}
