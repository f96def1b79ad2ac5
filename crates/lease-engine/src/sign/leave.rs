//! Returns a lease after a drain, at a reload, and when the process ends.
//!
//! Invariant: before a lease is returned, its window is closed permanently, and the file on disk covers everything that
//! was signed in it. The lease is returned once, with what was approved in the window, even if the request is sent
//! several times.

use super::leased::LeasedSigner;
use super::signing_state::SigningState;
use interlock_client::{Closed, DrainOrder, ReleaseOutcome, ReserveOutcome};
use interlock_core::{Epoch, Rule};
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until, timeout_at};

/// If the guard cluster was not reached, the next attempt to return the lease follows after this pause.
const GIVE_BACK_AGAIN: Duration = Duration::from_millis(100);
/// At shutdown, the signer tries for this long to return the lease of each key.
const RELEASE_TIMEOUT: Duration = Duration::from_millis(2_000);

impl LeasedSigner {
    /// The lease that this process holds, as far as it knows. The key may be inactive, for example frozen.
    pub fn lease(&self) -> Option<Epoch> {
        let view = self.view.borrow();
        view.as_ref().filter(|view| view.holder.as_ref() == Some(&self.me)).map(|view| view.epoch)
    }

    /// It is alive while anything can write the local watermark.
    pub fn watermark_use(&self) -> Weak<dyn Send + Sync> {
        Arc::<tokio::sync::Mutex<SigningState>>::downgrade(&self.state)
    }

    /// Carries out drain orders, until no more can come.
    pub(crate) async fn follow_drains(self: Arc<Self>, mut orders: watch::Receiver<Option<DrainOrder>>) {
        let mut gate = self.drain_gate.state();
        loop {
            let drain = *gate.borrow_and_update();
            match drain.drained {
                Some(epoch) => self.finish_drain(epoch).await,
                None => self.health.drained(None),
            }
            let ends = sleep_until(drain.until.unwrap_or_else(Instant::now));
            tokio::select! {
                changed = orders.changed() => {
                    if changed.is_err() {
                        return;
                    }
                    if let Some(order) = *orders.borrow_and_update() {
                        tracing::info!(key = %self.name, epoch = %order.epoch, "drain requested");
                        let held = self.lease();
                        self.drain_gate.change(|drain| drain.order(order, held, Instant::now()));
                    }
                }
                Ok(()) = gate.changed() => {}
                () = ends, if drain.until.is_some() => self.drain_gate.change(|drain| drain.tick(Instant::now())),
            }
        }
    }

    /// Ends a drain, once the height is finished. Without a window, this signer only reports that, and the
    /// guard cluster moves the lease. With a window, such a move would exclude the heights that are left in it. So this
    /// signer returns the lease together with the closed window.
    async fn finish_drain(&self, epoch: Epoch) {
        if !self.state.lock().await.may_have_window(epoch) {
            self.health.drained(Some(epoch));
            return;
        }
        let closed = self.close(epoch, self.deadline()).await;
        self.give_back_until_gone(&closed).await;
    }

    /// Repeats the return of a lease under which this process signs nothing more.
    pub async fn give_back_until_gone(&self, closed: &Closed) {
        while self.lease() == Some(closed.epoch()) {
            let deadline = self.deadline();
            if self.give_back(closed, deadline).await {
                break;
            }
            sleep(GIVE_BACK_AGAIN).await;
        }
    }

    /// Returns the lease, if this process holds it. `Some`: the guard cluster did not answer. A process that continues
    /// must then call [`Self::give_back_until_gone`].
    pub async fn leave(self: Arc<Self>) -> Option<Closed> {
        let epoch = self.lease()?;
        self.give_back_at_exit(epoch, Instant::now() + RELEASE_TIMEOUT).await
    }

    pub(super) async fn give_back_at_exit(
        self: Arc<Self>,
        epoch: Epoch,
        deadline: Instant,
    ) -> Option<Closed> {
        if self.drain_gate.has_left(epoch) {
            // A drain returns it already, and knows what was signed in the window.
            let mut view = self.view.clone();
            let left = view.wait_for(|view| {
                view.as_ref().is_none_or(|view| view.epoch != epoch || view.holder.as_ref() != Some(&self.me))
            });
            if timeout_at(deadline, left).await.is_err() {
                tracing::warn!(key = %self.name, "the lease may still be held");
            }
            return None;
        }
        match timeout_at(deadline, self.close(epoch, deadline)).await {
            Ok(closed) => {
                let is_returned = self.give_back(&closed, deadline).await;
                (!is_returned).then_some(closed)
            }
            Err(_) => {
                tracing::warn!(key = %self.name, "lease not returned: a request is still running");
                None
            }
        }
    }

    /// Returns a lease. `false`: the guard cluster gave no clear answer, so the lease may still be held.
    async fn give_back(&self, closed: &Closed, deadline: Instant) -> bool {
        match self.guard.give_back(self.key.id(), closed, deadline).await {
            ReleaseOutcome::Released => {
                tracing::info!(key = %self.name, epoch = %closed.epoch(), window = closed.had_window(), "lease returned");
                true
            }
            // A bug of this program. This process does not use the lease any more, so it must not keep it. The lease is
            // released without the window: the guard cluster excludes the heights of the window, and the next holder
            // signs above them.
            ReleaseOutcome::Denied(refusal) if refusal.is(Rule::GiveBackSound) => {
                tracing::error!(key = %self.name, "reserved window not closed: {refusal}");
                let outcome = self.guard.release(self.key.id(), closed.epoch(), deadline).await;
                matches!(outcome, ReleaseOutcome::Released | ReleaseOutcome::Denied(_))
            }
            ReleaseOutcome::Denied(refusal) => {
                tracing::warn!(key = %self.name, "lease not returned: {refusal}");
                true
            }
            other => {
                tracing::warn!(key = %self.name, ?other, "the lease may still be held");
                false
            }
        }
    }

    /// Stops signing under this lease permanently, and returns the proof that the guard cluster needs.
    async fn close(&self, epoch: Epoch, deadline: Instant) -> Closed {
        let mut state = Arc::clone(&self.state).lock_owned().await;
        self.recover_unknown_window(&mut state, epoch, deadline).await;
        let closed = state.window.close(epoch);
        self.drain_gate.change(|drain| drain.leave_for_good(epoch));
        if closed.had_window() {
            state.watermark.leave_window();
            // If this write fails, the file still excludes the whole window. That is more than necessary, never less.
            if let Err(refused) = self.on_disk(state, |state| state.watermark.write()).await {
                tracing::error!(key = %self.name, "end of the reserved window not written: {refused}");
            }
        }
        closed
    }

    /// After a reservation with an unknown outcome, the guard cluster may have a window open, and would exclude its
    /// heights. So this reserves the same window again, to return it unused.
    async fn recover_unknown_window(&self, state: &mut SigningState, epoch: Epoch, deadline: Instant) {
        let unsettled = state.unsettled.take().filter(|asked| asked.epoch == epoch);
        let Some(unsettled) = unsettled.filter(|_| state.window.epoch() != Some(epoch)) else { return };
        match self.reserve(unsettled, deadline).await {
            ReserveOutcome::Reserved(reservation) => {
                // Not written to disk: the window is closed before the lock is released, so nothing is signed in it.
                if let Err(refused) = state.window.open(reservation) {
                    tracing::debug!(key = %self.name, "{refused}");
                }
            }
            outcome => tracing::warn!(key = %self.name, ?outcome, "a reserved window may remain open"),
        }
    }
}
