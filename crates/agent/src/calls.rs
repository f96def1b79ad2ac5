//! Makes the calls to the guard cluster that the machine requests.
//!
//! Invariant: each call gets exactly one answer within its limit. If the runtime stalls, there is no answer, and the
//! lease is not extended. An unknown outcome is reported as not done. This module does not decide anything.

use crate::control::Note;
use crate::machine::{Input, Seen, SeenHolder};
use crate::moment::Moment;
use interlock_client::{AcquireOutcome, GuardClient, KeyHealth, RenewOutcome, Renewed};
use interlock_core::{Epoch, KeyId, Region};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::Sender;
use std::time::Duration;
use tokio::sync::mpsc::UnboundedReceiver;
use tokio::sync::watch;
use tokio::time::Instant;

#[derive(Debug, Clone, Copy)]
pub(crate) enum Call {
    Renew { call: u64, sent: Moment, fit: bool, active: Option<Epoch> },
    Acquire { call: u64, expected: Epoch },
    Release { call: u64, epoch: Epoch, limit: Duration },
}

#[derive(Debug, Clone)]
pub(crate) struct Caller {
    pub(crate) guard: GuardClient,
    pub(crate) key: KeyId,
    pub(crate) region: Option<Region>,
    /// Longest renewal or acquisition.
    pub(crate) limit: Duration,
    /// The time to live that a renewal must grant.
    pub(crate) ttl: Duration,
    /// The newest renewal of our own lease granted less time. With its settings, this host can never run the validator,
    /// so it never takes the lease again.
    pub(crate) too_short: Arc<AtomicBool>,
    /// Whether the key is active, by the newest renewal.
    pub(crate) is_active: watch::Sender<Option<bool>>,
}

/// Makes calls until the other side of the channel is closed.
pub(crate) async fn serve(caller: Caller, mut calls: UnboundedReceiver<Call>, notes: Sender<Note>) {
    while let Some(call) = calls.recv().await {
        let (caller, notes) = (caller.clone(), notes.clone());
        tokio::spawn(async move {
            let input = caller.make(call).await;
            // The agent may have ended, so there may be no receiver.
            let _ended = notes.send(Note::Input(input));
        });
    }
}

impl Caller {
    async fn make(&self, call: Call) -> Input {
        match call {
            Call::Renew { call, sent, fit, active } => self.renew(call, sent, fit, active).await,
            Call::Acquire { call, expected } => {
                match self.guard.acquire(self.key, expected, Instant::now() + self.limit).await {
                    AcquireOutcome::Granted { epoch } => Input::Acquired { call, epoch },
                    other => {
                        tracing::info!(outcome = ?other, "lease not acquired");
                        Input::NotAcquired { call }
                    }
                }
            }
            Call::Release { call, epoch, limit } => {
                let outcome = self.guard.release(self.key, epoch, Instant::now() + limit).await;
                tracing::info!(epoch = epoch.0, ?outcome, "lease returned");
                Input::ReleaseEnded { call }
            }
        }
    }

    async fn renew(&self, call: u64, sent: Moment, fit: bool, active: Option<Epoch>) -> Input {
        // A host that can never run the validator must not get the lease.
        let fit = fit && !self.too_short.load(Ordering::Relaxed);
        // Here, the validator node and the signer are the same.
        let health = KeyHealth { fit, node_connected: fit, ..KeyHealth::fresh(self.key) };
        let (outcome, must_stop) = self
            .guard
            .renew_as_agent(&health, active, self.region.as_ref(), Instant::now() + self.limit)
            .await;
        match outcome {
            RenewOutcome::Confirmed(renewed) => {
                self.is_active
                    .send_if_modified(|known| known.replace(renewed.active) != Some(renewed.active));
                Input::Renewed { call, sent, seen: self.seen(&renewed, must_stop) }
            }
            RenewOutcome::Refused { message } | RenewOutcome::Unconfirmed { message } => {
                tracing::warn!("lease renewal not confirmed: {message}");
                Input::NotRenewed { call }
            }
        }
    }

    fn seen(&self, renewed: &Renewed, must_stop: bool) -> Seen {
        let holder = match (renewed.is_ours, &renewed.holder) {
            (true, _) => SeenHolder::Us,
            (false, Some(_)) => SeenHolder::Another,
            (false, None) => SeenHolder::Nobody,
        };
        let lets_run = renewed.runs_for.is_some_and(|runs_for| runs_for >= self.ttl);
        let granted = renewed.runs_for.filter(|_| renewed.is_ours);
        if let Some(too_short) = granted.map(|runs_for| runs_for < self.ttl)
            && !self.too_short.swap(too_short, Ordering::Relaxed)
            && too_short
        {
            tracing::error!(
                runs_for = ?renewed.runs_for, ttl = ?self.ttl,
                "the lease of the key is shorter than lease.ttl_ms, so this agent activates no validator: correct either value and restart the agent"
            );
        }
        Seen {
            epoch: renewed.epoch,
            holder,
            // If this host can never run under the lease, it gives the lease back, as for a frozen key.
            active: renewed.active && !self.too_short.load(Ordering::Relaxed),
            lets_run,
            must_stop,
            silent_after: renewed.silent_after,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use interlock_client::fake_guard::{CLUSTER, FakeGuard, PATIENCE};
    use interlock_client::{Channels, LeaderClient};
    use interlock_core::Incarnation;

    #[tokio::test]
    async fn a_renewal_lets_the_validator_run_only_if_it_grants_the_whole_lease() {
        let cluster = FakeGuard::start(1).await;
        let tls = cluster.tls("alpha", interlock_proto::Role::Signer).load().unwrap();
        let leader = LeaderClient::new(Channels::new(&cluster.endpoints, &tls).unwrap());
        let guard = GuardClient::new(leader, CLUSTER, Incarnation([1; 16]), PATIENCE);
        let ttl = Duration::from_secs(6);
        let caller = Caller {
            guard,
            key: KeyId([1; 32]),
            region: None,
            limit: PATIENCE,
            ttl,
            too_short: Arc::default(),
            is_active: watch::Sender::new(None),
        };
        for (runs_for, lets_run) in [(None, false), (Some(ttl / 2), false), (Some(ttl), true)] {
            let renewed = Renewed {
                holder: None,
                is_ours: true,
                epoch: Epoch(1),
                active: true,
                log_index: 1,
                silent_after: ttl,
                runs_for,
            };
            assert_eq!(caller.seen(&renewed, false).lets_run, lets_run, "{runs_for:?}");
        }
    }
}
