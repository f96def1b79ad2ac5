//! Carries out the machine's decisions, on its own thread.
//!
//! Invariant: this thread never waits for the guard cluster, a hook or a pipe, and fencing needs no task of the async
//! runtime. If the watchdog does not confirm an order to kill within a third of the margin, this thread kills the
//! watchdog and all processes that it started.

use crate::calls::Call;
use crate::link::Link;
use crate::machine::{Effect, Input, Machine, Settings, State};
use crate::message::{Order, Plan, Report};
use crate::moment::Moment;
use interlock_proto::millis;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender};
use std::time::Duration;
use tokio::sync::mpsc::UnboundedSender;

/// Longest wait in one turn. It also limits how late a deadline is noticed after the machine was suspended.
const TURN_MAX: Duration = Duration::from_millis(50);
/// If the agent must end but cannot confirm that all processes are gone, it gives up after this time.
const NOT_GONE_MAX: Duration = Duration::from_secs(30);

#[derive(Debug)]
pub(crate) enum Note {
    /// For the machine.
    Input(Input),
    /// From the watchdog of this generation.
    Report { generation: u64, report: Report },
    /// Its pipe is closed.
    WatchdogEnded { generation: u64 },
    /// This side killed everything, and all processes are gone.
    Cleared,
}

#[derive(Debug, thiserror::Error)]
pub enum ControlError {
    #[error("cannot start the watchdog process: {0}")]
    Watchdog(std::io::Error),
    /// It is unknown whether the processes are gone.
    #[error("the validator may still run, {seconds} s after it was killed: lease not returned")]
    NotGone { seconds: u64 },
}

/// An order to kill that the watchdog has not confirmed yet.
#[derive(Debug)]
struct UnconfirmedKill {
    order: u64,
    since: Moment,
    /// From this time on, this side kills the processes.
    takeover_at: Moment,
}

pub(crate) struct Control {
    settings: Settings,
    plan: Plan,
    machine: Machine,
    calls: UnboundedSender<Call>,
    notes: Receiver<Note>,
    to_self: Sender<Note>,
    /// `None` while this side kills the watchdog and its processes.
    link: Option<Link>,
    generation: u64,
    killing: Option<UnconfirmedKill>,
    stopping: bool,
    finished: bool,
}

impl Control {
    /// Starts the watchdog and carries out the machine's first effects.
    pub(crate) fn start(
        settings: Settings,
        plan: Plan,
        calls: UnboundedSender<Call>,
        (to_self, notes): (Sender<Note>, Receiver<Note>),
    ) -> Result<(Self, Vec<Effect>), ControlError> {
        let link = Link::start(plan.clone(), 1, to_self.clone()).map_err(ControlError::Watchdog)?;
        let (machine, effects) = Machine::new(settings, Moment::now());
        let control = Self {
            settings,
            plan,
            machine,
            calls,
            notes,
            to_self,
            link: Some(link),
            generation: 1,
            killing: None,
            stopping: false,
            finished: false,
        };
        Ok((control, effects))
    }

    /// Runs until the agent has ended on request.
    pub(crate) fn run(mut self, first: Vec<Effect>) -> Result<(), ControlError> {
        self.carry_out(first);
        while !self.finished {
            let now = Moment::now();
            let wait = self.machine.wake_at().since(now).min(TURN_MAX);
            match self.notes.recv_timeout(wait) {
                Ok(note) => self.on_note(note)?,
                Err(RecvTimeoutError::Timeout) => self.step_machine(Input::Tick),
                // Cannot happen, because this struct has a sender too.
                Err(RecvTimeoutError::Disconnected) => break,
            }
            self.watch_the_watchdog()?;
        }
        if let Some(link) = self.link.take() {
            link.close();
        }
        Ok(())
    }

    fn on_note(&mut self, note: Note) -> Result<(), ControlError> {
        match note {
            Note::Input(input) => {
                self.stopping |= input == Input::Stop;
                self.step_machine(input);
            }
            Note::Report { generation, report } if generation == self.generation => self.on_report(report),
            Note::WatchdogEnded { generation } if generation == self.generation && self.link.is_some() => {
                tracing::error!("the watchdog process stopped");
                self.step_machine(Input::WatchdogLost);
            }
            // From an earlier watchdog, which is gone with all its processes.
            Note::Report { .. } | Note::WatchdogEnded { .. } => {}
            Note::Cleared => self.restart_watchdog(Link::start)?,
        }
        Ok(())
    }

