//! The decisions of the agent, as pure code with time as data.
//!
//! The owner of a [`Machine`] passes it each input, and carries out the returned effects in order. Invariants:
//!
//! - **A deadline first.** Before anything can make the validator active, the watchdog has a deadline. It is earlier
//!   than the time at which the guard cluster may grant the lease to another host. Only an acknowledged renewal with
//!   the same lease epoch extends it, counted from when the renewal was sent.
//! - **Fenced in time.** While the validator may be active, SIGKILL is ordered at the deadline at the latest, and
//!   immediately if the lease is lost. An answer after the deadline changes nothing.
//! - **Released when passive.** A lease is given back only after the validator was demoted or is confirmed dead. A sent
//!   release may arrive at any later time, so the validator never becomes active again under that epoch.
//! - **What is counts, not what was ordered.** A validator that is seen active without the lease is made passive. A
//!   holder whose check does not succeed in time gives the lease back.
//!
//! This module has no clocks, processes, calls or logs.

mod demotion;
mod standby;
mod types;

pub use types::{
    Effect, HealthLimits, Hook, Input, Limits, Mode, Owner, Seen, SeenHolder, Settings, State, Step, Why,
};

use crate::moment::Moment;
use interlock_core::Epoch;
use std::time::Duration;

/// Shortest pause between two calls to the guard cluster, whatever it requests.
const RENEW_PAUSE_MIN: Duration = Duration::from_millis(50);
/// Longest time until a standby notices a free lease.
const STANDBY_PAUSE_MAX: Duration = Duration::from_millis(1_000);

/// A lease that a renewal confirmed as ours.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Lease {
    epoch: Epoch,
    /// When the newest renewal was sent that was acknowledged for this epoch.
    sent: Moment,
}

/// The state of the validator's process, as the watchdog last reported it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Process {
    Down,
    Starting,
    Up,
}

/// One validator identity on one host.
#[derive(Debug)]
pub struct Machine {
    settings: Settings,
    state: State,
    lease: Option<Lease>,
    /// A release of this epoch was sent. It may arrive at any later time, so the agent never acts under this epoch
    /// again.
    given_back: Option<Epoch>,
    /// The validator may be active.
    exposed: bool,
    process: Process,
    /// When it last started.
    process_since: Moment,
    /// Pause after it ended without an order. It doubles each time.
    process_pause: Duration,
    process_not_before: Moment,
    /// The last result of the check hook, in this standby period or under this lease.
    fit: bool,
    check_at: Moment,
    /// When an active validator is demoted, unless a check succeeds before.
    unhealthy_at: Moment,
    /// `on_standby` has ended, or does not exist.
    on_standby_ended: bool,
    /// The number of the call whose answer the machine waits for.
    call: Option<u64>,
    calls: u64,
    /// When the next renewal is due.
    call_at: Moment,
    /// [`Seen::silent_after`] from the guard cluster's last answer.
    silent_after: Duration,
    /// The newest order to end everything.
    order: u64,
    /// Pause after failures. It doubles each time.
    pause: Duration,
    /// The earliest time for acquiring the lease.
    not_before: Moment,
    active_since: Option<Moment>,
    stopping: bool,
}

impl Machine {
    /// Creates a machine as a standby. A unit may still run from an earlier agent, so it is first made passive.
    pub fn new(settings: Settings, now: Moment) -> (Self, Vec<Effect>) {
        let mut machine = Self {
            settings,
            state: State::Standby,
            lease: None,
            given_back: None,
            exposed: false,
            process: Process::Down,
            process_since: now,
            process_pause: Duration::ZERO,
            process_not_before: now,
            fit: false,
            check_at: now,
            unhealthy_at: Moment::NEVER,
            on_standby_ended: false,
            call: None,
            calls: 0,
            call_at: now,
            silent_after: Duration::MAX,
            order: 0,
            pause: Duration::ZERO,
            not_before: now,
            active_since: None,
            stopping: false,
        };
        let mut effects = Vec::new();
        match settings.owner {
            Owner::Unit => {
                machine.exposed = true;
                machine.process = Process::Up;
                machine.demote(now, Why::Started, &mut effects);
            }
            Owner::Child => machine.stand_by(now, Why::Started, &mut effects),
        }
        machine.do_what_is_due(now, &mut effects);
        (machine, effects)
    }

