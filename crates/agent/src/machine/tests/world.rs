//! True time, a watchdog and hooks with random behavior, next to the simulated guard cluster.

use crate::machine::{Effect, Hook, Input, Limits, Machine, Mode, Owner, Settings};
use crate::moment::Moment;
use crate::timeline::{LeaseConfig, Timeline};
use interlock_core::Epoch;
use std::collections::BTreeMap;
use std::time::Duration;

pub(super) const TTL_MS: u64 = 6_000;

/// The settings of a test world.
#[derive(Debug, Clone, Copy)]
pub(super) struct Plan {
    pub(super) seed: u64,
    pub(super) mode: Mode,
    pub(super) owner: Owner,
    pub(super) clock_error_ppm: i64,
    pub(super) loss_percent: u64,
    pub(super) failure_percent: u64,
    pub(super) stall_percent: u64,
}

#[derive(Debug, Clone, Copy)]
pub(super) enum Event {
    Wake,
    /// A call of the agent arrives at the guard cluster.
    Arrives {
        effect: Call,
        sent: Moment,
        back: Option<u64>,
    },
    /// Something reaches the agent.
    Tells(Input),
    /// The watchdog's own timer.
    Timer,
    /// A hook or an order of the watchdog ends. If its generation is old, it was already killed.
    Watchdog {
        generation: u64,
        what: Done,
    },
    /// The other agent does something.
    Elsewhere,
}

#[derive(Debug, Clone, Copy)]
pub(super) enum Call {
    Renew(u64),
    Acquire(u64, Epoch),
    Release(u64, Epoch),
}

#[derive(Debug, Clone, Copy)]
pub(super) enum Done {
    Hook(Hook, bool),
    Up,
    Gone(Option<u64>),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Holder {
    Us,
    Another,
    Nobody,
}

pub(super) struct World {
    pub(super) plan: Plan,
    random: u64,
    pub(super) now_ms: u64,
    pub(super) events: BTreeMap<(u64, u64), Event>,
    scheduled: u64,
    pub(super) machine: Machine,
    stalled_until_ms: u64,
    // The guard cluster.
    pub(super) holder: Holder,
    pub(super) epoch: u64,
    /// True time of the newest acknowledged renewal, or of the grant.
    pub(super) heard_ms: u64,
    // The watchdog.
    until: Moment,
    generation: u64,
    /// When all killed processes are dead.
    dead_ms: Option<u64>,
    /// Whether the validator may really be active.
    active: bool,
    log: Vec<String>,
    pub(super) violation: Option<String>,
    pub(super) gained: u64,
    pub(super) granted_elsewhere: u64,
    pub(super) killed: u64,
    pub(super) releases: u64,
}

pub(super) fn timeline() -> Timeline {
    let config = LeaseConfig {
        ttl_ms: TTL_MS,
        renew_every_ms: None,
        demote_after_ms: None,
        kill_margin_ms: None,
        clock_rate_error_ppm: 2_000,
    };
    config.timeline(Duration::from_millis(2_000)).unwrap()
}

pub(crate) fn settings(mode: Mode, owner: Owner) -> Settings {
    let limits = Limits {
        on_gain: Some(Duration::from_millis(2_000)),
        on_lose: Some(Duration::from_millis(1_000)),
        on_standby: Some(Duration::from_millis(500)),
        check: Some(Duration::from_millis(500)),
        stop: Duration::from_millis(1_000),
        release: Duration::from_millis(2_000),
        health: None,
    };
    Settings {
        mode,
        owner,
        timeline: timeline(),
        limits,
        check_every: Duration::from_millis(1_000),
        pause_min: Duration::from_millis(2_000),
        pause_max: Duration::from_millis(60_000),
    }
}

impl World {
    pub(super) fn new(plan: Plan) -> Self {
        let (machine, effects) =
            Machine::new(settings(plan.mode, plan.owner), Moment::after_start(Duration::ZERO));
        let mut world = Self {
            plan,
            random: plan.seed,
            now_ms: 0,
            events: BTreeMap::new(),
            scheduled: 0,
            machine,
            stalled_until_ms: 0,
            holder: Holder::Nobody,
            epoch: 0,
            heard_ms: 0,
            until: Moment::NEVER,
            generation: 0,
            dead_ms: None,
            active: false,
            log: Vec::new(),
            violation: None,
            gained: 0,
            granted_elsewhere: 0,
            killed: 0,
            releases: 0,
        };
        world.schedule(1, Event::Elsewhere);
        world.carry_out(effects);
        world
    }

