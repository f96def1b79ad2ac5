//! One world: the network, the guard nodes, the signers with their validators, and the operator. All are real
//! processes, except the validators, which are threads of this process.
//!
//! This module does not inject faults (`fault`) or check results (`engine`).

mod claims;
mod clones;
mod ethereum;
mod files;
pub(crate) mod fleet;
mod keys;
mod more_kinds;
mod net;
mod operator;
mod plan;
mod programs;
mod restore;
pub(crate) mod start;
mod station;
mod supervisor;

use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use interlock_testkit::lab::{Lab, LineSettings};

use crate::error::ChaosError;
use crate::health::{JudgedKey, KeyKind, KeySigner, Receiver};
use crate::load::{Answers, Chain, ChainClock, Validator};
use crate::scenario::Scenario;

pub(crate) use claims::{Claim, Role};
pub(crate) use ethereum::{Ethereum, EthereumKey};
pub(crate) use keys::GuardedKey;
pub(crate) use plan::{AGENT_PREFIX, CLONES, PAIR_PREFIX, REGIONS, SIGNER_NAMES, clone_index, signer_name};
pub(crate) use programs::PROGRAM_STATE;
pub(crate) use station::{BadEnd, Station};
pub(crate) use supervisor::Supervisor;

/// Shortest pause between two checks of a condition.
const LOOK: Duration = Duration::from_millis(25);

/// Everything that runs. Dropping it ends all processes.
#[derive(Debug)]
pub(crate) struct World {
    // Before the network, so that validators and processes end first.
    validators: Vec<PlacedValidator>,
    /// Guard nodes by index. The node ID is the index plus one. Founders come first, then spares.
    pub(crate) nodes: Vec<Station>,
    pub(crate) signers: Vec<Station>,
    pub(crate) keys: Vec<GuardedKey>,
    pub(crate) ethereum: Ethereum,
    /// Each two of them have one key.
    pub(crate) agents: Vec<Station>,
    pub(crate) programs: programs::Programs,
    pub(crate) fleet: fleet::Fleet,
    /// The IDs of the keys whose messages the checker cannot read.
    pub(crate) unchecked_keys: Vec<String>,
    pub(crate) answers: Arc<Answers>,
    pub(crate) files: files::Files,
    /// Only in a fleet, or with every kind of key.
    pub(crate) receiver: Option<Receiver>,
    pub(crate) net: net::Net,
    pub(crate) founders: usize,
    /// A restore makes another cluster.
    first_cluster_id: String,
    spares_used: AtomicUsize,
    clones: clones::Clones,
    pub(crate) chains: Vec<Chain>,
    plan: WorldPlan,
    /// The taps of all processes that ever signed, with the names of their signers.
    taps: Mutex<Vec<(String, PathBuf)>>,
    claims: claims::Claims,
    /// The first node of each cluster that continued a lost one.
    successors: Mutex<Vec<usize>>,
    /// Set when all faults must end.
    healing: AtomicBool,
    /// Why there are no simulated disks.
    pub(crate) no_disks: Option<String>,
    pub(crate) began: Instant,
    pub(crate) began_unix_ms: u64,
    pub(crate) lab: Lab,
}

/// The settings of the scenario that are needed during the run.
#[derive(Debug, Clone, Copy)]
struct WorldPlan {
    rtt: Duration,
    provocation: f64,
    window_heights: u64,
    signers: usize,
    has_pairs: bool,
}

#[derive(Debug)]
struct PlacedValidator {
    signer: usize,
    validator: Validator,
}

impl World {
    /// Creates the network and starts everything, with all files under `home`.
    pub(crate) fn start(
        program: &std::path::Path,
        home: &std::path::Path,
        scenario: &Scenario,
        seed: u64,
    ) -> Result<Self, ChaosError> {
        start::start(program, home, scenario, seed)
    }

    /// Milliseconds since the run began.
    pub(crate) fn now_ms(&self) -> u64 {
        self.ms_of(Instant::now())
    }

    pub(crate) fn ms_of(&self, at: Instant) -> u64 {
        u64::try_from(at.saturating_duration_since(self.began).as_millis()).unwrap_or(u64::MAX)
    }

    /// Milliseconds since the run began, for a wall clock time.
    pub(crate) fn ms_of_unix(&self, unix_ms: u64) -> u64 {
        unix_ms.saturating_sub(self.began_unix_ms)
    }

    pub(crate) fn begin(&mut self) {
        self.began = Instant::now();
        self.began_unix_ms = unix_ms();
    }

    /// Ends all faults, and makes the beacon nodes agree.
    pub(crate) fn heal(&self) {
        self.ethereum.network.agree();
        self.healing.store(true, Ordering::Release);
    }

    pub(crate) fn is_healing(&self) -> bool {
        self.healing.load(Ordering::Acquire)
    }

    /// Waits. Returns false as soon as all faults must end.
    pub(crate) fn rest(&self, time: Duration) -> bool {
        let until = Instant::now() + time;
        while !self.is_healing() {
            let left = until.saturating_duration_since(Instant::now());
            if left.is_zero() {
                return true;
            }
            std::thread::sleep(left.min(LOOK));
        }
        false
    }

    /// Kills or restarts the validators of a signer.
    pub(crate) fn set_validators(&self, signer: usize, are_up: bool) {
        for placed in self.validators.iter().filter(|placed| placed.signer == signer) {
            if are_up {
                placed.validator.revive();
            } else {
                placed.validator.kill();
            }
        }
    }

