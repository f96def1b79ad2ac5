//! The state of a key with a lease. One request uses it at a time, from the check of the local watermark to the
//! signature.

use super::Refused;
use super::approve::Record;
use super::leased::LeasedSigner;
use interlock_client::{Refusal, Window};
use interlock_core::{Epoch, Rule};
use interlock_gate::Pending;
use interlock_gate::watermark::Watermark;
use interlock_messages::BftMessage;
use std::sync::Arc;
use tokio::sync::OwnedMutexGuard;

/// Behind a lock that one request holds at a time.
#[derive(Debug)]
pub(crate) struct SigningState {
    pub(crate) watermark: Watermark,
    pub(crate) window: Window,
    /// A reservation with an unknown outcome. The guard cluster may have this window open, but this process has not.
    pub(crate) unsettled: Option<Wanted>,
}

impl AsMut<Watermark> for SigningState {
    fn as_mut(&mut self) -> &mut Watermark {
        &mut self.watermark
    }
}

/// The heights to reserve for a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Wanted {
    pub(crate) epoch: Epoch,
    pub(crate) height: u64,
    pub(crate) up_to_height: u64,
}

impl SigningState {
    /// Whether the guard cluster has, or may have, a window open for this process under this lease.
    pub(super) fn may_have_window(&self, epoch: Epoch) -> bool {
        self.window.epoch() == Some(epoch) || self.unsettled.is_some_and(|asked| asked.epoch == epoch)
    }

    /// Closes the window because the lease moved or the key stopped. Nothing more is signed in it. The file still
    /// excludes the window until the next write, and the guard cluster excludes it too.
    ///
    /// Without an open window, this does nothing: closing is permanent for a lease. A lease without a window survives a
    /// freeze, and may still need one later.
    pub(super) fn lose_window(&mut self, epoch: Epoch) {
        if self.window.epoch() == Some(epoch) && self.window.close(epoch).had_window() {
            self.watermark.leave_window();
        }
    }
}

/// A request that waits for the guard cluster's approval, with the locked state of its key.
pub(super) struct Asking<'a> {
    pub(super) signer: &'a LeasedSigner,
    pub(super) state: OwnedMutexGuard<SigningState>,
    pub(super) epoch: Epoch,
    pub(super) message: &'a Arc<BftMessage>,
}

impl Record for Asking<'_> {
    async fn begin(self) -> Result<(Self, Pending), Refused> {
        let message = Arc::clone(self.message);
        let (state, pending) =
            self.signer.on_disk(self.state, move |state| state.watermark.begin(message)).await?;
        Ok((Self { state, ..self }, pending))
    }

    async fn withdraw(mut self, pending: Option<Pending>, refusal: Option<&Refusal>) -> Result<(), Refused> {
        if refusal.is_some_and(|refusal| refusal.is(Rule::WindowRespected)) {
            let epoch = self.epoch;
            let height = self.message.position().height;
            self.state.unsettled = Some(Wanted { epoch, height, up_to_height: height });
        }
        let Some(pending) = pending else { return Ok(()) };
        self.signer.on_disk(self.state, move |state| state.watermark.withdraw(pending)).await.map(drop)
    }
}
