//! Finds the alarms that are new since the last tick. An alarm is reported when it is raised, when its text changes,
//! and when it ends. This file is pure.

use crate::alarms::{Alarms, News};
use interlock_core::KeyId;
use interlock_health::Kind;
use interlock_health::incident::Alarm;
use std::collections::BTreeMap;

/// The alarms that one receiver already knows.
#[derive(Debug, Default)]
pub(crate) struct AlarmNews {
    reported: BTreeMap<(KeyId, Kind), Alarm>,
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
            let is_same = |known: Alarm| {
                !known.is_inherited && known.text == alarm.text && known.raised_at_ms == alarm.raised_at_ms
            };
            if !self.reported.remove(&(key, kind)).is_some_and(is_same) && !alarm.is_inherited {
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
            let is_match = |ended: &&News| {
                (ended.key, ended.kind, ended.alarm.raised_at_ms) == (key, kind, alarm.raised_at_ms)
            };
            let ended_at_ms = ended.iter().rev().find(is_match).and_then(|ended| ended.ended_at_ms);
            News { key, kind, alarm, over: true, ended_at_ms }
        }));
        news
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Instant;

    const KEY: KeyId = KeyId([3; 32]);

    #[derive(Default)]
    struct World {
        raised: Alarms,
        news: AlarmNews,
    }

    impl World {
        fn raise(&self, text: &str) {
            self.raised.find(&[(KEY, "val", Kind::NoCandidate, text)]);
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
        let mut world = World::default();
        assert_eq!(world.tick(None), []);
        world.raise("nobody can take it");
        assert_eq!(world.tick(None), reported("nobody can take it", false));
        assert_eq!(world.tick(None), []);
        world.raise("still nobody");
        assert_eq!(world.tick(None), reported("still nobody", false));
        world.raised.find(&[]);
        assert_eq!(world.tick(None), reported("still nobody", true));
        assert_eq!(world.tick(None), []);
        world.raise("still nobody");
        assert_eq!(world.tick(Some(KeyId([4; 32]))), []);
        assert_eq!(world.tick(Some(KEY)), reported("still nobody", false));
    }

    /// Bug: if an alarm ended while the leader changed, its end was never reported.
    #[test]
    fn the_end_of_an_inherited_alarm_is_told() {
        let mut world = World::default();
        world.raise("no standby");
        world.raised.follow();
        world.raised.lead();
        world.raised.take_over(None, Instant::now());
        assert_eq!(world.tick(None), []);
        world.raised.find(&[]);
        assert_eq!(world.tick(None), reported("no standby", true));
    }

    #[test]
    fn a_node_that_stops_leading_does_not_say_that_all_is_over() {
        let mut world = World::default();
        world.raise("nobody can take it");
        world.tick(None);
        world.raised.follow();
        assert_eq!(world.tick(None), []);
        world.raise("nobody can take it");
        assert_eq!(world.tick(None), reported("nobody can take it", false), "it leads again");
    }
}
