//! The watchdog: a second process that enforces the deadline, and owns everything that could make the validator active.
//!
//! The validator and all hooks are its descendants. If the validator is a unit, the watchdog kills it through the
//! service manager. Invariants:
//!
//! - At the deadline, the watchdog kills everything without an order from the agent, which may be stopped, stalled or
//!   dead. If the agent's end of the pipe closes, it kills everything immediately.
//! - It reports "gone" only if the kernel confirms that no descendant is left. Orphans of descendants become children
//!   of this process, and `wait` reports when there are none. A started kill is never canceled.
//! - A hook has worked, and the next hook starts, only when all descendants of the hook are gone. The exception is
//!   what a successful `on_gain` leaves: these helpers belong to the active validator. They are killed with it, and
//!   before each hook but `check`.
//! - It kills a unit that is active without its order, and does not wait for the agent.
//! - It never blocks on a pipe or a child.
//!
//! It has a single thread, the main thread of the process. The kernel sends the death signal to children when the
//! thread that started them ends.

mod input;
mod spawn;
mod unit;
#[cfg(test)]
mod unit_tests;

use crate::machine::{Hook, Why};
use crate::message::{Order, Plan, Report, Target, line};
use crate::moment::Moment;
use crate::processes;
use input::Input;
use rustix::io::Errno;
use rustix::process::{Signal, WaitOptions, WaitStatus};
use std::io;
use std::os::fd::AsFd as _;
use std::time::Duration;
use unit::{Unit, UnitEvent};

pub(crate) use spawn::SELF;
pub use unit::UnitError;
pub(crate) use unit::{MANAGER_LIMIT, end_unit, state_of_unit};

/// Longest wait in one turn. It also limits how late a deadline is noticed after the machine was suspended.
const TURN_MAX: Duration = Duration::from_millis(50);
/// Longest wait in one turn during a kill.
const TURN_KILLING: Duration = Duration::from_millis(4);
/// After this time, a kill that is not confirmed uses the longer turns. If a unit's manager does not answer, it may
/// never be known to be gone, and the watchdog continues to run.
const KILLING_IS_SHORT: Duration = Duration::from_secs(2);
/// With this exit code, `check` reports that the validator is active on a standby. Common tools do not use the code.
const CHECK_FOUND_ACTIVE: i32 = 110;