    pub(super) fn below(&mut self, limit: u64) -> u64 {
        self.random = self.random.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut mixed = self.random;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        (mixed ^ (mixed >> 31)) % limit.max(1)
    }

    pub(super) fn chance(&mut self, percent: u64) -> bool {
        self.below(100) < percent
    }

    /// Usually short, but sometimes long enough to miss any deadline.
    pub(super) fn delay(&mut self) -> u64 {
        if self.chance(8) { self.below(TTL_MS * 2) } else { self.below(300) }
    }

    pub(super) fn schedule(&mut self, after_ms: u64, event: Event) {
        self.scheduled += 1;
        self.events.insert((self.now_ms + after_ms, self.scheduled), event);
    }

    /// The agent's clock at this true time.
    pub(super) fn clock(&self, true_ms: u64) -> Moment {
        let wrong = i128::from(true_ms) * i128::from(1_000_000 + self.plan.clock_error_ppm);
        Moment::after_start(Duration::from_nanos(u64::try_from(wrong).unwrap()))
    }

    /// True time until the agent's clock reaches this moment, rounded up.
    fn true_ms_until(&self, moment: Moment) -> u64 {
        let nanoseconds = i128::try_from(moment.since(self.clock(self.now_ms)).as_nanos()).unwrap();
        let per_ms = i128::from(1_000_000 + self.plan.clock_error_ppm);
        u64::try_from((nanoseconds + per_ms - 1) / per_ms).unwrap()
    }

    pub(super) fn trace(&self) -> String {
        let from = self.log.len().saturating_sub(60);
        self.log[from..].join("\n")
    }

    pub(super) fn run(&mut self, end_ms: u64) {
        while let Some(((at, _), event)) = self.events.pop_first() {
            if at > end_ms || self.violation.is_some() {
                return;
            }
            self.now_ms = at;
            self.log.push(format!("{at:?} {event:?} {:?} {:?}", self.machine.state(), self.holder));
            self.happen(event);
            self.judge();
        }
    }

    fn judge(&mut self) {
        if self.active && self.holder != Holder::Us && self.epoch > 0 {
            self.violation = Some(format!("active at {} while the lease is {:?}", self.now_ms, self.holder));
        }
    }

    fn happen(&mut self, event: Event) {
        match event {
            Event::Wake => self.tell(Input::Tick),
            Event::Tells(input) => self.tell(input),
            Event::Arrives { effect, sent, back } => self.arrive(effect, sent, back),
            Event::Timer => self.timer(),
            Event::Watchdog { generation, what } if generation == self.generation => self.watchdog(what),
            Event::Watchdog { .. } => {}
            Event::Elsewhere => self.elsewhere(),
        }
    }

    /// Delivers an input. A stalled agent processes inputs later, in the same order.
    fn tell(&mut self, input: Input) {
        if self.now_ms < self.stalled_until_ms {
            let after = self.stalled_until_ms - self.now_ms;
            return self.schedule(after, Event::Tells(input));
        }
        if self.chance(self.plan.stall_percent) && self.chance(5) {
            self.stalled_until_ms = self.now_ms + self.below(TTL_MS * 3);
        }
        let effects = self.machine.step(self.clock(self.now_ms), input);
        self.carry_out(effects);
    }

