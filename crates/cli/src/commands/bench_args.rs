//! Arguments of `interlock bench`.

use crate::base::output::OutputFormat;
use crate::operator::OperatorArgs;
use clap::{Args, Subcommand};
use std::path::PathBuf;

#[derive(Debug, Subcommand)]
pub enum BenchCommand {
    /// Measure how long approvals take
    Approve(BenchApproveArgs),
    /// Measure one approval for each of many keys at once
    Burst(BenchBurstArgs),
    /// Kill the holder, and measure how soon its standby gets an approval
    Failover(BenchFailoverArgs),
    /// Measure reserved windows, and the approvals inside them
    Reserve(BenchReserveArgs),
    /// Kill and start a node, and measure how soon it answers
    Restart(BenchRestartArgs),
}

/// Who asks, and whom.
#[derive(Debug, Args)]
pub struct BenchTargetArgs {
    #[command(flatten)]
    pub operator: OperatorArgs,
    /// Certificate of the signer that requests approvals; best a separate one
    #[arg(long, value_name = "FILE")]
    pub signer_cert: PathBuf,
    /// Its private key
    #[arg(long, value_name = "FILE")]
    pub signer_key: PathBuf,
    /// Connections to each node
    #[arg(long, value_name = "COUNT", default_value_t = 16, value_parser = clap::value_parser!(u32).range(1..=256))]
    pub connections: u32,
    /// Output format; as JSON, one line for each row
    #[arg(long, value_enum, default_value_t)]
    pub output: OutputFormat,
}

#[derive(Debug, Args)]
pub struct BenchApproveArgs {
    #[command(flatten)]
    pub target: BenchTargetArgs,
    /// Number of callers, each with a temporary key
    #[arg(long, value_name = "COUNT", default_value_t = 16, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    pub clients: u32,
    /// Requests per second, sent without waiting for answers; several loads with commas. Without it, each caller
    /// waits for its answer before it asks again
    #[arg(long, value_name = "RATE", value_delimiter = ',', value_parser = clap::value_parser!(u32).range(1..=10_000_000))]
    pub rates: Vec<u32>,
    /// Time of measurement for each load
    #[arg(long, value_name = "SECONDS", default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..=86_400))]
    pub seconds: u64,
    /// Time that each load runs before the measurement
    #[arg(long, value_name = "SECONDS", default_value_t = 2, value_parser = clap::value_parser!(u64).range(0..=3_600))]
    pub warm_up: u64,
    /// Draw latency against load into this file, as SVG
    #[arg(long, value_name = "FILE")]
    pub plot: Option<PathBuf>,
    /// HTTP addresses of the nodes (listen.http), with commas: also show where the time went, from their metrics
    #[arg(long, value_name = "HOST:PORT", value_delimiter = ',')]
    pub metrics: Vec<String>,
}

#[derive(Debug, Args)]
pub struct BenchBurstArgs {
    #[command(flatten)]
    pub target: BenchTargetArgs,
    /// Number of temporary keys
    #[arg(long, value_name = "COUNT", default_value_t = 1_000, value_parser = clap::value_parser!(u32).range(1..=100_000))]
    pub keys: u32,
    /// Send many requests in one call
    #[arg(long)]
    pub batch: bool,
    /// Number of bursts
    #[arg(long, value_name = "COUNT", default_value_t = 5, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    pub rounds: u32,
}

#[derive(Debug, Args)]
pub struct BenchFailoverArgs {
    #[command(flatten)]
    pub target: BenchTargetArgs,
    /// Certificate of the standby
    #[arg(long, value_name = "FILE")]
    pub standby_cert: PathBuf,
    /// Its private key
    #[arg(long, value_name = "FILE")]
    pub standby_key: PathBuf,
    /// Number of temporary keys whose leases move together
    #[arg(long, value_name = "COUNT", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    pub keys: u32,
    /// Number of temporary keys of another signer, which requests one approval per second for each: also measure
    /// these approvals, alone and during the failover
    #[arg(long, value_name = "COUNT", default_value_t = 0, value_parser = clap::value_parser!(u32).range(0..=10_000))]
    pub others: u32,
    /// Number of failovers, each with new keys
    #[arg(long, value_name = "COUNT", default_value_t = 20, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    pub rounds: u32,
}

#[derive(Debug, Args)]
pub struct BenchReserveArgs {
    #[command(flatten)]
    pub target: BenchTargetArgs,
    /// Number of temporary keys
    #[arg(long, value_name = "COUNT", default_value_t = 16, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    pub keys: u32,
    /// Heights of each window
    #[arg(long, value_name = "COUNT", default_value_t = 8, value_parser = clap::value_parser!(u32).range(1..=8))]
    pub window: u32,
    /// Number of windows for each key
    #[arg(long, value_name = "COUNT", default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    pub rounds: u32,
}

#[derive(Debug, Args)]
pub struct BenchRestartArgs {
    #[command(flatten)]
    pub operator: OperatorArgs,
    /// Configuration of the node, which must be stopped; it is stopped afterwards
    #[arg(long, value_name = "FILE")]
    pub node_config: PathBuf,
    /// Number of starts, each followed by a kill
    #[arg(long, value_name = "COUNT", default_value_t = 5, value_parser = clap::value_parser!(u32).range(1..=1_000))]
    pub rounds: u32,
    /// Output format; as JSON, one line for each row
    #[arg(long, value_enum, default_value_t)]
    pub output: OutputFormat,
}
