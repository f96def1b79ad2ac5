//! Decides whether many signers are dead, or the leader itself is disconnected. It is pure, with time as data.
//!
//! One of two signers is not more than half. A single session proves nothing, and another leader would not reach the
//! remaining signer better.

use crate::config::Failover;
use crate::sessions::Table;
use std::time::{Duration, Instant};

/// Shortest time between two suspicions. After its wait, the leader replaces holders until this time is over.
const SUSPECT_AGAIN: Duration = Duration::from_secs(30);

/// Whether more than half of the sessions were lost together. A session counts as lost after half of its timeout,
/// because the last heartbeats before a network failure arrived at different times.
pub(crate) fn dropped_together(sessions: &Table, settings: &Failover, now: Instant) -> bool {
    let window = Duration::from_millis(settings.suspicion_ms);
    let silence = Duration::from_millis(settings.heartbeat_timeout_ms);
    let (mut dropped, mut live) = (0_usize, 0_usize);
    for session in sessions.values() {
        let quiet_for = now.saturating_duration_since(session.heard_at);
        match session.closed_at {
            Some(at) if now.saturating_duration_since(at) <= window => dropped += 1,
            Some(_) => {}
            // It has been unreachable for long, so it does not count.
            None if quiet_for > silence + window => {}
            None if quiet_for >= silence / 2 => dropped += 1,
            None => live += 1,
        }
    }
    dropped >= 2 && dropped > live
}

/// When this leader last assumed that it may be disconnected.
#[derive(Debug, Default)]
pub(crate) struct Suspicion {
    suspected_at: Option<Instant>,
}

/// What to do about sessions that were lost together.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Response {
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
    pub(crate) fn respond(
        &mut self,
        sessions: &Table,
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
        if window.is_zero() || newly_elected || !dropped_together(sessions, settings, now) {
            return Response::ReplaceHolders;
        }
        self.suspected_at = Some(now);
        Response::TransferLeadership
    }

    /// No other node can become the leader, so there is no reason to wait.
    pub(crate) fn transfer_failed(&mut self, now: Instant, settings: &Failover) {
        self.suspected_at = now.checked_sub(Duration::from_millis(settings.suspicion_ms));
    }
}
