//! Finds the alarms that are new since the last tick. An alarm is reported when it is raised, when its text changes,
//! and when it ends. This file is pure.

use crate::failover::{Alarm, AlarmKind, Alarms, News};
use interlock_core::KeyId;
use std::collections::BTreeMap;

/// The alarms that one receiver already knows.
#[derive(Debug, Default)]
pub(crate) struct AlarmNews {
    reported: BTreeMap<(KeyId, AlarmKind), Alarm>,
    step_downs: u64,
}

impl AlarmNews {
    /// Returns the alarms that were raised, changed or ended since the last tick. `only` selects one key.
    pub(crate) fn tick(&mut self, raised: &Alarms, only: Option<KeyId>) -> Vec<News> {
        let step_downs = raised.step_downs();
        if std::mem::replace(&mut self.step_downs, step_downs) != step_downs {
            // Another node was the leader in between. This node does not know how these alarms ended.
            self.reported.clear();
        }
        let (mut now, mut news) = (BTreeMap::new(), Vec::new());
        let (alarms, _) = raised.list();
        for (key, kind, alarm) in alarms.into_iter().filter(|(key, ..)| only.is_none_or(|only| only == *key))
        {
            // The previous leader has reported an inherited alarm, and it may have ended since.
            if self.reported.remove(&(key, kind)).as_ref() != Some(&alarm) && !alarm.inherited {
                news.push(News { key, kind, alarm: alarm.clone(), over: false, ended_at_ms: None });
            }
            now.insert((key, kind), alarm);
        }
        let over = std::mem::replace(&mut self.reported, now);
        if over.is_empty() {
            return news;
        }
        let ended = raised.ended();
        news.extend(over.into_iter().map(|((key, kind), alarm)| {
            let is_match =
                |ended: &&News| (ended.key, ended.kind, ended.alarm.since) == (key, kind, alarm.since);
            let ended_at_ms = ended.iter().rev().find(is_match).and_then(|ended| ended.ended_at_ms);
            News { key, kind, alarm, over: true, ended_at_ms }
        }));
        news
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use interlock_core::KeyName;
    use std::time::{Duration, Instant};

    const KEY: KeyId = KeyId([3; 32]);

    struct World {
        raised: Alarms,
        news: AlarmNews,
        start: Instant,
    }

    impl World {
        fn new() -> Self {
            Self { raised: Alarms::default(), news: AlarmNews::default(), start: Instant::now() }
        }

        fn raise(&self, text: &str, after_ms: u64) {
            let (name, now) = (KeyName::parse("val").unwrap(), self.start + Duration::from_millis(after_ms));
            self.raised.raise(KEY, AlarmKind::NoCandidate, &name, text.to_owned(), now);
        }

        fn tick(&mut self, only: Option<KeyId>) -> Vec<(String, bool)> {
            self.news.tick(&self.raised, only).into_iter().map(|news| (news.alarm.text, news.over)).collect()
        }
    }

    fn reported(text: &str, over: bool) -> Vec<(String, bool)> {
        vec![(text.to_owned(), over)]
    }

    #[test]
    fn an_alarm_is_told_once_again_when_it_says_more_and_when_it_is_over() {
        let mut world = World::new();
        assert_eq!(world.tick(None), []);
        world.raise("nobody can take it", 0);
        assert_eq!(world.tick(None), reported("nobody can take it", false));
        assert_eq!(world.tick(None), []);
        world.raise("still nobody", 1);
        assert_eq!(world.tick(None), reported("still nobody", false));
        world.raised.clear(KEY, AlarmKind::NoCandidate);
        assert_eq!(world.tick(None), reported("still nobody", true));
        assert_eq!(world.tick(None), []);
        world.raise("still nobody", 2);
        assert_eq!(world.tick(Some(KeyId([4; 32]))), []);
        assert_eq!(world.tick(Some(KEY)), reported("still nobody", false));
    }

    /// Bug: if an alarm ended while the leader changed, its end was never reported.
    #[test]
    fn the_end_of_an_inherited_alarm_is_told() {
        let mut world = World::new();
        world.raised.hear(vec![Alarm::of_older_leader((KEY, AlarmKind::NoCandidate), Some(7))]);
        world.raised.inherit(|_| KeyName::parse("val").ok(), world.start);
        assert_eq!(world.tick(None), []);
        world.raised.clear(KEY, AlarmKind::NoCandidate);
        assert_eq!(world.tick(None), reported("raised by the leader before this one", true));
    }

    #[test]
    fn a_node_that_stops_leading_does_not_say_that_all_is_over() {
        let mut world = World::new();
        world.raise("nobody can take it", 0);
        world.tick(None);
        world.raised.clear_all();
        assert_eq!(world.tick(None), []);
        world.raise("nobody can take it", 0);
        assert_eq!(world.tick(None), reported("nobody can take it", false), "it leads again");
    }
}
