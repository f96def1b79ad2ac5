//! Drains for planned failovers: the leader asks the holder to finish its height, and waits for the result.
//!
//! This data is in the leader's memory, only during the failover. In that time the failure detector ignores the key,
//! because a holder that returns its lease looks like a dead one. A drain only makes a failover smoother. The failover
//! is safe at any time, whatever the holder answers.
//!
//! An agent has no stream, so it finds its order in the answer to a renewal. Its drain ends only with its release. An
//! order is no fence: without the release, the proposer still waits for the end of the identity lease.

use crate::placement::attention::Attention;
use interlock_core::{Epoch, Holder, KeyId, KeyRecord};
use interlock_host::Mutex;
use interlock_planner::lease::Facts;
use interlock_planner::times::{DRAIN, TICK};
use interlock_proto::v1::DrainOutcome;
use interlock_store::StateHandle;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::{broadcast, watch};
use tonic::Status;

/// Number of requests that a session may still have to read. If it misses some, it does not ask its signer, and the
/// drain ends with a timeout.
const REQUESTS_MAX: usize = 1024;

/// A request for a drain. The session of this holder passes it on to its signer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct DrainRequest {
    pub(crate) holder: Holder,
    pub(crate) key: KeyId,
    pub(crate) epoch: Epoch,
    pub(crate) ends_after: Duration,
}

#[derive(Debug)]
struct PlannedMove {
    by: String,
    to: Holder,
    /// The holder that was asked to drain, its lease epoch, and the channel for its answer.
    asked: Option<(Holder, Epoch, watch::Sender<Option<DrainOutcome>>)>,
}

/// Another planned failover of the same key is running.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{by} already started a failover of this key to {to}: check the holder in a moment")]
pub(crate) struct AlreadyMoving {
    to: Holder,
    by: String,
}

impl From<AlreadyMoving> for Status {
    fn from(error: AlreadyMoving) -> Self {
        Self::failed_precondition(error.to_string())
    }
}

/// All planned failovers of this node.
#[derive(Debug)]
pub(crate) struct Drains {
    table: Mutex<BTreeMap<KeyId, PlannedMove>>,
    asked: broadcast::Sender<Arc<DrainRequest>>,
}

impl Default for Drains {
    fn default() -> Self {
        Self { table: Mutex::default(), asked: broadcast::Sender::new(REQUESTS_MAX) }
    }
}

impl Drains {
    /// Starts a planned failover of a key. It ends when the returned value is dropped.
    pub(crate) fn begin(
        self: &Arc<Self>,
        key: KeyId,
        by: &str,
        to: &Holder,
    ) -> Result<Moving, AlreadyMoving> {
        let mut table = self.table.lock();
        if let Some(PlannedMove { by, to, .. }) = table.get(&key) {
            return Err(AlreadyMoving { to: to.clone(), by: by.clone() });
        }
        table.insert(key, PlannedMove { by: by.to_owned(), to: to.clone(), asked: None });
        Ok(Moving { drains: Arc::clone(self), key })
    }

    /// Whether any lease is being drained.
    pub(crate) fn any(&self) -> bool {
        !self.table.lock().is_empty()
    }

    pub(crate) fn is_moving(&self, key: KeyId) -> bool {
        self.table.lock().contains_key(&key)
    }

    /// Whether this agent must stop its validator now. It gets the order only while the next holder is ready.
    pub(crate) fn must_stop(&self, facts: &Facts<'_>, agent: &Holder) -> bool {
        let table = self.table.lock();
        let Some(PlannedMove { to, asked: Some((asked, epoch, _)), .. }) = table.get(&facts.key) else {
            return false;
        };
        (asked, *epoch) == (agent, facts.record.epoch) && facts.can_stop_holder() && facts.is_ready(to)
    }

    /// Removes the keys whose leases are being drained, and plans a check for later. A holder that returns its
    /// lease during a drain is not dead.
    pub(super) fn skip_moving(&self, keys: &mut Vec<KeyId>, attention: &mut Attention, now: Instant) {
        let table = self.table.lock();
        for key in keys.extract_if(.., |key| table.contains_key(key)) {
            attention.check(key, now + TICK);
        }
    }

    /// Returns all further requests for drains. Each session selects those for its signer.
    pub(crate) fn subscribe(&self) -> broadcast::Receiver<Arc<DrainRequest>> {
        self.asked.subscribe()
    }