#[derive(Debug, thiserror::Error)]
pub enum WatchdogError {
    #[error("the watchdog cannot {action}: {source}")]
    System { action: &'static str, source: io::Error },
    #[error("unknown command for the watchdog: {0}")]
    Order(#[from] serde_json::Error),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct RunningHook {
    id: i32,
    hook: Hook,
    until: Moment,
}

/// A running stop or kill of everything.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Ending {
    /// The newest order; `None` if the watchdog started this without one.
    order: Option<u64>,
    how: String,
    /// When SIGKILL is sent. Before that, the validator can end normally.
    kill_at: Moment,
}

struct Watchdog {
    plan: Plan,
    unit: Option<Unit>,
    until: Moment,
    /// Process ID of the validator.
    child: Option<i32>,
    hook: Option<RunningHook>,
    /// Processes that a successful `on_gain` has left may run.
    has_helpers: bool,
    /// The session of the last hook, if that was `check`.
    check_session: Option<i32>,
    /// Since when the descendants of the last hook are being killed.
    clearing_since: Option<Moment>,
    /// How the last hook ended. Its report waits for the end of its descendants.
    hook_exit: Option<(Hook, WaitStatus)>,
    /// An order to run a hook, which waits for the same.
    next_hook: Option<Order>,
    ending: Option<Ending>,
    /// The deadline has passed and everything was killed. Nothing starts before there is a new deadline.
    spent: bool,
    /// The agent is gone: its end of the pipe is closed.
    orphaned: bool,
}

/// Runs the watchdog: it reads orders from stdin and reports to stdout, until stdin closes and all processes are gone.
/// After an error, all started processes die with this process.
pub fn run_watchdog() -> Result<(), WatchdogError> {
    let refused = |action| move |source: Errno| WatchdogError::System { action, source: source.into() };
    rustix::process::set_child_subreaper(Some(rustix::process::getpid()))
        .map_err(refused("adopt orphans"))?;
    let stdout = io::stdout();
    let flags = rustix::fs::fcntl_getfl(&stdout).map_err(refused("look at its stdout"))?;
    rustix::fs::fcntl_setfl(&stdout, flags | rustix::fs::OFlags::NONBLOCK)
        .map_err(refused("set its stdout"))?;
    let mut input = Input::default();
    let mut watchdog: Option<Watchdog> = None;
    loop {
        let turn = watchdog.as_ref().map_or(TURN_MAX, |watchdog| watchdog.turn(Moment::now()));
        input.wait(turn)?;
        for order in std::mem::take(&mut input.orders) {
            match (order, &mut watchdog) {
                (Order::Plan(plan), None) => watchdog = Some(Watchdog::new(plan)),
                (order, Some(watchdog)) => watchdog.obey(order, Moment::now()),
                (_, None) => {}
            }
        }
        let Some(watchdog) = &mut watchdog else { if input.closed { return Ok(()) } else { continue } };
        if input.closed && !watchdog.orphaned {
            watchdog.orphan();
        }
        watchdog.look(Moment::now())?;
        if watchdog.orphaned && watchdog.ending.is_none() {
            return Ok(());
        }
    }
}

impl Watchdog {
    fn new(plan: Plan) -> Self {
        let unit = match &plan.target {
            Target::Unit(target) => Some(Unit::new(target.clone())),
            Target::Child { .. } => None,
        };
        Self {
            plan,
            unit,
            until: Moment::NEVER,
            child: None,
            hook: None,
            has_helpers: false,
            check_session: None,
            clearing_since: None,
            hook_exit: None,
            next_hook: None,
            ending: None,
            spent: false,
            orphaned: false,
        }
    }

    /// How long the main loop may wait for orders before it must check the deadlines and the children.
    fn turn(&self, now: Moment) -> Duration {
        if let Some(ending) = self.ending.as_ref().filter(|ending| now >= ending.kill_at) {
            let short = now.since(ending.kill_at) < KILLING_IS_SHORT;
            return if short { TURN_KILLING } else { TURN_MAX };
        }
        if self.clearing_since.is_some_and(|since| now.since(since) < KILLING_IS_SHORT) {
            return TURN_KILLING;
        }
        let hook = self.hook.map_or(Moment::NEVER, |hook| hook.until);
        // The last check has already processed a past deadline, so there is no need to wake up for it.
        let deadline = if now >= self.until { Moment::NEVER } else { self.until };
        let next = deadline.min(hook);
        next.since(now).min(TURN_MAX)
    }

    fn obey(&mut self, order: Order, now: Moment) {
        if matches!(order, Order::Hook { hook, .. } if hook != Hook::Check) {
            self.kill_helpers();
        }

        match order {
            Order::Plan(_) => {}
            Order::Until(until) => {
                (self.until, self.spent) = (until, false);
                report(&Report::Holds(until));
            }
            // Ignore a start that comes too late. It needs no report of its own: the report about the end covers it.
            Order::Start { .. } if self.ending.is_some() || now >= self.until => {}
            Order::Start { epoch } => self.start(epoch),
            Order::Hook { hook, .. } if self.ending.is_some() || now >= self.until => {
                report(&Report::Hook { hook, worked: false, how: "shutting down".to_owned() });
            }
            Order::Hook { .. } if self.hook.is_some() || self.clearing_since.is_some() => {
                self.kill_hook();
                self.next_hook = Some(order);
            }
            Order::Hook { hook, limit_ms, epoch, why } => {
                self.run_hook(hook, now.plus(Duration::from_millis(limit_ms)), epoch, why);
            }
            Order::Terminate { order, limit_ms } => {
                self.end(Some(order), "as requested", now.plus(Duration::from_millis(limit_ms)));
                self.ask_to_end();
            }
            Order::Kill { order } => self.end(Some(order), "as requested", now),
        }
    }

