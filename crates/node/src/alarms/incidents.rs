//! Shares the [`Incidents`] of the leader between its tasks. Nothing is decided here.
//!
//! Other nodes know them from the log.

use crate::common::wall_clock::unix_ms;
use crate::consensus::raft::Roles;
use interlock_core::KeyId;
use interlock_core::events::AlarmRecord;
use interlock_health::incident::{Alarm, Incidents, Look, Open};
use interlock_health::{Kind, Subject};
use interlock_host::Mutex;
use openraft::ServerState;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Number of ended alarms that are kept.
const ENDED_MAX: usize = 200;

/// An alarm that was raised, changed or ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct News {
    pub(crate) key: KeyId,
    pub(crate) kind: Kind,
    pub(crate) alarm: Alarm,
    /// The alarm has ended.
    pub(crate) over: bool,
    /// When it ended, in ms since 1970.
    pub(crate) ended_at_ms: Option<u64>,
}

#[derive(Debug, Default)]
struct Inner {
    leads: bool,
    /// `None`: this node does not lead, or has not taken over yet.
    incidents: Option<Incidents>,
    /// The records of the leader, until this node takes over.
    heard: Vec<AlarmRecord>,
    /// The newest is last.
    ended: VecDeque<News>,
    /// How often this node stopped being the leader.
    step_downs: u64,
    receivers: usize,
}

#[derive(Debug, Default)]
pub(crate) struct Alarms {
    inner: Mutex<Inner>,
    /// The alarm that only a node without a leader can send.
    pub(crate) leaderless: Mutex<Open>,
}

impl Alarms {
    /// Stores the records of the leader, unless that is this node.
    pub(crate) fn hear(&self, heard: Vec<AlarmRecord>) {
        let mut inner = self.inner.lock();
        if !inner.leads {
            inner.heard = heard;
        }
    }

    /// Calls [`Self::lead`] or [`Self::follow`] after each change of the role. Returns when consensus has stopped.
    pub(crate) async fn watch_role(&self, mut roles: Roles) {
        loop {
            let is_leader = roles.borrow_and_update().state == ServerState::Leader;
            if is_leader {
                self.lead();
            } else {
                self.follow();
            }
            if roles.changed().await.is_err() {
                return;
            }
        }
    }

    /// Call this while this node is the leader.
    pub(crate) fn lead(&self) {
        self.inner.lock().leads = true;
    }

    /// Call this while it is not. It keeps its records, because it may lead again before it gets newer ones.
    pub(crate) fn follow(&self) {
        let mut inner = self.inner.lock();
        inner.leads = false;
        if let Some(incidents) = inner.incidents.take() {
            inner.heard = incidents.records();
            inner.step_downs += 1;
        }
    }

    /// Whether this node leads, and has not called [`Self::take_over`] yet.
    pub(crate) fn must_take_over(&self) -> bool {
        let inner = self.inner.lock();
        inner.leads && inner.incidents.is_none()
    }

    /// `logged`: the records in the state after a confirmed read, if it has an event trail.
    pub(crate) fn take_over(&self, logged: Option<Vec<AlarmRecord>>, now: Instant) {
        let mut inner = self.inner.lock();
        if inner.leads && inner.incidents.is_none() {
            let heard = std::mem::take(&mut inner.heard);
            inner.incidents = Some(Incidents::take_over(logged.unwrap_or(heard), inner.receivers, now));
        }
    }

    /// `None`: this node has not taken over.
    pub(crate) fn with_incidents<T>(&self, call: impl FnOnce(&mut Incidents) -> T) -> Option<T> {
        self.inner.lock().incidents.as_mut().map(call)
    }

    /// Returns the new alarms.
    pub(crate) fn step(&self, look: &Look<'_>) -> Vec<Alarm> {
        let Inner { incidents: Some(incidents), ended, .. } = &mut *self.inner.lock() else {
            return Vec::new();
        };
        let before = Arc::clone(incidents.open());
        incidents.step(look);
        let after = &incidents.open().alarms;

        for (&(key, kind), alarm) in before.alarms.iter().filter(|(id, _)| !after.contains_key(id)) {
            if kind.is_listed() {
                ended.push_back(News {
                    key,
                    kind,
                    alarm: alarm.clone(),
                    over: true,
                    ended_at_ms: look.unix_ms,
                });
            }
        }
        ended.drain(..ended.len().saturating_sub(ENDED_MAX));
        after
            .iter()
            .filter(|(id, _)| !before.alarms.contains_key(id))
            .map(|(_, alarm)| alarm.clone())
            .collect()
    }

