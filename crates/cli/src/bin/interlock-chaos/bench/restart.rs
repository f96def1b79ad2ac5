//! `interlock bench restart`: kills a node, starts it again on its data directory, and measures how soon it serves.
//!
//! A node serves when it answers clients, trusts its state and knows a leader. It runs as a child of this process and
//! ends with it.

use crate::bench::Failure;
use crate::bench::rows::{row, show};
use interlock_bench::{BenchError, Measured};
use interlock_cli::tools::bench_args::BenchRestartArgs;
use interlock_cli::tools::{connect, node_id, product};
use interlock_client::{NodeReport, OperatorClient};
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;
use tokio::process::{Child, Command};
use tokio::time::Instant;

/// Longest wait for one start.
const START_TIMEOUT: Duration = Duration::from_secs(60);
/// Pause between two checks whether the node serves.
const ASK_EVERY: Duration = Duration::from_millis(5);

pub(crate) async fn run(args: &BenchRestartArgs) -> Result<(), Failure> {
    let node_id = node_id(&args.node_config)?;
    let operator = connect(&args.operator).await?;
    // The answers of a node that already runs would count for the node that is started here.
    if report(&operator, node_id).await?.status.is_ok() {
        return Err(restart_failed(format!("node {node_id} runs already: stop it first")));
    }
    let mut measured = Measured::default();
    let begun = Instant::now();
    for _ in 0..args.rounds {
        let started = Instant::now();
        let mut child = start(&args.node_config)?;
        let served = wait_until_up(&operator, node_id, &mut child).await;
        let took = started.elapsed();
        // Kill the node, as a crash would. The next start finds the data in that state.
        child.kill().await.map_err(|error| restart_failed(error.to_string()))?;
        served?;
        measured.record(took, begun.elapsed());
    }
    Ok(show(args.output, &[row("restart", 1, None, measured)?])?)
}

fn restart_failed(reason: String) -> Failure {
    Failure::from(BenchError::Restart { reason })
}

fn start(config: &Path) -> Result<Child, Failure> {
    let program = product().map_err(|error| restart_failed(error.to_string()))?;
    let mut command = Command::new(program);
    command.args(["node", "start", "--config"]).arg(config);
    command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).kill_on_drop(true);
    command.spawn().map_err(|error| restart_failed(error.to_string()))
}

async fn report(operator: &OperatorClient, node_id: u64) -> Result<NodeReport, Failure> {
    let reports = operator.node_status().await;
    let report = reports.into_iter().find(|report| report.node_id == node_id);
    report.ok_or_else(|| restart_failed(format!("node {node_id} is not in --config")))
}

async fn wait_until_up(operator: &OperatorClient, node_id: u64, child: &mut Child) -> Result<(), Failure> {
    let deadline = Instant::now() + START_TIMEOUT;
    loop {
        if report(operator, node_id).await?.status.is_ok_and(|status| status.leader.is_some()) {
            return Ok(());
        }
        if let Ok(Some(status)) = child.try_wait() {
            let text = format!("node {node_id} stopped ({status}); is another process of this node running?");
            return Err(restart_failed(text));
        }
        if Instant::now() >= deadline {
            return Err(restart_failed(format!("node {node_id} was not ready within {START_TIMEOUT:?}")));
        }
        tokio::time::sleep(ASK_EVERY).await;
    }
}