    fn on_report(&mut self, report: Report) {
        let Some(link) = &mut self.link else { return };
        link.note_confirmation(&report);
        match report {
            Report::Holds(_) => {}
            Report::Started => self.step_machine(Input::Started),
            Report::Unleased => {
                let (key, alarm) = (&self.plan.key, "active_without_lease");
                tracing::error!(%key, alarm, "the validator was activated outside of the agent: stopping it; find the cause");
                self.step_machine(Input::Unleased);
            }
            Report::Hook { hook, worked, how } => {
                if worked {
                    tracing::debug!("{hook} succeeded");
                } else {
                    tracing::warn!("{hook} failed: {how}");
                }
                self.step_machine(Input::HookEnded { hook, worked });
            }
            Report::Ended { how } => {
                tracing::warn!("the validator stopped: {how}");
                self.step_machine(Input::Ended);
            }
            Report::Gone { order } => {
                if self.killing.as_ref().is_some_and(|killing| killing.order == order) {
                    self.killing = None;
                }
                self.step_machine(Input::Gone { order });
            }
        }
    }

    fn step_machine(&mut self, input: Input) {
        let before = self.machine.state();
        let effects = self.machine.step(Moment::now(), input);
        self.carry_out(effects);
        let after = self.machine.state();
        if std::mem::discriminant(&before) != std::mem::discriminant(&after) {
            self.log_state(after);
        }
    }

    fn log_state(&self, state: State) {
        let epoch = self.machine.epoch().map(|epoch| epoch.0);
        let key = &self.plan.key;
        match state {
            State::Fencing { why } => tracing::error!(%key, epoch, %why, "fencing: killing the validator"),
            State::Demoting { why, .. } => tracing::warn!(%key, epoch, %why, "demoting the validator"),
            other => tracing::info!(%key, epoch, "{}", other.word()),
        }
    }

    fn carry_out(&mut self, effects: Vec<Effect>) {
        for effect in effects {
            match effect {
                Effect::Renew { call, fit } => {
                    let active = self.machine.active_epoch();
                    self.call(Call::Renew { call, sent: Moment::now(), fit, active });
                }
                Effect::Acquire { call, expected } => self.call(Call::Acquire { call, expected }),
                Effect::Release { call, epoch, limit } => self.call(Call::Release { call, epoch, limit }),
                Effect::RunUntil(until) => self.order(&Order::Until(until)),
                Effect::Start { epoch } => self.order(&Order::Start { epoch: epoch.0 }),
                Effect::RunHook { hook, limit, epoch, why } => {
                    self.order(&Order::Hook { hook, limit_ms: millis(limit), epoch: epoch.0, why });
                }
                Effect::Terminate { order, limit } => {
                    self.order(&Order::Terminate { order, limit_ms: millis(limit) });
                }
                Effect::Kill { order } => self.kill(order),
                Effect::Finish => self.finished = true,
            }
        }
    }

    /// Starts a call to the guard cluster. If the runtime has ended, there is no answer, and the lease is not extended.
    fn call(&self, call: Call) {
        let _nobody = self.calls.send(call);
    }

    fn order(&mut self, order: &Order) {
        let Some(link) = &mut self.link else { return };
        if let Err(error) = link.send(order) {
            tracing::error!("the watchdog does not accept commands: {error}");
            let _kept_here = self.to_self.send(Note::Input(Input::WatchdogLost));
        }
    }

    fn kill(&mut self, order: u64) {
        let now = Moment::now();
        let since = self.killing.as_ref().map_or(now, |killing| killing.since);
        let was_sent = self.link.as_mut().is_some_and(|link| link.send(&Order::Kill { order }).is_ok());
        let patience = if was_sent { self.settings.timeline.kill_margin / 3 } else { Duration::ZERO };
        self.killing = Some(UnconfirmedKill { order, since, takeover_at: now.plus(patience) });
    }

    fn watch_the_watchdog(&mut self) -> Result<(), ControlError> {
        let now = Moment::now();
        let patience = self.settings.timeline.kill_margin;
        let unconfirmed = self.link.as_ref().and_then(Link::unconfirmed_since);
        if self.killing.is_none() && unconfirmed.is_some_and(|since| now.since(since) > patience) {
            tracing::error!("the watchdog does not confirm the deadline");
            self.step_machine(Input::WatchdogLost);
        }
        let Some(UnconfirmedKill { since, takeover_at, .. }) = self.killing else { return Ok(()) };
        if now >= takeover_at {
            self.take_over();
        }
        let gives_up = self.stopping && now.since(since) > NOT_GONE_MAX;
        if gives_up { Err(ControlError::NotGone { seconds: NOT_GONE_MAX.as_secs() }) } else { Ok(()) }
    }

    fn take_over(&mut self) {
        let Some(link) = self.link.take() else { return };
        tracing::error!("the watchdog does not confirm the kill: killing it and all its processes");
        let notes = self.to_self.clone();
        std::thread::spawn(move || {
            link.end_everything();
            let _ended = notes.send(Note::Cleared);
        });
    }

