//! One seed from its beginning to its end: hosts on a simulated network, stepped one millisecond at a time.

use crate::faults::Mend;
use crate::hosts::chain::ChainHost;
use crate::hosts::client::{ClientHost, Duties};
use crate::hosts::guard::{self, Guard};
use crate::hosts::operator::{Operator, Order};
use crate::hosts::signer::{self, SignerHost};
use crate::hosts::{Health, State};
use crate::judge::{Healing, judge};
use crate::keys::{Key, Validator};
use crate::loss::Lossy;
use crate::outcome::Outcome;
use crate::pki::Authority;
use crate::plan::{Plan, chain_host, key_name};
use crate::second_veto::SignedSoFar;
use crate::{entropy, trace};
use interlock_disk::sim::SplitMix;
use interlock_proto::{Identity, Role};
use std::cell::RefCell;
use std::path::Path;
use std::rc::Rc;
use std::time::{Duration, UNIX_EPOCH};

/// Latency between a signer and the guard node beside it.
const BESIDE: Duration = Duration::from_millis(1);
/// Until when every key must have signed for the first time, ms.
const BEGINNING_MS: u64 = 30_000;
/// How long after healing every key must have signed again, ms. The longest pause of the failure detector for a signer
/// that died often is 10 s; connections over which a message was lost are noticed to be dead after up to 10 s.
const HEALING_MS: u64 = 40_000;
/// Heights that each key signs before it counts as well.
const SIGNED_MIN: u64 = 3;
/// At the end, until what was asked for is applied and written down everywhere, ms.
const QUIET_MS: u64 = 2_000;
/// Until an approval is in the audit trails, ms.
const AUDITED_MS: u64 = 50;
/// A host whose process stopped by itself is started again after this time, ms.
const RESTART_MS: u64 = 400;
/// How long faults begin, ms.
const BROKEN_MS: u64 = 12_000;

/// What a seed leaves behind, and where.
#[derive(Debug, Clone, Default)]
pub struct Files<'a> {
    /// Its trace.
    pub trace: Option<&'a Path>,
    /// Its history, as the checker reads it.
    pub history: Option<&'a Path>,
}

/// Why a world did not come to an end.
#[derive(Debug, thiserror::Error)]
#[error("seed {seed}: {what}: {cause}")]
pub struct WorldError {
    seed: u64,
    what: &'static str,
    cause: String,
}

pub(crate) struct World<'a> {
    pub(crate) sim: turmoil::Sim<'a>,
    pub(crate) plan: Plan,
    pub(crate) random: SplitMix,
    pub(crate) guards: Vec<Guard>,
    pub(crate) signers: Vec<SignerHost>,
    pub(crate) chains: Vec<ChainHost>,
    pub(crate) keys: Vec<Key>,
    pub(crate) validators: Vec<Validator>,
    /// Who asks for the validators.
    pub(crate) clients: Vec<ClientHost>,
    pub(crate) duties: Rc<RefCell<Duties>>,
    pub(crate) operator: Operator,
    /// What will be mended, and when.
    pub(crate) mends: Vec<(u64, Mend)>,
    pub(crate) next_fault_ms: u64,
    pub(crate) faults: u64,
    pub(crate) lossy: Vec<Lossy>,
    /// Copies of messages that were lost on the way.
    pub(crate) lost: u64,
    /// The additional node was asked in.
    pub(crate) joined: bool,
    /// All guard nodes were lost, and a new cluster continues from a backup.
    pub(crate) restored: bool,
    disk_operations: Vec<u64>,
    /// By each signer.
    signed: Vec<SignedSoFar>,
    violations: Vec<String>,
}

