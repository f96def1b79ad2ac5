//! The hosts of a simulated world, with their agents, watchdogs and validators.

use super::{CALL_US, CLUSTER, Event, MS, TTL_MS, World};
use interlock_agent::machine::{Effect, Hook, Input, Limits, Mode, Owner, Settings};
use interlock_agent::{LeaseConfig, Moment};
use interlock_core::{Action, Command};
use std::time::Duration;

/// Longest time to end a process. It is less than the margin that a lease has for this.
const KILL_US: u64 = 80 * MS;

pub(super) fn settings() -> Settings {
    let ms = Duration::from_millis;
    let config = LeaseConfig {
        ttl_ms: TTL_MS.into(),
        renew_every_ms: None,
        demote_after_ms: None,
        kill_margin_ms: None,
        clock_rate_error_ppm: 50_000,
    };
    let timeline = config.timeline(ms(400)).unwrap();
    let limits = Limits {
        on_gain: Some(ms(300)),
        on_lose: Some(ms(200)),
        on_standby: None,
        check: None,
        stop: ms(200),
        release: ms(600),
        health: None,
    };
    let (check_every, pause_min, pause_max) = (ms(1_000), timeline.ttl, 2 * timeline.ttl);
    Settings {
        mode: Mode::Identity,
        owner: Owner::Child,
        timeline,
        limits,
        check_every,
        pause_min,
        pause_max,
    }
}

impl World {
    pub(super) fn tell(&mut self, host: usize, input: Input) {
        let now = self.clock(host);
        let effects = self.hosts[host].machine.step(now, input);
        self.carry_out(host, effects);
    }

    pub(super) fn carry_out(&mut self, host: usize, effects: Vec<Effect>) {
        for effect in effects {
            let (me, sent) = (self.hosts[host].me.clone(), self.clock(host));
            let mut call = |call, action, ended| {
                let command = Command { cluster: CLUSTER, key: self.key, action };
                self.send(host, Event::Commit { command, moved: None, call: Some((host, me.clone(), call)) });
                self.after(CALL_US, Event::Told { host, me: me.clone(), input: ended });
            };
            match effect {
                Effect::Renew { call, fit } => {
                    self.send(host, Event::Renewal { host, me: me.clone(), call, fit, sent });
                    self.after(CALL_US, Event::Told { host, me, input: Input::NotRenewed { call } });
                }
                Effect::Acquire { call: number, expected: expected_epoch } => {
                    let action = Action::Acquire { holder: me.clone(), expected_epoch };
                    call(number, action, Input::NotAcquired { call: number });
                }
                Effect::Release { call: number, epoch, .. } => {
                    let action = Action::Release { holder: me.clone(), epoch, give_back: None };
                    call(number, action, Input::ReleaseEnded { call: number });
                }
                Effect::RunUntil(moment) => self.hosts[host].until = moment,
                Effect::Start { .. } => {
                    let delay_us = self.between(1, 100);
                    self.after(delay_us, Event::Started { host, kills: self.hosts[host].kills });
                }
                Effect::RunHook { hook, .. } => self.run_hook(host, hook),
                Effect::Terminate { order, .. } | Effect::Kill { order } => self.kill(host, Some(order)),
                Effect::Finish => {}
            }
        }
    }

    fn run_hook(&mut self, host: usize, hook: Hook) {
        self.hosts[host].hooks += 1;
        if hook == Hook::OnGain {
            assert!(!self.hosts[1 - host].exposed, "seed {}: both validators may be active", self.seed);
            self.hosts[host].exposed = true;
            self.takeovers += u64::from(self.newest.replace(host) == Some(1 - host));
        }
        let (worked, delay_us) = (self.is_calm || !self.chance.one_in(10), self.between(5, 200));
        self.after(delay_us, Event::HookEnds { host, hook, number: self.hosts[host].hooks, worked });
    }

    /// The watchdog does this without the agent.
    pub(super) fn kill(&mut self, host: usize, order: Option<u64>) {
        let killed = &mut self.hosts[host];
        (killed.kills, killed.hooks, killed.until) = (killed.kills + 1, killed.hooks + 1, Moment::NEVER);
        let (kills, me) = (killed.kills, killed.me.clone());
        let delay_us = 1 + self.chance.below(KILL_US);
        self.after(delay_us, Event::Dead { host, kills, me, order });
    }
}
