//! Finds out whether most sessions were lost together. It is pure, with time as data.
//!
//! One of two signers is not more than half. A single session proves nothing, and another leader would not reach the
//! remaining signer better.

use crate::config::Failover;
use crate::sessions::Table;
use std::time::{Duration, Instant};

/// Whether more than half of the sessions were lost together. A session counts as lost after half of its timeout,
/// because the last heartbeats before a network failure arrived at different times.
pub(crate) fn dropped_together(sessions: &Table, settings: &Failover, now: Instant) -> bool {
    let window = Duration::from_millis(settings.suspicion_ms);
    let silence = Duration::from_millis(settings.heartbeat_timeout_ms);
    let (mut dropped, mut live) = (0_usize, 0_usize);
    for session in sessions.values() {
        let quiet_for = now.saturating_duration_since(session.quiet_since());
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
