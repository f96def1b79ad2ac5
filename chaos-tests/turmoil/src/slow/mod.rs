//! One property: a slow part costs no more than a dead one.
//!
//! Each case has the settings of `setup` for sites 40 ms apart, and five keys: whole with blocks of 1 s and of 6 s,
//! split, generic and shared. The chains do not wait for a vote. `judge` says what must hold.

mod case;
mod events;
mod judge;
mod network;
mod sweep;

pub use case::Case;
pub use judge::SlowOutcome;
pub use sweep::{plot, sweep};

use crate::hosts::operator::Order;
use crate::plan::{Plan, signer_name};
use crate::world::World;
use crate::{entropy, trace};
use case::{Course, Part, Place};
use interlock_node::config::Timing;
use interlock_proto::v1::NodeStatusResponse;
use judge::KeyVotes;
use network::Network;
use sha2::{Digest as _, Sha256};
use std::cell::RefCell;
use std::path::Path;
use std::rc::Rc;
use std::time::Duration;

type Fallible<T> = Result<T, Box<dyn std::error::Error>>;

/// The CometBFT keys, with their block times in ms.
const CHAINS: [(&str, u64); 3] = [("split", 1_000), ("whole", 1_000), ("whole-6s", 6_000)];
/// Longer than `stalled_ms`, and than one order to drain.
const PRECOMMIT_PAUSE_MAX_MS: u64 = 2_400;

/// With events, the seed also chooses the block time of the last chain.
fn chains_of(case: Case) -> [(&'static str, u64); 3] {
    if case.course == Course::Transfers {
        return [CHAINS[0], CHAINS[1], ("whole-fast", 400)];
    }
    let Some(seed) = case.events else { return CHAINS };
    [CHAINS[0], CHAINS[1], ("whole-other", [600, 2_600, 6_000, 12_000][seed as usize % 4])]
}

struct Fleet<'a> {
    world: World<'a>,
    network: Network,
    case: Case,
    /// `None`: the fault has not begun.
    struck_ms: Option<u64>,
}

/// Runs one case. The process runs no other.
///
/// # Errors
/// If the hosts cannot be made, or do not start.
pub fn run(case: Case, trace_file: Option<&Path>) -> Fallible<SlowOutcome> {
    let seed = Sha256::digest(case.to_string())[0].into();
    let _entropy = entropy::take(seed);
    trace::skip_network();
    trace::begin(trace_file)?;
    let directory = tempfile::tempdir()?;
    let world = start(case, seed, directory.path())?;
    let mut fleet = Fleet { network: Network::hold(&world, case), world, case, struck_ms: None };

    let before = fleet.settle()?;
    if case.course == Course::Once {
        for key in &fleet.world.keys {
            fleet.world.operator.order(Order::SetPrimary { key: key.name.clone(), signer: signer_name(0) });
        }
    }
    let struck_ms = fleet.world.now_ms();
    trace::take_moves();
    trace::note(format_args!("slow: {case}"));
    fleet.struck_ms = Some(struck_ms);
    if case.events.is_some() {
        fleet.disturb()?;
    } else if case.course == Course::Transfers {
        fleet.transfer_leadership()?;
    }
    fleet.wait(struck_ms + case.lasts_ms() - fleet.world.now_ms())?;

    let after = fleet.status()?;
    let health = after.health.unwrap_or_default();
    let named = health.problems.iter().chain(&health.advice);
    let mut outcome = SlowOutcome {
        lease_moves: trace::take_moves(),
        elections: after.term - before.term,
        problems: named.map(|it| format!("{} {}: {}", it.kind, it.about, it.text)).collect(),
        ..SlowOutcome::default()
    };
    outcome.judge(case, struck_ms, &fleet.votes());
    trace::end()?;
    Ok(outcome)
}

