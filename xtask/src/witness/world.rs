//! One chain with its guard cluster. It starts all validators, lets each play its run, and then reads the chain.

use std::path::Path;
use std::sync::{Mutex, MutexGuard};
use std::time::{Duration, Instant};

use interlock_testkit::cometbft::Rpc;
use interlock_testkit::stakechain::{Genesis, Node, RELAYS, Settings, Signing, StakeChain};

use super::runs::{Options, Scenario};
use super::trial::Trial;
use super::verdict::Run;
use crate::Outcome;
use crate::guard::{Guard, Timing, require, wait};

/// Longer than any run, so the chain's counter has every missed block.
const LONG_WINDOW: u64 = 10_000;
/// Evidence needs some blocks to reach a proposer.
pub(super) const EVIDENCE_BLOCKS: u64 = 5;

pub(super) struct World<'a> {
    pub(super) options: &'a Options,
    pub(super) scenario: Scenario,
    pub(super) genesis: &'a Genesis,
    pub(super) guard: Guard,
    pub(super) chain: StakeChain,
    /// A run holds one of these while it starts a node or is offline.
    turns: Vec<Mutex<()>>,
    evidence: Mutex<Evidence>,
}

/// All evidence in the blocks up to a height.
#[derive(Default)]
struct Evidence {
    read_up_to: u64,
    /// The address of a validator, and the height of the block with the evidence.
    found: Vec<(String, u64)>,
}

impl<'a> World<'a> {
    pub(super) fn start(
        options: &'a Options,
        scenario: Scenario,
        genesis: &'a Genesis,
        interlock: &Path,
        directory: &Path,
    ) -> Outcome<Self> {
        let guard = Guard::start(interlock, &directory.join("guard"), Timing::Patient)?;
        let settings = Settings {
            timeout_commit: Duration::from_millis(options.commit_ms),
            signed_blocks_window: if scenario == Scenario::Downtime {
                super::downtime::WINDOW
            } else {
                LONG_WINDOW
            },
        };
        let chain = StakeChain::start(genesis, &directory.join("nodes"), settings)?;
        // The chain halts if a third of the validators is offline.
        let turns = match scenario {
            Scenario::CopyLater | Scenario::Control => 1,
            _ => (options.validators - 1) / 3,
        };
        let turns = (0..turns).map(|_| Mutex::new(())).collect();
        Ok(Self { options, scenario, genesis, guard, chain, turns, evidence: Mutex::default() })
    }

    /// The validators that no run needs sign with their key files.
    pub(super) fn play(&self, runs: usize) -> Outcome<Vec<Run>> {
        let guarded = RELAYS..RELAYS + runs;
        let mut trials =
            guarded.clone().map(|index| Trial::prepare(self, index)).collect::<Outcome<Vec<_>>>()?;
        let _others = self.start_plain_validators(guarded.end)?;
        trials.iter_mut().try_for_each(Trial::start)?;
        trials.iter().try_for_each(Trial::wait_for_vote)?;
        let first_height = self.height()?;
        let began = Instant::now();
        each(&mut trials, Trial::play)?;
        let last_height = self.wait_for_blocks(EVIDENCE_BLOCKS)?;
        let block_ms = began.elapsed().as_millis() / u128::from(last_height - first_height);
        each(&mut trials, |trial| trial.finish(block_ms))
    }

    /// Starts all validators from this index on, with their key files.
    pub(super) fn start_plain_validators(&self, first: usize) -> Outcome<Vec<Node>> {
        let mut nodes = Vec::new();
        for (index, key) in self.genesis.keys.iter().enumerate().skip(first) {
            let mut node = self.chain.node(&format!("plain-{index}"), Signing::KeyFile(key))?;
            node.start()?;
            nodes.push(node);
        }
        Ok(nodes)
    }

    /// The node that the witness watches besides the validator node.
    pub(super) fn relay(&self) -> Rpc {
        self.chain.relays[0].rpc
    }

    pub(super) fn height(&self) -> Outcome<u64> {
        Ok(self.relay().status()?.height)
    }

    /// Returns the height after them.
    pub(super) fn wait_for_blocks(&self, count: u64) -> Outcome<u64> {
        let first = self.height()?;
        for wanted in first + 1..=first + count {
            wait("a new block", || require(self.height()? >= wanted, format!("no block {wanted}")))?;
        }
        self.height()
    }

    pub(super) fn turn(&self, validator: usize) -> MutexGuard<'_, ()> {
        self.turns[validator % self.turns.len()].lock().expect("a run that fails says so")
    }

    /// The first block with evidence against a validator.
    pub(super) fn evidence_against(&self, address: &str) -> Outcome<Option<u64>> {
        let mut evidence = self.evidence.lock().expect("no panic under this lock");
        for height in evidence.read_up_to + 1..=self.height()? {
            for item in self.relay().evidence(height)? {
                let item = serde_json::from_str(&item)?;
                let accused = interlock_testkit::json::text(&item, "/value/vote_a/validator_address")?;
                evidence.found.push((accused.to_owned(), height));
            }
            evidence.read_up_to = height;
        }
        Ok(evidence.found.iter().find(|(accused, _)| accused == address).map(|(_, height)| *height))
    }
}

/// Does a step of all runs at the same time.
fn each<'w, T: Send>(
    trials: &mut [Trial<'w>],
    step: impl Fn(&mut Trial<'w>) -> Outcome<T> + Sync,
) -> Outcome<Vec<T>> {
    let step = |trial: &mut Trial<'w>| step(trial).map_err(|error| format!("{}: {error}", trial.name));
    std::thread::scope(|scope| {
        let threads: Vec<_> = trials.iter_mut().map(|trial| scope.spawn(|| step(trial))).collect();
        threads.into_iter().map(|thread| Ok(thread.join().expect("a run that fails says so")?)).collect()
    })
}
