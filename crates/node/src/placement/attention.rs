//! Decides which keys the failure detector checks, and when. It is pure, with time as data.
//!
//! A key is checked when something changed, and when a time limit of the key ends. Each key is also checked regularly
//! in a round over all keys, in case a change was missed. With 100,000 keys, checking all of them at every tick would
//! use a whole core.

use interlock_core::KeyId;
use interlock_planner::times::ROUND;
use std::collections::{BTreeSet, HashMap};
use std::time::Instant;

/// The keys to check.
#[derive(Debug, Default)]
pub(crate) struct Attention {
    due: BTreeSet<(Instant, KeyId)>,
    at: HashMap<KeyId, Instant>,
    /// All keys of the present round.
    round: Vec<KeyId>,
    round_began: Option<Instant>,
    /// How many keys of `round` were checked.
    checked: usize,
}

impl Attention {
    /// Checks a key at `at`, unless an earlier check is planned.
    pub(crate) fn check(&mut self, key: KeyId, at: Instant) {
        if let Some(earlier) = self.at.get(&key).copied() {
            if earlier <= at {
                return;
            }
            self.due.remove(&(earlier, key));
        }
        self.at.insert(key, at);
        self.due.insert((at, key));
    }

    /// Starts a round over these keys. At each moment, the part of them that is due is checked.
    pub(crate) fn begin_round(&mut self, keys: Vec<KeyId>, now: Instant) {
        (self.round, self.round_began, self.checked) = (keys, Some(now), 0);
    }

    /// Starts a round in which all these keys are due now.
    pub(crate) fn check_all(&mut self, keys: Vec<KeyId>, now: Instant) {
        // If the machine has run for less than a round, such an early time does not exist. Then this is a normal round.
        self.begin_round(keys, now.checked_sub(ROUND).unwrap_or(now));
    }

    /// Whether all keys of the round were checked, and its time is over.
    pub(crate) fn round_is_over(&self, now: Instant) -> bool {
        let all_seen = self.checked == self.round.len();
        all_seen && self.round_began.is_none_or(|began| now.saturating_duration_since(began) >= ROUND)
    }

    /// Returns up to `max` of the keys that must be checked now.
    pub(crate) fn take(&mut self, now: Instant, max: usize) -> Vec<KeyId> {
        let mut keys = Vec::new();
        while keys.len() < max
            && let Some((at, key)) = self.due.first().copied()
            && at <= now
        {
            self.due.pop_first();
            self.at.remove(&key);
            keys.push(key);
        }
        let end = self.round_until(now).min(self.checked + (max - keys.len())).max(self.checked);
        keys.extend(&self.round[self.checked..end]);
        self.checked = end;
        keys
    }

    /// The next planned check of a key. `None`: none is planned.
    pub(crate) fn next_at(&self) -> Option<Instant> {
        self.due.first().map(|(at, _)| *at)
    }

    /// The number of keys that the round should have checked by now.
    fn round_until(&self, now: Instant) -> usize {
        let Some(began) = self.round_began else { return 0 };
        let gone = now.saturating_duration_since(began).as_millis();
        let share = (self.round.len() as u128).saturating_mul(gone) / ROUND.as_millis();
        usize::try_from(share).unwrap_or(usize::MAX).min(self.round.len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    impl Attention {
        /// The number of planned checks.
        pub(crate) fn waiting(&self) -> usize {
            self.due.len()
        }
    }

    fn key(byte: u8) -> KeyId {
        KeyId([byte; 32])
    }

    #[test]
    fn a_key_is_checked_once_at_the_earliest_moment_asked_for() {
        let start = Instant::now();
        let at = |after_ms| start + Duration::from_millis(after_ms);
        let mut attention = Attention::default();
        attention.check(key(1), at(100));
        attention.check(key(1), at(50));
        attention.check(key(1), at(70));
        attention.check(key(2), at(60));
        assert_eq!((attention.take(at(49), 10), attention.next_at()), (vec![], Some(at(50))));
        assert_eq!(attention.take(at(60), 10), [key(1), key(2)]);
        assert_eq!(
            (attention.take(at(1000), 10), attention.next_at(), attention.waiting()),
            (vec![], None, 0)
        );
    }

    #[test]
    fn no_tick_takes_more_than_it_may_and_nothing_is_lost() {
        let now = Instant::now();
        let mut attention = Attention::default();
        (0..100).for_each(|byte| attention.check(key(byte), now));
        let mut taken = Vec::new();
        while let part @ [_, ..] = &*attention.take(now, 30) {
            assert!(part.len() <= 30);
            taken.extend_from_slice(part);
        }
        assert_eq!(taken, (0..100).map(key).collect::<Vec<_>>());
    }

    #[test]
    fn a_round_looks_at_every_key_without_news() {
        let start = Instant::now();
        let mut attention = Attention::default();
        assert!(attention.round_is_over(start));
        attention.begin_round((0..100).map(key).collect(), start);
        let mut seen = Vec::new();
        for tick in 0..=500 {
            let now = start + Duration::from_millis(20) * tick;
            let part = attention.take(now, 1000);
            assert!(part.len() <= 1, "spread evenly");
            assert_eq!(attention.round_is_over(now), tick == 500);
            seen.extend(part);
        }
        assert_eq!(seen, (0..100).map(key).collect::<Vec<_>>());
    }
}
