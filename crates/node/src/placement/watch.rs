//! Decides when this node looks, and since when it observes the sessions as the leader. It is pure, with time as data.
//!
//! After a pause of its own process, all signers seem unreachable. So the leader restarts its observation before it
//! replaces any holder. It may do so only from time to time, because a leader that is always slow must still replace a
//! dead signer.

use interlock_planner::times::{LEADER_PAUSE, OTHER_PAUSE, OWN_STALL, ROUND};
use std::time::Instant;

#[derive(Debug)]
pub(crate) struct Watch {
    since: Option<Instant>,
    /// The latest time for the next tick.
    planned: Instant,
    restarted_at: Option<Instant>,
}

impl Watch {
    pub(crate) fn new(now: Instant) -> Self {
        Self { since: None, planned: now, restarted_at: None }
    }

    /// Plans the next tick, if nothing happens before. `due`: when the next time limit ends.
    pub(crate) fn plan(&mut self, last_tick: Instant, has_signers: bool, due: Option<Instant>) -> Instant {
        let latest = last_tick + if has_signers { LEADER_PAUSE } else { OTHER_PAUSE };
        self.planned = due.map_or(latest, |due| due.min(latest));
        self.planned
    }

    /// Call this at each tick. Returns since when missing heartbeats count. `None`: this node is not the leader.
    pub(crate) fn tick(&mut self, is_leader: bool, now: Instant) -> Option<Instant> {
        let paused = now.saturating_duration_since(self.planned) > OWN_STALL;
        self.planned = now;
        if !is_leader {
            self.since = None;
            return None;
        }
        let may_restart = self.restarted_at.is_none_or(|at| now.saturating_duration_since(at) >= ROUND);
        if paused && may_restart {
            self.restarted_at = Some(now);
            self.since = Some(now);
        }
        Some(*self.since.get_or_insert(now))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[test]
    fn without_news_the_next_tick_is_at_the_next_time_limit() {
        let start = Instant::now();
        let (soon, late) = (start + Duration::from_millis(3), start + Duration::from_secs(1));
        for (has_signers, latest) in [(true, LEADER_PAUSE), (false, OTHER_PAUSE)] {
            let mut watch = Watch::new(start);
            assert_eq!(watch.plan(start, has_signers, Some(soon)), soon);
            assert_eq!(watch.plan(start, has_signers, Some(late)), start + latest);
            assert_eq!(watch.plan(start, has_signers, None), start + latest);
        }
    }

    /// A node that rests long must not take that for a pause of its process when it becomes the leader. It would have
    /// no excuse left for a real one.
    #[test]
    fn a_planned_rest_is_no_pause_of_the_process() {
        let start = Instant::now();
        let mut watch = Watch::new(start);
        watch.tick(false, start);
        let elected = watch.plan(start, false, None);
        assert_eq!(watch.tick(true, elected), Some(elected));
        watch.plan(elected, true, None);
        let awake = elected + Duration::from_secs(2);
        assert_eq!(watch.tick(true, awake), Some(awake), "this pause was not planned");
    }

    #[test]
    fn a_leader_watches_from_its_election_on() {
        let start = Instant::now();
        let at = |after_ms| start + Duration::from_millis(after_ms);
        let mut watch = Watch::new(start);
        assert_eq!(watch.tick(false, at(20)), None);
        assert_eq!(watch.tick(true, at(40)), Some(at(40)));
        assert_eq!(watch.tick(true, at(60)), Some(at(40)));
        assert_eq!(watch.tick(false, at(80)), None);
        assert_eq!(watch.tick(true, at(100)), Some(at(100)));
    }

    #[test]
    fn after_its_own_pause_a_leader_listens_afresh() {
        let start = Instant::now();
        let mut watch = Watch::new(start);
        watch.tick(true, start);
        let awake = start + Duration::from_secs(30);
        assert_eq!(watch.tick(true, awake), Some(awake));
    }

    /// Bug: a leader that was slow at every tick always restarted its observation, and never replaced a dead signer.
    #[test]
    fn a_leader_that_is_always_slow_still_judges() {
        let start = Instant::now();
        let mut watch = Watch::new(start);
        let ticks: Vec<Instant> = (1..=30).map(|tick| start + tick * Duration::from_millis(300)).collect();
        let since: Vec<Instant> = ticks.iter().filter_map(|now| watch.tick(true, *now)).collect();
        assert!(since.iter().all(|since| *since == ticks[0]), "excused once within ten seconds");
    }

    #[test]
    fn each_restart_of_the_observation_delays_the_next_one() {
        let start = Instant::now();
        let at = |after_ms: u64| start + Duration::from_millis(after_ms);
        let mut watch = Watch::new(start);
        let mut since: Vec<Instant> = (1..=70).filter_map(|tick| watch.tick(true, at(tick * 500))).collect();
        since.dedup();
        assert_eq!(since, [500, 10_500, 20_500, 30_500].map(at));
    }
}