    fn start(&mut self, epoch: u64) {
        if let Some(unit) = &mut self.unit {
            return unit.start();
        }
        let Target::Child { command, directory } = &self.plan.target else { return };
        let variables = self.variables(epoch, None);
        match spawn::guarded(command, directory.as_deref(), &variables) {
            Ok(id) => {
                self.child = Some(id);
                report(&Report::Started);
            }
            Err(error) => self.end(None, &format!("cannot start: {error}"), Moment::now()),
        }
    }

    fn run_hook(&mut self, hook: Hook, until: Moment, epoch: u64, why: Why) {
        let Some(command) = self.plan.hooks.get(&hook) else {
            return report(&Report::Hook { hook, worked: false, how: "no such hook".to_owned() });
        };
        match spawn::guarded(command, None, &self.variables(epoch, Some((hook, why)))) {
            Ok(id) => {
                self.hook = Some(RunningHook { id, hook, until });
                self.check_session = (hook == Hook::Check).then_some(id);
            }
            Err(error) => report(&Report::Hook { hook, worked: false, how: error.to_string() }),
        }
    }

    fn variables(&self, epoch: u64, hook: Option<(Hook, Why)>) -> Vec<(&'static str, String)> {
        let mut variables = vec![
            ("INTERLOCK_KEY", self.plan.key.clone()),
            ("INTERLOCK_SIGNER", self.plan.signer.clone()),
            ("INTERLOCK_EPOCH", epoch.to_string()),
            ("INTERLOCK_CLUSTER", self.plan.cluster.clone()),
        ];
        if let Some((hook, why)) = hook {
            variables.push(("INTERLOCK_HOOK", hook.to_string()));
            variables.push(("INTERLOCK_REASON", why.to_string()));
        }
        variables
    }

    /// Kills the hook without a report, because a new order replaces it.
    fn kill_hook(&mut self) {
        if let Some(hook) = self.hook.take() {
            processes::signal(hook.id, Signal::KILL);
            self.clearing_since = Some(Moment::now());
        }
    }

    /// From now on, the helpers count as descendants of the last hook.
    fn kill_helpers(&mut self) {
        if std::mem::take(&mut self.has_helpers) {
            self.clearing_since = Some(Moment::now());
        }
    }

    /// Kills what hooks have left, except the helpers. Returns whether there was nothing to kill.
    ///
    /// A helper can leave new orphans at any time. So beside helpers, only the processes in the session of `check`
    /// are killed. Any others end with the helpers, while the lease still lasts.
    fn kill_leftovers(&mut self) -> Result<bool, WatchdogError> {
        let mut leftovers = self.children(self.child)?;
        self.has_helpers &= !leftovers.is_empty();
        if self.has_helpers {
            leftovers.retain(|id| self.check_session.is_some_and(|it| processes::session(*id) == Some(it)));
        }

        processes::kill_all(&leftovers);
        Ok(leftovers.is_empty())
    }

    /// Kills the descendants of the last hook. Then it reports that hook, and runs the next one. If a descendant
    /// outlives SIGKILL, both hooks fail, so that the agent does not wait with the lease forever.
    fn clear_hook(&mut self, now: Moment) -> Result<(), WatchdogError> {
        let Some(since) = self.clearing_since else { return Ok(()) };
        let is_clear = self.kill_leftovers()?;
        if !is_clear && now.since(since) < KILLING_IS_SHORT {
            return Ok(());
        }
        self.clearing_since = (!is_clear).then_some(since);
        let blocked =
            |hook| Report::Hook { hook, worked: false, how: "a hook process outlives SIGKILL".to_owned() };
        if let Some((hook, status)) = self.hook_exit.take() {
            let code = status.exit_status();
            if hook == Hook::Check && code == Some(CHECK_FOUND_ACTIVE) && self.until == Moment::NEVER {
                report(&Report::Unleased);
            }
            let worked = code == Some(0) && self.ending.is_none();
            report(&if is_clear {
                Report::Hook { hook, worked, how: describe(status) }
            } else {
                blocked(hook)
            });
        }
        match self.next_hook.take() {
            Some(Order::Hook { hook, .. }) if !is_clear => report(&blocked(hook)),
            Some(order) => self.obey(order, now),
            None => {}
        }
        Ok(())
    }

