//! Developer tasks: `cargo xtask --help`.
//!
//! Data goes to standard output, progress to standard error. Nothing here belongs to the product.
#![allow(clippy::print_stdout, clippy::print_stderr, reason = "a command line tool for developers prints")]

mod attestation;
mod avalanche;
mod baker;
mod bench;
mod binaries;
mod book;
mod chain_life;
mod deny;
mod ethereum;
mod fleet;
mod fuzz;
mod go;
mod guard;
mod helm;
mod identity;
mod misuse;
mod mutants;
mod mutation;
mod no_std;
mod packages;
mod pager;
mod power_cut;
mod real_chain;
mod release;
mod simulate;
mod soak;
mod solana;
mod suite;
mod tidy;
mod toolchain;
mod upgrade;
mod validator;
mod watch;
mod witness;

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use interlock_testkit::program::cargo;
use interlock_testkit::software::has_or_skip;

/// The exit code of a task that could not run completely on this machine. Automake and Meson use it too.
const EXIT_SKIPPED: u8 = 77;

/// The result of a task. The text of an error includes its causes.
type Outcome<T> = Result<T, Box<dyn std::error::Error>>;

/// What a task needs and this machine lacks.
#[derive(Debug)]
struct Missing(String);

impl std::fmt::Display for Missing {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.write_str(&self.0)
    }
}

impl std::error::Error for Missing {}

/// How results are shown.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum Format {
    /// One line, for programs.
    Json,
    /// For people.
    Table,
}

/// Developer tasks
#[derive(Debug, clap::Parser)]
#[command(bin_name = "cargo xtask")]
struct Cli {
    /// Skip the task if this program is not installed
    #[arg(long, value_name = "PROGRAM", hide = true)]
    needs: Vec<String>,
    #[command(subcommand)]
    task: Task,
}

#[derive(Debug, clap::Subcommand)]
enum Task {
    /// The quick tests, which need only Rust. With --ci or --full, more checks
    Test(suite::Options),
    /// A real CometBFT network signs with Interlock while parts of it are killed
    RealChain(real_chain::Options),
    /// Forgotten copies of keys on a Cosmos SDK chain that slashes, and what the witness costs
    Witness(witness::Options),
    /// An upgrade, rollbacks, a new consensus key and the way back to a key file, on a Cosmos SDK chain
    ChainLife(chain_life::Options),
    /// Many chains with faults and tasks of operators, after a rolling upgrade; one is a Cosmos SDK chain
    Fleet(fleet::Options),
    /// Two Prysm stacks share their keys on a real beacon chain, through kills, an outage, an exit and a slashing. Then
    /// their beacon nodes disagree. Needs root
    Ethereum(ethereum::Options),
    /// Real Solana validators share an identity while the active host fails. Needs root. The first run builds Agave,
    /// which takes an hour or more
    Solana(solana::Options),
    /// Two hosts with systemd share a real Avalanche validator, through each kind of failover. Needs root and Go
    Avalanche,
    /// Real processes with random faults: all presets in turn, with increasing seeds, and the simulation. Keeps the
    /// reports of failures. Needs root or user namespaces, and /dev/net/tun
    Soak(soak::Options),
    /// Check that signing without a permit and a synced watermark does not compile
    Misuse,
    /// Core builds and links without std
    NoStd {
        /// Build for a processor without an operating system, not for this one. Installs that target with rustup
        #[arg(long)]
        bare: bool,
    },
    /// Power cuts on a strict disk in memory, on ext4 and on xfs, and kill -9 of guard nodes under load: nothing
    /// acknowledged may be lost
    PowerCut(power_cut::Options),
    /// Replaces the processes of the last release with those of this commit, and back, while a chain signs
    Upgrade,
    /// Real nodes, clients and signers on simulated hosts, networks and disks; a failing seed writes its trace
    Simulate(simulate::Options),
    /// Builds and tries what operators install: example configurations, systemd units, the Debian package, the images
    Packages {
        /// Build a release package for this machine type instead, and run its programs with qemu-aarch64
        #[arg(long, value_parser = ["arm64"])]
        arch: Option<String>,
    },
    /// Checks the Helm chart with a real API server, and runs its pods as processes until their keys sign
    Helm,
    /// Everything that a release has: packages, tarballs, images, checksums, list of contents, notes
    Release(release::Options),
    /// Tests Prometheus, alerts, dashboard and the status page on a real cluster while a lease moves
    WatchTest {
        /// Directory for screenshots of the status page
        #[arg(long, value_name = "DIRECTORY")]
        screenshots: Option<PathBuf>,
    },
    /// Builds the manual as a book with a search, and prints the path of its first page
    Book,
    /// Makes the pictures of the manual from real runs. Needs Chromium, and what `interlock chaos` needs
    Pictures,
    /// Measurements, and counts that must not increase
    #[command(subcommand)]
    Bench(bench::Bench),
    /// Structure and style rules that neither the compiler nor clippy checks
    Tidy,
    /// Plants safety bugs in a copy of the sources; a named test must detect each of them in time
    Mutation(mutation::Options),
    /// Runs cargo-mutants on what changed since the last release in the gate, the permits and the approval rules
    Mutants(mutants::Options),
    /// Sends damaged data to every parser for data from the network or from files
    Fuzz(fuzz::Options),
    /// Licences, advisories and banned crates. Needs cargo-deny
    Deny,
}

