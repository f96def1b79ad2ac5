//! `cargo xtask real-chain`: a real CometBFT network signs with Interlock, while faults affect the holder of the lease.
//!
//! It prints one JSON line, and fails if any value in it is not good enough. Everything is checked on the chain and in
//! the taps. A signature on the chain that is missing in all taps is also a failure.

mod faults;
mod horcrux;
mod ledger;
mod report;
mod slow;
mod world;

use std::path::Path;
use std::time::{Duration, Instant};

use interlock_testkit::cometbft;
use interlock_testkit::program::{self, Profile};

use crate::{Outcome, go, upgrade, workspace_root};
use faults::{FAULTS, Fault, SHORT, SPLIT, UPGRADE};
use world::World;

/// How it is run.
#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// Use programs built for measurements, not those of the tests
    #[arg(long)]
    release: bool,
    /// Minutes with random faults. Default: each fault of the normal run happens once
    #[arg(long, value_name = "M", value_parser = clap::value_parser!(u64).range(1..))]
    minutes: Option<u64>,
    /// Seed of the random faults
    #[arg(long, value_name = "N", default_value_t = 1)]
    faults_seed: u64,
    /// Version of the nodes, with an Ed25519 key. Default: nodes of 0.38 with vote extensions, and a secp256k1 key
    #[arg(long, value_name = "VERSION")]
    cometbft: Option<String>,
    /// Nodes of Polygon's fork, with its keys and its second vote extension
    #[arg(long, conflicts_with_all = ["cometbft", "split", "slow", "upgrade_from"])]
    polygon: bool,
    /// Split the key over three machines. Each is killed once, a vote is asked twice, and new shares replace a machine
    #[arg(long)]
    split: bool,
    /// Instead of faults: the key moves from a cluster of Horcrux to Interlock, and back
    #[arg(long, requires = "cometbft", conflicts_with_all = ["split", "minutes"])]
    from_horcrux: bool,
    /// Only two faults
    #[arg(long = "short", conflicts_with_all = ["split", "minutes", "from_horcrux"])]
    is_short: bool,
    /// Start with the program of this commit, and do one step of a rolling upgrade before each fault
    #[arg(long, value_name = "COMMIT", conflicts_with_all = ["split", "minutes", "from_horcrux", "is_short"])]
    upgrade_from: Option<String>,
    /// Instead of faults: the holder's votes miss the commits, then its disk is slow. Needs strace and root
    #[arg(long, conflicts_with_all = ["cometbft", "split", "minutes", "is_short", "upgrade_from"])]
    slow: bool,
}

/// Runs everything from scratch. The directory with all logs is removed after a success. After a failure, its path is
/// printed.
pub(crate) fn run(options: &Options) -> Outcome<()> {
    let target = workspace_root().join("target");
    let started = Instant::now();
    let profile = if options.release { Profile::Release } else { Profile::Dev };
    let interlock = program::build("interlock", profile)?;
    let named = options.cometbft.as_ref().map(|version| format!("v{}", version.trim_start_matches('v')));
    let built = if options.polygon { "polygon" } else { cometbft::VERSION };
    let version = named.as_deref().unwrap_or(built);
    let progress = Progress { started, version };
    progress.say("installing CometBFT (minutes the first time)");
    let node = match &named {
        Some(version) => cometbft::install(&target.join("chains"), version)?,
        None if options.polygon => {
            let node = target.join("chains/polygon");
            go::build("polygon", &node)?;
            node
        }
        None => {
            let key = if options.split { "-ed25519" } else { "" };
            let extensions = if options.slow { "-oracle" } else { "" };
            let node = target.join(format!("chains/cometbft-with-extensions{key}{extensions}"));
            go::build("cometbft", &node)?;
            node
        }
    };
    let kind = if options.from_horcrux {
        "-horcrux"
    } else if options.split {
        "-split"
    } else {
        ""
    };
    let directory = target.join("real-chain").join(format!("{}-{version}{kind}", std::process::id()));
    let story = if options.from_horcrux {
        horcrux::story
    } else if options.slow {
        slow::story
    } else {
        story
    };
    match story(&progress, &interlock, &node, &directory, options) {
        Ok(()) => Ok(std::fs::remove_dir_all(&directory)?),
        Err(error) => Err(format!("{error}\nlogs and state are kept in {}", directory.display()).into()),
    }
}

fn story(
    progress: &Progress,
    interlock: &Path,
    node: &Path,
    directory: &Path,
    options: &Options,
) -> Outcome<()> {
    progress.say("three guard nodes and their signers, four validators on five nodes");
    // 0.40 and later 0.4x versions.
    let noise = progress.version.starts_with("v0.4");
    let older =
        options.upgrade_from.as_deref().map(|commit| upgrade::older(commit, Profile::Dev)).transpose()?;
    let mut world = World::start(older.as_deref().unwrap_or(interlock), node, directory, noise, options)?;
    let mut recoveries = Vec::new();
    let mut struck_faults = 0;
    for fault in faults_of(options) {
        if older.is_some() {
            world.wait_until_healthy()?;
            progress.say(&world.upgrade(struck_faults, interlock)?);
        }
        struck_faults += 1;
        let healthy = world.wait_until_healthy()?;
        progress.say(&format!("{healthy}; next: {}", fault.cause()));
        let struck = faults::strike(fault, &mut world, &healthy)?;
        let recovery = faults::await_recovery(&mut world, struck)?;
        progress.say(&format!("{} signs on after {} ms", recovery.signer, recovery.gap_ms));
        faults::mend(&mut world, &recovery)?;
        recoveries.push(recovery);
    }
    let healthy = world.wait_until_healthy()?;
    progress.say(&format!("{healthy}; reading the whole chain and all taps"));
    let ledger = ledger::read(&world)?;
    let report = report::Report::new(progress.version, &ledger, &recoveries, struck_faults)?;
    println!("{}", serde_json::to_string(&report)?);
    progress.say("done");
    report.verdict(&ledger)
}

/// The faults in order.
fn faults_of(options: &Options) -> Box<dyn Iterator<Item = Fault>> {
    let Some(minutes) = options.minutes else {
        let faults: &[Fault] = if options.split {
            &SPLIT
        } else if options.is_short {
            &SHORT
        } else if options.upgrade_from.is_some() {
            &UPGRADE
        } else {
            &FAULTS
        };
        return Box::new(faults.iter().copied());
    };
    let seed = options.faults_seed;
    eprintln!("faults are drawn with seed {seed} for {minutes} minutes");
    let until = Instant::now() + Duration::from_secs(60 * minutes);
    Box::new(faults::drawn(seed).take_while(move |_| Instant::now() < until))
}

/// Prints the progress with the seconds since the start.
struct Progress<'a> {
    started: Instant,
    version: &'a str,
}

impl Progress<'_> {
    fn say(&self, text: &str) {
        eprintln!("[{:>6.1} s] {}: {text}", self.started.elapsed().as_secs_f64(), self.version);
    }
}