    /// Starts to end everything, or speeds up a running end. It never slows one down.
    fn end(&mut self, order: Option<u64>, how: &str, kill_at: Moment) {
        match &mut self.ending {
            Some(ending) => {
                ending.order = order.or(ending.order);
                ending.kill_at = ending.kill_at.min(kill_at);
            }
            None => self.ending = Some(Ending { order, how: how.to_owned(), kill_at }),
        }
    }

    fn ask_to_end(&mut self) {
        self.kill_hook();
        self.kill_helpers();
        if let Some(child) = self.child {
            processes::signal(child, Signal::TERM);
        }
        if let Some(unit) = &mut self.unit {
            unit.stop();
        }
    }

    /// The agent is gone. A passive unit may continue to run. Everything else is killed.
    fn orphan(&mut self) {
        self.orphaned = true;
        let stays = match &self.plan.target {
            Target::Unit(target) => target.comes_up_passive && self.until == Moment::NEVER,
            Target::Child { .. } => false,
        };
        if !stays {
            self.end(None, "the agent stopped", Moment::now());
        }
    }

    /// Checks the clocks and the children once.
    fn look(&mut self, now: Moment) -> Result<(), WatchdogError> {
        if now >= self.until && !self.spent && (self.ending.is_some() || self.has_something()) {
            self.end(None, "the deadline passed", now);
        }
        if let Some(RunningHook { hook, .. }) = self.hook.filter(|hook| now >= hook.until) {
            self.kill_hook();
            report(&Report::Hook { hook, worked: false, how: "timeout".to_owned() });
        }
        let killing = self.ending.as_ref().is_some_and(|ending| now >= ending.kill_at);
        if killing {
            self.kill()?;
        }
        let none_left = self.reap()?;
        let unit_down = self.look_at_unit(now);
        // After all steps that can begin an end: a hook that starts here is missing in `none_left`.
        self.clear_hook(now)?;
        if none_left
            && unit_down
            && let Some(ending) = self.ending.take()
        {
            (self.child, self.hook) = (None, None);
            self.has_helpers = false;
            self.unit.iter_mut().for_each(Unit::watch);
            self.spent = now >= self.until;
            report(&match ending.order {
                Some(order) => Report::Gone { order },
                None => Report::Ended { how: ending.how },
            });
        }
        Ok(())
    }

    /// Whether there may be something to kill: the validator, a hook, a helper or a unit.
    fn has_something(&self) -> bool {
        self.child.is_some() || self.hook.is_some() || self.has_helpers || self.unit.is_some()
    }

    /// Kills all current descendants. New ones are found in the next turn.
    fn kill(&mut self) -> Result<(), WatchdogError> {
        for id in [self.child, self.hook.map(|hook| hook.id)].into_iter().flatten() {
            processes::signal(id, Signal::KILL);
        }
        if let Some(unit) = &mut self.unit {
            unit.kill();
        }
        processes::kill_all(&self.children(None)?);
        Ok(())
    }

    /// All children but `spared` and the running `systemctl`.
    fn children(&self, spared: Option<i32>) -> Result<Vec<i32>, WatchdogError> {
        let mut children = processes::children()
            .map_err(|source| WatchdogError::System { action: "see what lives", source })?;
        let spared = [spared, self.unit.as_ref().and_then(Unit::job)];
        children.retain(|child| !spared.contains(&Some(*child)));
        Ok(children)
    }

