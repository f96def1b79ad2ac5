//! What the leader knows about one key at one moment.

use super::health::KeyHealth;
use crate::times::{DRAIN, DRAIN_MAX};
use crate::{Failover, SlowParts};
use interlock_core::identity;
use interlock_core::key::WINDOW_HEIGHTS_MAX;
use interlock_core::{Holder, KeyId, KeyRecord, Protocol, SignerId};
use std::time::{Duration, Instant};

#[derive(Debug, Clone)]
pub struct Facts<'a> {
    pub now: Instant,
    /// Since when this node observes the sessions as the leader. Earlier silence does not count.
    pub watching_since: Instant,
    /// When the guard cluster last [failed](super::ClusterFailure), or held this key. Earlier requests do not count
    /// against a holder.
    pub cluster_failed_at: Option<Instant>,
    pub settings: &'a Failover,
    pub key: KeyId,
    pub record: &'a KeyRecord,
    /// The processes of the registered signers, also those that ended lately.
    pub processes: Vec<Process<'a>>,
    pub slow_parts: &'a SlowParts,
    /// The signer that should have the lease.
    pub primary: Option<&'a SignerId>,
    /// These signers get no lease.
    pub in_maintenance: &'a [SignerId],
    /// Automatic failover is paused, for this key or for all.
    pub is_paused: bool,
    /// The holder of an identity lease has not renewed it for so long that its validator has stopped.
    pub is_lease_expired: bool,
    /// This leader may itself be disconnected ([`crate::leader::Suspicion`]).
    pub is_leader_suspected: bool,
}

/// One signer process, as its session shows it.
#[derive(Debug, Clone, Copy)]
pub struct Process<'a> {
    pub id: &'a Holder,
    /// Empty: not configured.
    pub region: &'a str,
    /// The end of its last message, or of the pause that the guard node allowed after it.
    pub heard_at: Instant,
    pub closed_at: Option<Instant>,
    pub takes_trials: bool,
    /// It is an agent that stops its validator and returns the lease if the leader asks.
    pub takes_stop_orders: bool,
    /// `None`: it does not report on this key.
    pub health: Option<&'a KeyHealth>,
}

impl<'a> Facts<'a> {
    /// `None`: the key has no holder, or this node has no session with it.
    pub fn holder(&self) -> Option<&Process<'a>> {
        self.processes.iter().find(|process| self.holds(process))
    }

    fn holds(&self, process: &Process<'_>) -> bool {
        self.record.holder.as_ref() == Some(process.id)
    }

    /// Whether the process is connected and reachable.
    pub fn is_live(&self, process: &Process<'_>) -> bool {
        process.closed_at.is_none() && self.now < process.heard_at + self.settings.heartbeat_timeout()
    }

    /// Whether half of the heartbeat timeout of this process has passed.
    pub(super) fn is_overdue(&self, id: &Holder) -> bool {
        let patience = self.settings.heartbeat_timeout() / 2;
        self.processes.iter().any(|process| process.id == id && process.heard_at + patience <= self.now)
    }

    /// Whether the process could sign now, if it had the lease.
    pub fn can_sign(&self, process: &Process<'_>) -> bool {
        let Some(health) = process.health else { return false };
        if !self.is_live(process) {
            return false;
        }

        // Such a signer takes the next request that reaches it, also if it had none for a long time.
        let needs_no_node =
            self.record.policy.shared && self.record.chain.protocol().defaults().connects_per_request;
        let has_node = health.node_gone_since.is_none() || needs_no_node;
        health.fit && has_node && health.catching_up_since.is_none() && self.is_caught_up(health)
    }

    pub fn any_can_sign(&self) -> bool {
        self.processes.iter().any(|process| self.can_sign(process))
    }

    /// The processes that could sign instead of the holder, also those in maintenance.
    pub(super) fn others(&self) -> impl Iterator<Item = &Process<'a>> {
        self.processes.iter().filter(|process| !self.holds(process) && self.can_sign(process))
    }

    /// The process of this signer that can take the lease. Of several, it is the one with the newest message.
    pub fn ready_process(&self, signer: &SignerId) -> Option<&Process<'a>> {
        if self.in_maintenance.contains(signer) {
            return None;
        }
        self.others().filter(|process| process.id.signer == *signer).max_by_key(|process| process.heard_at)
    }

    /// Whether exactly this process can take the lease.
    pub fn is_ready(&self, process: &Holder) -> bool {
        matches!(self.ready_process(&process.signer), Some(ready) if ready.id == process)
    }

    pub fn has_identity_lease(&self) -> bool {
        self.record.policy.lease_ttl_ms.is_some()
    }

    /// Whether the holder has an identity lease, and would hear and obey an order to stop.
    pub fn can_stop_holder(&self) -> bool {
        let obeys = matches!(self.holder(), Some(holder) if holder.takes_stop_orders && self.is_live(holder));
        self.has_identity_lease() && obeys
    }

    /// A validator node requests signatures only when it has caught up with the chain.
    fn is_caught_up(&self, health: &KeyHealth) -> bool {
        // The program of a generic key may wait for the lease before its first request.
        if self.record.chain.protocol() == Protocol::Generic {
            return true;
        }

        // Inside its reserved window, a holder signs without approvals. It is at most one window below the end.
        let mut reached = self.record.window_height.map(|up_to| up_to.saturating_sub(WINDOW_HEIGHTS_MAX));
        if let Some(watermark) = self.record.watermark.cometbft()
            && let Some(last) = watermark.last
        {
            reached = reached.max(Some(last.position.height));
        }

        match (reached, health.asked) {
            (None, _) => true,
            (Some(_), None) => false,
            (Some(reached), Some(asked)) => asked.height.saturating_add(1) >= reached,
        }
    }

    /// The usual time between two heights. The holder's figure counts first, so that no standby can shorten it.
    pub(super) fn block_time(&self) -> Option<Duration> {
        self.holder()
            .into_iter()
            .chain(&self.processes)
            .find_map(|process| process.health?.rhythm.block_time())
    }

    /// How long a holder may need to finish its height. Some chains wait most of a block before the precommit.
    ///
    /// The drain of an identity lease is the stop of its validator. The agent's times make that fit into one lease. If
    /// the agent dies meanwhile, the lease expires at about the same time.
    pub fn drain_limit(&self) -> Duration {
        if let Some(ttl) = identity::lease_ttl(self.record) {
            return identity::wait(ttl);
        }
        self.block_time().unwrap_or_default().clamp(DRAIN, DRAIN_MAX)
    }
}
