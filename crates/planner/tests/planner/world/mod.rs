//! One key with three signers, its chain, and a leader that does what the planner says.
//!
//! The planner runs only after news, and at the time that it names. So a forgotten deadline shows.

mod chain;
mod commands;

use crate::{ms, process};
use chain::{Life, Place};
use interlock_core::cometbft::{CometbftClaim, Position, Step};
use interlock_core::command::AddKey;
use interlock_core::{
    Action, ChainId, ChainIdentity, Claim, ClusterId, Epoch, Grant, Holder, KeyId, KeyName, KeyRecord,
    Policy, PublicKey, Reason, SignerId, State, Verdict,
};
use interlock_disk::sim::SplitMix;
use interlock_planner::leader::{Contact, Response, Suspicion, dropped_together};
use interlock_planner::lease::{
    ClusterFailure, Decision, Drain, Facts, Memory, Move, NodeLead, Obstacle, Process, SignerTime, Trial,
    plan,
};
use interlock_planner::{Failover, SlowParts};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

pub(crate) const NAMES: [&str; 3] = ["alpha", "beta", "gamma"];
const KEY: KeyId = KeyId([7; 32]);
const COMMIT_MS: u64 = 40;
const TTL_MS: u32 = 15_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Event {
    Ask(usize, Position),
    Signed(usize, Position),
    Refuse(usize, Position),
    Commit(u64),
    Trial,
    Grant,
    Wake,
}

/// The key has an identity lease. Its validators request nothing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Agents {
    Obey,
    /// They take no order to stop.
    Ignore,
}

struct Moving {
    to: Holder,
    reason: Reason,
    /// With its end. `None`: the command is on its way.
    drain: Option<(Drain, u64)>,
}

pub(crate) struct World {
    pub(crate) transcript: String,
    pub(crate) now_ms: u64,
    pub(crate) block_ms: u64,
    commit_ms: u64,
    pub(crate) lost: u64,
    pub(crate) moves: u64,
    start: Instant,
    random: SplitMix,
    events: BTreeSet<(u64, Event)>,

    precommit_ms: u64,
    height: u64,
    signed: Option<Position>,
    /// For each open height with a precommit: whether it reaches the block.
    precommits: BTreeMap<u64, bool>,
    /// Commits in a row under this lease that lack a timely vote.
    not_included: usize,
    places: [Place; 3],
    agents: Option<Agents>,

    settings: Failover,
    record: KeyRecord,
    primary: Option<SignerId>,
    in_maintenance: Vec<SignerId>,
    is_paused: bool,
    elected_ms: u64,
    /// When the holder last renewed its identity lease, or got it.
    renewed_ms: u64,
    suspicion: Suspicion,
    cluster_failure: ClusterFailure,
    memory: Memory,
    slow_parts: SlowParts,
    moving: Option<Moving>,
}

fn record() -> KeyRecord {
    let cluster = ClusterId([1; 16]);
    let add = AddKey {
        name: KeyName::parse("val").unwrap(),
        chain: ChainIdentity::Cometbft(ChainId::parse("c").unwrap()),
        public_key: PublicKey::new(&[1; 32]).unwrap(),
        signers: NAMES.map(|name| process(name).signer).to_vec(),
        claim: Claim::Cometbft(CometbftClaim::floor(0)),
        policy: Policy::default(),
        removed_version: None,
        old_cluster: None,
    };
    let mut state = State::genesis(cluster);
    state.apply_batch(1, &[add.into_command(cluster)]);
    KeyRecord { holder: Some(process("alpha")), epoch: Epoch(1), ..state.keys().next().unwrap().1.clone() }
}

impl World {
    pub(crate) fn new(seed: u64) -> Self {
        let start = Instant::now();
        Self {
            transcript: String::new(),
            now_ms: 0,
            block_ms: 1_000,
            commit_ms: COMMIT_MS,
            lost: 0,
            moves: 0,
            start,
            random: SplitMix::new(!seed),
            events: BTreeSet::new(),
            precommit_ms: 200,
            height: 0,
            signed: None,
            precommits: BTreeMap::new(),
            not_included: 0,
            places: NAMES.map(|name| Place::new(process(name), start)),
            agents: None,
            settings: Failover::default(),
            record: record(),
            primary: None,
            in_maintenance: Vec::new(),
            is_paused: false,
            elected_ms: 0,
            renewed_ms: 0,
            suspicion: Suspicion::default(),
            cluster_failure: ClusterFailure::default(),
            memory: Memory::default(),
            slow_parts: SlowParts::default(),
            moving: None,
        }
    }

