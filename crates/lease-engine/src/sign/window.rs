//! Gives permits from memory, for heights that the guard cluster reserved for this process.
//!
//! A window opens in this order, which must not change: the reservation is committed, the last height of the window is
//! on disk, the window is open in memory. Each request then has its own fixed order: check the lease as far as this
//! process knows it, check the local watermark, apply the rules in memory, give the permit, sign. Inside the window, a
//! request needs no message and no write.
//!
//! A reservation with an unknown outcome opens no window. When a refusal or an update shows that the lease ended, its
//! window ends immediately.

use super::leased::{LeasedSigner, SignRequest};
use super::signing_state::{SigningState, Wanted};
use super::{Refused, is_about_the_lease};
use interlock_client::{NoPermit, Permit, Reservation, ReserveOutcome};
use interlock_core::{Epoch, Rule};
use interlock_gate::Pending;
use interlock_gate::watermark::Watermark;
use std::sync::Arc;
use tokio::sync::{Mutex, OwnedMutexGuard};
use tokio::time::Instant;

/// A lease of this process, as the guard nodes last reported it.
#[derive(Debug, Clone, Copy)]
pub struct HeldLease {
    pub(crate) epoch: Epoch,
    /// How many heights above a request may be reserved.
    pub(crate) ahead: u64,
}

/// Locked while the window is being extended, so that only one extension runs at a time.
pub(crate) type Extending = Arc<Mutex<()>>;

impl LeasedSigner {
    /// The lease, if this process holds it and the key is active.
    pub fn held(&self) -> Option<HeldLease> {
        let view = self.view.borrow();
        let view = view.as_ref().filter(|view| view.active && view.holder.as_ref() == Some(&self.me))?;
        Some(HeldLease { epoch: view.epoch, ahead: view.window_heights })
    }

    /// Returns both proofs for a message inside the open window. From here on, its mark counts as signed.
    pub(super) fn permit_in_window(
        &self,
        state: &mut SigningState,
        asked: &SignRequest,
    ) -> Result<(Pending, Permit), Refused> {
        state.watermark.check(asked.mark).inspect_err(|refusal| self.note_failure(refusal))?;
        let permit = match state.window.permit(&asked.intent) {
            Some(Ok(permit)) => permit,
            Some(Err(NoPermit::Denied(refusal))) => return Err(Refused::Denied(refusal)),
            Some(Err(NoPermit::Echo(mismatch))) => return Err(Refused::Internal(mismatch.to_string())),
            None => return Err(Refused::Internal("no reserved window is open".to_owned())),
        };
        Ok((state.watermark.begin_in_window(Arc::clone(&asked.message))?, permit))
    }

    /// Reserves a window for a request at this height, and returns the locked state. The window is then open, with one
    /// exception: a rule refused the window, but the guard cluster may still approve the single payload.
    pub(super) async fn open_window(
        &self,
        mut state: OwnedMutexGuard<SigningState>,
        held: HeldLease,
        height: u64,
        deadline: Instant,
    ) -> Result<OwnedMutexGuard<SigningState>, Refused> {
        let wanted = Wanted { epoch: held.epoch, height, up_to_height: height.saturating_add(held.ahead) };
        let before = state.unsettled.replace(wanted);
        match self.reserve(wanted, deadline).await {
            ReserveOutcome::Reserved(reservation) => {
                state.unsettled = None;
                self.begin_window(state, reservation).await
            }
            ReserveOutcome::Denied { refusal, after_unknown } => {
                if !after_unknown {
                    state.unsettled = before;
                }
                if ends_the_window(refusal.rule) {
                    state.lose_window(held.epoch);
                    return Err(Refused::Denied(refusal));
                }
                tracing::debug!(key = %self.name, ?wanted, "reserved window refused: {refusal}");
                Ok(state)
            }
            ReserveOutcome::Unavailable { message } => {
                state.unsettled = before;
                Err(Refused::Unavailable(message))
            }
            ReserveOutcome::Unknown(cause) => Err(Refused::Unknown(cause.to_string())),
        }
    }

