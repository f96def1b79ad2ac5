//! `cargo xtask bench chains`: two signers sign for many toy chains. One chain is added by the steps of
//! `docs/operating/many-chains.md`, and then all leases leave the first signer.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use interlock_testkit::files::{public_key_text, validator_key_file};
use interlock_testkit::json;
use interlock_testkit::process::Process;
use interlock_testkit::program::{self, Profile};
use interlock_toychain::{Chain, ChainConfig, Report, SigningKey};
use serde_json::{Value, json};
use tokio::runtime::Runtime;

use crate::guard::{DEADLINE, Guard, Timing, peak_mb, require, wait};
use crate::{Outcome, workspace_root};

const SIGNERS: [&str; 2] = ["alpha", "beta"];

#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// Chains at the start, each with one key
    #[arg(long, value_name = "N", default_value_t = 80, value_parser = clap::value_parser!(u16).range(1..1000))]
    chains: u16,
    /// The time of a block. A precommit that takes longer is missed
    #[arg(long, value_name = "MS", default_value_t = 1_000)]
    block_ms: u64,
    /// Use this program instead of building one
    #[arg(long, value_name = "PROGRAM")]
    interlock: Option<PathBuf>,
}

struct Fleet {
    runtime: Runtime,
    guard: Guard,
    block_ms: u64,
    chains: Vec<Chain>,
    /// The text of the keys file.
    keys: String,
}

/// Prints one line of JSON. Fails if a chain missed a height.
pub(super) fn run(options: &Options) -> Outcome<()> {
    let interlock = match &options.interlock {
        Some(given) => std::path::absolute(given)?,
        None => program::build("interlock", Profile::Release)?,
    };
    let directory = workspace_root().join(format!("target/bench/chains-{}", std::process::id()));
    measure(options, &interlock, &directory)
        .map_err(|error| format!("{error}\nlogs and state are kept in {}", directory.display()))?;
    Ok(std::fs::remove_dir_all(&directory)?)
}

fn measure(options: &Options, interlock: &Path, directory: &Path) -> Outcome<()> {
    let guard = Guard::start(interlock, directory, Timing::Default)?;
    let (runtime, block_ms) = (Runtime::new()?, options.block_ms);
    let mut fleet = Fleet { runtime, guard, block_ms, chains: Vec::new(), keys: String::new() };
    (0..options.chains).try_for_each(|_| fleet.add_chain())?;
    let mut signers = fleet.start()?;
    let count = fleet.chains.len();
    let missed = |fleet: &Fleet| fleet.reports().take(count).map(|report| report.missed).sum::<u64>();
    let missed_at_start = missed(&fleet);

    let ((), add_ms) = timed(|| {
        fleet.add_chain()?;
        SIGNERS.iter().zip(&mut signers).try_for_each(|(name, signer)| fleet.reload(name, signer))?;
        Ok(fleet.runtime.block_on(fleet.chains[count].wait_until_connected(DEADLINE))?)
    })?;
    fleet.runtime.block_on(fleet.chains[count].begin());
    fleet.wait_for_blocks(3)?;
    let missed_by_add = missed(&fleet) - missed_at_start;

    let check = format!("apply {} --check", fleet.keys_file()?.display());
    let (_, check_ms) = timed(|| Ok(fleet.guard.operate(&check)?))?;
    let (moved, move_ms) =
        timed(|| Ok(fleet.guard.operate("failover --all-from alpha --reason bench --output json")?))?;
    fleet.wait_for_blocks(2)?;
    let missed_by_move = missed(&fleet) - missed_at_start - missed_by_add;

    let result = json!({
        "chains": count,
        "block_ms": block_ms,
        "add_ms": add_ms,
        "missed_by_add": missed_by_add,
        "check_ms": check_ms,
        "moved": json::array(&serde_json::from_str::<Value>(&moved)?, "/moved")?.len(),
        "move_ms": move_ms,
        "missed_by_move": missed_by_move,
        "signer_peak_mb": peak_mb(&signers[0])?.max(peak_mb(&signers[1])?).round(),
    });
    println!("{result}");
    require(fleet.reports().all(|report| report.conflicts.is_empty()), "a key double signed")?;
    require(missed_by_add + missed_by_move == 0, "a chain missed a height")
}