/// Runs one seed. The process runs no other.
///
/// # Errors
/// When the world cannot be made, or its files cannot be written: nothing is then said about the seed.
///
/// # Panics
/// When the process ran a seed before.
pub fn run(seed: u64, files: &Files<'_>) -> Result<Outcome, WorldError> {
    let failed = |what, cause: &dyn std::fmt::Display| WorldError { seed, what, cause: cause.to_string() };
    let entropy = entropy::take(seed);
    trace::begin(files.trace).map_err(|error| failed("its trace", &error))?;
    let directory = tempfile::tempdir().map_err(|error| failed("its directory", &error))?;
    let (plan, random) = Plan::of(seed, BROKEN_MS);
    let mut world =
        World::create(plan, random, directory.path()).map_err(|error| failed("its hosts", &error))?;
    world.start_hosts();
    let mut outcome = Outcome { seed, ..Outcome::default() };
    let stepped = world.live(&mut outcome).map_err(|error| failed("its course", &error))?;
    let history = judge(&world, &stepped, &mut outcome);
    if let Some(path) = files.history {
        let written =
            std::fs::File::create(path).and_then(|file| history.write(&mut std::io::BufWriter::new(file)));
        written.map_err(|error| failed("its history", &error))?;
    }
    drop(world);
    drop(entropy);
    let (digest, lines) = trace::end().map_err(|error| failed("its trace", &error))?;
    Ok(Outcome { trace: digest, trace_lines: lines, ..outcome })
}

