//! Simulated worlds with one validator on two hosts. A seed determines each world. One side is the real decisions of
//! the agents. The other side is the real failure detector, the gate of identity leases and the approval rules.
//!
//! Clocks run at different speeds, agents and leaders pause for seconds, leaders change, and messages are lost.
//! Operators request failovers and maintenance, and name a primary. The validators of both hosts must never be active
//! together, and one of them must be active again after the faults. Not real are Raft, processes, the network and the
//! tasks that wait for a drain. Raft is replaced by one log and by a majority that confirms only the present leader.

mod hosts;
mod moves;

use super::Detections;
use super::drain::Drains;
use super::testing::holder;
use super::tick::{Detector, TickInput};
use crate::config::Failover;
use crate::sessions::{KeyReport, Sessions};
use futures::FutureExt as _;
use interlock_agent::Moment;
use interlock_agent::machine::{Hook, Input, Machine, Seen, SeenHolder, State as AgentState};
use interlock_core::book::RULES_NEWEST;
use interlock_core::command::AddKey;
use interlock_core::generic::GenericClaim;
use interlock_core::identity::{Gate, Move, Receipt};
use interlock_core::{
    Action, ChainId, ChainIdentity, Claim, ClusterId, Command, Epoch, Holder, KeyId, KeyName, KeyState,
    Policy, PublicKey, State, Verdict,
};
use interlock_disk::sim::SplitMix;
use moves::PlannedMove;
use std::sync::Arc;
use std::time::{Duration, Instant};

const CLUSTER: ClusterId = ClusterId([7; 16]);
const TTL_MS: u32 = 2_000;
/// One step of a world, in microseconds of real time.
const STEP_US: u64 = 10 * MS;
const MS: u64 = 1_000;
const FAULTS_US: u64 = 20_000 * MS;
/// After the faults, a validator must be active again within this time.
const HEALED_US: u64 = 20_000 * MS;
/// Longest time for a call of an agent.
const CALL_US: u64 = 600 * MS;

struct Host {
    me: Holder,
    /// Speed of its clock, in thousandths of real time.
    rate: u64,
    machine: Machine,
    /// The agent is paused. Its watchdog continues.
    paused_until_us: u64,
    /// No message passes between this host and the leader.
    cut_until_us: u64,
    /// The watchdog ends the validator at this time.
    until: Moment,
    /// Number of kills. A process that started before the last kill is dead.
    kills: u64,
    hooks: u64,
    /// Its validator may be active.
    exposed: bool,
}

struct Leader {
    term: u64,
    rate: u64,
    paused_until_us: u64,
    gate: Gate,
    sessions: Sessions,
    detector: Detector,
    drains: Arc<Drains>,
    planned: Option<PlannedMove>,
    /// When each host last said that it is ready. `None`: its newest renewal says that it is not.
    ready_at: [Option<Instant>; 2],
}

#[allow(clippy::large_enum_variant, reason = "there are few at a time")]
enum Event {
    /// A renewal arrives at the leader.
    Renewal {
        host: usize,
        me: Holder,
        call: u64,
        fit: bool,
        sent: Moment,
    },
    /// A majority has confirmed the leader of this term after the renewal arrived.
    Confirmed {
        host: usize,
        call: u64,
        sent: Moment,
        term: u64,
        noted: Option<(Receipt, Epoch)>,
        report: Report,
    },
    Commit {
        command: Command,
        moved: Option<Move>,
        call: Option<(usize, Holder, u64)>,
    },
    /// A message for the agent with this incarnation.
    Told {
        host: usize,
        me: Holder,
        input: Input,
    },
    /// An agent starts.
    Begins {
        host: usize,
    },
    /// The validator has started, unless it was killed since then.
    Started {
        host: usize,
        kills: u64,
    },
    HookEnds {
        host: usize,
        hook: Hook,
        number: u64,
        worked: bool,
    },
    Dead {
        host: usize,
        kills: u64,
        me: Holder,
        order: Option<u64>,
    },
}