    /// Starts a new watchdog, after all processes of the old one are gone.
    fn restart_watchdog(
        &mut self,
        start: impl FnOnce(Plan, u64, Sender<Note>) -> std::io::Result<Link>,
    ) -> Result<(), ControlError> {
        self.generation += 1;
        let link = start(self.plan.clone(), self.generation, self.to_self.clone());
        self.link = Some(link.map_err(ControlError::Watchdog)?);
        if let Some(killing) = self.killing.take() {
            self.step_machine(Input::Gone { order: killing.order });
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::link::tests::{idle_link, plan};
    use crate::machine::{Mode, Owner};

    /// With its second watchdog, and a unit that may be active.
    fn control(link: Option<Link>) -> Control {
        let settings = crate::machine::tests::settings(Mode::Run, Owner::Unit);
        let (to_self, notes) = std::sync::mpsc::channel();
        Control {
            settings,
            plan: plan(),
            machine: Machine::new(settings, Moment::now()).0,
            calls: tokio::sync::mpsc::unbounded_channel().0,
            notes,
            to_self,
            link,
            generation: 2,
            killing: None,
            stopping: false,
            finished: false,
        }
    }

    #[test]
    fn only_the_present_watchdog_confirms_a_kill_and_only_the_newest() {
        let mut control = control(Some(idle_link()));
        control.on_note(Note::WatchdogEnded { generation: 1 }).unwrap();
        assert!(control.killing.is_none());
        control.on_note(Note::WatchdogEnded { generation: 2 }).unwrap();
        let &UnconfirmedKill { order: older, since, takeover_at } = control.killing.as_ref().unwrap();
        assert_eq!(takeover_at.since(since), control.settings.timeline.kill_margin / 3);
        control.step_machine(Input::WatchdogLost);
        let newest = control.killing.as_ref().unwrap().order;
        for (generation, order, gone) in [(1, newest, false), (2, older, false), (2, newest, true)] {
            control.on_note(Note::Report { generation, report: Report::Gone { order } }).unwrap();
            assert_eq!((control.killing.is_none(), control.machine.is_exposed()), (gone, !gone));
        }
        control.link.take().unwrap().close();
    }

    #[test]
    fn an_unconfirmed_kill_is_given_up_only_after_long_and_if_the_agent_must_end() {
        let long_ago = Moment::after_start(Duration::ZERO);
        for (stop, since, gives_up) in
            [(false, long_ago, false), (true, Moment::NEVER, false), (true, long_ago, true)]
        {
            let mut control = control(None);
            control.on_note(Note::Input(if stop { Input::Stop } else { Input::StepDown })).unwrap();
            control.on_note(Note::Input(Input::WatchdogLost)).unwrap();
            let killing = control.killing.as_mut().unwrap();
            assert!(killing.takeover_at <= Moment::now(), "nobody waits for an order that was not sent");
            killing.since = since;
            control.on_note(Note::Input(Input::WatchdogLost)).unwrap();
            assert_eq!(matches!(control.watch_the_watchdog(), Err(ControlError::NotGone { .. })), gives_up);
            assert!(control.machine.is_exposed() && !control.finished);
        }
    }

    #[test]
    fn a_new_watchdog_has_the_next_generation_and_completes_the_open_kill() {
        let mut control = control(None);
        control.step_machine(Input::WatchdogLost);
        control.on_note(Note::Report { generation: 2, report: Report::Gone { order: 1 } }).unwrap();
        assert!(control.machine.is_exposed(), "a watchdog that is being killed confirms nothing");
        let start = |_: Plan, generation: u64, _: Sender<Note>| {
            assert_eq!(generation, 3);
            Ok(idle_link())
        };
        control.restart_watchdog(start).unwrap();
        assert!(control.killing.is_none() && !control.machine.is_exposed());
        assert!(control.link.is_some(), "the new watchdog may fail too");
        control.on_note(Note::WatchdogEnded { generation: 2 }).unwrap();
        assert!(control.killing.is_none());
        control.link.take().unwrap().close();
        let failed = control.restart_watchdog(|_, _, _| Err(std::io::ErrorKind::NotFound.into()));
        assert!(matches!(failed, Err(ControlError::Watchdog(_))), "{failed:?}");
    }

    #[test]
    fn a_deadline_that_stays_unconfirmed_starts_one_kill_and_the_watchdog_gets_time_for_it() {
        let mut control = control(Some(idle_link()));
        let (short, long) = (Duration::from_millis(3), Duration::from_secs(3_600));
        let kill_after = |control: &mut Control, margin: Duration| {
            control.settings.timeline.kill_margin = margin;
            std::thread::sleep(short * 2);
            control.watch_the_watchdog().unwrap();
            control.killing.as_ref().map(|killing| killing.order)
        };
        control.order(&Order::Until(Moment::NEVER));
        control.on_report(Report::Holds(Moment::NEVER));
        assert_eq!(kill_after(&mut control, short), None);
        control.order(&Order::Until(Moment::NEVER));
        assert_eq!(kill_after(&mut control, long), None);
        let order = kill_after(&mut control, short).unwrap();
        control.killing.as_mut().unwrap().takeover_at = Moment::NEVER;
        assert_eq!(kill_after(&mut control, short), Some(order), "each new order would delay the takeover");
        assert!(control.link.is_some());
        control.link.take().unwrap().close();
    }
}
