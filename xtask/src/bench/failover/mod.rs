//! `cargo xtask bench failover`: how long a key does not sign after each fault, between hosts with the given round
//! trip.
//!
//! Each round trip has its own installation: three guard nodes in three regions, and two signers in two of them. Each
//! signer has its own validator on the same host, which sends requests without pauses. A fault affects the holder of
//! the lease or the leader. The time counts from the fault to the first signature that the standby's validator
//! receives. Each run has one fault, at another position. At the end, all signatures are compared. A conflict is a
//! failure, even if the times are good.

mod asker;
mod budget;
mod chain;
pub(super) mod cost;
pub(super) mod counts;
mod fault;
mod files;
pub(super) mod key_stores;
mod loopback;
mod options;
mod report;
pub(super) mod rivals;
pub(super) mod sign;
mod signatures;
mod sites;
mod status;
mod strike;
mod world;

use std::path::Path;
use std::time::{Duration, Instant};

use interlock_testkit::lab::{Standing, stand_in_own_user_namespace, standing};
use interlock_testkit::percentile::median;
use interlock_testkit::program;

use crate::{Format, Outcome, workspace_root};
pub(crate) use options::Options;
use report::Row;
use world::World;

/// Number of measured round trips before and after each kind of fault.
const RTT_SAMPLES: usize = 7;
/// Simultaneous runs add about a fifth to a round trip of 1 ms. So round trips shorter than this are measured alone.
const TOGETHER_FROM_MS: u64 = 10;

/// Runs the benchmark with these options.
pub(super) fn run(options: &Options) -> Outcome<()> {
    if let Some(ended) = as_root() {
        return ended;
    }
    let program = if let Some(given) = &options.interlock {
        given.canonicalize().map_err(|error| format!("{}: {error}", given.display()))?
    } else {
        eprintln!("building interlock");
        program::build("interlock", options.profile())?
    };
    let rows = measure(options, &program)?;
    match options.output {
        Format::Json => println!("{}", serde_json::to_string(&rows)?),
        Format::Table => print!("{}", report::table(&rows)),
    }
    Ok(())
}

/// Only root may create a network, and every user is root inside a user namespace. So for other users, this runs the
/// program again in one, and returns its result.
pub(super) fn as_root() -> Option<Outcome<()>> {
    let again = || {
        let status = stand_in_own_user_namespace(&std::env::args().skip(1).collect::<Vec<_>>())?;
        if status.success() { Ok(()) } else { Err(format!("in a user namespace: {status}").into()) }
    };
    (standing() == Standing::Anybody).then(again)
}

/// Each round trip has its own processes and its own network.
fn measure(options: &Options, program: &Path) -> Outcome<Vec<Row>> {
    let directory = workspace_root().join("target/bench-failover").join(std::process::id().to_string());
    let one = |rtt_ms: &u64| {
        let home = directory.join(format!("rtt-{rtt_ms}"));
        measure_at(options, program, *rtt_ms, &home).map_err(|error| format!("at {rtt_ms} ms: {error}"))
    };
    let (together, alone): (Vec<u64>, Vec<u64>) =
        options.rtt_ms().iter().partition(|rtt_ms| **rtt_ms >= TOGETHER_FROM_MS);
    let mut measured: Vec<Result<Vec<Row>, String>> = alone.iter().map(one).collect();
    measured.extend(std::thread::scope(|scope| {
        let worlds: Vec<_> = together.iter().map(|rtt_ms| scope.spawn(move || one(rtt_ms))).collect();
        let ended = worlds.into_iter().map(|world| world.join());
        ended
            .map(|ended| ended.unwrap_or_else(|_| Err("a world panicked; see above".to_owned())))
            .collect::<Vec<_>>()
    }));
    let kept = format!("logs and state are kept in {}", directory.display());
    let rows: Vec<Vec<Row>> =
        measured.into_iter().collect::<Result<_, _>>().map_err(|error| format!("{error}\n{kept}"))?;
    if options.keep {
        eprintln!("{kept}");
    } else {
        std::fs::remove_dir_all(&directory)?;
    }
    Ok(rows.into_iter().flatten().collect())
}

/// All faults with one round trip.
fn measure_at(options: &Options, program: &Path, rtt_ms: u64, home: &Path) -> Outcome<Vec<Row>> {
    let started = Instant::now();
    let say = |text: &str| eprintln!("[{:>6.1} s] {rtt_ms} ms: {text}", started.elapsed().as_secs_f64());
    let mut world = World::start(program, home, Duration::from_millis(rtt_ms), options.window_heights)?;
    let mut rtts = Vec::new();
    let mut measured = Vec::new();
    for fault in options.faults() {
        let mut runs = Vec::new();
        world.wait_until_steady()?;
        world.trim_rtt(RTT_SAMPLES)?;
        for _ in 0..options.runs() {
            let healthy = world.wait_until_steady()?;
            let run = strike::run(&mut world, *fault, &healthy);
            runs.push(run.map_err(|error| format!("{} after {healthy}: {error}", fault.name()))?);
        }
        rtts.extend(world.rtts(RTT_SAMPLES)?);
        say(&format!("{} {}", fault.name(), report::summary(&runs)));
        measured.push((*fault, runs));
    }
    world.wait_until_steady()?;
    let checked = world.check_signatures()?;
    say(&format!("{checked} signatures came out, no two of them conflict"));
    let rtt_measured = median(&rtts);
    let windows = options.window_heights > 0;
    Ok(measured
        .into_iter()
        .map(|(fault, runs)| Row::new(fault, rtt_ms, rtt_measured, &runs, windows))
        .collect())
}
