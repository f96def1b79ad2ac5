//! Tells operators why the planner keeps a lease in place although its holder has failed. The log says so for each
//! cause, and again every minute. A pause is also an alarm.

use crate::placement::{Cause, Detections};
use interlock_core::{Holder, KeyId, KeyName, Reason};
use interlock_health::Kind;
use interlock_planner::lease::Obstacle;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};
use tracing::warn;

/// Pause before the log repeats the same reason.
const LOG_AGAIN: Duration = Duration::from_secs(60);

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct BlockedKey {
    pub(super) key: KeyId,
    pub(super) name: KeyName,
    pub(super) holder: Option<Holder>,
    pub(super) cause: Cause,
    pub(super) by: Obstacle,
    /// Why automatic failover is paused.
    pub(super) pause: Option<Reason>,
    pub(super) has_standby: bool,
}

/// What was logged recently.
#[derive(Debug, Default)]
pub(super) struct BlockedLog {
    logged: BTreeMap<KeyId, (BlockedKey, Instant)>,
}

impl BlockedLog {
    pub(super) fn report(&mut self, blocked: &BlockedKey, detections: &Detections, now: Instant) {
        let BlockedKey { key, name, holder, cause, .. } = blocked;
        let holder = holder.as_ref().map_or_else(|| "none".to_owned(), ToString::to_string);
        match (blocked.by, &blocked.pause) {
            (Obstacle::Paused, Some(why)) => {
                let text = format!("{cause}, and automatic failover is paused ({why})");
                detections.set(*key, Kind::AutomationPaused, text, now);
                if self.is_log_due(blocked, now) {
                    warn!(key = %name, %holder, %cause, paused = %why, "automatic failover is paused: the lease stays");
                }
            }
            (Obstacle::NotExpired, _) if self.is_log_due(blocked, now) => {
                warn!(key = %name, %holder, %cause, "failover waits until the identity lease expires");
            }
            // A suspected leader logs its transfer.
            _ => {}
        }
    }

    /// Whether the log must have this reason now. If so, it counts as logged.
    fn is_log_due(&mut self, blocked: &BlockedKey, now: Instant) -> bool {
        if matches!(self.logged.get(&blocked.key), Some((old, at)) if old == blocked && is_recent(*at, now)) {
            return false;
        }
        self.logged.insert(blocked.key, (blocked.clone(), now));
        true
    }

    pub(super) fn forget_old(&mut self, now: Instant) {
        self.logged.retain(|_, (_, at)| is_recent(*at, now));
    }
}

fn is_recent(at: Instant, now: Instant) -> bool {
    now.saturating_duration_since(at) < LOG_AGAIN
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::placement::testing::{KEY, reason};

    #[test]
    fn a_new_reason_is_logged_at_once_and_again_every_minute() {
        let mut log = BlockedLog::default();
        let start = Instant::now();
        let mut logged_at = Vec::new();
        for second in 0..150 {
            let now = start + Duration::from_secs(second);
            let blocked = BlockedKey {
                key: KEY,
                name: KeyName::parse("val").unwrap(),
                holder: None,
                cause: Cause::NoHolder,
                by: Obstacle::Paused,
                pause: Some(reason(if second < 70 { "upgrade" } else { "drill" })),
                has_standby: true,
            };
            if log.is_log_due(&blocked, now) {
                logged_at.push(second);
            }
            log.forget_old(now);
        }
        assert_eq!(logged_at, [0, 60, 70, 130]);
    }
}
