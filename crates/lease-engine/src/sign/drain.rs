//! Decides when a drained lease is free to move: this process then signs nothing more under it. Pure, with time as
//! data.
//!
//! Before a planned failover, the guard cluster asks the holder to finish its current height. The height is finished in
//! each of these cases:
//!
//! - The newest signature is a precommit, and no request is in progress.
//! - No request came under this lease yet.
//! - A node asks for a higher height.
//! - The key is generic, and no request is in progress. Only its program knows which message ends a height.
//!
//! From then on, requests wait as on a standby. An order has a time limit. This module affects only availability, never
//! safety: other code decides who may sign, in any state of a drain.

use interlock_client::DrainOrder;
use interlock_core::cometbft::{Position, Step};
use interlock_core::{Epoch, Protocol};
use tokio::time::Instant;

/// A drain order in force.
#[derive(Debug, Clone, Copy)]
struct ActiveOrder {
    epoch: Epoch,
    until: Instant,
    /// The height is finished. New requests must wait.
    is_over: bool,
}

/// The requests under the newest lease, and the drain order in force.
#[derive(Debug, Default)]
pub(crate) struct Drain {
    /// The lease of the latest request.
    epoch: Option<Epoch>,
    asked: Option<Position>,
    signed: Option<Position>,
    in_progress: usize,
    order: Option<ActiveOrder>,
    /// This process never signs again under leases up to this one.
    left: Option<Epoch>,
    is_generic: bool,
}

/// What waiting requests and the session need to know.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct DrainState {
    /// New requests under leases up to this one must wait.
    pub(crate) held_back: Option<Epoch>,
    /// The drained lease: no request is in progress under it, and none starts.
    pub(crate) drained: Option<Epoch>,
    /// Time limit of the order.
    pub(crate) until: Option<Instant>,
}

impl Drain {
    pub(crate) fn new(protocol: Protocol) -> Self {
        Self { is_generic: protocol == Protocol::Generic, ..Self::default() }
    }

    /// Takes a drain order of the guard cluster. Ignores it if it has expired, or if this process does not hold that
    /// lease now.
    pub(crate) fn order(&mut self, order: DrainOrder, held: Option<Epoch>, now: Instant) {
        self.tick(now);
        let DrainOrder { epoch, until } = order;
        if held != Some(epoch) || now >= until {
            return;
        }
        let is_over = self.order.is_some_and(|before| before.epoch == epoch && before.is_over);
        self.order = Some(ActiveOrder { epoch, until, is_over });
        self.note_finished_height();
    }

    /// Registers a request of a node, under a lease that this process holds. `false`: the request must wait.
    pub(crate) fn enter(&mut self, asked: Position, epoch: Epoch, now: Instant) -> bool {
        self.tick(now);
        let next_height = self.asked.is_none_or(|newest| asked.height > newest.height);
        if let Some(order) = &mut self.order
            && order.epoch == epoch
            && (next_height || self.epoch != Some(epoch))
        {
            order.is_over = true;
        }
        // The key is shared. Its earlier leases do not matter.
        if epoch != Epoch::NONE && self.held_back() >= Some(epoch) {
            return false;
        }
        if self.epoch != Some(epoch) {
            (self.epoch, self.asked, self.signed) = (Some(epoch), None, None);
        }
        self.asked = self.asked.max(Some(asked));
        self.in_progress += 1;
        true
    }

    /// Ends a request that [`Self::enter`] let pass. `signed` is its position, if it was signed.
    pub(crate) fn leave(&mut self, epoch: Epoch, signed: Option<Position>) {
        self.in_progress = self.in_progress.saturating_sub(1);
        if self.epoch == Some(epoch) {
            self.signed = self.signed.max(signed);
        }
        self.note_finished_height();
    }

    /// Lets no request pass under leases up to this one, permanently.
    pub(crate) fn leave_for_good(&mut self, epoch: Epoch) {
        self.left = self.left.max(Some(epoch));
    }

    /// Whether [`Self::leave_for_good`] applies to this lease.
    pub(crate) fn has_left(&self, epoch: Epoch) -> bool {
        self.left >= Some(epoch)
    }

    /// Removes an order whose time is over.
    pub(crate) fn tick(&mut self, now: Instant) {
        self.order = self.order.filter(|order| now < order.until);
    }

    pub(crate) fn state(&self) -> DrainState {
        let drained = self.order.filter(|order| order.is_over && self.in_progress == 0);
        DrainState {
            held_back: self.held_back(),
            drained: drained.map(|order| order.epoch),
            until: self.order.map(|order| order.until),
        }
    }

    fn held_back(&self) -> Option<Epoch> {
        self.left.max(self.order.filter(|order| order.is_over).map(|order| order.epoch))
    }

    fn note_finished_height(&mut self) {
        let height_is_over = self.is_generic || self.height_is_over();
        if let Some(order) = &mut self.order {
            let untouched = self.epoch != Some(order.epoch);
            order.is_over |= self.in_progress == 0 && (untouched || height_is_over);
        }
    }

    fn height_is_over(&self) -> bool {
        match (self.asked, self.signed) {
            (Some(asked), Some(signed)) => signed.height >= asked.height && signed.step == Step::Precommit,
            (asked, _) => asked.is_none(),
        }
    }
}

#[cfg(test)]
#[path = "drain_tests.rs"]
mod tests;
