//! Keeps a lease in place although the failure detector would move it. The reason is a pause by an operator, or an
//! identity lease that has not expired. The log says so for each cause, and again every minute.
//!
//! The driver checks this before it proposes a failover, to avoid useless proposals. The actual protection is
//! elsewhere: in the approval rules (R27) and the proposer.

use crate::consensus::proposer::IdentityLeases;
use crate::placement::Cause;
use interlock_core::{KeyId, KeyRecord, Reason};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};
use tracing::warn;

/// Pause before the log repeats the same reason.
const LOG_AGAIN: Duration = Duration::from_secs(60);

/// The reasons that were logged recently.
#[derive(Debug, Default)]
pub(crate) struct BlockedMoves {
    logged: BTreeMap<KeyId, (Cause, Blocked, Instant)>,
}

/// Why a lease must stay in place.
#[derive(Clone, PartialEq, Eq, Debug)]
enum Blocked {
    Paused(Reason),
    /// The holder may still run under its identity lease.
    NotExpired,
}

impl BlockedMoves {
    /// Whether the lease of a key must stay in place. `paused` is the reason of a pause, if there is one.
    pub(crate) fn blocks(
        &mut self,
        (key, record): (KeyId, &KeyRecord),
        paused: Option<Reason>,
        identity: Option<&IdentityLeases>,
        (cause, now): (Cause, Instant),
    ) -> bool {
        let blocked = match paused {
            Some(why) => Blocked::Paused(why),
            None if identity.and_then(|leases| leases.may_run(key, record, None)).is_some() => {
                Blocked::NotExpired
            }
            None => {
                self.logged.remove(&key);
                return false;
            }
        };
        let name = &record.name;
        let holder = record.holder.as_ref().map_or_else(|| "none".to_owned(), ToString::to_string);
        if self.is_log_due(key, cause, &blocked, now) {
            match blocked {
                Blocked::Paused(why) => {
                    warn!(key = %name, %holder, %cause, paused = %why, "automatic failover is paused: the lease stays");
                }
                Blocked::NotExpired => {
                    warn!(key = %name, %holder, %cause, "failover waits until the identity lease expires");
                }
            }
        }
        true
    }

    /// Whether the log must have this reason now. If so, it counts as logged.
    fn is_log_due(&mut self, key: KeyId, cause: Cause, blocked: &Blocked, now: Instant) -> bool {
        if let Some((old_cause, old, at)) = self.logged.get(&key)
            && *old_cause == cause
            && old == blocked
            && is_recent(*at, now)
        {
            return false;
        }
        self.logged.insert(key, (cause, blocked.clone(), now));
        true
    }

    pub(crate) fn forget_old(&mut self, now: Instant) {
        self.logged.retain(|_, (_, _, at)| is_recent(*at, now));
    }
}

fn is_recent(at: Instant, now: Instant) -> bool {
    now.saturating_duration_since(at) < LOG_AGAIN
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::placement::testing::{KEY, record};

    #[test]
    fn a_pause_blocks_at_every_tick_until_it_ends() {
        let mut moves = BlockedMoves::default();
        let key = record(None, None);
        for is_paused in [false, true, true, false, true] {
            let paused = is_paused.then(|| Reason::parse("upgrade").unwrap());
            assert_eq!(moves.blocks((KEY, &key), paused, None, (Cause::NoHolder, Instant::now())), is_paused);
        }
    }

    #[test]
    fn a_new_reason_is_logged_at_once_and_again_every_minute() {
        let mut moves = BlockedMoves::default();
        let start = Instant::now();
        let mut logged_at = Vec::new();
        for second in 0..150 {
            let now = start + Duration::from_secs(second);
            let reason = Reason::parse(if second < 70 { "upgrade" } else { "drill" }).unwrap();
            if moves.is_log_due(KEY, Cause::NoHolder, &Blocked::Paused(reason), now) {
                logged_at.push(second);
            }
            moves.forget_old(now);
        }
        assert_eq!(logged_at, [0, 60, 70, 130]);
    }
}