    fn carry_out(&mut self, effects: Vec<Effect>) {
        for effect in effects {
            self.log.push(format!("{}   {effect:?}", self.now_ms));
            self.carry_out_one(effect);
        }
        let wake = self.machine.wake_at();
        if wake != Moment::NEVER {
            let after = self.true_ms_until(wake);
            self.schedule(after.max(1), Event::Wake);
        }
    }

    fn carry_out_one(&mut self, effect: Effect) {
        match effect {
            Effect::Renew { call, .. } => self.send(Call::Renew(call)),
            Effect::Acquire { call, expected } => self.send(Call::Acquire(call, expected)),
            Effect::Release { call, epoch, .. } => {
                self.releases += 1;
                if self.active || self.machine.is_exposed() {
                    self.violation = Some(format!("released at {} while active", self.now_ms));
                }
                self.send(Call::Release(call, epoch));
            }
            Effect::RunUntil(until) => {
                self.until = until;
                if until != Moment::NEVER {
                    let after = self.true_ms_until(until);
                    self.schedule(after, Event::Timer);
                }
            }
            Effect::Start { .. } if self.dead_ms.is_some() => {}
            Effect::Start { .. } => {
                self.active |= self.plan.mode == Mode::Run;
                let (after, fails) = (self.below(200), self.chance(self.plan.failure_percent / 4));
                let what = if fails { Done::Gone(None) } else { Done::Up };
                self.later(after, what);
            }
            Effect::RunHook { hook, limit, .. } => self.run_hook(hook, limit),
            Effect::Terminate { order, limit } => {
                self.generation += 1;
                let after = self.below(u64::try_from(limit.as_millis()).unwrap() + 50);
                let after = self.dead_ms.map_or(after, |dead_ms| dead_ms - self.now_ms);
                self.later(after, Done::Gone(Some(order)));
            }
            Effect::Kill { order } => self.kill(Some(order)),
            Effect::Finish => {}
        }
    }

    fn later(&mut self, after: u64, what: Done) {
        let generation = self.generation;
        self.schedule(after, Event::Watchdog { generation, what });
    }

    fn run_hook(&mut self, hook: Hook, limit: Duration) {
        if self.dead_ms.is_some() {
            // Nothing starts while everything is being killed.
            let generation = self.generation;
            return self.schedule(0, Event::Watchdog { generation, what: Done::Hook(hook, false) });
        }
        self.generation += u64::from(hook != Hook::Check);
        if hook == Hook::OnGain {
            self.gained += 1;
            self.active |= self.plan.mode == Mode::Identity;
        }
        let limit = u64::try_from(limit.as_millis()).unwrap();
        let hangs = self.chance(self.plan.failure_percent / 3);
        let works = !hangs && !self.chance(self.plan.failure_percent);
        let after = if hangs { limit } else { self.below(limit) };
        self.later(after, Done::Hook(hook, works));
    }

    /// Takes at most the margin, by the agent's clock or by true time.
    fn kill(&mut self, order: Option<u64>) {
        self.killed += 1;
        self.generation += 1;
        let margin = u64::try_from(timeline().kill_margin.as_millis()).unwrap();
        // A second order does not delay the first one.
        let after = match self.dead_ms {
            Some(dead_ms) => dead_ms - self.now_ms,
            None => self.below(margin - 2),
        };
        self.dead_ms = Some(self.now_ms + after);
        self.later(after, Done::Gone(order));
    }

    fn timer(&mut self) {
        if self.clock(self.now_ms) >= self.until {
            self.until = Moment::NEVER;
            self.kill(None);
        }
    }

    fn watchdog(&mut self, what: Done) {
        match what {
            Done::Up => self.tell(Input::Started),
            Done::Hook(hook, worked) => {
                if hook == Hook::OnLose && worked && self.plan.mode == Mode::Identity {
                    self.active = false;
                }
                self.tell(Input::HookEnded { hook, worked });
            }
            Done::Gone(order) => {
                self.active = false;
                self.dead_ms = None;
                self.tell(order.map_or(Input::Ended, |order| Input::Gone { order }));
            }
        }
    }
}
