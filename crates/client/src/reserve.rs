//! Reserves heights, and gives a lease back together with the approvals in its window.
//!
//! Invariant: the outcomes are separated as for approvals. A reservation with an unknown outcome opens no window here.
//! The guard cluster may have opened it, and then returns it again for the next request.

use crate::channels::status_text;
use crate::guard::{GuardClient, UnknownCause};
use crate::leader::CallOutcome;
use interlock_core::{Epoch, KeyId, Refusal, Watermark};
use interlock_permit::{Closed, ExpectedWindow, Reservation};
use interlock_proto::v1::guard_client::GuardClient as Rpc;
use interlock_proto::v1::{self, release_response, reserve_response};
use interlock_proto::{reserved_from_wire, watermark_to_wire};
use tokio::time::Instant;

#[derive(Debug)]
pub enum ReserveOutcome {
    /// Reserved: open it.
    Reserved(Reservation),
    Denied {
        refusal: Refusal,
        /// An earlier attempt may have been granted, so the guard cluster may have opened the window.
        after_unknown: bool,
    },
    /// Certainly not committed.
    Unavailable { message: String },
    /// The window may be reserved. Never use it; ask again.
    Unknown(UnknownCause),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ReleaseOutcome {
    /// This process no longer holds the lease.
    Released,
    /// This process did not hold the lease.
    Denied(Refusal),
    /// Certainly not committed: this process still holds the lease.
    Unavailable { message: String },
    /// The release may have been committed.
    Unknown { message: String },
}

impl GuardClient {
    /// Requests a window up to `up_to_height` for a real request at `height`. Repeats the same request until it gets a
    /// verdict or the deadline passes.
    pub async fn reserve(
        &self,
        key: KeyId,
        epoch: Epoch,
        height: u64,
        up_to_height: u64,
        deadline: Instant,
    ) -> ReserveOutcome {
        let (cluster, incarnation) = (self.cluster(), self.incarnation());
        let asked = ExpectedWindow { cluster, key, incarnation, epoch, up_to_height };
        let request = v1::ReserveRequest {
            cluster_id: cluster.0.to_vec(),
            key_id: key.0.to_vec(),
            incarnation: incarnation.0.to_vec(),
            epoch: epoch.0,
            height,
            up_to_height,
        };
        let call = |channel| async { Rpc::new(channel).reserve(request.clone()).await };
        match self.leader.call(self.limits(deadline), call).await {
            CallOutcome::Answered { answer, after_unknown } => verdict(&asked, answer, after_unknown),
            CallOutcome::NotCommitted { message } => ReserveOutcome::Unavailable { message },
            CallOutcome::Rejected { status, .. } => {
                ReserveOutcome::Unknown(UnknownCause::Rejected(status_text(&status)))
            }
            CallOutcome::Unknown { message } => ReserveOutcome::Unknown(UnknownCause::NoVerdict(message)),
        }
    }

    /// Gives a lease back, with the approvals inside its window. Repeating it with the same `closed` is harmless.
    pub async fn give_back(&self, key: KeyId, closed: &Closed, deadline: Instant) -> ReleaseOutcome {
        self.send_release(key, closed.epoch(), interlock_permit::give_back(closed), deadline).await
    }

    /// Gives a lease back. Only for holders that never reserve: with an open window, the floor would rise to its end.
    pub async fn release(&self, key: KeyId, epoch: Epoch, deadline: Instant) -> ReleaseOutcome {
        self.send_release(key, epoch, None, deadline).await
    }

    async fn send_release(
        &self,
        key: KeyId,
        epoch: Epoch,
        give_back: Option<&Watermark>,
        deadline: Instant,
    ) -> ReleaseOutcome {
        let request = v1::ReleaseRequest {
            cluster_id: self.cluster().0.to_vec(),
            key_id: key.0.to_vec(),
            incarnation: self.incarnation().0.to_vec(),
            epoch: epoch.0,
            give_back: give_back.map(watermark_to_wire),
        };
        let call = |channel| async { Rpc::new(channel).release(request.clone()).await };
        match self.leader.call(self.limits(deadline), call).await {
            CallOutcome::Answered { answer, .. } => match answer.outcome {
                Some(release_response::Outcome::Done(_)) => ReleaseOutcome::Released,
                Some(release_response::Outcome::Denied(denied)) => ReleaseOutcome::Denied(denied.into()),
                None => ReleaseOutcome::Unknown { message: "the answer has no outcome".to_owned() },
            },
            CallOutcome::NotCommitted { message } => ReleaseOutcome::Unavailable { message },
            CallOutcome::Rejected { status, .. } => ReleaseOutcome::Unknown { message: status_text(&status) },
            CallOutcome::Unknown { message } => ReleaseOutcome::Unknown { message },
        }
    }
}

fn verdict(asked: &ExpectedWindow, answer: v1::ReserveResponse, after_unknown: bool) -> ReserveOutcome {
    let reserved = match answer.outcome {
        Some(reserve_response::Outcome::Reserved(reserved)) => reserved,
        Some(reserve_response::Outcome::Denied(denied)) => {
            return ReserveOutcome::Denied { refusal: denied.into(), after_unknown };
        }
        None => return ReserveOutcome::Unknown(UnknownCause::Empty),
    };
    let reserved = match reserved_from_wire(&reserved) {
        Ok(reserved) => reserved,
        Err(error) => return ReserveOutcome::Unknown(error.into()),
    };
    match asked.reservation(reserved) {
        Ok(reservation) => ReserveOutcome::Reserved(reservation),
        Err(mismatch) => {
            tracing::error!(%mismatch, "the reserved window does not match the request; not used");
            ReserveOutcome::Unknown(mismatch.into())
        }
    }
}