/// The content of a renewal, and when it arrived at the leader.
struct Report {
    me: Holder,
    fit: bool,
    received_at: Instant,
}

struct World {
    seed: u64,
    now_us: u64,
    chance: SplitMix,
    origin: Instant,
    state: State,
    key: KeyId,
    log_index: u64,
    leader: Leader,
    hosts: Vec<Host>,
    events: Vec<(u64, Event)>,
    /// How often the validator became active on the other host.
    takeovers: u64,
    /// How often a holder that was ordered to stop has returned its lease.
    stops: u64,
    /// No message is lost, and no hook fails.
    is_calm: bool,
    newest: Option<usize>,
}

/// Creates a cluster with the key, and with the newest rule version.
fn founded() -> (State, KeyId) {
    let mut state = State::genesis(CLUSTER);
    let raise = |expected_rules| Command {
        cluster: CLUSTER,
        key: KeyId::of_cluster(CLUSTER),
        action: Action::RaiseRules { expected_rules, rules: expected_rules + 1 },
    };
    let add = AddKey {
        name: KeyName::parse("inside").unwrap(),
        chain: ChainIdentity::Generic(ChainId::parse("chain").unwrap()),
        public_key: PublicKey::new(&[9; 32]).unwrap(),
        signers: ["alpha", "beta"].map(|name| holder(name, 0).signer).to_vec(),
        claim: Claim::Generic(GenericClaim::default()),
        policy: Policy { lease_ttl_ms: Some(TTL_MS), ..Policy::default() },
        removed_version: None,
        old_cluster: None,
    };
    let add = add.into_command(CLUSTER);
    let key = add.key;
    let commands: Vec<Command> = (state.rule_version()..RULES_NEWEST).map(raise).chain([add]).collect();
    let verdicts = state.apply_batch(1, &commands);
    assert!(verdicts.iter().all(|verdict| !verdict.is_denied()), "{verdicts:?}");
    (state, key)
}

impl Leader {
    fn elected(term: u64, now_us: u64, origin: Instant, chance: &mut SplitMix) -> Self {
        let rate = 900 + chance.below(200);
        let began = origin + Duration::from_micros(now_us * rate / 1_000);
        let (gate, sessions) = (Gate::default(), Sessions::default());
        let detector = Detector::new(Failover::default(), began);
        let drains = Arc::default();
        Self {
            term,
            rate,
            paused_until_us: 0,
            gate,
            sessions,
            detector,
            drains,
            planned: None,
            ready_at: [None; 2],
        }
    }
}

impl World {
    fn new(seed: u64) -> Self {
        let (state, key) = founded();
        let origin = Instant::now();
        let mut chance = SplitMix::new(seed);
        let leader = Leader::elected(1, 0, origin, &mut chance);
        let host = |name| Host {
            me: holder(name, 0),
            rate: 900 + chance.below(200),
            machine: Machine::new(hosts::settings(), Moment::after_start(Duration::ZERO)).0,
            paused_until_us: u64::MAX,
            cut_until_us: 0,
            until: Moment::NEVER,
            kills: 0,
            hooks: 0,
            exposed: false,
        };
        let hosts = ["alpha", "beta"].map(host).into();
        let events = vec![(0, Event::Begins { host: 0 }), (0, Event::Begins { host: 1 })];
        Self {
            seed,
            now_us: 0,
            chance,
            origin,
            state,
            key,
            log_index: 1,
            leader,
            hosts,
            events,
            takeovers: 0,
            stops: 0,
            is_calm: false,
            newest: None,
        }
    }

    fn run(&mut self) {
        let mut fault_us = 4_000 * MS;
        while self.now_us < FAULTS_US {
            if self.now_us >= fault_us {
                self.strike();
                fault_us = self.now_us + self.between(300, 2_500);
            }
            if self.chance.one_in(100) {
                self.operate();
                // A fault is most dangerous while a holder stops.
                if self.chance.one_in(4) {
                    fault_us = self.now_us + self.between(0, 400);
                }
            }
            self.step();
        }
        (0..self.hosts.len()).for_each(|host| self.set_maintenance(host, false));
        self.until_active();
    }

