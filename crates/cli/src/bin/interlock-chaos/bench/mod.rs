//! `interlock bench`: puts load on a cluster with temporary keys, and measures how long its answers take.
//!
//! It adds the keys under names `bench-*`, and retires them afterwards, even if the measurement failed.

mod failover;
mod restart;
mod rows;

use interlock_bench::{
    BenchCluster, BenchError, BenchKeys, Burst, BurstCalls, Counted, KeySpec, Phase, ReserveRun, closed,
    latency_against_load, open,
};
use interlock_cli::tools::bench_args::{
    BenchApproveArgs, BenchBurstArgs, BenchCommand, BenchReserveArgs, BenchTargetArgs,
};
use interlock_cli::tools::{CliError, argument, connect, operator_config, wrong_file};
use interlock_client::{SessionSettings, TlsFiles};
use interlock_command::error::codes;
use rows::{Row, row, series, show};
use std::path::Path;
use std::time::Duration;

/// Settings of the sessions that hold the leases.
const SESSIONS: SessionSettings = SessionSettings {
    heartbeat_interval: Duration::from_millis(100),
    stall_timeout: Duration::from_millis(2_000),
};

/// Lets `?` convert the errors of both crates.
#[derive(derive_more::From)]
pub(crate) struct Failure(CliError);

impl From<BenchError> for Failure {
    fn from(error: BenchError) -> Self {
        Self(CliError::caused(&codes::BENCH_FAILED, "the measurement failed", error))
    }
}

pub(crate) async fn run(command: &BenchCommand) -> Result<(), CliError> {
    let result = match command {
        BenchCommand::Approve(args) => approve(args).await,
        BenchCommand::Burst(args) => burst(args).await,
        BenchCommand::Failover(args) => failover::run(args).await,
        BenchCommand::Reserve(args) => reserve(args).await,
        BenchCommand::Restart(args) => restart::run(args).await,
    };
    result.map_err(|Failure(error)| error)
}

pub(crate) async fn target(args: &BenchTargetArgs) -> Result<BenchCluster, Failure> {
    target_as(args, "--signer-cert", &args.signer_cert, &args.signer_key).await
}

pub(crate) async fn target_as(
    args: &BenchTargetArgs,
    option: &'static str,
    cert: &Path,
    key: &Path,
) -> Result<BenchCluster, Failure> {
    let (_, config) = operator_config(&args.operator)?;
    let tls = TlsFiles { ca: config.tls.ca.clone(), cert: cert.to_owned(), key: key.to_owned() };
    let signer = argument(option, &cert.to_string_lossy(), tls.load())?;
    let operator = connect(&args.operator).await?;
    Ok(BenchCluster { operator, endpoints: config.guard, signer, sessions: SESSIONS })
}

async fn approve(args: &BenchApproveArgs) -> Result<(), Failure> {
    let cluster = target(&args.target).await?;
    let mut keys = cluster.lease_keys(args.clients as usize).await?;
    let measured = measure_approvals(args, &cluster, &mut keys).await;
    let retired = cluster.retire(&keys).await;
    let rows = measured?;
    retired?;
    if let Some(path) = &args.plot {
        let svg = latency_against_load("approvals", &series(&rows));
        std::fs::write(path, svg).map_err(|error| wrong_file(path, &error))?;
    }
    Ok(show(args.target.output, &rows)?)
}

async fn measure_approvals(
    args: &BenchApproveArgs,
    cluster: &BenchCluster,
    keys: &mut BenchKeys,
) -> Result<Vec<Row>, BenchError> {
    let phase =
        Phase { warm_up: Duration::from_secs(args.warm_up), measure: Duration::from_secs(args.seconds) };
    let loads: Vec<Option<u32>> =
        if args.rates.is_empty() { vec![None] } else { args.rates.iter().copied().map(Some).collect() };
    let mut rows = Vec::new();
    for due in loads {
        let approvers = cluster.approvers(keys, keys.len(), args.target.connections as usize)?;
        let before = Counted::read(&args.metrics).await?;
        let (approvers, measured) = match due {
            None => closed(approvers, phase).await?,
            Some(rate) => open(approvers, f64::from(rate), phase).await?,
        };
        keys.advance(approvers);
        let load = if due.is_none() { "closed" } else { "open" };
        let stages = Counted::read(&args.metrics).await?.since(&before);
        let mut row = row(load, args.clients, due, measured)?;
        row.stages = stages;
        rows.push(row);
    }
    Ok(rows)
}

async fn burst(args: &BenchBurstArgs) -> Result<(), Failure> {
    let cluster = target(&args.target).await?;
    let mut keys = cluster.lease_keys(args.keys as usize).await?;
    let measured = measure_bursts(args, &cluster, &mut keys).await;
    let retired = cluster.retire(&keys).await;
    let rows = measured?;
    retired?;
    Ok(show(args.target.output, &rows)?)
}

async fn measure_bursts(
    args: &BenchBurstArgs,
    cluster: &BenchCluster,
    keys: &mut BenchKeys,
) -> Result<Vec<Row>, BenchError> {
    let (calls, load) = if args.batch {
        (BurstCalls::Batch, "burst, batches")
    } else {
        (BurstCalls::Single, "burst, single")
    };
    let burst = Burst { calls, connections: args.target.connections as usize };
    let mut rows = Vec::new();
    for _ in 0..args.rounds {
        rows.push(row(load, args.keys, None, burst.run(cluster, keys).await?)?);
    }
    Ok(rows)
}

async fn reserve(args: &BenchReserveArgs) -> Result<(), Failure> {
    let cluster = target(&args.target).await?;
    let window_heights = u64::from(args.window);
    let spec = KeySpec { window_heights: Some(window_heights), standby: None };
    let keys = cluster.lease_keys_as(args.keys as usize, spec).await?;
    let connections = args.target.connections as usize;
    let measured = ReserveRun { window_heights, rounds: args.rounds, connections }.run(&cluster, &keys).await;
    let retired = cluster.retire(&keys).await;
    let measured = measured?;
    retired?;
    let reserve = row("reserve", args.keys, None, measured.reserve)?;
    let inside = row("inside window", args.keys, None, measured.inside)?;
    Ok(show(args.target.output, &[reserve, inside])?)
}