fn main() -> ExitCode {
    let Cli { needs, task } = clap::Parser::parse();
    if !has_or_skip(&needs.iter().map(String::as_str).collect::<Vec<_>>()) {
        return ExitCode::from(EXIT_SKIPPED);
    }
    let outcome = match task {
        Task::Test(options) => suite::run(&options),
        Task::RealChain(options) => real_chain::run(&options),
        Task::Witness(options) => witness::run(&options),
        Task::ChainLife(options) => chain_life::run(&options),
        Task::Fleet(options) => fleet::run(&options),
        Task::Ethereum(options) => ethereum::run(&options),
        Task::Solana(options) => solana::run(&options).and_then(whole),
        Task::Avalanche => avalanche::run().and_then(whole),
        Task::Soak(options) => soak::run(&options),
        Task::Misuse => misuse::run(),
        Task::NoStd { bare } => no_std::run(bare),
        Task::PowerCut(options) => power_cut::run(&options),
        Task::Upgrade => upgrade::run(),
        Task::Simulate(options) => simulate::run(&options),
        Task::Packages { arch: Some(_) } => packages::arm64(),
        Task::Packages { arch: None } => packages::run().and_then(whole),
        Task::Helm => helm::run().and_then(whole),
        Task::Release(options) => release::run(&options),
        Task::WatchTest { screenshots } => watch::run(screenshots.as_deref()).and_then(whole),
        Task::Bench(what) => bench::run(&what),
        Task::Book => book::build().map(|book| println!("{}", book.join("index.html").display())),
        Task::Pictures => watch::pictures::run(),
        Task::Tidy => tidy::run(),
        Task::Mutation(options) => mutation::run(&options),
        Task::Mutants(options) => mutants::run(&options),
        Task::Fuzz(options) => fuzz::run(&options),
        Task::Deny => deny::run(),
    };
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) if error.is::<Missing>() => {
            interlock_testkit::skip(error);
            ExitCode::from(EXIT_SKIPPED)
        }
        Err(error) => {
            eprintln!("error: {error}");
            ExitCode::FAILURE
        }
    }
}

/// A task with a missing part has not passed.
fn whole(missing: Option<String>) -> Outcome<()> {
    missing.map_or(Ok(()), |missing| Err(Missing(missing).into()))
}

/// The root of the workspace.
fn workspace_root() -> PathBuf {
    let here = Path::new(env!("CARGO_MANIFEST_DIR"));
    here.parent().expect("this crate lies in the workspace").to_owned()
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_options_of_all_tasks_are_sound() {
        <super::Cli as clap::CommandFactory>::command().debug_assert();
    }
}