    fn until_active(&mut self) {
        let deadline_us = self.now_us + HEALED_US;
        let is_active = |host: &Host| host.exposed && host.machine.state() == AgentState::Active;
        while !self.hosts.iter().any(is_active) {
            assert!(self.now_us < deadline_us, "seed {}: no validator is active again", self.seed);
            self.step();
        }
    }

    fn between(&mut self, least_ms: u64, most_ms: u64) -> u64 {
        (least_ms + self.chance.below(most_ms - least_ms)) * MS
    }

    fn clock(&self, host: usize) -> Moment {
        Moment::after_start(Duration::from_micros(self.now_us * self.hosts[host].rate / 1_000))
    }

    fn clock_of_leader(&self) -> Instant {
        self.origin + Duration::from_micros(self.now_us * self.leader.rate / 1_000)
    }

    fn after(&mut self, delay_us: u64, event: Event) {
        self.events.push((self.now_us + delay_us, event));
    }

    /// Sends a message between a host and the leader. It may get lost.
    fn send(&mut self, host: usize, event: Event) {
        if self.hosts[host].cut_until_us <= self.now_us && (self.is_calm || !self.chance.one_in(20)) {
            let delay_us = self.between(1, 40);
            self.after(delay_us, event);
        }
    }

    fn step(&mut self) {
        self.now_us += STEP_US;
        let now_us = self.now_us;
        let mut due: Vec<(u64, Event)> = self.events.extract_if(.., |(at, _)| *at <= now_us).collect();
        due.sort_by_key(|(at, _)| *at);
        due.into_iter().for_each(|(_, event)| self.happens(event));
        for host in 0..self.hosts.len() {
            if self.clock(host) >= self.hosts[host].until {
                self.kill(host, None);
            }
            let Host { paused_until_us, machine, .. } = &self.hosts[host];
            if *paused_until_us <= now_us && self.clock(host) >= machine.wake_at() {
                self.tell(host, Input::Tick);
            }
        }
        if self.leader.paused_until_us <= now_us {
            self.tick();
            self.follow_planned_move();
        }
    }

    fn strike(&mut self) {
        let host = self.chance.below(2) as usize;
        let until_us = self.now_us + self.between(100, 5_000);
        match self.chance.below(8) {
            // A process that does not run yet cannot be paused.
            0..=2 if self.hosts[host].paused_until_us < self.now_us => {
                self.hosts[host].paused_until_us = until_us
            }
            3 => self.hosts[host].cut_until_us = until_us,
            4 => self.leader.paused_until_us = self.now_us + self.between(100, 900),
            5 => self.elect(),
            6 => self.after(0, Event::Told { host, me: self.hosts[host].me.clone(), input: Input::StepDown }),
            _ => {
                // The agent dies. Its watchdog notices that, and the service manager starts another one.
                self.kill(host, None);
                self.hosts[host].paused_until_us = u64::MAX;
                let down_us = self.between(100, 2_000);
                self.after(down_us, Event::Begins { host });
            }
        }
    }

    /// Elects another leader. Entries of the previous leader are committed before this, or never.
    fn elect(&mut self) {
        let appended: Vec<_> =
            self.events.extract_if(.., |(_, event)| matches!(event, Event::Commit { .. })).collect();
        for (_, event) in appended {
            if let Event::Commit { command, .. } = event
                && self.chance.one_in(2)
            {
                self.apply(&command);
            }
        }
        self.leader = Leader::elected(self.leader.term + 1, self.now_us, self.origin, &mut self.chance);
    }

    fn apply(&mut self, command: &Command) -> Verdict {
        self.log_index += 1;
        self.state.apply_batch(self.log_index, std::slice::from_ref(command)).remove(0)
    }

