//! Makes an active validator passive: normally if there is time, otherwise by SIGKILL.

use super::{Effect, Hook, Machine, Mode, Process, State, Step, Why};
use crate::moment::Moment;
use interlock_core::Epoch;
use std::time::Duration;

impl Machine {
    pub(super) fn demote(&mut self, now: Moment, why: Why, effects: &mut Vec<Effect>) {
        self.pause_before_gain(now, why);
        self.make_passive(now, why, effects);
    }

    /// The leader keeps the free lease for the next holder, so this host needs no pause. If the next holder fails,
    /// this one can take over at once.
    pub(super) fn obey_stop_order(&mut self, now: Moment, effects: &mut Vec<Effect>) {
        self.pause = Duration::ZERO;
        self.make_passive(now, Why::StepDown, effects);
    }

    fn make_passive(&mut self, now: Moment, why: Why, effects: &mut Vec<Effect>) {
        let epoch = self.lease.map_or(Epoch(0), |lease| lease.epoch);
        match self.settings.limits.on_lose {
            Some(limit) => {
                let until = now.plus(limit).plus(self.settings.timeline.kill_margin / 2);
                self.state = State::Demoting { step: Step::Hook, until, why };
                effects.push(Effect::RunHook { hook: Hook::OnLose, limit, epoch, why });
            }
            None => self.terminate(now, why, effects),
        }
    }

    fn terminate(&mut self, now: Moment, why: Why, effects: &mut Vec<Effect>) {
        self.order += 1;
        let limit = self.settings.limits.stop;
        effects.push(Effect::Terminate { order: self.order, limit });
        let until = now.plus(limit).plus(self.settings.timeline.kill_margin / 2);
        self.state = State::Demoting { step: Step::Terminate, until, why };
    }

    /// Kills everything. The machine continues only after a confirmation that no process is alive.
    pub(super) fn fence(&mut self, why: Why, effects: &mut Vec<Effect>) {
        if matches!(self.state, State::Finished) {
            return;
        }
        self.order += 1;
        effects.push(Effect::Kill { order: self.order });
        self.state = match self.state {
            State::Closing { .. } => State::Closing { until: Moment::NEVER, killed: true },
            _ => State::Fencing { why },
        };
    }

    /// Makes a validator passive that the agent did not activate. This also applies if the lease has arrived meanwhile,
    /// because the validator did not wait for `on_gain`.
    pub(super) fn end_unleased(&mut self, now: Moment, effects: &mut Vec<Effect>) {
        match (self.settings.mode, self.state) {
            (_, State::Fencing { .. } | State::Closing { .. } | State::Finished)
            | (Mode::Identity, State::Demoting { .. }) => return,
            (Mode::Identity, _) => self.demote(now, Why::Unleased, effects),
            (Mode::Run, _) => self.fence(Why::Unleased, effects),
        }
        self.exposed = true;
    }

    pub(super) fn hook_ended(&mut self, now: Moment, hook: Hook, worked: bool, effects: &mut Vec<Effect>) {
        match (hook, self.state) {
            (Hook::Check, _) => self.checked(now, worked),
            (Hook::OnStandby, _) => {
                self.on_standby_ended = true;
                self.finish_if_stopping(now, effects);
            }
            (Hook::OnGain, State::Gaining) if worked => {
                let epoch = self.lease.map_or(Epoch(0), |lease| lease.epoch);
                self.activate(epoch, now, effects);
            }
            (Hook::OnGain, State::Gaining) => self.demote(now, Why::GainFailed, effects),
            (Hook::OnLose, State::Demoting { step: Step::Hook, why, .. }) => {
                match (self.settings.mode, worked) {
                    // The process must end, whatever the result of the hook.
                    (Mode::Run, _) => self.terminate(now, why, effects),
                    (Mode::Identity, true) => self.became_passive(now, effects),
                    (Mode::Identity, false) => self.fence(why, effects),
                }
            }
            _ => {}
        }
    }

