//! The planned moves of a simulated world: commands of operators, and drains.

use super::{CLUSTER, Event, MS, World};
use crate::placement::View;
use crate::placement::drain::Moving;
use crate::placement::testing::reason;
use interlock_core::{Action, Command, Holder, KeyId};
use interlock_planner::lease::{Facts, Memory, rank};
use std::time::{Duration, Instant};

pub(super) struct PlannedMove {
    _moving: Moving,
    from: Holder,
    to: Holder,
    /// `None`: it was proposed.
    action: Option<Action>,
    ends_at: Instant,
}

impl World {
    fn with_facts<T>(&self, read: impl FnOnce(&Facts<'_>) -> T) -> T {
        self.leader.sessions.read(|sessions| {
            let view =
                View::new(sessions, &self.leader.detector.settings, &self.state, self.clock_of_leader());
            read(&view.facts(self.key, self.state.key(self.key).unwrap()))
        })
    }

    pub(super) fn operate(&mut self) {
        let host = self.chance.below(2) as usize;
        match self.chance.below(10) {
            0 => self.set_maintenance(host, true),
            1..=3 => return self.set_maintenance(host, false),
            4 => return self.set_primary(host),
            _ => {}
        }

        let (best, limit) = self.with_facts(|facts| {
            (rank(facts, &Memory::default()).first().map(|best| best.process.clone()), facts.drain_limit())
        });
        let Some(to) = best else { return };
        let expected_epoch = self.state.key(self.key).unwrap().epoch;
        let action = Action::Handover {
            expected_epoch,
            to: to.clone(),
            reason: reason("operator"),
            grounds: None,
            cause: None,
        };
        self.begin_drain(to, action, limit);
    }

    pub(super) fn set_maintenance(&mut self, host: usize, begins: bool) {
        let expected_version = self.state.book().settings().automation_version();
        let signer = self.hosts[host].me.signer.clone();
        let action = Action::SetMaintenance { expected_version, signer, begins, reason: reason("work") };
        self.change(KeyId::of_cluster(CLUSTER), action);
    }

    pub(super) fn set_primary(&mut self, host: usize) {
        let expected_version = self.state.key(self.key).unwrap().version;
        let signer = Some(self.hosts[host].me.signer.clone());
        self.change(self.key, Action::SetPrimary { expected_version, signer, reason: reason("wish") });
    }

    fn change(&mut self, key: KeyId, action: Action) {
        let verdict = self.apply(&Command { cluster: CLUSTER, key, action });
        assert!(!verdict.is_denied(), "{verdict:?}");
        self.leader.sessions.check_again(self.key);
    }

    /// Asks any holder, also one that cannot hear or obey.
    pub(super) fn begin_drain(&mut self, to: Holder, action: Action, limit: Duration) {
        let record = self.state.key(self.key).unwrap();
        let Some(from) = record.holder.clone() else { return self.propose(action) };
        let Ok(moving) = self.leader.drains.begin(self.key, "test", &to) else { return };
        moving.ask(&from, record.epoch);
        let ends_at = self.clock_of_leader() + limit;
        self.leader.planned = Some(PlannedMove { _moving: moving, from, to, action: Some(action), ends_at });
    }

    /// The real decision, judged by what the leader has heard from the other host.
    pub(super) fn must_stop(&self, host: usize, agent: &Holder) -> bool {
        let must_stop = self.with_facts(|facts| self.leader.drains.must_stop(facts, agent));
        let timeout = self.leader.detector.settings.heartbeat_timeout();
        let has_standby =
            matches!(self.leader.ready_at[1 - host], Some(at) if self.clock_of_leader() < at + timeout);
        // The standby can also be a new agent on the same host.
        let is_restart = matches!(&self.leader.planned, Some(planned) if planned.to.signer == agent.signer);
        assert!(
            !must_stop || has_standby || is_restart,
            "seed {}: stopped without a ready standby",
            self.seed
        );
        must_stop
    }

    /// Also proposes the move if the holder has not stopped. The gate alone must keep the hosts apart.
    pub(super) fn follow_planned_move(&mut self) {
        let now = self.clock_of_leader();
        let Some(planned) = &mut self.leader.planned else { return };
        let gave_back = self.state.key(self.key).unwrap().holder.as_ref() != Some(&planned.from);
        let Some(action) = planned.action.take_if(|_| gave_back || now >= planned.ends_at) else { return };

        let to = planned.to.clone();
        self.stops += u64::from(gave_back);
        if self.with_facts(|facts| facts.is_ready(&to)) { self.propose(action) } else { self.end_move() }
    }

    pub(super) fn propose(&mut self, action: Action) {
        let since = self.clock_of_leader() - self.origin;
        match self.leader.gate.admit(self.leader.term, self.key, self.state.key(self.key), &action, since) {
            Ok(moved) => {
                let command = Command { cluster: CLUSTER, key: self.key, action };
                self.after(10 * MS, Event::Commit { command, moved, call: None });
            }
            Err(_) => self.end_move(),
        }
    }

    pub(super) fn end_move(&mut self) {
        self.leader.planned.take_if(|planned| planned.action.is_none());
        let again_at = self.clock_of_leader() + Duration::from_millis(20);
        self.leader.detector.checker.answered(self.key, again_at);
    }
}
