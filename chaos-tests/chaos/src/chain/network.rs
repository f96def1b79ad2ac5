//! The local network before Interlock: four validators sign with their key files, and a fifth node only follows.

use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt as _;
use std::time::{Duration, Instant};

use interlock_testkit::cometbft::{GENESIS_SCRIPT, GUARDED_NODES, Layout, Network, PLAIN_NODES, Program};
use interlock_testkit::process::ProcessSpec;
use interlock_testkit::wait::{Seen, wait_until};

use super::Plan;
use super::outcome::{Finding, Status};
use crate::ChaosError;

const NAME: &str = "network";
const SCRIPT: &str = "genesis.sh";
/// Longest time of the genesis script, and of each wait for blocks.
const START_TIMEOUT: Duration = Duration::from_secs(240);
/// The first blocks come while nodes still start.
const FIRST_STEADY_HEIGHT: u64 = 3;
const MEASURED_BLOCKS: u32 = 3;
const LOOK_EVERY: Duration = Duration::from_millis(100);

/// A network that makes blocks.
#[derive(Debug)]
pub struct Chain {
    pub(super) network: Network,
    pub(super) block_time: Duration,
    program: Program,
}

impl Chain {
    pub(super) fn finding(&self) -> Finding {
        let Program { cometbft, application } = &self.program;
        let seconds = self.block_time.as_secs_f64();
        let text = format!("CometBFT {cometbft}, application {application}, blocks of {seconds:.1} s");
        Finding::new(NAME, Status::Works, &text)
    }
}

/// Without a network, nothing is known about Interlock.
pub(super) fn not_started(plan: &Plan, error: &ChaosError) -> Finding {
    let remedy = match &plan.genesis {
        Some(script) => format!("correct {}", script.display()),
        None => format!(
            "check that the program runs; if it has other commands, change a copy of {}, and give it with --genesis",
            plan.directory.join(SCRIPT).display()
        ),
    };
    Finding::new(NAME, Status::Unknown, &error.to_string()).with_remedy(&remedy)
}

/// Runs the genesis script.
///
/// # Errors
/// If it fails, or leaves other files than it should.
pub fn create_homes(plan: &Plan) -> Result<Layout, ChaosError> {
    let homes = plan.world().join("chain");
    std::fs::create_dir_all(&homes).map_err(ChaosError::file(&homes))?;
    let kept = plan.directory.join(SCRIPT);
    let text = plan.genesis.as_ref().map_or_else(|| Ok(GENESIS_SCRIPT.into()), std::fs::read);
    text.and_then(|text| std::fs::write(&kept, text))
        .and_then(|()| std::fs::set_permissions(&kept, Permissions::from_mode(0o755)))
        .map_err(ChaosError::file(&kept))?;

    let script = plan.genesis.as_ref().unwrap_or(&kept);
    let spec = ProcessSpec::new("the genesis script", script, plan.world().join("genesis.log"));
    let mut process = spec.argument(&plan.program).argument(&homes).start()?;
    let status =
        wait_until("the end of the genesis script", START_TIMEOUT, || match process.exit_status() {
            Ok(Some(status)) => Seen::Done(status),
            Ok(None) => Seen::Pending(process.log_tail()),
            Err(error) => Seen::Hopeless(error.to_string()),
        })?;
    if !status.success() {
        return Err(ChaosError::Other(format!(
            "the genesis script failed ({status}):\n{}",
            process.log_tail()
        )));
    }
    Ok(Layout::of_homes(&plan.program, &homes)?)
}

/// Starts all nodes, and measures the time of a block.
///
/// # Errors
/// If a node exits, or no blocks come.
pub fn start_chain(layout: Layout) -> Result<Chain, ChaosError> {
    layout.give_key_to(GUARDED_NODES[0])?;
    let mut network = Network::new(layout);
    network.start_stopped()?;

    let first = wait_for_height(&mut network, FIRST_STEADY_HEIGHT)?;
    let first = wait_for_height(&mut network, first + 1)?;
    let began = Instant::now();
    wait_for_height(&mut network, first + u64::from(MEASURED_BLOCKS))?;
    let block_time = began.elapsed() / MEASURED_BLOCKS;

    let program = network.rpc(PLAIN_NODES[0])?.program()?;
    Ok(Chain { network, block_time, program })
}

/// Waits until each node has this height. Returns the lowest of their heights.
fn wait_for_height(network: &mut Network, height: u64) -> Result<u64, ChaosError> {
    Ok(wait_until(&format!("block {height} on each node"), START_TIMEOUT, || {
        std::thread::sleep(LOOK_EVERY);
        if let Err(error) = network.must_run() {
            return Seen::Hopeless(error.to_string());
        }

        let mut lowest = u64::MAX;
        for home in network.layout().homes() {
            match home.rpc.status() {
                Ok(status) if status.height >= height => lowest = lowest.min(status.height),
                Ok(status) => return Seen::Pending(format!("{} has height {}", home.name, status.height)),
                Err(error) => return Seen::Pending(format!("{}: {error}", home.name)),
            }
        }
        Seen::Done(lowest)
    })?)
}