    /// Ends all validators, so that there are no more requests.
    pub(crate) fn stop_asking(&mut self) {
        self.validators.clear();
    }

    pub(crate) fn taps(&self) -> MutexGuard<'_, Vec<(String, PathBuf)>> {
        self.taps.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Takes targets for a fault, so that no other fault can use them. `None` if one is already taken.
    pub(crate) fn claim(&self, roles: &[Role]) -> Option<Claim> {
        self.claims.take(roles)
    }

    pub(crate) fn station(&self, role: Role) -> Option<&Station> {
        match role {
            Role::Node(index) => self.nodes.get(index),
            Role::Signer(index) => self.signers.get(index),
            Role::EthereumSigner(index) => self.ethereum.signers.get(index),
            Role::Agent(index) => self.agents.get(index),
            Role::Program(index) => self.programs.stations.get(index),
            Role::Validator(_) | Role::CloneHost(_) | Role::Members | Role::Chains => None,
        }
    }

    /// Index of a node that has never run. The caller must have exclusive access to the membership.
    pub(crate) fn next_spare(&self) -> Option<usize> {
        let next = self.founders + self.spares_used.load(Ordering::Acquire);
        (next < self.nodes.len()).then_some(next)
    }

    pub(crate) fn has_run(&self, node: usize) -> bool {
        node < self.founders + self.spares_used.load(Ordering::Acquire)
    }

    /// Indexes of the first nodes of all clusters that continued a lost one.
    pub(crate) fn successors(&self) -> Vec<usize> {
        self.successors.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Marks the spare that was returned last as used.
    pub(crate) fn use_spare(&self) {
        self.spares_used.fetch_add(1, Ordering::AcqRel);
    }

    pub(crate) fn has_pairs(&self) -> bool {
        self.plan.has_pairs
    }

    /// The signers of the Ethereum keys.
    pub(crate) fn signer_names(&self) -> impl Iterator<Item = &'static str> {
        SIGNER_NAMES.into_iter().take(self.plan.signers)
    }

    /// The clocks of all chains, including that of Ethereum.
    pub(crate) fn clocks(&self) -> impl Iterator<Item = &ChainClock> {
        self.chains.iter().map(|chain| &chain.clock).chain([&self.ethereum.network.clock])
    }

    pub(crate) fn height_at(&self, key: &GuardedKey, at: Instant) -> i64 {
        let chain = &self.chains[key.index];
        chain.step(chain.at(at)).height
    }

    pub(crate) fn height_at_ms(&self, key: &GuardedKey, ms: u64) -> i64 {
        self.height_at(key, self.began + Duration::from_millis(ms))
    }

    /// The normal settings of the link between two hosts.
    pub(crate) fn usual_line(&self, from: &str, to: &str) -> LineSettings {
        let is_far = self.net.region(from) != self.net.region(to);
        LineSettings::delay(if is_far { self.plan.rtt / 2 } else { Duration::ZERO })
    }

    /// The signers and agents of all kinds of keys, and the user's programs.
    pub(crate) fn all_signers(&self) -> impl Iterator<Item = &Station> {
        self.signers.iter().chain(&self.ethereum.signers).chain(&self.agents).chain(&self.programs.stations)
    }

    /// The name and the key ID of each key, by its index among all keys.
    pub(crate) fn key_names(&self) -> Vec<(&str, &str)> {
        let keys = self.keys.iter().map(|key| (key.name.as_str(), key.id.as_str()));
        keys.chain(self.ethereum.keys.iter().map(|key| (key.name.as_str(), key.id.as_str()))).collect()
    }

    /// All keys with their signers, for the check of health.
    pub(crate) fn judged_keys(&self) -> Vec<JudgedKey> {
        let key = |name: &str, kind, stations: Vec<&Station>| {
            let signer = |station: &Station| {
                let (process, host) = (station.name.clone(), station.host().to_owned());
                let name = if kind == KeyKind::IdentityLease { &process } else { &host }.clone();
                KeySigner { name, process, host }
            };
            let signers = stations.into_iter().map(signer).collect();
            JudgedKey { name: name.to_owned(), kind, block_time: None, signers }
        };
        let mut keys = Vec::new();
        for (guarded, chain) in self.keys.iter().zip(&self.chains) {
            let kind = if guarded.is_split { KeyKind::Split } else { KeyKind::Whole };
            let signers =
                self.signers.iter().filter(|signer| guarded.signer_names().contains(&signer.host()));
            let block_time = Some(chain.block_time());
            keys.push(JudgedKey { block_time, ..key(&guarded.name, kind, signers.collect()) });
        }
        for shared in &self.ethereum.keys {
            keys.push(key(&shared.name, KeyKind::Ethereum, self.ethereum.signers.iter().collect()));
        }
        if !self.agents.is_empty() {
            let bakers = self.signers.iter().take(more_kinds::BAKERS);
            keys.push(key(more_kinds::TEZOS_KEY, KeyKind::Tezos, bakers.collect()));
        }
        for (index, agents) in self.agents.chunks(2).enumerate() {
            keys.push(key(&more_kinds::identity_key(index), KeyKind::IdentityLease, agents.iter().collect()));
        }
        keys
    }

    pub(crate) fn stations(&self) -> impl Iterator<Item = &Station> {
        self.nodes.iter().chain(self.all_signers()).chain(&self.fleet.sdk_nodes)
    }
}

/// The wall clock.
pub(crate) fn unix_ms() -> u64 {
    let since = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
}