    pub fn state(&self) -> State {
        self.state
    }

    pub fn epoch(&self) -> Option<Epoch> {
        self.lease.map(|lease| lease.epoch)
    }

    /// The lease epoch under which the validator runs and has passed its check.
    pub fn active_epoch(&self) -> Option<Epoch> {
        self.epoch().filter(|_| self.runs_as_holder() && self.fit)
    }

    /// When SIGKILL is due; `None` unless the validator may be active under a lease.
    pub fn fence_at(&self) -> Option<Moment> {
        let lease = self.lease.filter(|_| self.exposed)?;
        Some(self.settings.timeline.fence_at(lease.sent))
    }

    pub fn step(&mut self, now: Moment, input: Input) -> Vec<Effect> {
        let mut effects = Vec::new();
        // Do this first: an answer that arrives after a deadline must not prevent its consequences.
        self.do_what_is_due(now, &mut effects);
        self.handle_input(now, input, &mut effects);
        self.do_what_is_due(now, &mut effects);
        effects
    }

    /// The next time at which something is due without an input.
    pub fn wake_at(&self) -> Moment {
        let running = self.lease.filter(|_| matches!(self.state, State::Gaining | State::Active));
        let demote_at = running.map(|lease| self.settings.timeline.demote_at(lease.sent));
        let fence_at = self.fence_at().filter(|_| !matches!(self.state, State::Fencing { .. }));
        let state_ends_at = match self.state {
            State::Demoting { until, .. } | State::Releasing { until } | State::Closing { until, .. } => {
                until
            }
            State::Active => self.unhealthy_at,
            _ => Moment::NEVER,
        };
        let renew_at = self.may_renew().then_some(self.call_at);
        let due = [demote_at, fence_at, renew_at, self.start_due_at(), self.check_due_at()];
        due.into_iter().flatten().fold(state_ends_at, Moment::min)
    }

    fn do_what_is_due(&mut self, now: Moment, effects: &mut Vec<Effect>) {
        let fencing = matches!(self.state, State::Fencing { .. });
        if !fencing && self.fence_at().is_some_and(|fence_at| now >= fence_at) {
            self.fence(Why::Deadline, effects);
        }
        match (self.state, self.lease) {
            (State::Gaining | State::Active, Some(lease))
                if now >= self.settings.timeline.demote_at(lease.sent) =>
            {
                self.demote(now, Why::Silence, effects);
            }
            (State::Active, _) if now >= self.unhealthy_at => self.demote(now, Why::Unhealthy, effects),
            (State::Demoting { until, why, .. }, _) if now >= until => self.fence(why, effects),
            (State::Closing { until, killed: false, .. }, _) if now >= until => {
                self.fence(Why::Stop, effects)
            }
            (State::Releasing { until }, _) if now >= until => self.stand_by(now, Why::Released, effects),
            _ => {}
        }
        if self.start_due_at().is_some_and(|start_at| now >= start_at) {
            self.process = Process::Starting;
            effects.push(Effect::Start { epoch: Epoch(0) });
        }
        if self.check_due_at().is_some_and(|check_at| now >= check_at) {
            self.check(now, effects);
        }
        if self.may_renew() && now >= self.call_at {
            let fit = self.is_eligible(now) || matches!(self.state, State::Gaining | State::Active);
            let call = self.new_call();
            effects.push(Effect::Renew { call, fit });
        }
    }

