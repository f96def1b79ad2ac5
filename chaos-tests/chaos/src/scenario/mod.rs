//! Scenarios: the size of the world, its faults, and the required results. `docs/chaos.md` describes every field.
//!
//! This module does not run anything. A [`Scenario`] exists only after every check has passed.

mod error;
mod fault;
mod file;
mod presets;
mod program;
mod span;

use std::path::{Path, PathBuf};
use std::time::Duration;

pub use error::ScenarioError;
pub use fault::{Direction, DiskTrouble, Fault, LinkTrouble, Shape, SlowLink, Stalls, Target, Task};
pub use presets::{PRESETS, Preset, preset};
pub use program::OwnProgram;

/// Most signers of a fleet with pairs.
pub(crate) const SIGNERS_MAX: usize = 120;
/// With pairs, the heights of the chains last this many tenths of `load.height`, in turn.
const HEIGHT_TENTHS: [u32; 8] = [10, 60, 4, 60, 120, 60, 10, 60];

/// A checked scenario.
#[derive(Debug, Clone, PartialEq)]
pub struct Scenario {
    pub name: String,
    /// What it tests, in one line.
    pub about: String,
    pub cluster: ClusterPlan,
    /// The keys, the signers, and their load.
    pub load: LoadPlan,
    /// Faults at fixed times, in order.
    pub fixed: Vec<FixedFault>,
    pub random: Option<RandomFaults>,
    /// Longest time from healing to the next signature of each key.
    pub liveness_budget: Duration,
    /// Most blocks that a CometBFT key may miss for each fault. `None`: they are not counted.
    pub missed_blocks_budget: Option<usize>,
    /// What must happen at least, so that the run proves something.
    pub floors: Floors,
    /// See [`Scenario::with_program`].
    pub program: Option<OwnProgram>,
    /// The program with which all processes start. The first task upgrades them.
    pub upgrade_from: Option<PathBuf>,
    /// A build of `xtask/stakechain`. One more key signs on that chain.
    pub sdk_chain: Option<PathBuf>,
}

/// The guard nodes and the links between their regions.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct ClusterPlan {
    /// Three or five.
    pub nodes: usize,
    /// Spare nodes that can join, for membership changes.
    pub spares: usize,
    /// Round trip between two regions.
    pub rtt: Duration,
    /// Heights that a signer may reserve; 0 disables windows.
    pub window_heights: u64,
    /// Whether the guard nodes use the default timeouts, instead of those for one busy machine.
    pub default_settings: bool,
}

/// What the validators ask.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct LoadPlan {
    /// One to a hundred.
    pub keys: usize,
    /// Two to four, or more with `pairs`. Each key belongs to two of them.
    pub signers: usize,
    /// How long a height lasts.
    pub height: Duration,
    /// How long a step of a height lasts.
    pub step: Duration,
    /// The share of heights at which each validator requests another block.
    pub disagreement: f64,
    /// How often a validator repeats a signed request with another block.
    pub provocation: f64,
    /// Up to 32 keys of Ethereum validators, which all signers use at the same time; 0 for none.
    pub ethereum_keys: usize,
    /// Duration of a slot. Each Ethereum key attests once per slot.
    pub slot: Duration,
    /// The first key is split, 2 of 3. There is also a Tezos key, and a key with an identity lease.
    pub every_kind: bool,
    /// The chains behave like public ones, and the run is judged as an operator would: see `engine/fleet.rs`.
    pub fleet: bool,
    /// A fleet in which signers form fixed pairs with a primary, on sites with a name. Chains and nodes differ in
    /// speed.
    pub pairs: bool,
    /// Further keys with an identity lease, each on two hosts of its own.
    pub identity_leases: usize,
}

#[derive(Debug, Clone, PartialEq)]
pub struct FixedFault {
    /// Since the beginning.
    pub at: Duration,
    pub lasts: Duration,
    pub fault: Fault,
}

#[derive(Debug, Clone, PartialEq)]
pub struct RandomFaults {
    /// Shortest and longest time between the starts of two faults.
    pub pause: (Duration, Duration),
    /// Shortest and longest duration of a fault.
    pub lasts: (Duration, Duration),
    /// The faults with their weights.
    pub weighted: Vec<(u32, Fault)>,
    /// The share of unplanned faults during which a second one happens.
    pub overlap: f64,
}

