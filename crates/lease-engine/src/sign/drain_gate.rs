//! Each request under a lease must pass the gate of its key. A drain closes the gate.
//!
//! [`Drain`] decides. The gate reports each change to the tasks that wait for it. Code for windows and leases belongs
//! elsewhere.

use super::drain::{Drain, DrainState};
use interlock_core::cometbft::Position;
use interlock_core::{Epoch, Protocol};
use interlock_host::Mutex;
use std::sync::Arc;
use tokio::sync::watch;
use tokio::time::Instant;

#[derive(Debug)]
pub(crate) struct DrainGate {
    drain: Mutex<Drain>,
    state: watch::Sender<DrainState>,
}

/// A request that passed the gate. Dropping it tells the gate that the request is answered.
#[derive(Debug)]
pub(crate) struct InFlight {
    drain_gate: Arc<DrainGate>,
    epoch: Epoch,
    signed: Option<Position>,
}

impl DrainGate {
    pub(crate) fn new(protocol: Protocol) -> Self {
        let drain = Drain::new(protocol);
        let state = watch::channel(drain.state()).0;
        Self { drain: Mutex::new(drain), state }
    }

    /// Calls [`Drain`], and reports the change of its state.
    pub(super) fn change<T>(&self, change: impl FnOnce(&mut Drain) -> T) -> T {
        let mut drain = self.drain.lock();
        let changed = change(&mut drain);
        // Sent while the lock is held, so that an older state never overwrites a newer one.
        let now = drain.state();
        self.state.send_if_modified(|state| std::mem::replace(state, now) != now);
        changed
    }

    /// The current state, and each change of it.
    pub(crate) fn state(&self) -> watch::Receiver<DrainState> {
        self.state.subscribe()
    }

    /// Lets a request under this lease pass. `None`: wait until [`Self::state`] changes, then try again.
    pub(crate) fn enter(self: &Arc<Self>, asked: Position, epoch: Epoch) -> Option<InFlight> {
        let passes = self.change(|drain| drain.enter(asked, epoch, Instant::now()));
        passes.then(|| InFlight { drain_gate: Arc::clone(self), epoch, signed: None })
    }

    /// Whether the gate is permanently closed for this lease.
    pub(crate) fn has_left(&self, epoch: Epoch) -> bool {
        self.drain.lock().has_left(epoch)
    }

    /// Whether a drain order is in force.
    pub(crate) fn is_ordered(&self) -> bool {
        self.state.borrow().until.is_some()
    }
}

impl InFlight {
    /// The lease under which it passed.
    pub(crate) fn epoch(&self) -> Epoch {
        self.epoch
    }

    /// Notes that the request was signed, before the drop.
    pub(crate) fn signed(&mut self, position: Position) {
        self.signed = Some(position);
    }
}

impl Drop for InFlight {
    fn drop(&mut self) {
        self.drain_gate.change(|drain| drain.leave(self.epoch, self.signed));
    }
}
