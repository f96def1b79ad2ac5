//! The phases of a run.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use super::faults::strike_all;
use super::{fleet, growth, history, judge, life, overload, result, sdk, taps, trail, witness};
use crate::error::ChaosError;
use crate::fault::{copy, not_possible};
use crate::health::{self, Look};
use crate::outcome::{FaultRecord, NotPossible, Outcome, Promise, Verdict, Violation};
use crate::scenario::Scenario;
use crate::schedule::{Scheduled, schedule};
use crate::world::{Station, Supervisor, World};

/// Number of round trips that are measured after healing.
const RTT_SAMPLES: usize = 9;
/// How long a process may take to end normally, at the end of the run.
const END_GRACE: Duration = Duration::from_secs(10);

#[derive(Debug, Clone)]
pub struct RunOptions {
    /// The `interlock` program under test.
    pub program: PathBuf,
    /// How long faults may occur.
    pub duration: Duration,
    /// Decides the schedule.
    pub seed: u64,
    /// A directory for this run only. It is created if it is missing, and will contain the history.
    pub directory: PathBuf,
    /// Whether to keep logs and state of the processes after a successful run. After any other run, they are always
    /// kept.
    pub keep: bool,
}

/// All observations before the verdict.
pub(super) struct Observed {
    pub(super) planned: Vec<Scheduled>,
    pub(super) faults: Vec<FaultRecord>,
    pub(super) looks: Vec<Look>,
    pub(super) messages: Option<Vec<health::Message>>,
    pub(super) incidents: Option<Vec<health::Message>>,
    pub(super) healed: Instant,
    /// When the validators stopped asking. Checking the history of a long run takes minutes more.
    pub(super) ended_ms: u64,
    pub(super) life: life::Life,
    pub(super) rtt: Option<Duration>,
    pub(super) not_possible: Vec<NotPossible>,
    pub(super) program: String,
    pub(super) supervisor: Supervisor,
    pub(super) unseen_keys: Vec<String>,
    /// The broken promises that only a fleet has.
    pub(super) of_fleet: Vec<Violation>,
    pub(super) sdk_blocks: Vec<sdk::Block>,
}

/// Runs a scenario. `say` receives progress messages, one line at a time.
///
/// # Errors
/// If it could not run to its end. Problems of the product are in the outcome instead.
pub fn run(
    scenario: &Scenario,
    options: &RunOptions,
    say: &(dyn Fn(&str) + Sync),
) -> Result<Outcome, ChaosError> {
    // Configuration files contain these paths, and relative paths in them would start at those files.
    let home = std::path::absolute(options.directory.join("world"));
    let home = home.map_err(ChaosError::file(&options.directory))?;
    std::fs::create_dir_all(&home).map_err(ChaosError::file(&home))?;
    let program = version_of(&options.program)?;
    say(&format!(
        "{}: {} guard nodes, {} signers, {} keys; seed {}",
        scenario.name,
        scenario.cluster.nodes,
        scenario.load.signers,
        scenario.load.keys + scenario.load.ethereum_keys,
        options.seed
    ));
    let mut world = World::start(&options.program, &home, scenario, options.seed)?;
    world.begin();
    say("every key signs; injecting faults");
    let observed = observe(&world, scenario, options, program, say)?;
    say("repeating all requests; reading signatures and audit trails");
    world.stop_asking();
    end_processes(&world)?;
    let (taps, trails) = (taps::read_all(&world)?, trail::read_all(&world)?);
    let recorded = history::record(&world, scenario, options, &observed, &taps, &trails)?;
    let path = options.directory.join("history.jsonl");
    history::write(&recorded, &path)?;
    let report = recorded.check();
    let mut outcome = result::outcome(&world, scenario, options, &observed, &taps, &trails);
    outcome.history = path;
    judge::judge(
        &mut outcome,
        &judge::Seen { world: &world, scenario, options, observed: &observed, taps: &taps, trails: &trails },
        &report,
    );
    if options.keep || outcome.verdict != Verdict::Good {
        save_disks(&world)?;
        outcome.kept = Some(home);
        return Ok(outcome);
    }
    drop(world);
    std::fs::remove_dir_all(&home).map_err(ChaosError::file(&home))?;
    Ok(outcome)
}

