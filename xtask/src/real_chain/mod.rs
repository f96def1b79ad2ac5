//! `cargo xtask real-chain`: builds the program of a chain, and gives it to `interlock chaos chain`.
//!
//! Three stories need more than that command has. They use its parts.

mod horcrux;
mod slow;
mod upgrade;

use std::path::PathBuf;
use std::process::Command;
use std::time::Instant;

use interlock_chaos::chain::{self, Finding, Plan, World};
use interlock_testkit::cometbft::{self, Layout};
use interlock_testkit::program::{self, Profile};

use crate::{Outcome, go, workspace_root};

/// Both nodes propose, and the lease moves in both ways.
const SHORT: &str = "proposals,holder-killed";

/// How it is run.
#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// Use programs built for measurements, not those of the tests
    #[arg(long)]
    release: bool,
    /// Version of the nodes, with an Ed25519 key. Default: nodes of 0.38 with vote extensions, and a secp256k1 key
    #[arg(long, value_name = "VERSION", group = "nodes")]
    cometbft: Option<String>,
    /// Nodes of Polygon's fork, with its keys and its second vote extension
    #[arg(long, group = "nodes", conflicts_with = "split")]
    polygon: bool,
    /// Nodes of `xtask/stakechain`, a chain of the Cosmos SDK
    #[arg(long, group = "nodes")]
    sdk: bool,
    /// Split the key over three machines
    #[arg(long, conflicts_with_all = ["from_horcrux", "upgrade", "slow"])]
    split: bool,
    /// Only these steps of the command
    #[arg(long, value_name = "STEPS", group = "story")]
    only: Option<String>,
    /// Only two steps
    #[arg(long = "short", group = "story")]
    is_short: bool,
    /// Instead of the command: the key moves from a cluster of Horcrux to Interlock, and back
    #[arg(long, requires = "cometbft", group = "story")]
    from_horcrux: bool,
    /// Instead of the command: start with the last release; upgrade and go back, then upgrade with faults
    #[arg(long, group = "story")]
    upgrade: bool,
    /// Instead of the command: the holder's votes miss the commits, then its disk is slow. Needs strace and root
    #[arg(long, group = "story", conflicts_with = "nodes")]
    slow: bool,
}

/// Runs everything from scratch. The directory with all logs is removed after a success. After a failure, its path is
/// printed.
pub(crate) fn run(options: &Options) -> Outcome<()> {
    let progress = Progress(Instant::now());
    let profile = if options.release { Profile::Release } else { Profile::Dev };
    let interlock = program::build("interlock", profile)?;
    progress.say("building the chain (minutes the first time)");
    let version = options.cometbft.as_deref().map(|version| version.trim_start_matches('v'));
    let plan = Plan {
        interlock,
        program: build_node(version, options)?,
        genesis: None,
        directory: workspace_root().join("target/real-chain").join(std::process::id().to_string()),
        is_split: options.split,
        // 0.40 and later 0.4x versions.
        has_noise: version.is_some_and(|version| version.starts_with("0.4")),
    };
    if plan.directory.exists() {
        std::fs::remove_dir_all(&plan.directory)?;
    }

    let ended = if options.from_horcrux {
        horcrux::story(&progress, &plan.interlock, &plan.program, &plan.directory)
    } else if options.slow {
        slow::story(&progress, &plan)
    } else if options.upgrade {
        upgrade::story(&progress, &plan)
    } else {
        run_command(&plan, options.only.as_deref().or(options.is_short.then_some(SHORT)))
    };
    match ended {
        Ok(()) => Ok(std::fs::remove_dir_all(&plan.directory)?),
        Err(error) => Err(format!("{error}\nlogs and state are kept in {}", plan.directory.display()).into()),
    }
}

fn build_node(version: Option<&str>, options: &Options) -> Outcome<PathBuf> {
    let chains = workspace_root().join("target/chains");
    if let Some(version) = version {
        return Ok(cometbft::install(&chains, &format!("v{version}"))?);
    }
    if options.sdk {
        return go::stakechain(None);
    }

    // The name of the program selects its key type and its vote extensions.
    let (folder, name) = match options {
        Options { polygon: true, .. } => ("polygon", "polygon"),
        Options { split: true, .. } => ("cometbft", "cometbft-with-extensions-ed25519"),
        Options { slow: true, .. } => ("cometbft", "cometbft-with-extensions-oracle"),
        _ => ("cometbft", "cometbft-with-extensions"),
    };
    let node = chains.join(name);
    go::build(folder, &node)?;
    Ok(node)
}

fn run_command(plan: &Plan, only: Option<&str>) -> Outcome<()> {
    let mut command = Command::new(&plan.interlock);
    command.args(["chaos", "chain", "--report"]).arg(&plan.directory).arg(&plan.program);
    command.args(only.map(|steps| format!("--only={steps}")));
    command.args(plan.is_split.then_some("--split")).args(plan.has_noise.then_some("--noise"));

    let status = command.status()?;
    if status.success() { Ok(()) } else { Err(format!("`interlock chaos chain` failed ({status})").into()) }
}

/// Starts the chain, and moves its validator in.
fn start(progress: &Progress, plan: &Plan, layout: Layout) -> Outcome<World> {
    let mut world = World::create(plan, chain::start_chain(layout)?)?;
    progress.require(&chain::move_in(&mut world))?;
    Ok(world)
}

/// Prints the progress with the seconds since this start.
struct Progress(Instant);

impl Progress {
    fn say(&self, text: &str) {
        eprintln!("[{:>6.1} s] {text}", self.0.elapsed().as_secs_f64());
    }

    fn require(&self, finding: &Finding) -> Outcome<()> {
        let text = format!("{} {}: {}", finding.step, finding.result, finding.text);
        if !finding.is_good() {
            return Err(text.into());
        }
        self.say(&text);
        Ok(())
    }
}