    pub(crate) fn move_after(mut self, trial: Trial) -> Option<Move> {
        self.memory.record_trial(Trial { ended: self.now(), ..trial });
        match plan(&self.facts(), &self.memory).decision {
            Decision::Move(step) => Some(step),
            _ => None,
        }
    }

    fn now(&self) -> Instant {
        self.start + ms(self.now_ms)
    }

    fn after(&mut self, delay_ms: u64, event: Event) {
        self.events.insert((self.now_ms + delay_ms, event));
    }

    fn say(&mut self, text: &str) {
        self.transcript += &format!("    {text}\n");
    }

    fn holds(&self, place: &Place) -> bool {
        self.record.holder.as_ref() == Some(&place.id)
    }

    fn facts(&self) -> Facts<'_> {
        let mut processes = Vec::new();
        for place in &self.places {
            let Contact { quiet_since: heard_at, closed_at } = self.contact(place);
            let health = Some(&place.health);
            processes.push(Process {
                id: &place.id,
                region: "",
                heard_at,
                closed_at,
                takes_trials: self.agents.is_none(),
                takes_stop_orders: self.agents == Some(Agents::Obey),
                health,
            });
        }
        Facts {
            now: self.now(),
            watching_since: self.start + ms(self.elected_ms),
            cluster_failed_at: self.cluster_failure.at,
            settings: &self.settings,
            key: KEY,
            record: &self.record,
            processes,
            slow_parts: &self.slow_parts,
            primary: self.primary.as_ref(),
            in_maintenance: &self.in_maintenance,
            is_paused: self.is_paused,
            is_lease_expired: self.is_lease_expired(),
            is_leader_suspected: self.response() != Response::ReplaceHolders,
        }
    }

    fn is_lease_expired(&self) -> bool {
        self.now_ms >= self.renewed_ms.max(self.elected_ms) + u64::from(TTL_MS)
    }

    fn response(&self) -> Response {
        let contacts = self.places.iter().map(|place| self.contact(place));
        let are_lost = dropped_together(contacts, &self.settings, self.now());
        self.suspicion.respond(are_lost, &self.settings, self.start + ms(self.elected_ms), self.now())
    }

    fn contact(&self, place: &Place) -> Contact {
        match place.life {
            Life::Up => Contact { quiet_since: self.now(), closed_at: None },
            Life::CutOff(at) => Contact { quiet_since: at, closed_at: None },
            Life::Dead(at) => Contact { quiet_since: at, closed_at: Some(at) },
        }
    }

    /// An agent that runs renews its lease all the time.
    fn renew(&mut self) {
        if self.places.iter().any(|place| self.holds(place) && place.life == Life::Up) {
            self.renewed_ms = self.now_ms;
        }
    }

    fn run_block(&mut self) {
        let end_ms = self.now_ms + self.block_ms;
        if self.agents.is_none() {
            self.begin_height();
        }
        self.tick();
        while let Some(&(at_ms, event)) = self.events.first()
            && at_ms < end_ms
        {
            self.events.pop_first();
            self.now_ms = at_ms;
            match event {
                Event::Ask(place, position) => self.ask(place, position),
                Event::Signed(place, position) => self.finish_signature(place, position),
                Event::Refuse(place, position) => self.refuse(place, position),
                Event::Commit(height) => self.commit(height),
                Event::Trial => self.trial(),
                Event::Grant => self.grant(),
                Event::Wake => {}
            }
            self.tick();
        }
        self.now_ms = end_ms;
        self.renew();
    }

    fn tick(&mut self) {
        self.renew();
        self.serve_requests();
        self.cluster_failure.observe(&self.settings, true, self.commit_wait(), self.now());
        self.follow_drain();
        if self.moving.is_some() {
            return;
        }

        let mut memory = std::mem::take(&mut self.memory);
        let facts = self.facts();
        memory.observe(&facts);
        let planned = plan(&facts, &memory);
        self.memory = memory;

        if let Some(at) = planned.again_at {
            assert!(at > self.now(), "{planned:?} would keep the leader busy");
            self.after((at - self.now()).as_millis() as u64, Event::Wake);
        }
        match planned.decision {
            Decision::Measure { .. } => self.after(COMMIT_MS, Event::Trial),
            Decision::Blocked { by: Obstacle::LeaderSuspected, .. }
                if self.response() == Response::TransferLeadership =>
            {
                self.say(&format!("block {}: the leader offers its leadership", self.height));
                self.suspicion.transfer_began(self.now());
            }
            Decision::Move(step) => {
                assert!(!self.is_paused, "a move in a pause\n{}", self.transcript);
                self.begin_move(step.to.clone(), step.reason(self.record.chain.protocol()), step.drain);
            }
            _ => {}
        }
    }

    fn begin_move(&mut self, to: Holder, reason: Reason, drain: Option<Drain>) {
        if self.agents.is_some() {
            return self.begin_identity_move(to, reason, drain);
        }
        let drain = drain.map(|drain| (drain, self.now_ms + drain.limit.as_millis() as u64));
        match drain {
            Some((_, end_ms)) => self.after(end_ms - self.now_ms, Event::Wake),
            None => self.after(COMMIT_MS, Event::Grant),
        }
        self.moving = Some(Moving { to, reason, drain });
        self.follow_drain();
    }

    /// Without a drain, the lease must have expired. That happens only if its holder no longer renews.
    fn begin_identity_move(&mut self, to: Holder, reason: Reason, drain: Option<Drain>) {
        let is_up = |id: &Holder| self.places.iter().any(|it| it.id == *id && it.life == Life::Up);
        let holder_runs = is_up(self.record.holder.as_ref().unwrap());
        match drain {
            None => assert!(
                !holder_runs && self.is_lease_expired(),
                "both hosts would be active\n{}",
                self.transcript
            ),
            Some(Drain { limit, must_finish }) => {
                assert!(must_finish && limit > ms(TTL_MS.into()), "{drain:?}\n{}", self.transcript);
                assert!(self.agents == Some(Agents::Obey), "it does not obey\n{}", self.transcript);
                assert!(self.facts().is_ready(&to), "stopped for nothing\n{}", self.transcript);
            }
        }
        self.after(COMMIT_MS, Event::Grant);
        self.moving = Some(Moving { to, reason, drain: None });
    }

    fn follow_drain(&mut self) {
        let Some(Moving { drain: Some((drain, end_ms)), .. }) = self.moving else { return };
        let is_between_heights = matches!(self.signed, Some(at) if at.step == Step::Precommit);
        let has_finished = is_between_heights && self.places.iter().all(|place| !place.is_signing);
        if !has_finished && self.now_ms < end_ms {
            return;
        }

        let Moving { to, reason, .. } = self.moving.take().unwrap();
        if has_finished || !drain.must_finish {
            self.begin_move(to, reason, None);
        } else {
            self.memory.record_failed_drain(self.now());
        }
    }

    fn grant(&mut self) {
        let Some(Moving { to, reason, .. }) = self.moving.take() else { return };
        self.say(&format!("block {}: the lease moves to {}; {reason}", self.height, to.signer));
        self.moves += 1;
        self.renewed_ms = self.now_ms;
        self.not_included = 0;
        self.places.iter_mut().for_each(Place::forget_waits);

        let action = Action::Handover {
            expected_epoch: self.record.epoch,
            to: to.clone(),
            reason,
            grounds: None,
            cause: None,
        };
        self.record.epoch.0 += 1;
        let previous = self.record.holder.replace(to.clone());
        let verdict = Verdict::Granted(Grant { holder: to, epoch: self.record.epoch, previous });
        self.memory.apply(&self.settings, &action, &verdict, self.now());
    }

    fn trial(&mut self) {
        let now = self.now();
        let Some(holder) = self.places.iter().find(|it| self.holds(it) && it.life == Life::Up) else {
            return;
        };
        let times = |place: &Place| SignerTime {
            process: place.id.clone(),
            round_trip: ms(1),
            measured: self.measure(place),
            seems_late: false,
            node: NodeLead::of(&place.health, &holder.health, now),
        };
        let trial = Trial {
            epoch: self.record.epoch,
            began: now,
            ended: now,
            holder: times(holder),
            others: self
                .places
                .iter()
                .filter(|it| !self.holds(it) && it.life == Life::Up)
                .map(times)
                .collect(),
            cluster: ms(self.commit_ms),
            is_split: false,
            not_included: (self.not_included >= 3).then_some((3, 3)),
        };

        let has_finding = self.slow_parts.record(Some(KEY), trial.slow_parts(), now);
        self.memory.record_trial(trial);
        if has_finding {
            self.after(5_000 - self.now_ms % 5_000, Event::Trial);
        }
    }
}