impl World<'_> {
    pub(crate) fn create(
        plan: Plan,
        random: SplitMix,
        directory: &Path,
    ) -> Result<Self, Box<dyn std::error::Error>> {
        let seed = plan.seed;
        trace::note(format_args!("{plan:?}"));
        let authority = Authority::new(&directory.join("pki"));
        let key = |index| Key::create(seed, index, key_name(index), directory);
        let keys: Vec<Key> = (0..plan.keys).map(key).collect::<Result<_, _>>()?;
        if let Some(threshold) = plan.threshold {
            keys[0].split(threshold, plan.signers)?;
            // The worst that a clone or a rolled-back machine can do.
            interlock_host::simulation::repeat_random_bytes();
        }
        let folder = directory.join(signer::VALIDATORS);
        std::fs::create_dir(&folder)?;
        let validator = |name| Validator::create(seed, name, &folder);
        let validators: Vec<Validator> =
            plan.key_names().skip(plan.keys).map(validator).collect::<Result<_, _>>()?;
        let guards = guard::create(&plan, &authority)?;
        let signers = signer::create(&plan, &keys, &authority, directory)?;
        let files = authority.issue(&Identity::new("ops", Role::Operator)?);
        let operator = Operator::new(&plan, &keys, &validators, files);
        let duties = Duties::of(&plan);
        let public_keys = validators.iter().map(|validator| hex::encode(validator.public_key));
        let clients = ClientHost::all(&plan, public_keys, &duties);
        let chains: Vec<ChainHost> = keys
            .iter()
            .enumerate()
            .map(|(index, key)| ChainHost::new(&plan, chain_host(index), key))
            .collect();
        let disk_operations = vec![0; guards.len() + signers.len()];
        let signed = signers.iter().map(|_| SignedSoFar::default()).collect();
        Ok(World {
            sim: simulation(&plan),
            plan,
            random,
            guards,
            signers,
            chains,
            keys,
            validators,
            clients,
            duties,
            operator,
            mends: Vec::new(),
            next_fault_ms: 0,
            faults: 0,
            lossy: Vec::new(),
            lost: 0,
            joined: false,
            restored: false,
            disk_operations,
            signed,
            violations: Vec::new(),
        })
    }

    pub(crate) fn start_hosts(&mut self) {
        for guard in &self.guards {
            let Guard { disk, config, health, clock, .. } = guard;
            let (disk, config) = (disk.clone(), config.clone());
            let (health, clock) = (health.clone(), clock.clone());
            self.sim.host(guard.name.as_str(), move || {
                let config = config.borrow().clone();
                let running = guard::run(disk.clone(), config, health.clone(), clock.clone());
                async move {
                    running.await;
                    Ok(())
                }
            });
        }
        for signer in &self.signers {
            let process = signer.clone();
            self.sim.host(signer.name.as_str(), move || {
                let running = signer::run(process.clone());
                async move {
                    running.await;
                    Ok(())
                }
            });
        }
        for chain in &self.chains {
            self.sim.host(chain.name.as_str(), chain.process());
        }
        for client in &self.clients {
            self.sim.host(client.name.as_str(), client.process());
        }
        self.sim.host("operator", self.operator.process());
        let sites = self.signers.iter().zip(self.guards.iter().cycle());
        for (signer, guard) in sites.filter(|_| self.plan.has_sites) {
            self.sim.set_link_latency(signer.name.as_str(), guard.name.as_str(), BESIDE);
        }
    }

    pub(crate) fn now_ms(&self) -> u64 {
        u64::try_from(self.sim.elapsed().as_millis()).unwrap_or(u64::MAX)
    }

    pub(crate) fn pick(&mut self, count: usize) -> usize {
        usize::try_from(self.random.below(count as u64)).expect("it is below a usize")
    }

    pub(crate) fn between(&mut self, (least, most): (u64, u64)) -> u64 {
        least + self.random.below(most - least)
    }

    fn live(&mut self, outcome: &mut Outcome) -> Result<Healing, Box<dyn std::error::Error>> {
        let began = self.step_until(BEGINNING_MS, |world, from| world.all_signed(from, SIGNED_MIN))?;
        if began.is_none() {
            self.violations.push(format!("not every key signed within {BEGINNING_MS} ms of the beginning"));
        }
        let broken_until = self.now_ms() + self.plan.broken_ms;
        self.next_fault_ms = self.now_ms();
        if self.operator.other_client.is_some() {
            self.operator.order(Order::Lend);
        }
        while self.now_ms() < broken_until {
            self.break_something();
            self.mend_what_is_due();
            self.step()?;
        }
        self.mend_all();
        trace::note(format_args!("healed"));
        let at_ns = self.now_ms() * 1_000_000;
        outcome.healed_ms = self.step_until(HEALING_MS, |world, from| world.all_signed(from, SIGNED_MIN))?;
        if outcome.healed_ms.is_none() {
            self.violations.push(format!("not every key signed again within {HEALING_MS} ms of healing"));
        }
        if self.plan.leaves_one_behind {
            self.leave_one_behind()?;
        }
        if self.plan.loses_all {
            self.lose_all_guards()?;
        }
        if self.plan.threshold.is_some() && !self.plan.loses_all {
            self.take_over_a_signer()?;
        }
        for _ in 0..QUIET_MS {
            self.step()?;
        }
        self.tell_who_is_down();
        outcome.simulated_ms = self.now_ms();
        outcome.faults = self.faults;
        outcome.lost = self.lost;
        outcome.refusals = self.refused_by_signers();
        self.stop_signers_then_guards()?;
        outcome.violations.append(&mut self.violations);
        Ok(Healing { at_ns, within_ns: HEALING_MS * 1_000_000 })
    }

    /// A node writes its audit trail after its answer, and no restart will complete the trail from the log.
    pub(crate) fn stop_signers_then_guards(&mut self) -> Result<(), Box<dyn std::error::Error>> {
        for index in 0..self.signers.len() {
            self.stop_signer(index, None);
        }
        for _ in 0..AUDITED_MS {
            self.step()?;
        }
        for index in 0..self.guards.len() {
            self.stop_guard(index, None);
        }
        Ok(())
    }

    fn signed(&self) -> Vec<u64> {
        self.chains.iter().map(ChainHost::signed).chain(self.duties.borrow().voted()).collect()
    }

    /// Each key signed that many heights since.
    pub(crate) fn all_signed(&self, from: &[u64], heights: u64) -> bool {
        self.signed().iter().zip(from).all(|(now, from)| *now >= from + heights)
    }

    pub(crate) fn violation(&mut self, what: String) {
        self.violations.push(what);
    }

    fn refused_by_signers(&self) -> u64 {
        let chains = self.chains.iter().filter_map(ChainHost::chain);
        let reports = chains.map(|chain| chain.report());
        let refused = reports.map(|report| report.refused + report.refused_double_signs).sum::<u64>();
        refused + self.duties.borrow().refused
    }

    /// Steps until `done`, for at most `within_ms`; says after how many ms it was.
    pub(crate) fn step_until(
        &mut self,
        within_ms: u64,
        done: impl Fn(&Self, &[u64]) -> bool,
    ) -> Result<Option<u64>, Box<dyn std::error::Error>> {
        let (from_ms, from) = (self.now_ms(), self.signed());
        while !done(self, &from) {
            if self.now_ms() >= from_ms + within_ms {
                return Ok(None);
            }
            self.mend_what_is_due();
            self.step()?;
        }
        Ok(Some(self.now_ms() - from_ms))
    }

    pub(crate) fn step(&mut self) -> Result<(), Box<dyn std::error::Error>> {
        trace::at(self.now_ms());
        self.sim.step()?;
        self.pass_what_arrives();
        self.tell_disks();
        let looks =
            self.signers.iter().zip(&mut self.signed).filter_map(|(signer, signed)| signed.look(signer));
        self.violations.extend(looks);
        self.look_after_guards();
        Ok(())
    }

    fn tell_disks(&mut self) {
        let guards = self.guards.iter().map(|guard| (&guard.name, &guard.disk));
        let signers = self.signers.iter().map(|signer| (&signer.name, &signer.disk));
        for ((name, disk), known) in guards.chain(signers).zip(&mut self.disk_operations) {
            let now = disk.operations();
            if now != *known {
                trace::note(format_args!("disk of {name}: {} operations", now - *known));
                *known = now;
            }
        }
    }

    /// What a supervisor does: a process that stopped is started again.
    fn look_after_guards(&mut self) {
        for index in 0..self.guards.len() {
            let why = match self.guards[index].health.get() {
                State::Starting | State::Running => continue,
                State::StorageFailed(why) | State::Ended(why) => why,
            };
            let name = &self.guards[index].name;
            if !self.sim.is_host_running(name.as_str()) {
                continue;
            }
            trace::note(format_args!("{name} stopped: {why}"));
            if is_never_allowed(&why) {
                self.violations.push(format!("{name} stopped: {why}"));
            }
            let seed = self.random.next_u64();
            self.stop_guard(index, Some(seed));
            let at = self.now_ms() + RESTART_MS;
            self.mends.push((at, Mend::StartGuard(index)));
        }
    }

    pub(crate) fn stop_guard(&mut self, index: usize, power_cut: Option<u64>) {
        let Guard { name, disk, .. } = &self.guards[index];
        match power_cut {
            Some(seed) => disk.power_cut(seed),
            None => disk.kill_process(),
        }
        if self.sim.is_host_running(name.as_str()) {
            self.sim.crash(name.as_str());
        }
    }

    pub(crate) fn start_guard(&mut self, index: usize) {
        let name = self.guards[index].name.as_str();
        if !self.sim.is_host_running(name) {
            self.guards[index].health.begin();
            self.sim.bounce(name);
        }
    }

    pub(crate) fn stop_signer(&mut self, index: usize, power_cut: Option<u64>) {
        let SignerHost { name, disk, .. } = &self.signers[index];
        match power_cut {
            Some(seed) => disk.power_cut(seed),
            None => disk.kill_process(),
        }
        if self.sim.is_host_running(name.as_str()) {
            self.sim.crash(name.as_str());
        }
        self.violations.extend(self.signed[index].not_excluded(&self.signers[index]));
    }

    /// The signer goes on without its disk, and is started anew at `at`.
    pub(crate) fn stop_signer_later(&mut self, index: usize, at: u64) {
        self.mends.push((at, Mend::StartSigner(index)));
    }

    pub(crate) fn start_signer(&mut self, index: usize) {
        let name = self.signers[index].name.clone();
        if self.sim.is_host_running(name.as_str()) {
            self.stop_signer(index, None);
        }
        self.signers[index].health.begin();
        self.sim.bounce(name.as_str());
    }

    fn tell_who_is_down(&mut self) {
        let guards = self.guards.iter().map(|guard| (&guard.name, &guard.health));
        let signers = self.signers.iter().map(|signer| (&signer.name, &signer.health));
        let all: Vec<(&String, &Health)> = guards.chain(signers).collect();
        for (name, health) in all {
            let state = health.get();
            if state != State::Running {
                self.violations.push(format!("{name} does not run at the end: {state:?}"));
            }
        }
    }
}

/// A node may stop when its disk fails, or when it was removed; never for what it read or heard.
fn is_never_allowed(why: &str) -> bool {
    const NEVER: [&str; 6] =
        ["differs", "damaged", "older copy", "does not read", "is missing", "two copies"];
    NEVER.iter().any(|never| why.contains(never))
}

pub(crate) fn simulation<'a>(plan: &Plan) -> turmoil::Sim<'a> {
    interlock_host::simulation::set_disk_time(Duration::from_micros(plan.disk_us));
    turmoil::Builder::new()
        .rng_seed(plan.seed)
        // As the clock of the standard library has it.
        .epoch(UNIX_EPOCH)
        .tick_duration(Duration::from_millis(plan.tick_ms))
        .simulation_duration(Duration::from_secs(24 * 3600))
        .min_message_latency(Duration::from_millis(plan.latency_ms.0))
        .max_message_latency(Duration::from_millis(plan.latency_ms.1))
        .tcp_capacity(1 << 16)
        .build()
}
