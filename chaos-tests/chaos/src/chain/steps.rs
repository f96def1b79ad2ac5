//! The steps that follow the move, in the order of a run, each with its remedy.

use super::faults::{self, Fault};
use super::outcome::{Finding, Status};
use super::world::{Healthy, World};
use super::{move_in, planned, witness};
use crate::ChaosError;

/// What a step saw. An error means that it fails.
pub(super) type Tried = Result<(Status, String), ChaosError>;

/// One thing to try with a healthy validator.
#[derive(Debug)]
pub struct Step {
    pub name: &'static str,
    pub needs_split_key: bool,
    work: fn(&mut World, &Healthy) -> Tried,
    remedy: &'static str,
}

const FAILOVER: &str = "do not rely on failover with this chain, and report this with the report directory";
const LOST_BLOCKS: &str =
    "repeat the run on an idle machine; if it fails again, report it with the report directory";

const fn step(name: &'static str, work: fn(&mut World, &Healthy) -> Tried, remedy: &'static str) -> Step {
    Step { name, needs_split_key: false, work, remedy }
}

const fn split(name: &'static str, work: fn(&mut World, &Healthy) -> Tried) -> Step {
    let remedy = "do not split the key on this chain, and report this with the report directory";
    Step { name, needs_split_key: true, work, remedy }
}

pub static STEPS: [Step; 16] = [
    step("doctor", move_in::doctor, "do that on your own nodes, and in the genesis script"),
    step(
        "proposals",
        planned::proposals,
        "the log of the validator node in world/chain says why it made no block; report it with the report directory",
    ),
    step("drill", planned::drill, LOST_BLOCKS),
    step("late-standby", planned::late_standby, LOST_BLOCKS),
    step("holder-killed", |world, healthy| faults::run(Fault::HolderKilled, world, healthy), FAILOVER),
    step("restart", |world, healthy| faults::run(Fault::HolderNodeKilled, world, healthy), FAILOVER),
    step("leader-killed", |world, healthy| faults::run(Fault::LeaderKilled, world, healthy), FAILOVER),
    step("holder-cut-off", |world, healthy| faults::run(Fault::HolderCutOff, world, healthy), FAILOVER),
    step("both-killed", |world, healthy| faults::run(Fault::LeaderAndHolderKilled, world, healthy), FAILOVER),
    split("new-shares", |world, healthy| faults::run(Fault::NewShares { lost: None }, world, healthy)),
    split("lost-share", |world, healthy| {
        faults::run(Fault::NewShares { lost: Some("alpha") }, world, healthy)
    }),
    split("machines-killed", faults::kill_each_machine),
    split("vote-asked-twice", |world, healthy| faults::run(Fault::VoteAskedTwice, world, healthy)),
    step(
        "witness",
        witness::reads_the_chain,
        "if a node refuses the subscription, raise max_subscription_clients in its config.toml; otherwise watch the \
         votes of this chain with another program, and report this with the report directory",
    ),
    step(
        "jail",
        witness::distance_to_jail,
        "watch the missed blocks of this chain with another program: `jail_near` will not warn you",
    ),
    step("copy", witness::copy, "do not rely on the witness to stop your signers if a copy of the key signs"),
];

impl Step {
    #[must_use]
    pub fn named(name: &str) -> Option<&'static Self> {
        STEPS.iter().find(|step| step.name == name)
    }

    /// Tries it, and then repairs everything. It also fails if the validator is not healthy after that.
    pub fn run(&self, world: &mut World, healthy: &Healthy) -> Finding {
        let tried = (self.work)(world, healthy).map_err(|error| format!("{error}{}", world.problems()));
        let recovered = world.recover().map_err(|error| format!("{error}{}", world.problems()));

        match tried.and_then(|seen| recovered.map(|_| seen)) {
            Ok((Status::Unknown, text)) => Finding::new(self.name, Status::Unknown, &text)
                .with_remedy("repeat the run on an idle machine"),
            Ok((result, text)) => Finding::new(self.name, result, &text),
            Err(text) => Finding::new(self.name, Status::Fails, &text).with_remedy(self.remedy),
        }
    }
}
