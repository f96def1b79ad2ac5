//! The promise of the agent as one property: whatever happens to the validator from outside, it is soon passive without
//! the lease, and a holder whose validator hangs soon gives the lease back. Otherwise the holder keeps it.

use super::world::settings;
use crate::machine::{Effect, HealthLimits, Hook, Input, Machine, Mode, Owner, Seen, SeenHolder};
use crate::moment::Moment;
use interlock_core::Epoch;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use std::collections::VecDeque;
use std::time::Duration;

const TICK_MS: u64 = 50;
const START_MS: u64 = 6_000;
const UNHEALTHY_AFTER_MS: u64 = 4_000;
/// The pause between two checks, and the steps of a check and of a demotion.
const UNLEASED_MS_MAX: u64 = 1_000 + 12 * TICK_MS;
/// The longer limit, and the steps of a gain and of a demotion.
const HUNG_MS_MAX: u64 = START_MS + 16 * TICK_MS;

#[derive(Debug, Clone, Copy)]
enum Fault {
    /// An operator or a tool makes the validator active.
    Activate,
    /// The validator that has the lease, or gets it next, fails its checks.
    Hang,
    /// `on_lose` fails until the next kill.
    Disobey,
    StepDown,
    OtherHostTakesFreeLease,
    OtherHostReleases,
}

struct Host {
    mode: Mode,
    machine: Machine,
    now_ms: u64,
    /// Each answer takes one tick.
    inputs: VecDeque<Input>,
    holder: SeenHolder,
    epoch: Epoch,
    /// Who made the validator active.
    active: Option<Activator>,
    hangs: bool,
    disobeys: bool,
    /// A fault has happened since the last release, so the holder may give up its lease.
    has_cause: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Activator {
    Agent,
    Operator,
}

impl Host {
    fn new(mode: Mode) -> Self {
        let mut settings = settings(mode, Owner::Unit);
        let [start, unhealthy_after] = [START_MS, UNHEALTHY_AFTER_MS].map(Duration::from_millis);
        settings.limits.health = Some(HealthLimits { start, unhealthy_after });
        let (machine, effects) = Machine::new(settings, Moment::after_start(Duration::ZERO));
        let mut host = Self {
            mode,
            machine,
            now_ms: 0,
            inputs: VecDeque::new(),
            holder: SeenHolder::Nobody,
            epoch: Epoch(0),
            active: None,
            hangs: false,
            disobeys: false,
            has_cause: false,
        };
        host.carry_out(effects);
        host
    }

    fn now(&self) -> Moment {
        Moment::after_start(Duration::from_millis(self.now_ms))
    }

    fn strike(&mut self, fault: Fault) {
        match (fault, self.holder) {
            (Fault::Activate, SeenHolder::Another) if self.active.is_none() => {
                self.active = Some(Activator::Operator);
                // The watchdog sees a unit that runs. Only `check` sees an identity.
                self.inputs.extend((self.mode == Mode::Run).then_some(Input::Unleased));
            }
            (Fault::Hang, _) => self.hangs = true,
            (Fault::Disobey, _) => self.disobeys = true,
            (Fault::StepDown, _) => {
                self.has_cause = true;
                self.inputs.push_back(Input::StepDown);
            }
            (Fault::OtherHostTakesFreeLease, SeenHolder::Nobody) => self.grant(SeenHolder::Another),
            (Fault::OtherHostReleases, SeenHolder::Another) if self.active.is_none() => {
                self.holder = SeenHolder::Nobody;
            }
            _ => {}
        }
    }

    fn grant(&mut self, holder: SeenHolder) {
        (self.holder, self.epoch) = (holder, Epoch(self.epoch.0 + 1));
    }

    fn tick(&mut self) {
        self.now_ms += TICK_MS;
        for input in std::mem::take(&mut self.inputs).into_iter().chain([Input::Tick]) {
            let effects = self.machine.step(self.now(), input);
            self.carry_out(effects);
        }
    }

    fn carry_out(&mut self, effects: Vec<Effect>) {
        for effect in effects {
            let answer = self.answer(effect);
            self.inputs.extend(answer);
        }
    }