    pub(super) async fn reserve(&self, wanted: Wanted, deadline: Instant) -> ReserveOutcome {
        let Wanted { epoch, height, up_to_height } = wanted;
        self.guard.reserve(self.key.id(), epoch, height, up_to_height, deadline).await
    }

    async fn begin_window(
        &self,
        state: OwnedMutexGuard<SigningState>,
        reservation: Reservation,
    ) -> Result<OwnedMutexGuard<SigningState>, Refused> {
        let epoch = reservation.epoch();
        if !state.window.accepts(&reservation) {
            let rule = Rule::HolderMatches;
            let text = format!("{rule}: the lease with lease epoch {epoch} ended");
            return Err(Refused::NoLease { text, may_change: true });
        }
        let up_to_height = reservation.up_to_height();
        let write = move |state: &mut SigningState| Watermark::enter_window(state, up_to_height);
        let (mut state, ()) = self.on_disk(state, write).await?;
        let opened = state.window.open(reservation);
        opened.map_err(|refused| Refused::Internal(refused.to_string()))?;
        tracing::info!(key = %self.name, %epoch, up_to_height, "reserved window open");
        Ok(state)
    }

    /// Reserves more heights in the background when at most half of the allowed heights are left. So no request has to
    /// wait for that.
    pub(super) fn extend_when_near(self: &Arc<Self>, state: &SigningState, held: HeldLease, height: u64) {
        let Some(open_up_to) = state.window.up_to_height() else { return };
        let up_to_height = height.saturating_add(held.ahead);
        let is_near = open_up_to.saturating_sub(height) <= held.ahead / 2 && up_to_height > open_up_to;
        if !is_near || self.drain_gate.is_ordered() {
            return;
        }
        let Ok(extending) = Arc::clone(&self.extending).try_lock_owned() else { return };
        let wanted = Wanted { epoch: held.epoch, height, up_to_height };
        tokio::spawn(extend(Arc::clone(self), wanted, extending));
    }

    /// Like [`Self::begin_window`], for a window that stays open meanwhile: requests inside it do not wait for the
    /// disk.
    async fn extend_window(self: &Arc<Self>, reservation: Reservation) {
        let state = Arc::clone(&self.state).lock_owned().await;
        if !state.window.accepts(&reservation) {
            tracing::debug!(key = %self.name, "reserved window not extended: it was already closed");
            return;
        }
        let up_to_height = reservation.up_to_height();
        if let Err(refused) = self.write(move || Watermark::enter_window(state, up_to_height)).await {
            return tracing::error!(key = %self.name, "reserved window not extended: {refused}");
        }
        match self.state.lock().await.window.open(reservation) {
            Ok(()) => tracing::debug!(key = %self.name, up_to_height, "reserved window extended"),
            Err(refused) => tracing::debug!(key = %self.name, "{refused}"),
        }
    }
}

async fn extend(signer: Arc<LeasedSigner>, wanted: Wanted, _extending: OwnedMutexGuard<()>) {
    match signer.reserve(wanted, signer.deadline()).await {
        ReserveOutcome::Reserved(reservation) => signer.extend_window(reservation).await,
        ReserveOutcome::Denied { refusal, .. } if ends_the_window(refusal.rule) => {
            tracing::warn!(key = %signer.name, epoch = %wanted.epoch, "reserved window ends: {refusal}");
            signer.state.lock().await.lose_window(wanted.epoch);
        }
        // The window stays open up to its old end, and the next request tries again to extend it.
        outcome => tracing::debug!(key = %signer.name, ?wanted, ?outcome, "reserved window not extended"),
    }
}

/// Whether this rule refuses because the lease moved, or because the key may not sign.
fn ends_the_window(rule: u32) -> bool {
    let stopped = [Rule::KeyKnown, Rule::ClusterMatches, Rule::KeyActive];
    is_about_the_lease(rule) || stopped.iter().any(|stop| stop.number() == rule)
}