    /// What is open at this node. Only the leader has anything.
    pub(crate) fn own(&self) -> Arc<Open> {
        self.with_incidents(|incidents| Arc::clone(incidents.open())).unwrap_or_default()
    }

    /// What is open in the cluster, as far as this node knows.
    pub(crate) fn known(&self) -> Arc<Open> {
        let inner = self.inner.lock();
        match &inner.incidents {
            Some(incidents) => Arc::clone(incidents.open()),
            None => Arc::new(Open::from_records(inner.heard.iter().filter(|record| record.is_open))),
        }
    }

    /// The texts of the own alarms of this kind, by key.
    pub(crate) fn texts(&self, of: Kind) -> BTreeMap<KeyId, String> {
        let own = self.own();
        let alarms = own.alarms.iter().filter(|((_, kind), _)| *kind == of);
        alarms.map(|((key, _), alarm)| (*key, alarm.text.clone())).collect()
    }

    /// Returns the index of a new receiver.
    pub(crate) fn add_receiver(&self) -> usize {
        let mut inner = self.inner.lock();
        inner.receivers += 1;
        inner.receivers - 1
    }

    /// The records that make the log equal to what this leader knows.
    pub(crate) fn unlogged(&self, logged: &[AlarmRecord]) -> Vec<AlarmRecord> {
        self.with_incidents(|incidents| incidents.unlogged(logged)).unwrap_or_default()
    }

    /// This number changes when this node stops being the leader. If an alarm disappears then, it may not have ended.
    pub(crate) fn step_downs(&self) -> u64 {
        self.inner.lock().step_downs
    }

    /// The newest alarms that ended while this node was the leader, in the order of their ends.
    pub(crate) fn ended(&self) -> Vec<News> {
        self.inner.lock().ended.iter().cloned().collect()
    }

    /// The own alarms that [are listed](Kind::is_listed), by key, and the number of keys that are only counted.
    pub(crate) fn list(&self) -> (Vec<(KeyId, Kind, Alarm)>, u64) {
        let (mut listed, mut more) = (Vec::new(), 0);
        for (&(key, kind), alarm) in self.own().alarms.iter().filter(|(id, it)| it.needs_operator(id.1)) {
            match alarm.subject {
                Subject::MoreKeys(count) => more += count as u64,
                _ => listed.push((key, kind, alarm.clone())),
            }
        }
        (listed, more)
    }
}

/// Since an alarm was first raised, by the clocks of two machines.
pub(crate) fn alarm_age(alarm: &Alarm) -> Option<Duration> {
    Some(Duration::from_millis(unix_ms()?.saturating_sub(alarm.raised_at_ms?)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use interlock_health::{Assessment, Problem};

    impl Alarms {
        /// This node leads, and a look finds only these problems.
        pub(crate) fn find(&self, found: &[(KeyId, &str, Kind, &str)]) {
            let now = Instant::now();
            self.lead();
            self.take_over(None, now);
            let problem = |&(key, name, kind, text): &(KeyId, &str, Kind, &str)| {
                Problem::of(kind, &Subject::Key(name.parse().unwrap(), key), text)
            };
            let problems: Vec<Problem> = found.iter().map(problem).collect();
            let keys = &Assessment::new(self.own(), BTreeMap::new());
            self.step(&Look {
                problems: &problems,
                keys,
                detector_wait: Duration::ZERO,
                now,
                unix_ms: unix_ms(),
            });
        }
    }

    #[test]
    fn a_node_that_leads_again_goes_on_with_its_alarms_and_keeps_the_newest_ended_ones() {
        let alarms = Alarms::default();
        for number in 0..=ENDED_MAX + 1 {
            alarms.find(&[]);
            alarms.find(&[(KeyId([1; 32]), "val", Kind::NoCandidate, &number.to_string())]);
        }
        let of_leader = || alarms.with_incidents(|incidents| incidents.records());
        let records = of_leader();
        alarms.follow();
        assert_eq!((of_leader(), alarms.list().0, alarms.known().alarms.len()), (None, vec![], 1));

        alarms.lead();
        alarms.take_over(None, Instant::now());
        assert_eq!((of_leader(), alarms.step_downs()), (records, 1));
        let texts: Vec<String> = alarms.ended().into_iter().map(|ended| ended.alarm.text).collect();
        assert_eq!(texts, (1..=ENDED_MAX).map(|number| number.to_string()).collect::<Vec<_>>());
    }
}