    /// A holder reports that it has finished its height under this lease epoch.
    pub(crate) fn finished(&self, holder: &Holder, key: KeyId, epoch: Epoch) {
        if let Some(PlannedMove { asked: Some((asked, asked_epoch, answer)), .. }) =
            self.table.lock().get(&key)
            && (asked, *asked_epoch) == (holder, epoch)
        {
            answer.send_replace(Some(DrainOutcome::Finished));
        }
    }

    /// The session of a process has ended.
    pub(crate) fn closed(&self, holder: &Holder) {
        for planned in self.table.lock().values() {
            if let Some((asked, _, answer)) = &planned.asked
                && asked == holder
                && answer.borrow().is_none()
            {
                answer.send_replace(Some(DrainOutcome::Gone));
            }
        }
    }
}

/// A running planned failover.
#[derive(Debug)]
pub(crate) struct Moving {
    drains: Arc<Drains>,
    key: KeyId,
}

impl Moving {
    /// Asks the holder to finish. Waits for its answer, for `gave_back`, or for the end of the time limit.
    pub(crate) async fn drain(
        &self,
        holder: &Holder,
        epoch: Epoch,
        limit: Duration,
        gave_back: impl Future<Output = ()>,
    ) -> DrainOutcome {
        let mut heard = self.ask(holder, epoch);
        tokio::select! {
            // The sender exists until the planned failover ends, which is after this wait.
            _ = heard.changed() => heard.borrow().unwrap_or(DrainOutcome::Gone),
            () = gave_back => DrainOutcome::GaveBack,
            outcome = self.keep_ordering(holder, epoch, limit) => outcome,
        }
    }

    /// Asks an agent to stop its validator. Waits for `gave_back`, or for the end of the time limit.
    pub(crate) async fn stop(
        &self,
        holder: &Holder,
        epoch: Epoch,
        limit: Duration,
        gave_back: impl Future<Output = ()>,
    ) -> DrainOutcome {
        self.ask(holder, epoch);
        match tokio::time::timeout(limit, gave_back).await {
            Ok(()) => DrainOutcome::GaveBack,
            Err(_) => DrainOutcome::TimedOut,
        }
    }

    /// Records which holder must drain. Returns the channel for its answer.
    pub(super) fn ask(&self, holder: &Holder, epoch: Epoch) -> watch::Receiver<Option<DrainOutcome>> {
        let (answer, heard) = watch::channel(None);
        if let Some(planned) = self.drains.table.lock().get_mut(&self.key) {
            planned.asked = Some((holder.clone(), epoch, answer));
        }
        heard
    }

    /// Each order is short, so that the holder soon signs again if this leader dies.
    async fn keep_ordering(&self, holder: &Holder, epoch: Epoch, mut left: Duration) -> DrainOutcome {
        while !left.is_zero() {
            if !self.order(holder, epoch, left.min(DRAIN)) {
                return DrainOutcome::Gone;
            }
            let pause = if left > DRAIN { DRAIN / 2 } else { left };
            tokio::time::sleep(pause).await;
            left -= pause;
        }
        DrainOutcome::TimedOut
    }

    /// Call this if the lease stays. A holder that has finished then signs again, before the end of its order.
    pub(crate) fn cancel(&self) {
        if let Some(PlannedMove { asked: Some((holder, epoch, answer)), .. }) =
            self.drains.table.lock().get(&self.key)
            && *answer.borrow() == Some(DrainOutcome::Finished)
        {
            // A signer replaces its order with a newer one.
            self.order(holder, *epoch, TICK);
        }
    }

    /// Returns false if this node has no open session.
    fn order(&self, holder: &Holder, epoch: Epoch, ends_after: Duration) -> bool {
        let request = DrainRequest { holder: holder.clone(), key: self.key, epoch, ends_after };
        self.drains.asked.send(Arc::new(request)).is_ok()
    }
}

/// Waits until this holder no longer has the lease.
pub(crate) async fn given_back(state: &StateHandle, key: KeyId, holder: &Holder) {
    let mut progress = state.progress();
    let held = || {
        let of = |record: &KeyRecord| record.holder.as_ref() == Some(holder);
        state.read(|applied| applied.state.key(key).is_some_and(of))
    };
    while held() {
        if progress.changed().await.is_err() {
            // The node stops. The drain ends with its time limit.
            return std::future::pending().await;
        }
    }
}

impl Drop for Moving {
    fn drop(&mut self) {
        self.drains.table.lock().remove(&self.key);
    }
}

#[cfg(test)]
#[path = "drain_tests.rs"]
mod tests;
