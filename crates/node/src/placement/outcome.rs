//! Handles and logs the results of the driver's tasks.

use crate::consensus::proposer::ProposeError;
use crate::placement::lease_checker::{LeaseMove, StuckKey};
use interlock_core::{KeyId, Verdict};
use interlock_planner::lease::Move;
use interlock_planner::times::TICK;
use std::time::{Duration, Instant};
use tracing::{debug, info, warn};

/// Most log lines for one tick. If there are more results, one line gives their number.
const LINES_MAX: usize = 8;

/// Pause before the log repeats that leases do not move.
const LOG_AGAIN: Duration = Duration::from_secs(60);

/// Counts failovers in a row that were not committed. This happens if the leader has no majority.
#[derive(Default)]
pub(crate) struct FailedMoves {
    count: u32,
    logged_at: Option<Instant>,
}

impl FailedMoves {
    /// The wait before the next attempt. It grows up to a little more than a second.
    pub(super) fn pause(&self) -> Duration {
        TICK * 2_u32.pow(self.count.saturating_sub(1).min(6))
    }

    /// Stores a result. Returns true if it is a failure, and an earlier one was logged within the last minute.
    pub(super) fn note(&mut self, failed: bool, now: Instant) -> bool {
        if !failed {
            *self = Self::default();
            return false;
        }
        self.count += 1;
        let again = self.logged_at.is_some_and(|at| now.saturating_duration_since(at) < LOG_AGAIN);
        if !again {
            self.logged_at = Some(now);
        }
        again
    }
}

/// The result of a task of the driver.
pub(crate) enum Event {
    /// The results for the leases of one tick.
    Moved(Vec<(LeaseMove, Result<Verdict, ProposeError>)>),
    /// A reported signature was checked. If it was not approved, its key was frozen.
    ReportChecked(KeyId),
    /// A drain led to no move.
    NotDrained(KeyId),
}

/// Logs the results. `again`: a failure was logged recently.
pub(super) fn log_moves(moved: &[(LeaseMove, Result<Verdict, ProposeError>)], again: bool) {
    let few = moved.len() <= LINES_MAX;
    let mut failed = 0_usize;
    for (LeaseMove { key, step: Move { to, cause, evidence, .. }, .. }, outcome) in moved {
        match outcome {
            Ok(Verdict::Granted(grant)) if few || evidence.is_some() => {
                let detail = evidence.as_ref().map(ToString::to_string);
                let previous = grant.previous.as_ref();
                let from = previous.map_or_else(|| "none".to_owned(), ToString::to_string);
                info!(%key, from, to = %grant.holder, epoch = %grant.epoch, %cause, detail, "lease moved");
            }
            Ok(Verdict::Granted(grant)) => {
                debug!(%key, to = %grant.holder, epoch = %grant.epoch, "lease moved")
            }
            Ok(verdict) if few => info!(%key, rule = %verdict.rule(), "lease already moved"),
            Ok(_) => failed += 1,
            // Not committed or unknown. The next tick decides again, and the expected lease epoch makes a repetition
            // harmless.
            Err(error) if again => debug!(%key, %to, %cause, %error, "lease still not moved"),
            Err(error) if few => warn!(%key, %to, %cause, %error, "lease not moved yet"),
            Err(_) => failed += 1,
        }
    }
    if let (false, Some((lease_move, first))) = (few || again, moved.first()) {
        let first = first.as_ref().map_or_else(ToString::to_string, |verdict| verdict.rule().to_string());
        info!(leases = moved.len(), failed, to = %lease_move.step.to, cause = %lease_move.step.cause, first, "many leases moved");
    }
}

pub(super) fn log_stuck_keys(news: &[StuckKey]) {
    for stuck in news.iter().take(LINES_MAX) {
        warn!(key = %stuck.name, "{}", stuck.cause.without_candidate(stuck.protocol));
    }
    if let Some(more) = news.len().checked_sub(LINES_MAX).filter(|more| *more > 0) {
        warn!(more, "more keys have no healthy signer");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Bug: a leader without a majority tried fifty times a second, and logged each attempt.
    #[test]
    fn moves_in_vain_are_tried_less_and_less_often_and_told_once_a_minute() {
        let (mut failed_moves, start) = (FailedMoves::default(), Instant::now());
        assert!(!failed_moves.note(true, start), "the first time is told");
        assert_eq!(failed_moves.pause(), TICK);
        assert!((0..20).all(|_| failed_moves.note(true, start)), "it was said a moment ago");
        assert_eq!(failed_moves.pause(), TICK * 64);
        assert!(!failed_moves.note(true, start + LOG_AGAIN));
        failed_moves.note(false, start + LOG_AGAIN);
        assert_eq!(failed_moves.pause(), TICK);
    }
}
