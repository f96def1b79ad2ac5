//! The standby state, and the steps from it to active.

use super::{Effect, Hook, Lease, Machine, Mode, Owner, Process, Seen, SeenHolder, State, Why};
use crate::moment::Moment;
use interlock_core::Epoch;
use std::time::Duration;

impl Machine {
    /// Makes this host a standby. The lease, if there was one, no longer allows it to act.
    pub(super) fn stand_by(&mut self, now: Moment, why: Why, effects: &mut Vec<Effect>) {
        assert!(!self.exposed, "stand-by with a validator that may be active");
        self.lease = None;
        self.state = State::Standby;
        self.call = None;
        self.call_at = now;
        self.fit = self.settings.limits.check.is_none();
        self.check_at = now;
        self.on_standby_ended = self.settings.limits.on_standby.is_none();
        if let Some(limit) = self.settings.limits.on_standby {
            effects.push(Effect::RunHook { hook: Hook::OnStandby, limit, epoch: Epoch(0), why });
        }
        self.finish_if_stopping(now, effects);
    }

    /// Whether the validator can run here: it runs already, or will start.
    fn can_run(&self) -> bool {
        self.settings.mode == Mode::Run || self.process == Process::Up
    }

    /// Whether this host would take the lease now.
    pub(super) fn is_eligible(&self, now: Moment) -> bool {
        self.state == State::Standby
            && !self.stopping
            && self.on_standby_ended
            && self.fit
            && self.can_run()
            && now >= self.not_before
    }

    pub(super) fn seen_in_standby(
        &mut self,
        now: Moment,
        sent: Moment,
        seen: Seen,
        effects: &mut Vec<Effect>,
    ) {
        let eligible = self.is_eligible(now) && seen.active;
        match seen.holder {
            SeenHolder::Another => {}
            SeenHolder::Nobody if eligible => {
                self.state = State::Acquiring;
                let call = self.new_call();
                effects.push(Effect::Acquire { call, expected: seen.epoch });
            }
            SeenHolder::Nobody => {}
            SeenHolder::Us => {
                self.lease = Some(Lease { epoch: seen.epoch, sent });
                let given_back = self.given_back.is_some_and(|epoch| seen.epoch <= epoch);
                if !eligible || given_back || seen.must_stop {
                    self.release(now, effects);
                } else if !seen.lets_run || now >= self.settings.timeline.demote_at(sent) {
                    // This renewal does not allow the validator to run, or its answer was late. The next one may.
                    self.lease = None;
                } else {
                    self.gain(seen.epoch, sent, effects);
                }
            }
        }
    }

    /// The grant itself starts no time limit. Only a renewal that is sent now does.
    pub(super) fn acquired(&mut self, now: Moment, epoch: Epoch, effects: &mut Vec<Effect>) {
        if self.state != State::Acquiring {
            return;
        }
        self.state = State::Standby;
        self.call_at = now;
        if self.stopping {
            self.lease = Some(Lease { epoch, sent: now });
            self.release(now, effects);
        }
    }

    fn gain(&mut self, epoch: Epoch, sent: Moment, effects: &mut Vec<Effect>) {
        effects.push(Effect::RunUntil(self.settings.timeline.fence_at(sent)));
        self.exposed = true;
        self.state = State::Gaining;
        match self.settings.limits.on_gain {
            Some(limit) => {
                effects.push(Effect::RunHook { hook: Hook::OnGain, limit, epoch, why: Why::Started });
            }
            None => self.activate(epoch, sent, effects),
        }
    }

    pub(super) fn activate(&mut self, epoch: Epoch, now: Moment, effects: &mut Vec<Effect>) {
        self.state = State::Active;
        self.active_since = Some(now);
        self.fit = self.settings.limits.health.is_none();
        self.check_at = now;
        self.unhealthy_at =
            self.settings.limits.health.map_or(Moment::NEVER, |limits| now.plus(limits.start));
        if self.settings.mode == Mode::Run {
            self.process = Process::Starting;
            effects.push(Effect::Start { epoch });
        }
    }

    /// When to start the passive validator, which must run with or without the lease.
    pub(super) fn start_due_at(&self) -> Option<Moment> {
        let wanted = self.settings.mode == Mode::Identity
            && self.process == Process::Down
            && self.state == State::Standby
            && !self.stopping;
        wanted.then_some(self.process_not_before)
    }

    pub(super) fn check_due_at(&self) -> Option<Moment> {
        let is_standby = self.state == State::Standby && self.on_standby_ended && self.can_run();
        // A check that was written for standbys can harm a holder. Health limits say that this one does not.
        let is_watched_holder = self.runs_as_holder() && self.settings.limits.health.is_some();
        let wanted = self.settings.limits.check.is_some() && (is_standby || is_watched_holder);
        (wanted && !self.stopping).then_some(self.check_at)
    }

    pub(super) fn runs_as_holder(&self) -> bool {
        self.state == State::Active && self.process == Process::Up
    }

    pub(super) fn check(&mut self, now: Moment, effects: &mut Vec<Effect>) {
        let Some(limit) = self.settings.limits.check else { return };
        // The end of the hook replaces this time. Until then, no other check is due.
        self.check_at = now.plus(limit).plus(self.settings.check_every);
        let epoch = self.epoch().unwrap_or(Epoch(0));
        effects.push(Effect::RunHook { hook: Hook::Check, limit, epoch, why: Why::Started });
    }

    pub(super) fn checked(&mut self, now: Moment, worked: bool) {
        self.fit = worked;
        self.check_at = now.plus(self.settings.check_every);
        if let Some(limits) = self.settings.limits.health.filter(|_| worked && self.runs_as_holder()) {
            self.unhealthy_at = now.plus(limits.unhealthy_after);
        }
    }

    pub(super) fn finish_if_stopping(&mut self, now: Moment, effects: &mut Vec<Effect>) {
        if self.stopping && self.on_standby_ended && self.state == State::Standby {
            self.finish(now, effects);
        }
    }

    /// Ends the agent. A passive unit continues to run, but a child ends with the agent.
    fn finish(&mut self, now: Moment, effects: &mut Vec<Effect>) {
        if self.settings.owner == Owner::Child && self.process != Process::Down {
            self.order += 1;
            let limit = self.settings.limits.stop;
            effects.push(Effect::Terminate { order: self.order, limit });
            let until = now.plus(limit).plus(Duration::from_secs(1));
            self.state = State::Closing { until, killed: false };
        } else {
            self.state = State::Finished;
            effects.push(Effect::Finish);
        }
    }
}