    /// Collects ended processes. Returns whether none is left.
    fn reap(&mut self) -> Result<bool, WatchdogError> {
        loop {
            match rustix::process::wait(WaitOptions::NOHANG) {
                Ok(Some((pid, status))) => self.collected(pid.as_raw_nonzero().get(), status),
                Ok(None) => return Ok(false),
                Err(Errno::CHILD) => return Ok(true),
                Err(Errno::INTR) => {}
                Err(error) => {
                    return Err(WatchdogError::System { action: "collect", source: error.into() });
                }
            }
        }
    }

    fn collected(&mut self, id: i32, status: WaitStatus) {
        if let Some(unit) = &mut self.unit {
            unit.collected(id, status.exit_status());
        }
        if self.child == Some(id) {
            // Its remaining child processes must end too.
            self.end(None, &describe(status), Moment::now());
        }
        let Some(RunningHook { hook, .. }) = self.hook.take_if(|hook| hook.id == id) else { return };
        self.has_helpers |= hook == Hook::OnGain && status.exit_status() == Some(0) && self.ending.is_none();
        self.hook_exit = Some((hook, status));
        self.clearing_since = Some(Moment::now());
    }

    /// Whether the unit is down, or there is none.
    fn look_at_unit(&mut self, now: Moment) -> bool {
        let Some(unit) = &mut self.unit else { return true };
        match unit.look(now) {
            None => {}
            Some(UnitEvent::Up) => report(&Report::Started),
            Some(UnitEvent::Down) => self.end(None, "the unit is stopped", now),
            Some(UnitEvent::Unleased) => {
                report(&Report::Unleased);
                self.end(None, "the unit was started outside of the agent", now);
            }
            // The active validator is gone. Without this report, the agent would wait for its end forever.
            Some(UnitEvent::Restarted) if self.until != Moment::NEVER => {
                self.end(None, "the unit was restarted", now);
            }
            Some(UnitEvent::Restarted) => {}
        }
        self.unit.as_ref().is_some_and(Unit::is_down)
    }
}

fn describe(status: WaitStatus) -> String {
    match (status.exit_status(), status.terminating_signal()) {
        (Some(code), _) => format!("exit code {code}"),
        (None, Some(signal)) => format!("signal {signal}"),
        (None, None) => "an unknown status".to_owned(),
    }
}

/// Sends a report. If the pipe is full or closed, the report is lost, and the agent continues to assume that the
/// processes are alive.
fn report(report: &Report) {
    let _lost = rustix::io::write(io::stdout().as_fd(), &line(report));
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;

    fn watchdog() -> Watchdog {
        let target = Target::Child { command: vec!["/bin/true".to_owned()], directory: None };
        Watchdog::new(Plan {
            target,
            hooks: BTreeMap::new(),
            key: "identity".to_owned(),
            signer: "alpha".to_owned(),
            cluster: String::new(),
        })
    }

    /// Bug: after its deadline, a watchdog with nothing to kill ran without pauses, as long as the host was a standby.
    #[test]
    fn a_deadline_that_has_passed_does_not_keep_the_watchdog_busy() {
        let now = Moment::now();
        let mut watchdog = watchdog();
        watchdog.until = now.plus(Duration::from_millis(20));
        assert_eq!(watchdog.turn(now), Duration::from_millis(20));
        let later = now.plus(Duration::from_millis(20));
        assert_eq!(watchdog.turn(later), TURN_MAX);
    }

    /// Bug: if a process was not known to be gone, the watchdog checked 250 times per second, forever.
    #[test]
    fn what_outlives_its_kill_is_looked_for_less_often() {
        let now = Moment::now();
        let mut watchdog = watchdog();
        watchdog.ending = Some(Ending { order: None, how: String::new(), kill_at: now });
        assert_eq!(watchdog.turn(now), TURN_KILLING);
        assert_eq!(watchdog.turn(now.plus(KILLING_IS_SHORT)), TURN_MAX);
    }
}
