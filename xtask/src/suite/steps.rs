//! All steps of the suite, with their tiers.

use std::fmt;
use std::process::Command;
use std::time::Duration;

use super::job::Job;
use super::test_list::TestList;
use super::tiers::Tier;
use crate::{cargo, workspace_root};

/// Longest time of a step that names no other. It only ends a step that hangs.
const LIMIT: Duration = Duration::from_mins(50);

/// The simulation runs the seeds below this one in each full run.
const FIRST_NEW_SEED: u64 = 1_001;
const SIMULATION_SEEDS_PER_DAY: u64 = 100;
const KEY_SEEDS_PER_DAY: u64 = 10;

/// The steps of a real chain that pass although a busy machine loses votes.
const BUSY_MACHINE: &str = "proposals,holder-killed,restart,leader-killed,holder-cut-off,both-killed,copy";

const GO: &[&str] = &["go"];

#[derive(Debug, PartialEq)]
pub(super) struct Step {
    pub(super) name: &'static str,
    pub(super) tier: Tier,
    pub(super) work: Work,
    pub(super) limit: Duration,
    /// Without these programs, the step is skipped.
    needs: &'static [&'static str],
}

#[derive(Debug, PartialEq)]
pub(super) enum Work {
    /// The tests of a tier, with these variables.
    Tests { tier: Tier, environment: Vec<(&'static str, String)> },
    /// Arguments of cargo. These steps run first, because they lock the build directory.
    Cargo(&'static str),
    /// The same for a long step that only computes. It runs beside the tests, which rarely need that lock.
    BackgroundCargo(&'static str),
    /// Arguments of `cargo xtask`. One at a time: with two chains on two processors, votes come too late.
    Task(String),
    /// The same for a task that only computes.
    Background(String),
    /// The same for a task that needs all processors.
    Alone(String),
}

pub(super) fn all(day: u64) -> Vec<Step> {
    let ci = |name, work| Step::new(name, Tier::Ci, work);
    let mut steps = vec![
        Step::new("quick-tests", Tier::Quick, tests(Tier::Quick)),
        ci("format", Work::Cargo("fmt --all --check")),
        ci("lints", Work::BackgroundCargo("clippy --workspace --all-targets -- -D warnings")),
        ci("doc-tests", Work::Cargo("test --workspace --doc")),
        ci("slow-tests", tests(Tier::Ci)),
        ci("no-std", task("no-std")),
        ci("misuse", task("misuse")),
        // Without Go, this step fails: CI must not pass without a real chain.
        ci("chain", task(&format!("real-chain --only {BUSY_MACHINE}"))),
        ci("planted-rules", background("mutation --layer core --no-neutral --jobs 2")),
    ];
    steps.extend(full());
    steps.extend(new_seeds(day));
    steps
}

fn full() -> Vec<Step> {
    let step = |name, work| Step::new(name, Tier::Full, work);
    let chain = |name, options| step(name, task(&format!("real-chain --cometbft {options}"))).needing(GO);
    let cuts =
        |name, options| step(name, task(&format!("power-cut --prove --cuts 3000 --kills 12 {options}")));
    vec![
        step("documentation", Work::Cargo("doc --workspace --no-deps --document-private-items")),
        step("long-tests", tests(Tier::Full)).within_minutes(120),
        step("no-std-bare", task("no-std --bare")),
        step("packages", task("packages")).within_minutes(80),
        step("helm", task("helm")),
        step("watching", task("watch-test")),
        step("upgrade", task("upgrade")).within_minutes(60),
        step("chain-upgrade", task("real-chain --upgrade")).needing(GO),
        step("chain-0.38", task("real-chain")).needing(GO),
        step("chain-sdk", task("real-chain --sdk")).needing(GO),
        chain("chain-0.37", "0.37.18 --short"),
        chain("chain-0.39", "0.39.4 --short"),
        chain("chain-0.40", "0.40.0 --short"),
        chain("chain-1.0", "1.0.1 --short"),
        step("chain-split-0.38", task("real-chain --split")).needing(GO),
        chain("chain-split-1.0", "1.0.1 --split"),
        step("chain-slow", task("real-chain --slow")).needing(&["go", "strace"]),
        step("chain-polygon", task("real-chain --polygon --short")).needing(GO),
        chain("chain-horcrux", "0.38.25 --from-horcrux"),
        step("witness", Work::Alone("witness runs --runs 3 --jobs 1".to_owned()))
            .needing(GO)
            .within_minutes(120),
        step("chain-life", Work::Alone("chain-life".to_owned())).needing(GO),
        step("pager", Work::Alone("chain-life --pager".to_owned())).needing(&[
            "go",
            "prometheus",
            "prometheus-alertmanager",
        ]),
        step("fleet", Work::Alone("fleet --minutes 11 --seed 3".to_owned())).needing(GO).within_minutes(90),
        step("ethereum", task("ethereum")).needing(GO),
        step("avalanche", Work::Alone("avalanche".to_owned())).needing(GO),
        cuts("power-cuts", "--layers simulated,kills"),
        cuts("power-cuts-ext4", "--layers ext4 --file-system-cuts 40"),
        cuts("power-cuts-xfs", "--layers xfs --file-system-cuts 40"),
        step("bench-gate", Work::Alone("bench gate".to_owned())).needing(&["strace", "valgrind"]),
        step("planted-bugs", background("mutation --jobs 4")).within_minutes(300),
        step("mutants", background("mutants")).within_minutes(300),
        step("simulation", background(&format!("simulate --seeds 1..{FIRST_NEW_SEED} --jobs 2 --optimized")))
            .within_minutes(240),
        step("slow-parts", background("simulate --slow --jobs 2 --optimized")).within_minutes(90),
        step("solana", Work::Alone("solana".to_owned())).within_minutes(300),
    ]
}

/// The only steps that differ from day to day.
fn new_seeds(day: u64) -> [Step; 3] {
    let range = |per_day: u64| {
        let first = FIRST_NEW_SEED + day * per_day;
        format!("{first}..{}", first + per_day)
    };
    let environment = vec![
        ("PROPTEST_RNG_SEED", day.to_string()),
        ("INTERLOCK_PROPERTY_SEED", day.to_string()),
        ("INTERLOCK_KEY_SEEDS", range(KEY_SEEDS_PER_DAY)),
        ("INTERLOCK_PLANNER_SEEDS", "5000".to_owned()),
    ];
    let simulate = format!("simulate --seeds {} --jobs 2 --optimized", range(SIMULATION_SEEDS_PER_DAY));
    [
        Step::new("new-seeds-tests", Tier::Full, Work::Tests { tier: Tier::Quick, environment }),
        Step::new("new-seeds-simulation", Tier::Full, background(&simulate)),
        Step::new("new-seeds-fuzz", Tier::Full, background(&format!("fuzz --seconds 600 --seed {day}"))),
    ]
}

fn tests(tier: Tier) -> Work {
    Work::Tests { tier, environment: Vec::new() }
}

fn task(arguments: &str) -> Work {
    Work::Task(arguments.to_owned())
}

fn background(arguments: &str) -> Work {
    Work::Background(arguments.to_owned())
}

fn background_cargo() -> Command {
    let cargo = cargo();
    let mut command = Command::new("nice");
    command.args(["-n", "19"]).arg(cargo.get_program());
    for (removed, _) in cargo.get_envs() {
        command.env_remove(removed);
    }
    command
}

impl Step {
    fn new(name: &'static str, tier: Tier, work: Work) -> Self {
        Self { name, tier, work, limit: LIMIT, needs: &[] }
    }

    fn within_minutes(self, minutes: u64) -> Self {
        Self { limit: Duration::from_mins(minutes), ..self }
    }

    fn needing(self, needs: &'static [&'static str]) -> Self {
        Self { needs, ..self }
    }

    pub(super) fn jobs(&self, tests: &TestList) -> Vec<Job> {
        let (mut command, arguments) = match &self.work {
            Work::Tests { tier, environment } => return tests.jobs(*tier, environment),
            Work::Cargo(arguments) => (cargo(), *arguments),
            Work::BackgroundCargo(arguments) => (background_cargo(), *arguments),
            Work::Task(arguments) | Work::Alone(arguments) => (self.xtask("0"), arguments.as_str()),
            Work::Background(arguments) => (self.xtask("19"), arguments.as_str()),
        };
        command.args(arguments.split(' ')).env("RUSTDOCFLAGS", "-D warnings").current_dir(workspace_root());
        vec![Job::new(self.name.to_owned(), command, self.limit)]
    }

    /// This package must have no folder `tests`: the build of such tests would replace the running program.
    fn xtask(&self, niceness: &str) -> Command {
        let mut command = Command::new("nice");
        command.args(["-n", niceness]).args(std::env::current_exe());
        command.args(self.needs.iter().flat_map(|program| ["--needs", program]));
        command
    }
}

impl fmt::Display for Work {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Tests { tier, environment } => {
                write!(out, "the tests of tier {tier}")?;
                environment.iter().try_for_each(|(name, value)| write!(out, " {name}={value}"))
            }
            Self::Cargo(arguments) | Self::BackgroundCargo(arguments) => write!(out, "cargo {arguments}"),
            Self::Task(arguments) | Self::Background(arguments) | Self::Alone(arguments) => {
                write!(out, "cargo xtask {arguments}")
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Most of them run only once a day.
    #[test]
    fn every_task_is_a_valid_command_line() {
        for step in all(20_000) {
            if let Some(line) = step.work.to_string().strip_prefix("cargo x") {
                let parsed = <crate::Cli as clap::Parser>::try_parse_from(line.split(' '));
                parsed.unwrap_or_else(|error| panic!("{}: {error}", step.name));
            }
        }
    }
}