fn start<'a>(case: Case, seed: u64, directory: &Path) -> Fallible<World<'a>> {
    let (plan, random) = Plan::of(seed, 0);
    let plan = Plan {
        guards: if case.has_five_nodes { 5 } else { 3 },
        joiner: false,
        signers: 3,
        keys: CHAINS.len(),
        validators: 1,
        threshold: Some(2),
        latency_ms: (0, 0),
        has_sites: false,
        disk_us: 1_000,
        windows: vec![0; CHAINS.len()],
        snapshot_every_entries: 20_000,
        has_program: true,
        tick_ms: 5,
        ..plan
    };
    let mut world = World::create(plan, random, directory)?;
    let region = |site: u64| (case.leader() == 1).then(|| format!("site{site}"));
    for (site, guard) in (1..).zip(&world.guards) {
        let mut config = guard.config.borrow_mut();
        config.timing =
            Timing { heartbeat_interval_ms: 60, election_timeout_min_ms: 180, election_timeout_max_ms: 240 };
        config.region = region(site);
    }
    for (site, signer) in (1..=3).cycle().zip(&mut world.signers) {
        signer.config.region = region(site);
    }
    for (chain, (_, block_ms)) in world.chains.iter_mut().zip(chains_of(case)) {
        chain.config.block_interval_ms = block_ms;
        chain.config.precommit_wait_ms = 0;
    }
    if case.is_uneven
        && let Some(chain) = world.chains.last_mut()
    {
        chain.config.precommit_pause_ms = PRECOMMIT_PAUSE_MAX_MS.min(chain.config.block_interval_ms * 2 / 5);
        chain.config.hasty_node = Some(1);
    }
    for client in &mut world.clients {
        client.steady_epoch = Some(Duration::from_secs(1));
    }
    world.start_hosts();
    Ok(world)
}

impl Fleet<'_> {
    /// Waits until all keys sign, and puts the leader in its place.
    fn settle(&mut self) -> Fallible<NodeStatusResponse> {
        for _ in 0..30 {
            self.wait(1_000)?;
            let status = self.status()?;
            let signs = |key: &KeyVotes| key.votes.iter().any(|vote| vote.signed.is_some());
            if status.leader != Some(self.case.leader()) {
                self.world.operator.order(Order::TransferLeader { to: Some(self.case.leader()) });
            } else if self.votes().iter().all(signs) {
                if self.case.place == Place::LastFollower {
                    self.world.stop_guard(2, None);
                }
                let phase_ms = self.world.between((0, 3_000));
                return self.wait(phase_ms).map(|()| status);
            }
        }
        Err("the keys do not sign without a fault".into())
    }

    fn status(&mut self) -> Fallible<NodeStatusResponse> {
        let place = Rc::new(RefCell::new(None));
        self.world.operator.order(Order::Status(Rc::clone(&place)));
        for _ in 0..400 {
            self.wait(50)?;
            if let Some(status) = place.take() {
                return Ok(status);
            }
        }
        Err("no guard node gives its status".into())
    }

    fn wait(&mut self, ms: u64) -> Fallible<()> {
        let Self { world, network, case, struck_ms } = self;
        let until_ms = world.now_ms() + ms;
        while world.now_ms() < until_ms {
            let delay_ms = struck_ms.map_or(0, |struck_ms| case.delay_after(world.now_ms() - struck_ms));
            if case.part == Part::Disk {
                // A process has a new runtime after its restart.
                let guards = (1..)
                    .zip(&world.guards)
                    .filter(|(site, _)| case.strikes(*site).0)
                    .map(|(_, it)| &it.clock);
                let signers = (1..=3)
                    .zip(&world.signers)
                    .filter(|(site, _)| case.strikes(*site).1)
                    .map(|(_, it)| &it.clock);
                let struck: Vec<_> = guards.chain(signers).filter_map(|clock| clock.runtime()).collect();
                interlock_host::simulation::set_slow_disks(struck, Duration::from_millis(delay_ms));
            }
            trace::at(world.now_ms());
            world.sim.step()?;
            network.deliver(world, delay_ms);
        }
        Ok(())
    }

    fn votes(&self) -> Vec<KeyVotes> {
        let World { chains, signers, duties, .. } = &self.world;
        let chains = chains.iter().zip(chains_of(self.case)).map(|(chain, (name, block_ms))| KeyVotes {
            name,
            block_ms,
            pause_ms: chain.config.precommit_pause_ms,
            votes: chain.votes.all(),
        });
        let others = [("generic", signers[0].votes.all()), ("shared", duties.borrow().votes.all())];
        chains
            .chain(others.map(|(name, votes)| KeyVotes { name, block_ms: 1_000, pause_ms: 0, votes }))
            .collect()
    }
}