/// What must happen at least in a run of one minute. Other durations need a proportional share.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Floors {
    /// Signatures that validators received.
    pub signatures: u64,
    /// Leases granted after the first.
    pub failovers: u64,
    /// Refusals that validators received.
    pub refusals: u64,
    pub faults: u64,
    /// Attestations and blocks of Ethereum keys that were signed.
    pub duties: u64,
}

impl Scenario {
    /// Reads a scenario from the text of its file.
    ///
    /// # Errors
    /// The problem and its position; see [`ScenarioError`].
    pub fn parse(text: &str) -> Result<Self, ScenarioError> {
        file::read(text)
    }

    /// Reads a scenario file.
    ///
    /// # Errors
    /// Like [`Scenario::parse`], or if the file cannot be read.
    pub fn open(path: &Path) -> Result<Self, ScenarioError> {
        let text = std::fs::read_to_string(path);
        Self::parse(&text.map_err(|source| ScenarioError::Read { path: path.to_owned(), source })?)
    }

    /// Whether an operator adds the last CometBFT key during the run.
    pub(crate) fn adds_chain(&self) -> bool {
        self.fixed.iter().any(|fixed| fixed.fault == Fault::Task(Task::AddChain))
    }

    /// Whether signers and agents have the spares in their configuration. In a fleet, they learn of new members from
    /// the guard cluster.
    pub(crate) fn lists_spares(&self) -> bool {
        !self.load.fleet || self.is_restored()
    }

    fn is_restored(&self) -> bool {
        self.fixed.iter().any(|fixed| fixed.fault == Fault::LoseGuard)
    }

    /// Whether the key with this index among `count` of its kind is added after the backup from which operators
    /// restore.
    pub(crate) fn is_late(&self, index: usize, count: usize) -> bool {
        // With more signers, one of them might have no other key, and a signer does not start without keys.
        let is_possible = count > 1 && self.load.signers == 2;
        is_possible && self.is_restored() && index + 1 == count
    }
}

impl LoadPlan {
    /// How long a height of the chain with this index lasts.
    pub(crate) fn height_of(&self, index: usize) -> Duration {
        if self.pairs {
            return self.height * HEIGHT_TENTHS[index % HEIGHT_TENTHS.len()] / 10;
        }
        if self.fleet && index % 2 == 1 { self.height * 6 } else { self.height }
    }

    /// A chain with shorter heights has shorter steps too.
    pub(crate) fn step_of(&self, index: usize) -> Duration {
        let height = self.height_of(index);
        if height < self.height { self.step.mul_f64(height.div_duration_f64(self.height)) } else { self.step }
    }

    /// How late a validator node of this chain can be without a fault.
    pub(crate) fn lag_max_of(&self, index: usize) -> Duration {
        if self.pairs { self.height_of(index) / 5 } else { Duration::ZERO }
    }

    /// The indexes of the signers of a key, highest priority first.
    pub(crate) fn signers_of(&self, key: usize) -> [usize; 2] {
        let first = if self.pairs { key * 2 } else { key };
        [first % self.signers, (first + 1) % self.signers]
    }

    /// With this many keys, each signer has one.
    fn keys_for_all_signers(&self) -> usize {
        if self.pairs { self.signers / 2 } else { self.signers }
    }
}

impl Floors {
    /// The minimum for a run of this length.
    #[must_use]
    pub fn for_duration(self, duration: Duration) -> Self {
        const MINUTE_MS: u128 = 60_000;
        let share = |floor: u64| {
            let share = u128::from(floor) * duration.as_millis() / MINUTE_MS;
            // If something must happen at all, it must also happen in a short run.
            u64::try_from(share).unwrap_or(u64::MAX).max(u64::from(floor > 0))
        };
        Self {
            signatures: share(self.signatures),
            failovers: share(self.failovers),
            refusals: share(self.refusals),
            faults: share(self.faults),
            duties: share(self.duties),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn floors_grow_with_the_run_and_do_not_vanish_in_a_short_one() {
        let floors = Floors { signatures: 60, failovers: 1, refusals: 0, faults: 6, duties: 4 };
        let half = floors.for_duration(Duration::from_secs(30));
        assert_eq!(half, Floors { signatures: 30, failovers: 1, refusals: 0, faults: 3, duties: 2 });
        assert_eq!(floors.for_duration(Duration::from_secs(600)).signatures, 600);
    }
}
