//! `interlock chaos chain`: whether Interlock works with the program of a CometBFT chain.
//!
//! It makes a local network with new keys, moves one validator in, and tries each [`Step`]. The chain judges: its
//! commits say what was signed, and its blocks have the evidence of a double sign.
//!
//! Invariant: a step that was not tried is unknown, and the run is then not good.

mod faults;
mod ledger;
mod move_in;
mod network;
mod outcome;
mod planned;
mod seal;
mod steps;
mod witness;
mod world;

use std::path::PathBuf;
use std::time::Instant;

pub use ledger::judge;
pub use move_in::move_in;
pub use network::{Chain, create_homes, start_chain};
pub use outcome::{ChainOutcome, Finding, Status};
pub use steps::{STEPS, Step};
pub use world::{Healthy, World, node_of};

use interlock_testkit::validator_key::ValidatorKey;

use crate::ChaosError;
use crate::report::write_chain;

/// What to try.
#[derive(Debug, Clone)]
pub struct Plan {
    /// The program `interlock`. All paths are absolute.
    pub interlock: PathBuf,
    /// The program of the chain.
    pub program: PathBuf,
    /// A script in place of the included one.
    pub genesis: Option<PathBuf>,
    /// An empty directory. It gets the genesis script, and [`Self::world`].
    pub directory: PathBuf,
    /// Three signers have shares of the key.
    pub is_split: bool,
    /// The first signer connects to its node over `noise://`.
    pub has_noise: bool,
}

impl Plan {
    /// The directory with the files of all processes.
    #[must_use]
    pub fn world(&self) -> PathBuf {
        self.directory.join("world")
    }

    /// The home directory of all processes.
    #[must_use]
    pub fn home(&self) -> PathBuf {
        self.world().join("home")
    }
}

/// Tries the steps in a network without a way out. Call it after [`crate::enter_with_home`]. The files of all processes
/// stay if `keep` is set or the run is not good. The report is written after each step, so an interrupted run has one.
///
/// # Errors
/// If this machine cannot isolate the program. It has not run then.
pub fn run(
    plan: &Plan,
    steps: &[&Step],
    keep: bool,
    note: &(dyn Fn(&str) + Sync),
) -> Result<ChainOutcome, ChaosError> {
    let began = Instant::now();
    let mut outcome = ChainOutcome::begin(plan)?;
    note("making a local network; this can take minutes");
    let planned =
        || [move_in::NAME].into_iter().chain(steps.iter().map(|step| step.name)).chain([ledger::NAME]);
    let report_so_far = |outcome: &ChainOutcome| {
        let mut so_far = ChainOutcome { kept: Some(plan.world()), ..outcome.clone() };
        so_far.end(began.elapsed(), planned());
        // The caller writes the final report to the same files, and shows the error.
        let _not_written = write_chain(&plan.directory, &so_far);
    };

    report_so_far(&outcome);
    seal::within(plan, || {
        let mut record = |finding: Finding| {
            note(&format!("{:>4} s  {}: {}", began.elapsed().as_secs(), finding.step, finding.result));
            outcome.steps.push(finding);
            report_so_far(&outcome);
        };
        try_steps(plan, steps, &mut record);
    })?;

    outcome.end(began.elapsed(), planned());
    if keep || outcome.verdict != crate::Verdict::Good {
        outcome.kept = Some(plan.world());
    } else {
        std::fs::remove_dir_all(plan.world()).map_err(ChaosError::file(plan.world()))?;
    }
    Ok(outcome)
}

/// Ends early if the next step could not begin with a healthy validator.
fn try_steps(plan: &Plan, steps: &[&Step], record: &mut dyn FnMut(Finding)) {
    let chain = match create_homes(plan).and_then(start_chain) {
        Ok(chain) => chain,
        Err(error) => return record(network::not_started(plan, &error)),
    };
    record(chain.finding());
    if plan.is_split && !matches!(chain.network.layout().identity.public_key, ValidatorKey::Ed25519(_)) {
        return record(move_in::cannot_split());
    }

    let mut world = match World::create(plan, chain) {
        Ok(world) => world,
        Err(error) => return record(move_in::failed(&error)),
    };
    let moved = move_in(&mut world);
    let has_moved = moved.result == Status::Works;
    record(moved);
    if !has_moved {
        return;
    }

    for step in steps {
        let Ok(healthy) = world.wait_until_healthy() else { break };
        record(step.run(&mut world, &healthy));
    }
    record(judge(&world));
}