    /// The validator ended without an order, or because of the watchdog's own deadline.
    pub(super) fn ended(&mut self, now: Moment, effects: &mut Vec<Effect>) {
        if self.state == State::Gaining {
            // This report may have been sent before the order to run `on_gain`. Then the hook may still run, because
            // the watchdog did not kill it.
            return self.fence(Why::Ended, effects);
        }
        if !self.exposed {
            self.pause_before_start(now);
        }
        self.process = Process::Down;
        match self.state {
            State::Active => {
                self.pause_before_gain(now, Why::Ended);
                self.became_passive(now, effects);
            }
            State::Demoting { .. } => self.became_passive(now, effects),
            // The end of an ordered kill is reported with its number.
            _ => {}
        }
    }

    pub(super) fn gone(&mut self, now: Moment, effects: &mut Vec<Effect>) {
        self.process = Process::Down;
        match self.state {
            State::Fencing { why } => {
                // A demotion has already set its pause.
                if matches!(why, Why::Deadline | Why::Lost | Why::WatchdogLost | Why::Ended) {
                    self.pause_before_gain(now, why);
                }
                self.became_passive(now, effects);
            }
            State::Demoting { .. } => self.became_passive(now, effects),
            State::Closing { .. } => {
                self.state = State::Finished;
                effects.push(Effect::Finish);
            }
            _ => {}
        }
    }

    /// The validator is now passive or dead. Only this function clears `exposed`.
    fn became_passive(&mut self, now: Moment, effects: &mut Vec<Effect>) {
        self.exposed = false;
        self.active_since = None;
        effects.push(Effect::RunUntil(Moment::NEVER));
        if self.lease.is_some() {
            self.release(now, effects);
        } else {
            self.stand_by(now, Why::Lost, effects);
        }
    }

    pub(super) fn release(&mut self, now: Moment, effects: &mut Vec<Effect>) {
        assert!(!self.exposed, "a lease is given back while the validator may be active");
        let Some(lease) = self.lease else { return };
        self.given_back = self.given_back.max(Some(lease.epoch));
        let call = self.new_call();
        let limit = self.settings.limits.release;
        effects.push(Effect::Release { call, epoch: lease.epoch, limit });
        self.state = State::Releasing { until: now.plus(limit).plus(Duration::from_secs(1)) };
    }

    pub(super) fn step_down(&mut self, now: Moment, why: Why, effects: &mut Vec<Effect>) {
        match self.state {
            State::Gaining | State::Active => self.demote(now, why, effects),
            _ => self.pause_before_gain(now, why),
        }
    }

    /// If a passive validator ends, it restarts immediately if it ran for long, and otherwise after a pause that
    /// doubles. A successful start proves nothing, because a validator that crashes immediately also starts each time.
    /// After an active validator ended, the pause before the next gain is enough.
    fn pause_before_start(&mut self, now: Moment) {
        if self.process == Process::Up && now.since(self.process_since) >= self.settings.pause_max {
            self.process_pause = Duration::ZERO;
        }
        self.process_not_before = now.plus(self.process_pause);
        self.process_pause = self.doubled(self.process_pause);
    }

    /// After each loss, other hosts get the first chance. After a failure here, the pause doubles. If the validator was
    /// active for long, the pause starts again from the shortest.
    fn pause_before_gain(&mut self, now: Moment, why: Why) {
        let failed =
            matches!(why, Why::GainFailed | Why::Ended | Why::WatchdogLost | Why::Deadline | Why::Unhealthy);
        let proven = self.active_since.is_some_and(|since| now.since(since) >= self.settings.pause_max);
        if proven || !failed {
            self.pause = Duration::ZERO;
        }
        if why == Why::Started {
            return;
        }
        if failed {
            self.pause = self.doubled(self.pause);
        }
        self.not_before = self.not_before.max(now.plus(self.pause.max(self.settings.pause_min)));
    }

    fn doubled(&self, pause: Duration) -> Duration {
        (pause * 2).clamp(self.settings.pause_min, self.settings.pause_max)
    }
}
