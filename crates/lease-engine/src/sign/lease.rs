//! Waits for the lease. A standby does not refuse immediately, because a node never asks again for a refused step.
//!
//! The wait does not end when the holder's request is *approved*. If the holder dies between approval and signature,
//! only the standby can still cast the vote, and the same payload is approved again. The wait ends when the holder
//! reports that it signed the position, when a later position is approved, or at the time limit.
//!
//! If the holder is an earlier process of this signer, that process is dead. Its signature may be lost, and its
//! validator node asks this process for the same vote. So the request waits for the lease, because the guard cluster
//! approves the same payload again.
//!
//! A shared key has no lease, so its requests do not wait.

use super::Refused;
use super::drain::DrainState;
use crate::health::KeyBoard;
use interlock_client::KeyView;
use interlock_core::cometbft::Position;
use interlock_core::{Denial, Epoch, Holder, Rule};
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

#[derive(Debug)]
pub(crate) struct LeaseWait<'a> {
    pub(crate) me: &'a Holder,
    /// The position that a node asked for.
    pub(crate) asked: Position,
    /// Time limit while this process does not hold the lease.
    pub(crate) until: Instant,
    /// Time limit while this process holds the lease, but a drain is running.
    pub(crate) drained_until: Instant,
    /// The guard cluster refused this lease epoch, so only a later one ends the wait.
    pub(crate) after: Option<Epoch>,
    /// Reports to the guard cluster that a request waits.
    pub(crate) board: &'a KeyBoard,
}

impl LeaseWait<'_> {
    /// Returns the lease epoch once this process holds the lease and may sign.
    pub(crate) async fn run(
        &self,
        mut view: watch::Receiver<Option<KeyView>>,
        mut gate: watch::Receiver<DrainState>,
    ) -> Result<Epoch, Refused> {
        let mut waiting = None;
        loop {
            let state = *gate.borrow_and_update();
            let decision = self.decide(view.borrow_and_update().as_ref(), state);
            let (text, until) = match decision {
                Decision::Held(epoch) => return Ok(epoch),
                Decision::Refused(text) => return Err(Refused::NoLease { text, may_change: false }),
                Decision::Wait(text) => (text, self.until),
                Decision::Drained(text) => (text, self.drained_until),
            };
            waiting.get_or_insert_with(|| self.board.waiting(self.asked));
            let changed = async {
                tokio::select! {
                    changed = view.changed() => changed,
                    changed = gate.changed() => changed,
                }
            };
            let text = match timeout_at(until, changed).await {
                Ok(Ok(())) => continue,
                Ok(Err(_)) => "the signer shuts down".to_owned(),
                Err(_) => text,
            };
            return Err(Refused::NoLease { text, may_change: true });
        }
    }

    fn decide(&self, view: Option<&KeyView>, state: DrainState) -> Decision {
        let Some(view) = view else {
            return Decision::Wait(format!("{}: the holder is unknown", Rule::HolderMatches));
        };
        let not_holder = || {
            let holder = view.holder.clone();
            let epoch = view.epoch;
            let asked = self.me.clone();
            Denial::NotHolder { holder, epoch, asked }.to_string()
        };
        // After a refusal of `Epoch::NONE`, the key has a lease again. A newer view will follow.
        if view.shared && self.after != Some(Epoch::NONE) {
            return Decision::Held(Epoch::NONE);
        }
        if view.holder.as_ref() == Some(self.me) {
            if state.held_back >= Some(view.epoch) {
                let rule = Rule::HolderMatches;
                return Decision::Drained(format!(
                    "{rule}: the lease (lease epoch {}) is moving",
                    view.epoch
                ));
            }
            // The guard cluster refused this lease epoch, but the view still has it. A newer view will follow.
            return match self.after {
                Some(refused) if view.epoch <= refused => Decision::Wait(not_holder()),
                _ => Decision::Held(view.epoch),
            };
        }
        if !view.active {
            return Decision::Refused(format!("{}: the key is not active", Rule::KeyActive));
        }
        let is_predecessor = view.holder.as_ref().is_some_and(|holder| holder.signer == self.me.signer);
        let is_settled = |signed: Position| signed > self.asked || signed == self.asked && !is_predecessor;
        if let Some(signed) = view.signed.filter(|signed| is_settled(*signed)) {
            return Decision::Refused(format!("{}, and signed {signed}", not_holder()));
        }
        match view.approved {
            Some(approved) if approved > self.asked => {
                Decision::Refused(format!("{}, and reached {approved}", not_holder()))
            }
            _ => Decision::Wait(not_holder()),
        }
    }
}

/// What a request that waits for the lease does next.
enum Decision {
    Held(Epoch),
    Refused(String),
    /// Refused with this text, if nothing changes before the time limit.
    Wait(String),
    /// This process holds the lease, but a drain is running.
    Drained(String),
}

#[cfg(test)]
#[path = "lease_tests.rs"]
mod tests;