    fn happens(&mut self, event: Event) {
        let paused_until_us = match &event {
            Event::Renewal { .. } | Event::Confirmed { .. } | Event::Commit { .. } => {
                self.leader.paused_until_us
            }
            Event::Told { host, me, .. } if self.hosts[*host].me == *me => self.hosts[*host].paused_until_us,
            _ => 0,
        };
        if paused_until_us == u64::MAX {
            // The agent has died.
        } else if paused_until_us > self.now_us {
            self.events.push((paused_until_us, event));
        } else {
            self.takes_place(event);
        }
    }

    fn takes_place(&mut self, event: Event) {
        match event {
            Event::Renewal { host, me, call, fit, sent } => self.hears(host, me, (call, fit, sent)),
            Event::Confirmed { host, call, sent, term, noted, report } if term == self.leader.term => {
                let me = report.me.clone();
                let seen = self.answers(host, noted, &report);
                self.send(host, Event::Told { host, me, input: Input::Renewed { call, sent, seen } });
            }
            Event::Confirmed { .. } => {}
            Event::Commit { command: Command { action: Action::Acquire { .. }, .. }, .. }
                if self.leader.drains.is_moving(self.key) =>
            {
                self.after(STEP_US, event);
            }
            Event::Commit { command, moved, call } => self.committed(&command, moved, call),
            Event::Told { host, me, input } => {
                if self.hosts[host].me == me {
                    self.tell(host, input);
                }
            }
            Event::Begins { host } => {
                let (machine, effects) = Machine::new(hosts::settings(), self.clock(host));
                let agent = &mut self.hosts[host];
                agent.me.incarnation.0[0] += 1;
                (agent.machine, agent.paused_until_us) = (machine, 0);
                self.carry_out(host, effects);
            }
            Event::Started { host, kills } if kills == self.hosts[host].kills => {
                self.after(0, Event::Told { host, me: self.hosts[host].me.clone(), input: Input::Started });
            }
            Event::Started { .. } => {}
            Event::HookEnds { host, hook, number, worked } => {
                if number == self.hosts[host].hooks {
                    self.hosts[host].exposed &= hook != Hook::OnLose || !worked;
                    let me = self.hosts[host].me.clone();
                    self.after(0, Event::Told { host, me, input: Input::HookEnded { hook, worked } });
                }
            }
            Event::Dead { host, kills, me, order } => {
                if kills == self.hosts[host].kills {
                    self.hosts[host].exposed = false;
                    let input = order.map_or(Input::Ended, |order| Input::Gone { order });
                    self.after(0, Event::Told { host, me, input });
                }
            }
        }
    }

    /// The leader stores a renewal before it asks a majority.
    fn hears(&mut self, host: usize, me: Holder, (call, fit, sent): (u64, bool, Moment)) {
        let received_at = self.clock_of_leader();
        let record = self.state.key(self.key).unwrap();
        let (term, epoch, since) = (self.leader.term, record.epoch, received_at - self.origin);
        let receipt = self.leader.gate.receive(term, self.key, record, (&me, epoch), since);
        let noted = receipt.ok().map(|receipt| (receipt, epoch));
        let (report, delay_us) = (Report { me, fit, received_at }, self.between(1, 40));
        self.after(delay_us, Event::Confirmed { host, call, sent, term, noted, report });
    }

