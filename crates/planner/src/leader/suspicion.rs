//! Decides whether many signers are dead, or the leader itself is disconnected. The answer also delays leases.

use crate::Failover;
use crate::times::SUSPECT_AGAIN;
use std::time::{Duration, Instant};

/// When this leader last assumed that it may be disconnected.
#[derive(Debug, Default)]
pub struct Suspicion {
    suspected_at: Option<Instant>,
}

/// What to do about sessions that were lost together.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Response {
    /// The signers have a problem: replace them.
    ReplaceHolders,
    /// Transfer the leadership now, and do not replace holders yet.
    TransferLeadership,
    /// The transfer is running: wait.
    Wait,
}

impl Suspicion {
    /// Call this before a holder is replaced because of a lost session.
    ///
    /// A leader that was elected within the window replaces holders immediately. It may have got the leadership for
    /// this reason, and it can reach the signers at least as well as other nodes.
    pub fn respond(
        &mut self,
        dropped_together: bool,
        settings: &Failover,
        leading_since: Instant,
        now: Instant,
    ) -> Response {
        let window = Duration::from_millis(settings.suspicion_ms);
        if let Some(at) = self.suspected_at {
            let ago = now.saturating_duration_since(at);
            if ago < window {
                return Response::Wait;
            }
            if ago < SUSPECT_AGAIN.max(window) {
                return Response::ReplaceHolders;
            }
        }
        let newly_elected = now.saturating_duration_since(leading_since) < window;
        if window.is_zero() || newly_elected || !dropped_together {
            return Response::ReplaceHolders;
        }
        self.suspected_at = Some(now);
        Response::TransferLeadership
    }

    /// No other node can become the leader, so there is no reason to wait.
    pub fn transfer_failed(&mut self, now: Instant, settings: &Failover) {
        self.suspected_at = now.checked_sub(Duration::from_millis(settings.suspicion_ms));
    }
}