    fn answer(&mut self, effect: Effect) -> Option<Input> {
        Some(match effect {
            Effect::Renew { call, .. } => {
                let (epoch, holder, silent_after) = (self.epoch, self.holder, Duration::MAX);
                let seen =
                    Seen { epoch, holder, active: true, lets_run: true, must_stop: false, silent_after };
                Input::Renewed { call, sent: self.now(), seen }
            }
            Effect::Acquire { call, .. } if self.holder == SeenHolder::Nobody => {
                self.grant(SeenHolder::Us);
                Input::Acquired { call, epoch: self.epoch }
            }
            Effect::Acquire { call, .. } => Input::NotAcquired { call },
            Effect::Release { call, .. } => {
                assert_eq!(self.active, None, "the lease is returned while the validator is active");
                assert!(self.has_cause || self.hangs, "a healthy holder returns the lease");
                (self.holder, self.has_cause, self.hangs) = (SeenHolder::Nobody, false, false);
                Input::ReleaseEnded { call }
            }
            Effect::Start { .. } => {
                self.active = self.active.or((self.mode == Mode::Run).then_some(Activator::Agent));
                Input::Started
            }
            Effect::RunHook { hook, epoch, .. } => {
                Input::HookEnded { hook, worked: self.run_hook(hook, epoch) }
            }
            Effect::Terminate { order, .. } | Effect::Kill { order } => {
                (self.active, self.disobeys) = (None, false);
                Input::Gone { order }
            }
            Effect::RunUntil(_) | Effect::Finish => return None,
        })
    }

    fn run_hook(&mut self, hook: Hook, epoch: Epoch) -> bool {
        match (hook, self.mode) {
            (Hook::OnGain, Mode::Identity) => self.active = Some(Activator::Agent),
            (Hook::OnLose, _) if self.disobeys => return false,
            (Hook::OnLose, Mode::Identity) => self.active = None,
            (Hook::Check, _) if epoch != Epoch(0) => return !self.hangs,
            (Hook::Check, Mode::Identity) if self.active.is_some() => {
                self.inputs.push_back(Input::Unleased);
                return false;
            }
            _ => {}
        }
        true
    }
}

/// Bug: a check that fetches the voting record of the other host also ran on the holder.
#[test]
fn the_holder_is_checked_only_with_health_limits() {
    for mode in [Mode::Run, Mode::Identity] {
        for has_limits in [false, true] {
            let mut host = Host::new(mode);
            host.machine.settings.limits.health.take_if(|_| !has_limits);
            (0..200).for_each(|_| host.tick());

            assert_eq!(host.active, Some(Activator::Agent));
            assert_eq!(host.machine.check_due_at().is_some(), has_limits, "{mode:?}");
        }
    }
}

fn faults() -> impl Strategy<Value = Vec<(Fault, u64)>> {
    use Fault::{Activate, Disobey, Hang, OtherHostReleases, OtherHostTakesFreeLease, StepDown};
    let all = vec![Activate, Hang, Disobey, StepDown, OtherHostTakesFreeLease, OtherHostReleases];
    let ticks_until_next = prop_oneof![3 => 0_u64..8, 1 => 0_u64..200];
    proptest::collection::vec((proptest::sample::select(all), ticks_until_next), 100)
}

/// `PROPTEST_RNG_SEED` selects another seed.
fn config() -> ProptestConfig {
    let config = ProptestConfig { cases: 200, failure_persistence: None, ..ProptestConfig::default() };
    let rng_seed = if config.rng_seed == RngSeed::Random { RngSeed::Fixed(1) } else { config.rng_seed };
    ProptestConfig { rng_seed, ..config }
}

proptest! {
    #![proptest_config(config())]

    #[test]
    fn what_runs_follows_the_lease(mode in prop_oneof![Just(Mode::Run), Just(Mode::Identity)], faults in faults()) {
        let mut host = Host::new(mode);
        let (mut unleased_ms, mut hung_ms) = (0, 0);
        for (fault, ticks) in faults {
            host.strike(fault);
            for _ in 0..ticks {
                host.tick();
                let is_holder = host.holder == SeenHolder::Us;
                prop_assert!(is_holder || host.active != Some(Activator::Agent), "activated without the lease");
                unleased_ms = if host.active == Some(Activator::Operator) { unleased_ms + TICK_MS } else { 0 };
                hung_ms = if is_holder && host.hangs { hung_ms + TICK_MS } else { 0 };
                prop_assert!(unleased_ms <= UNLEASED_MS_MAX, "active without the lease at {} ms", host.now_ms);
                prop_assert!(hung_ms <= HUNG_MS_MAX, "a hung validator has the lease at {} ms", host.now_ms);
            }
        }
    }
}
