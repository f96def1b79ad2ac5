//! `interlock bench failover`: ends the process that holds leases, and measures how soon its standby gets approvals.
//! Keys of another process can continue to sign, to measure how much the failover disturbs them.

use crate::bench::rows::{row, show};
use crate::bench::{Failure, target, target_as};
use interlock_bench::{
    Approver, BenchCluster, BenchError, BenchKeys, KeySpec, Measured, Phase, fail_over, open,
};
use interlock_cli::tools::bench_args::BenchFailoverArgs;
use std::time::Duration;

/// How long the approvals of the other keys are measured: first alone, then again from the moment when the holder ends.
const MEASURE_FOR: Duration = Duration::from_secs(2);
/// How long the other keys sign before the first measurement.
const WARM_UP: Duration = Duration::from_secs(1);

pub(crate) async fn run(args: &BenchFailoverArgs) -> Result<(), Failure> {
    let cluster = target(&args.target).await?;
    let standby = target_as(&args.target, "--standby-cert", &args.standby_cert, &args.standby_key).await?;
    let mut run = Run { args, cluster, standby, others: None, found: Measurements::default() };
    if args.others > 0 {
        run.others = Some(run.cluster.lease_keys(args.others as usize).await?);
    }
    let measured = run.rounds().await;
    let retired = match &run.others {
        Some(keys) => run.cluster.retire(keys).await,
        None => Ok(()),
    };
    measured?;
    retired?;
    let Measurements { moved, alone, meanwhile } = run.found;
    let mut rows = vec![row("failover", args.keys, None, moved)?];
    if args.others > 0 {
        let due = Some(args.others);
        rows.push(row("others, alone", args.others, due, alone)?);
        rows.push(row("others, meanwhile", args.others, due, meanwhile)?);
    }
    Ok(show(args.target.output, &rows)?)
}

#[derive(Default)]
struct Measurements {
    moved: Measured,
    alone: Measured,
    meanwhile: Measured,
}

struct Run<'a> {
    args: &'a BenchFailoverArgs,
    cluster: BenchCluster,
    standby: BenchCluster,
    /// Keys of another process of the same signer. This process continues.
    others: Option<BenchKeys>,
    found: Measurements,
}

impl Run<'_> {
    async fn rounds(&mut self) -> Result<(), BenchError> {
        for _ in 0..self.args.rounds {
            let spec = KeySpec { standby: Some(&self.standby.signer.identity().name), window_heights: None };
            let keys = self.cluster.lease_keys_as(self.args.keys as usize, spec).await?;
            let ids = keys.ids();
            let measured = self.round(keys).await;
            let retired = self.cluster.retire_all(&ids).await;
            measured?;
            retired?;
        }
        Ok(())
    }

    async fn round(&mut self, keys: BenchKeys) -> Result<(), BenchError> {
        let connections = self.args.target.connections as usize;
        let process = self.standby.stand_by(&keys).await?;
        // Use the same connections in both measurements: opening new ones would look like a disturbance.
        let others = match &self.others {
            Some(others) => self.cluster.approvers(others, others.len(), connections)?,
            None => Vec::new(),
        };
        let (others, alone) = ask(others, Phase { warm_up: WARM_UP, measure: MEASURE_FOR }).await?;
        let meanwhile = Phase { warm_up: Duration::ZERO, measure: MEASURE_FOR };
        let (moved, asked) =
            tokio::join!(fail_over(&self.standby, keys, &process, connections), ask(others, meanwhile));
        let (others, meanwhile) = asked?;
        if let Some(keys) = &mut self.others {
            keys.advance(others);
        }
        self.found.moved.then(moved?);
        self.found.alone.then(alone);
        self.found.meanwhile.then(meanwhile);
        Ok(())
    }
}

/// Requests one approval per second for each key.
async fn ask(approvers: Vec<Approver>, phase: Phase) -> Result<(Vec<Approver>, Measured), BenchError> {
    let per_second = approvers.len() as f64;
    if approvers.is_empty() {
        Ok((approvers, Measured::default()))
    } else {
        open(approvers, per_second, phase).await
    }
}