fn timed<T>(work: impl FnOnce() -> Outcome<T>) -> Outcome<(T, u128)> {
    let began = Instant::now();
    Ok((work()?, began.elapsed().as_millis()))
}

impl Fleet {
    /// Starts a chain with a node for each signer, adds it to the keys file, and states its signing history.
    fn add_chain(&mut self) -> Outcome<()> {
        let name = format!("chain-{}", self.chains.len());
        let mut secret = [0; 32];
        secret[..name.len()].copy_from_slice(name.as_bytes());
        let key = SigningKey::from_bytes(&secret);
        let listen = vec!["tcp://127.0.0.1:0".parse()?; SIGNERS.len()];
        let mut config = ChainConfig::new(&name, key.verifying_key(), listen);
        (config.block_interval_ms, config.precommit_wait_ms) = (self.block_ms, self.block_ms);
        let chain = self.runtime.block_on(Chain::start(config))?;
        let file = self.guard.files.write_private(&format!("keys/{name}.json"), &validator_key_file(&key))?;
        let public_key = public_key_text(&key);
        self.keys += &format!(
            "[[key]]\nname = {name:?}\nchain_id = {name:?}\npublic_key = {public_key:?}\nsigners = {SIGNERS:?}\n"
        );
        for (signer, address) in SIGNERS.iter().zip(chain.addresses()) {
            self.keys += &format!(
                "[key.on.{signer}]\nkey_file = {file:?}\nnode = [{{ name = '{name}-{signer}', address = '{address}' }}]\n"
            );
        }
        self.chains.push(chain);
        let file = self.keys_file()?;
        self.guard
            .insist(&format!("key add --from {} --name {name} --never-signed", file.display()))
            .map(drop)
    }

    fn keys_file(&self) -> Outcome<PathBuf> {
        Ok(self.guard.files.write("keys.toml", &self.keys)?)
    }

    /// Starts the signers and the chains. The first signer gets all leases.
    fn start(&self) -> Outcome<Vec<Process>> {
        let mut signers = Vec::new();
        for name in SIGNERS {
            let settings =
                format!("chain_dir = {:?}\n", self.guard.write_chain_files(&self.keys_file()?, name)?);
            signers.push(self.guard.signer(name, &settings)?.start()?);
            wait("a holder of each key", || {
                let keys: Value = serde_json::from_str(&self.guard.operate("key list --output json")?)?;
                let has_holder = |key: &Value| !key["holder"].is_null();
                require(json::array(&keys, "")?.iter().all(has_holder), "some have none")
            })?;
        }
        for chain in &self.chains {
            self.runtime.block_on(chain.wait_until_connected(DEADLINE))?;
            self.runtime.block_on(chain.begin());
            // Real chains do not have their blocks at the same time.
            std::thread::sleep(Duration::from_millis(self.block_ms) / u32::try_from(self.chains.len())?);
        }
        self.wait_for_blocks(3)?;
        Ok(signers)
    }

    fn reload(&self, name: &str, signer: &mut Process) -> Outcome<()> {
        self.guard.write_chain_files(&self.keys_file()?, name)?;
        Ok(signer.hang_up()?)
    }

    fn reports(&self) -> impl Iterator<Item = Report> {
        self.chains.iter().map(Chain::report)
    }

    /// Waits until each chain has this many more signed blocks.
    fn wait_for_blocks(&self, count: u64) -> Outcome<()> {
        let wanted: Vec<u64> = self.reports().map(|report| report.signed + count).collect();
        wait("signed blocks on each chain", || {
            let behind =
                self.reports().zip(&wanted).filter(|(report, wanted)| report.signed < **wanted).count();
            require(behind == 0, format!("{behind} chains lack them"))
        })
    }
}
