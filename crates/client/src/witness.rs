//! Tells the guard cluster what a witness has seen on a chain.

use crate::channels::status_text;
use crate::guard::{GetKeyError, GuardClient};
use crate::leader::CallOutcome;
use interlock_proto::v1::{self, guard_client::GuardClient as Rpc};
use tokio::time::Instant;

impl GuardClient {
    /// The guard node that gets the next report, if it is known.
    #[doc(hidden)]
    pub fn presumed_leader(&self) -> Option<u64> {
        self.leader.leader()
    }

    /// Sends a report to the pinned cluster. `None`: the guard cluster refuses it.
    ///
    /// # Errors
    /// If no guard node answers. It is harmless to send the report again.
    pub async fn witness(
        &self,
        request: v1::WitnessRequest,
        deadline: Instant,
    ) -> Result<Option<v1::WitnessResponse>, GetKeyError> {
        let request = v1::WitnessRequest { cluster_id: self.cluster.0.to_vec(), ..request };
        let call = |channel| async { Rpc::new(channel).witness(request.clone()).await };
        match self.leader.call(self.limits(deadline), call).await {
            CallOutcome::Answered { answer, .. } => Ok(Some(answer)),
            CallOutcome::Rejected { status, .. } => {
                tracing::warn!("report of the witness refused: {}", status_text(&status));
                Ok(None)
            }
            CallOutcome::NotCommitted { message } | CallOutcome::Unknown { message } => {
                Err(GetKeyError::Unavailable { message })
            }
        }
    }
}