    fn answers(&mut self, host: usize, noted: Option<(Receipt, Epoch)>, report: &Report) -> Seen {
        let Report { me, fit, received_at } = report;
        let heard =
            KeyReport { key: self.key, fit: *fit, node_connected: *fit, ..super::testing::report(None) };
        self.leader.sessions.renewed(me, Some(&heard), *received_at).unwrap();
        // In some worlds, the first agent is old.
        if host > 0 || !self.seed.is_multiple_of(7) {
            self.leader.sessions.agent_reported(me, None);
        }
        self.leader.ready_at[host] = fit.then_some(*received_at);
        let must_stop = self.must_stop(host, me);
        let record = self.state.key(self.key).unwrap();
        let runs_for = noted.and_then(|(receipt, epoch)| {
            self.leader.gate.acknowledge(receipt, self.leader.term, record, (me, epoch)).ok()
        });
        let holder = match &record.holder {
            Some(holder) if holder == me => SeenHolder::Us,
            Some(_) => SeenHolder::Another,
            None => SeenHolder::Nobody,
        };
        Seen {
            epoch: record.epoch,
            holder,
            active: matches!(record.state, KeyState::Active),
            lets_run: runs_for.is_some_and(|runs_for| runs_for >= Duration::from_millis(TTL_MS.into())),
            must_stop,
            silent_after: Duration::from_millis(self.leader.detector.settings.heartbeat_timeout_ms),
        }
    }

    /// The failure detector checks the key. Its decision passes the gate and goes into the log.
    fn tick(&mut self) {
        let now = self.clock_of_leader();
        let Leader { term, gate, sessions, detector, drains, .. } = &mut self.leader;
        gate.look(*term, now - self.origin);
        let seen = TickInput {
            sessions,
            state: &self.state,
            drains,
            identity: None,
            detections: &Detections::default(),
            is_leader: true,
            hears_majority: true,
            commit_wait: Duration::ZERO,
            is_complete: true,
        };
        let decided = detector.tick(&seen, now).now_or_never().expect("one key is looked at without a pause");
        for lease_move in decided.checked.lease_moves {
            let action = lease_move.action();
            match lease_move.step.drain {
                Some(drain) => self.begin_drain(lease_move.step.to, action, drain.limit),
                None => self.propose(action),
            }
        }
        if decided.transfer_leadership {
            self.elect();
        }
    }

    fn committed(&mut self, command: &Command, moved: Option<Move>, call: Option<(usize, Holder, u64)>) {
        let (verdict, now) = (self.apply(command), self.clock_of_leader());
        let Detector { checker, settings, .. } = &mut self.leader.detector;
        checker.applied(settings, command, &verdict, now);
        if let Some(moved) = moved {
            self.leader.gate.settle(moved);
        }
        let Some((host, me, call)) = call else { return self.end_move() };
        let input = match (&command.action, verdict) {
            (Action::Release { .. }, _) => {
                self.leader.sessions.withdrawn(&me, now);
                Input::ReleaseEnded { call }
            }
            (_, Verdict::Granted(grant)) => Input::Acquired { call, epoch: grant.epoch },
            _ => Input::NotAcquired { call },
        };
        self.send(host, Event::Told { host, me, input });
    }
}

#[test]
fn one_validator_of_two_is_active_and_one_takes_over_whatever_clocks_and_pauses_do() {
    let (mut takeovers, mut stops) = (0, 0);
    for seed in 0..60 {
        let mut world = World::new(seed);
        world.run();
        takeovers += world.takeovers;
        stops += world.stops;
    }
    assert!(takeovers > 60 && stops > 60, "{takeovers} takeovers and {stops} stops in 60 worlds show little");
}

#[test]
fn the_lease_returns_to_its_primary_and_a_fault_meanwhile_activates_no_second_validator() {
    for seed in 1..7 {
        let mut world = World::new(seed);
        world.is_calm = true;
        world.until_active();
        let primary = 1 - world.newest.unwrap();
        world.set_primary(primary);
        while world.leader.planned.is_none() {
            assert!(world.now_us < 80_000 * MS, "seed {seed}: the holder is not asked to stop");
            world.step();
        }

        // One fault at some moment of the return, or none.
        let is_struck = seed > 2;
        for step in 0..600 {
            if is_struck && step == seed * 5 {
                world.strike();
            }
            world.step();
        }
        world.until_active();
        assert!(is_struck || world.newest == Some(primary), "seed {seed}: the lease did not return");
    }
}
