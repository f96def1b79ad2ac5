//! `cargo xtask bench`: measurements, and counts that must not increase.
//!
//! The measured programs and the measuring ones are built in release mode and run from here.

mod chains;
mod compare;
mod events;
mod failover;
mod figures;
mod gate;
mod memory;
mod single;
mod slow_syncs;

pub(crate) use slow_syncs::slow_syncs;

use std::path::PathBuf;
use std::process::Command;

use interlock_testkit::process::run_to_end;
use interlock_testkit::program;

use crate::{Outcome, cargo, workspace_root};

/// What to measure.
#[derive(Debug, clap::Subcommand)]
pub(crate) enum Bench {
    /// Two signers with 80 chains: what it costs to add one, and to move all leases off a signer
    Chains(chains::Options),
    /// Compares the minimal loop, etcd and the guard cluster in one run: latency, throughput, syncs. Needs Go, strace,
    /// and root for the rows with distances
    Compare {
        /// --shipped, --quick, --output json|table, --plot FILE, --clients N,N, --fsync-extra-ms N,N,
        /// --rtt-ms N,N|none, --rounds N, --other-interlock PROGRAM
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        options: Vec<String>,
    },
    /// The attestations of a slot with 50,000 validators, compared with BLS signing alone and with the statements that
    /// Web3Signer sends to PostgreSQL. Then the costs of the key manager, with a tenth of the keys and with all
    Ethereum {
        /// --shipped, --keys N, --witness, --only-key-manager, --output json|table
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        options: Vec<String>,
    },
    /// Disk, start, reports and backups with 400 days of events of 80 chains
    Events(events::Options),
    /// How long a key does not sign after each fault, on the hosts of a simulated network. Needs root or user
    /// namespaces, and /dev/net/tun
    Failover(failover::Options),
    /// All figures of docs/measurements.md in one run: all other benchmarks, and the guard cluster alone
    Figures {
        /// --shipped, --alone, and the options of compare
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        options: Vec<String>,
    },
    /// Checks that approvals and votes need no more syncs, messages, trips and instructions than xtask/bench-gate.json
    /// allows. Needs strace, valgrind, root or user namespaces, and /dev/net/tun
    Gate {
        /// Write the counts of this run into the table
        #[arg(long)]
        write: bool,
        /// Only print the counts of votes for this build of Interlock
        #[arg(long, value_name = "PROGRAM", conflicts_with = "write")]
        votes_of: Option<PathBuf>,
    },
    /// What a key in SoftHSM adds to a vote, how a hanging key store affects other keys, and what a split key adds.
    /// Needs SoftHSM 2
    Keys(failover::key_stores::Options),
    /// Whether the memory of guard nodes levels off, with the votes of a week of a fleet
    Memory(memory::Options),
    /// Time for a permit through the local API, compared with one through the library
    Permit {
        /// --shipped, --rounds N (of 400 permits each)
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        options: Vec<String>,
    },
    /// Votes, failovers and idle processes beside other signers for CometBFT. Needs root or user namespaces, and
    /// /dev/net/tun
    Rivals(failover::rivals::Options),
    /// Traffic, processor time, disk writes and memory for a number of chains. Needs the same as `rivals`
    Cost(failover::cost::Options),
    /// Time from a vote request to its signature, compared with CometBFT's own priv_val_server. Needs Go
    Sign {
        #[arg(long, value_name = "N", default_value_t = failover::sign::TURNS)]
        turns: usize,
    },
}

/// `cargo xtask bench WHAT ...`.
pub(crate) fn run(what: &Bench) -> Outcome<()> {
    match what {
        Bench::Chains(options) => chains::run(options),
        Bench::Compare { options } => compare::run(&as_str(options)),
        Bench::Ethereum { options } => single::run("ethereum", &as_str(options)),
        Bench::Events(options) => events::run(options),
        Bench::Failover(options) => failover::run(options),
        Bench::Figures { options } => failover::as_root().unwrap_or_else(|| figures::run(&as_str(options))),
        Bench::Gate { write, votes_of } => failover::as_root()
            .unwrap_or_else(|| votes_of.as_deref().map_or_else(|| gate::run(*write), gate::print_votes)),
        Bench::Keys(options) => failover::key_stores::run(options),
        Bench::Memory(options) => memory::run(options),
        Bench::Permit { options } => single::run("permit", &as_str(options)),
        Bench::Cost(options) => failover::cost::run(options),
        Bench::Rivals(options) => failover::rivals::run(options),
        Bench::Sign { turns } => failover::sign::run(*turns),
    }
}

fn as_str(options: &[String]) -> Vec<&str> {
    options.iter().map(String::as_str).collect()
}

/// The measured program and the measuring one.
struct Programs {
    interlock: PathBuf,
    compare: PathBuf,
}

/// How programs are compiled.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Profile {
    /// For counts.
    Dev,
    /// For times.
    Release,
    /// Built like a release, for `--shipped`. That takes a quarter of an hour. The measuring program is built as usual.
    Dist,
}

/// The profile for the guard nodes, and the remaining options.
fn shipped<'a>(options: &[&'a str]) -> (Profile, Vec<&'a str>) {
    let left: Vec<&str> = options.iter().copied().filter(|option| *option != "--shipped").collect();
    (if left.len() < options.len() { Profile::Dist } else { Profile::Release }, left)
}

fn build(profile: Profile) -> Outcome<Programs> {
    eprintln!("building interlock and the load");
    let usual = match profile {
        Profile::Dev => program::Profile::Dev,
        Profile::Release | Profile::Dist => program::Profile::Release,
    };
    let interlock = match profile {
        Profile::Dev | Profile::Release => program::build("interlock", usual)?,
        Profile::Dist => build_shipped()?,
    };
    Ok(Programs { interlock, compare: program::build("interlock-compare", usual)? })
}

fn build_shipped() -> Outcome<PathBuf> {
    let mut command = cargo();
    command.args(["build", "-p", "interlock-cli", "--profile", "dist"]).current_dir(workspace_root());
    run_to_end(&mut command)?;
    Ok(workspace_root().join("target/dist/interlock"))
}

/// strace delays and counts the syncs.
fn need_strace() -> Outcome<()> {
    let found = run_to_end(Command::new("strace").arg("--version"));
    found.map(drop).map_err(|error| format!("strace is needed (Debian: strace): {error}").into())
}
