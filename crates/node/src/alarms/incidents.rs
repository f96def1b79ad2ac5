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
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

#[derive(Debug, Default)]
struct Inner {
    leads: bool,
    /// `None`: this node does not lead, or has not taken over yet.
    incidents: Option<Incidents>,
    /// What this node shows until it takes over.
    logged: Vec<AlarmRecord>,
    /// How often this node stopped being the leader.
    step_downs: u64,
    receivers: usize,
    /// For each receiver: this node sends to it even as a follower, because the leader lacks it.
    stand_ins: Vec<bool>,
}

#[derive(Debug, Default)]
pub(crate) struct Alarms {
    inner: Mutex<Inner>,
    /// The alarm that only a node without a leader can send.
    pub(crate) leaderless: Mutex<Open>,
}

impl Alarms {
    /// Stores the records of the log, unless this node leads.
    pub(crate) fn set_logged(&self, logged: Vec<AlarmRecord>) {
        let mut inner = self.inner.lock();
        if !inner.leads {
            inner.logged = logged;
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

    /// Call this while it is not. It shows its own records until it reads those of the log.
    pub(crate) fn follow(&self) {
        let mut inner = self.inner.lock();
        inner.leads = false;
        if let Some(incidents) = inner.incidents.take() {
            inner.logged = incidents.records();
            inner.step_downs += 1;
        }
    }

    /// Whether this node leads, and has not called [`Self::take_over`] yet.
    pub(crate) fn must_take_over(&self) -> bool {
        let inner = self.inner.lock();
        inner.leads && inner.incidents.is_none()
    }

    /// `logged`: the records in the state after a confirmed read.
    pub(crate) fn take_over(&self, logged: Vec<AlarmRecord>, now: Instant) {
        let mut inner = self.inner.lock();
        if inner.leads && inner.incidents.is_none() {
            inner.logged.clear();
            inner.incidents = Some(Incidents::take_over(logged, inner.receivers, now));
        }
    }

    /// `None`: this node has not taken over.
    pub(crate) fn with_incidents<T>(&self, call: impl FnOnce(&mut Incidents) -> T) -> Option<T> {
        self.inner.lock().incidents.as_mut().map(call)
    }

    /// Returns the new alarms.
    pub(crate) fn step(&self, look: &Look<'_>) -> Vec<Alarm> {
        let Some(incidents) = &mut self.inner.lock().incidents else {
            return Vec::new();
        };
        let before = Arc::clone(incidents.open());
        incidents.step(look);
        let after = &incidents.open().alarms;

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
            None => Arc::new(Open::from_records(inner.logged.iter().filter(|record| record.is_open))),
        }
    }

    /// The texts of the own alarms of this kind, by key.
    pub(crate) fn texts(&self, of: Kind) -> BTreeMap<KeyId, String> {
        let own = self.own();
        let alarms = own.alarms.iter().filter(|((_, kind), _)| *kind == of);
        alarms.map(|((key, _), alarm)| (*key, alarm.text.clone())).collect()
    }

    pub(crate) fn set_stand_ins(&self, stand_ins: Vec<bool>) {
        self.inner.lock().stand_ins = stand_ins;
    }

    pub(crate) fn stands_in(&self, receiver: usize) -> bool {
        self.inner.lock().stand_ins.get(receiver) == Some(&true)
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
            let logged = self.inner.lock().logged.clone();
            self.take_over(logged, now);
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
    fn a_former_leader_shows_its_alarms_until_it_reads_the_log() {
        let alarms = Alarms::default();
        alarms.find(&[(KeyId([1; 32]), "val", Kind::NoCandidate, "no standby")]);
        alarms.set_logged(Vec::new());
        assert_eq!((alarms.list().0.len(), alarms.step_downs()), (1, 0));

        alarms.follow();
        assert_eq!((alarms.list().0.len(), alarms.known().alarms.len(), alarms.step_downs()), (0, 1, 1));
        alarms.set_logged(Vec::new());
        assert!(alarms.known().alarms.is_empty());
    }
}
