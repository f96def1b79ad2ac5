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
    /// Unless the response is to replace the holders, the leases get [`crate::lease::Facts::is_leader_suspected`].
    ///
    /// A leader that was elected within the window replaces holders immediately. It may have got the leadership for
    /// this reason, and it can reach the signers at least as well as other nodes.
    pub fn respond(
        &self,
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
        Response::TransferLeadership
    }

    /// Call this if a lease has waited for [`Response::TransferLeadership`]. Lost standbys alone move no leader.
    pub fn transfer_began(&mut self, now: Instant) {
        self.suspected_at = Some(now);
    }

    /// No other node can become the leader, so there is no reason to wait.
    pub fn transfer_failed(&mut self, now: Instant, settings: &Failover) {
        self.suspected_at = now.checked_sub(Duration::from_millis(settings.suspicion_ms));
    }
}

/// What the leader has last heard from one process.
#[derive(Debug, Clone, Copy)]
pub struct Contact {
    pub quiet_since: Instant,
    pub closed_at: Option<Instant>,
}

/// Whether more than half of the sessions were lost together. A session counts as lost after half of its timeout,
/// because the last heartbeats before a network failure arrived at different times.
///
/// One of two signers is not more than half. A single session proves nothing, and another leader would not reach the
/// remaining signer better.
pub fn dropped_together(contacts: impl Iterator<Item = Contact>, settings: &Failover, now: Instant) -> bool {
    let window = Duration::from_millis(settings.suspicion_ms);
    let silence = Duration::from_millis(settings.heartbeat_timeout_ms);
    let (mut dropped, mut live) = (0_usize, 0_usize);
    for contact in contacts {
        let quiet_for = now.saturating_duration_since(contact.quiet_since);
        match contact.closed_at {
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