    fn handle_input(&mut self, now: Moment, input: Input, effects: &mut Vec<Effect>) {
        match input {
            Input::Tick => {}
            Input::Renewed { call, sent, seen } => {
                if self.accept_answer(call) {
                    self.silent_after = seen.silent_after;
                    self.call_at = sent.plus(self.renew_pause()).max(now);
                    self.renewed(now, sent, seen, effects);
                }
            }
            Input::NotRenewed { call } => {
                if self.accept_answer(call) {
                    self.call_at = now.plus(self.settings.timeline.renew_every / 4);
                }
            }
            Input::Acquired { call, epoch } => {
                if self.accept_answer(call) {
                    self.acquired(now, epoch, effects);
                }
            }
            Input::NotAcquired { call } => {
                if self.accept_answer(call) && self.state == State::Acquiring {
                    self.state = State::Standby;
                    self.call_at = now.plus(self.settings.timeline.renew_every / 4);
                    self.finish_if_stopping(now, effects);
                }
            }
            Input::ReleaseEnded { call } => {
                if self.accept_answer(call) && matches!(self.state, State::Releasing { .. }) {
                    self.stand_by(now, Why::Released, effects);
                }
            }
            Input::HookEnded { hook, worked } => self.hook_ended(now, hook, worked, effects),
            Input::Started => {
                if self.process != Process::Up {
                    self.process_since = now;
                }
                self.process = Process::Up;
            }
            Input::Unleased => self.end_unleased(now, effects),
            Input::Ended => self.ended(now, effects),
            Input::Gone { order } => {
                if order == self.order {
                    self.gone(now, effects);
                }
            }
            Input::WatchdogLost => self.fence(Why::WatchdogLost, effects),
            Input::StepDown => self.step_down(now, Why::StepDown, effects),
            Input::Stop => {
                self.stopping = true;
                self.step_down(now, Why::Stop, effects);
                self.finish_if_stopping(now, effects);
            }
        }
    }

    /// Ends the wait for `call`. Returns false if the call was abandoned: then its answer must be ignored.
    fn accept_answer(&mut self, call: u64) -> bool {
        self.call.take_if(|awaited| *awaited == call).is_some()
    }

    fn new_call(&mut self) -> u64 {
        self.calls += 1;
        self.call = Some(self.calls);
        self.calls
    }

    /// Renewals continue while the validator may be active. During fencing, they would be useless.
    fn may_renew(&self) -> bool {
        let state = match self.state {
            State::Standby | State::Gaining | State::Active => true,
            State::Demoting { .. } => self.lease.is_some(),
            State::Acquiring
            | State::Fencing { .. }
            | State::Releasing { .. }
            | State::Closing { .. }
            | State::Finished => false,
        };
        state && self.call.is_none()
    }

    /// Short enough to keep the lease, and for a standby to stay reachable.
    fn renew_pause(&self) -> Duration {
        let renew_every = self.settings.timeline.renew_every.min(self.silent_after / 3).max(RENEW_PAUSE_MIN);
        if self.state == State::Standby { renew_every.min(STANDBY_PAUSE_MAX) } else { renew_every }
    }

    fn renewed(&mut self, now: Moment, sent: Moment, seen: Seen, effects: &mut Vec<Effect>) {
        match self.state {
            State::Standby => self.seen_in_standby(now, sent, seen, effects),
            State::Gaining | State::Active | State::Demoting { .. } => {
                self.seen_while_exposed(now, sent, seen, effects);
            }
            _ => {}
        }
    }

    fn seen_while_exposed(&mut self, now: Moment, sent: Moment, seen: Seen, effects: &mut Vec<Effect>) {
        let Some(lease) = self.lease else { return };
        if seen.epoch < lease.epoch {
            // This answer was read before the lease was granted.
            return;
        }
        if seen.epoch > lease.epoch || seen.holder != SeenHolder::Us {
            self.lease = None;
            self.fence(Why::Lost, effects);
            return;
        }
        if seen.lets_run {
            let sent = lease.sent.max(sent);
            self.lease = Some(Lease { epoch: lease.epoch, sent });
            effects.push(Effect::RunUntil(self.settings.timeline.fence_at(sent)));
        }
        if !seen.active && !matches!(self.state, State::Demoting { .. }) {
            self.demote(now, Why::Inactive, effects);
        }
        if seen.must_stop && !matches!(self.state, State::Demoting { .. }) {
            self.obey_stop_order(now, effects);
        }
    }
}

#[cfg(test)]
pub(crate) mod tests;
