//! Keeps a lease in place although the failure detector would move it. The reason is a pause by an operator, or an
//! identity lease that has not expired. The log says so for each cause, and again every minute.
//!
//! The driver checks this before it proposes a failover, to avoid useless proposals. The actual protection is
//! elsewhere: in the approval rules (R27) and the proposer.

use crate::failover::cause::Cause;
use crate::proposer::IdentityLeases;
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
        let logged = self.logged.get(&key);
        if !logged
            .is_some_and(|(old_cause, old, at)| (old_cause, old) == (&cause, &blocked) && is_recent(*at, now))
        {
            self.logged.insert(key, (cause, blocked.clone(), now));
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
    use crate::failover::testing::{KEY, record};

    impl BlockedMoves {
        /// The pause that keeps this lease in place, if the last tick found one.
        fn pause(&self, key: KeyId) -> Option<&Reason> {
            match self.logged.get(&key) {
                Some((_, Blocked::Paused(why), _)) => Some(why),
                _ => None,
            }
        }
    }

    #[test]
    fn a_pause_blocks_at_every_tick_and_is_known_until_it_ends() {
        let (mut moves, key, start) = (BlockedMoves::default(), record(None, None), Instant::now());
        let tick = |moves: &mut BlockedMoves, paused: Option<&Reason>, now: Instant| {
            let blocks = moves.blocks((KEY, &key), paused.cloned(), None, (Cause::NoHolder, now));
            moves.forget_old(now);
            assert_eq!((blocks, moves.pause(KEY)), (paused.is_some(), paused));
        };
        let [first, second] = ["upgrade", "drill"].map(|why| Reason::parse(why).unwrap());
        for paused in [Some(&first), Some(&first), Some(&second), None, Some(&first)] {
            tick(&mut moves, paused, start);
        }
        tick(&mut moves, Some(&first), start + LOG_AGAIN);
        moves.forget_old(start + 2 * LOG_AGAIN);
        assert_eq!(moves.pause(KEY), None);
    }
}
