//! A lease without a session: one call acquires it, and further calls renew it.
//!
//! Invariant: as in `approve`, certainly not committed and unknown are never mixed. A renewal commits nothing, so it is
//! either confirmed or not. Its answer describes a state after it was sent.

use crate::channels::status_text;
use crate::guard::GuardClient;
use crate::key_health::KeyHealth;
use crate::leader::CallOutcome;
use interlock_core::{Epoch, Holder, KeyId, Refusal};
use interlock_proto::v1::guard_client::GuardClient as Rpc;
use interlock_proto::v1::{self, acquire_response};
use interlock_proto::{ConversionError, holder_from_wire};
use std::time::Duration;
use tokio::time::Instant;

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AcquireOutcome {
    /// This process holds the lease, and must renew it.
    Granted { epoch: Epoch },
    /// A rule refused: another process holds the lease, or the lease epoch is not the expected one.
    Denied(Refusal),
    /// Certainly not committed.
    Unavailable { message: String },
    /// The lease may have been granted. Ask again with the same expected epoch.
    Unknown { message: String },
}

/// The lease of a key. A majority confirmed it after the renewal was sent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Renewed {
    /// The holder; `None` if the lease is free.
    pub holder: Option<Holder>,
    pub is_ours: bool,
    /// The lease epoch of the newest grant.
    pub epoch: Epoch,
    /// Whether the key can sign.
    pub active: bool,
    pub log_index: u64,
    /// After this time without a session or a renewal, this process counts as unreachable.
    pub silent_after: Duration,
    /// Only for identity leases: how long the holder may run, counted from before it sent the renewal. `None`: this
    /// answer does not allow any process to run.
    pub runs_for: Option<Duration>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RenewOutcome {
    /// The renewal arrived, and this is the lease.
    Confirmed(Renewed),
    /// The guard cluster refuses this caller: it is not registered, the key does not exist, or it is another cluster.
    Refused { message: String },
    /// No answer that a majority confirmed. So the lease is unknown, and the renewal may not have arrived.
    Unconfirmed { message: String },
}

impl GuardClient {
    /// Acquires a free lease. It names the epoch that the caller saw (zero before the first grant), so repeating it is
    /// harmless.
    pub async fn acquire(&self, key: KeyId, expected: Epoch, deadline: Instant) -> AcquireOutcome {
        let request = v1::AcquireRequest {
            cluster_id: self.cluster().0.to_vec(),
            key_id: key.0.to_vec(),
            incarnation: self.incarnation().0.to_vec(),
            expected_epoch: expected.0,
        };
        let call = |channel| async { Rpc::new(channel).acquire(request.clone()).await };
        match self.leader.call(self.limits(deadline), call).await {
            CallOutcome::Answered { answer, .. } => self.acquire_outcome(answer),
            CallOutcome::NotCommitted { message } => AcquireOutcome::Unavailable { message },
            CallOutcome::Rejected { status, .. } => AcquireOutcome::Unknown { message: status_text(&status) },
            CallOutcome::Unknown { message } => AcquireOutcome::Unknown { message },
        }
    }

    fn acquire_outcome(&self, answer: v1::AcquireResponse) -> AcquireOutcome {
        let lease = match answer.outcome {
            Some(acquire_response::Outcome::Lease(lease)) => lease,
            Some(acquire_response::Outcome::Denied(denied)) => return AcquireOutcome::Denied(denied.into()),
            None => return AcquireOutcome::Unknown { message: "the answer has no outcome".to_owned() },
        };
        match lease.holder {
            Some(holder) if holder.incarnation == self.incarnation().0 => {
                AcquireOutcome::Granted { epoch: Epoch(lease.epoch) }
            }
            _ => AcquireOutcome::Unknown {
                message: "the lease in the answer belongs to another process".to_owned(),
            },
        }
    }

    /// Reports that this process is alive, with its health, and reads the lease. A healthy process may get the lease at
    /// any time. The next renewal then reports it.
    pub async fn renew(&self, health: &KeyHealth, deadline: Instant) -> RenewOutcome {
        self.send_renewal(self.renewal(health), deadline).await.0
    }

    /// Like [`Self::renew`], for the agent of an identity lease. Also returns whether it must stop its validator and
    /// then release the lease. `active`: the lease epoch under which its validator is active.
    #[doc(hidden)]
    pub async fn renew_as_agent(
        &self,
        health: &KeyHealth,
        active: Option<Epoch>,
        region: Option<&interlock_core::Region>,
        deadline: Instant,
    ) -> (RenewOutcome, bool) {
        let (active_epoch, region) = (active.map(|epoch| epoch.0), region.map(ToString::to_string));
        let version = Some(env!("CARGO_PKG_VERSION").to_owned());
        let request = v1::RenewRequest {
            takes_stop_orders: true,
            active_epoch,
            region,
            version,
            ..self.renewal(health)
        };
        self.send_renewal(request, deadline).await
    }

    fn renewal(&self, health: &KeyHealth) -> v1::RenewRequest {
        v1::RenewRequest {
            cluster_id: self.cluster().0.to_vec(),
            key_id: health.key.0.to_vec(),
            incarnation: self.incarnation().0.to_vec(),
            health: Some(health.to_wire(None)),
            certificate_expires_at: self.leader.channels().certificate_expires_at(),
            unreachable_node_ids: self.leader.channels().members.borrow().unreachable_nodes(),
            takes_stop_orders: false,
            active_epoch: None,
            region: None,
            version: None,
        }
    }

    async fn send_renewal(&self, request: v1::RenewRequest, deadline: Instant) -> (RenewOutcome, bool) {
        let call = |channel| async { Rpc::new(channel).renew(request.clone()).await };
        let failure = match self.leader.call(self.limits(deadline), call).await {
            CallOutcome::Answered { answer, .. } => match self.renewed(&answer) {
                Ok(renewed) => return (RenewOutcome::Confirmed(renewed), answer.must_stop),
                Err(error) => {
                    let message = format!("malformed answer from the guard node: {error}");
                    RenewOutcome::Unconfirmed { message }
                }
            },
            CallOutcome::Rejected { status, .. } => RenewOutcome::Refused { message: status_text(&status) },
            CallOutcome::NotCommitted { message } | CallOutcome::Unknown { message } => {
                RenewOutcome::Unconfirmed { message }
            }
        };
        (failure, false)
    }

    fn renewed(&self, answer: &v1::RenewResponse) -> Result<Renewed, ConversionError> {
        let lease = answer.lease.as_ref().ok_or(ConversionError::Missing { field: "lease" })?;
        let holder = lease.holder.as_ref().map(holder_from_wire).transpose()?;
        let is_ours = holder.as_ref().is_some_and(|holder| holder.incarnation == self.incarnation());
        Ok(Renewed {
            holder,
            is_ours,
            epoch: Epoch(lease.epoch),
            active: answer.active,
            log_index: answer.log_index,
            silent_after: Duration::from_millis(answer.silent_after_ms),
            runs_for: answer.runs_for_ms.filter(|_| is_ours).map(Duration::from_millis),
        })
    }
}