/// Version and commit of a program. It writes the commit on stderr.
fn version_of(program: &Path) -> Result<String, ChaosError> {
    let told = Command::new(program).arg("--version").output().map_err(ChaosError::file(program))?;
    let text = String::from_utf8_lossy(&[told.stdout, told.stderr].concat()).into_owned();
    Ok(text.lines().map(str::trim).collect::<Vec<_>>().join(", "))
}

/// Copies the files from the simulated disks to a permanent place.
fn save_disks(world: &World) -> Result<(), ChaosError> {
    for station in world.stations().filter(|station| station.disk.is_some()) {
        copy(&station.disk_root, &world.files.home.join(format!("{}-saved", station.name)))?;
    }
    Ok(())
}

/// Faults, healing, life.
fn observe(
    world: &World,
    scenario: &Scenario,
    options: &RunOptions,
    program: String,
    say: &(dyn Fn(&str) + Sync),
) -> Result<Observed, ChaosError> {
    let planned = schedule(scenario, options.seed, options.duration);
    let supervisor = Supervisor::default();
    let not_possible = not_possible(world, &planned);
    let mut samples = Vec::new();
    let mut sdk_blocks = Ok(Vec::new());
    let (faults, looks, healed, life, rtt) = std::thread::scope(|scope| {
        let stop = Stop(&supervisor);
        scope.spawn(|| supervisor.watch(world));
        scope.spawn(|| supervisor.follow_leader(world));
        if scenario.load.fleet {
            scope.spawn(|| samples = growth::sample(world, &supervisor));
            scope.spawn(|| overload::watch(world, &supervisor, say));
        }
        if let Some(chain) = &world.fleet.sdk {
            scope.spawn(|| sdk_blocks = sdk::watch(world, chain, &supervisor));
        }
        let watching = scope.spawn(|| health::watch(world, &supervisor));
        let faults = strike_all(world, &planned, options.duration, say);
        let healed = Instant::now();
        say("faults ended; waiting until every key signs");
        let life = life::look(world, scenario, healed);
        let rtt = world.lab.measure_tcp(world.nodes[0].host(), world.nodes[1].host(), RTT_SAMPLES);
        let last = health::wait_until_well(world, healed + health::promised(&scenario.load));
        drop(stop);
        let mut looks = watching.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic));
        looks.push(last);
        (faults, looks, healed, life, rtt.ok().map(|rtt| rtt.median()))
    });
    let messages = health::wait_for_ends(world, Instant::now() + health::promised(&scenario.load));
    let incidents = health::wait_for_incidents(world);
    let unseen_keys = witness::unseen_keys(world);
    let sdk_blocks = sdk_blocks?;
    let mut of_fleet = Vec::new();
    if scenario.load.fleet {
        let mut broken = fleet::wrong_reports(world, &sdk_blocks);
        broken.extend(growth::growth(&samples, options.duration, say));
        of_fleet = fleet::judge_keys(world, &sdk_blocks, world.ms_of(healed));
        of_fleet.extend(broken.into_iter().map(|text| Violation {
            promise: Promise::Liveness,
            key: None,
            text,
        }));
    }
    Ok(Observed {
        of_fleet,
        sdk_blocks,
        planned,
        faults,
        looks,
        messages,
        incidents,
        healed,
        ended_ms: world.now_ms(),
        life,
        rtt,
        not_possible,
        program,
        supervisor,
        unseen_keys,
    })
}

/// Stops the supervisor at the end of its scope, which waits for it. This also works if code in the scope panics.
struct Stop<'a>(&'a Supervisor);

impl Drop for Stop<'_> {
    fn drop(&mut self) {
        self.0.stop();
    }
}

/// Signers end first, so that there are no approvals while the nodes end.
fn end_processes(world: &World) -> Result<(), ChaosError> {
    // How a user's program handles SIGTERM is not judged.
    let programs = if world.programs.is_library() { &world.signers } else { &world.programs.stations };
    programs.iter().try_for_each(Station::kill)?;
    for station in world.all_signers().chain(&world.nodes) {
        if !station.end(END_GRACE)? {
            station.kill()?;
        }
    }
    Ok(())
}
