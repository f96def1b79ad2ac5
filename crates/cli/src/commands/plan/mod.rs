//! `interlock plan`: recommends a location for each guard node from round-trip times and block time, before servers are
//! rented.
//!
//! The calculation is in `model`. `cost` estimates traffic, disk writes and memory.

mod cost;
mod file;
mod model;

use crate::base::error::CliError;
use crate::base::output::{self, OutputFormat};
use clap::Args;
use cost::Cost;
use file::PlanFile;
use interlock_command::config::ConfigFile;
use model::{Placement, Topology};
use serde::Serialize;
use std::path::PathBuf;

/// How many placements are shown for each number of nodes.
const SHOWN: usize = 3;

#[derive(Serialize)]
struct PlanView {
    block_time_ms: f64,
    fsync_ms: f64,
    placements: Vec<PlacementView>,
    /// Only if the file has a number of chains.
    #[serde(skip_serializing_if = "Option::is_none")]
    cost: Option<Cost>,
}

#[derive(Serialize)]
struct PlacementView {
    nodes: Vec<String>,
    outlives_a_site: bool,
    approvals: Vec<ApprovalView>,
    any_leader_ms: f64,
    /// Absent if the loss of one site can stop the guard cluster.
    site_lost_ms: Option<f64>,
    added_per_block_ms: f64,
    share_of_block_percent: f64,
    fits: &'static str,
}

#[derive(Serialize)]
struct ApprovalView {
    signer: String,
    leader: String,
    approval_ms: f64,
}

#[derive(Debug, Args)]
pub(crate) struct PlanArgs {
    /// plan.toml with round-trip times, block time and signers
    #[arg(long, value_name = "FILE")]
    pub(crate) config: PathBuf,
    #[command(flatten)]
    pub(crate) output: OutputFormat,
}

pub(crate) fn run(args: &PlanArgs) -> Result<(), CliError> {
    let (file, plan) = ConfigFile::read::<PlanFile>(&args.config)?;
    let (counts, chains) = (plan.nodes.clone(), plan.chains);
    let signers = plan.signer_count.unwrap_or(cost::PAIR);
    let topology = plan.into_topology().map_err(|problem| file.wrong(problem))?;
    let mut placements = Vec::new();
    for count in counts {
        let best = topology.placements(count).into_iter().take(SHOWN);
        placements.extend(best.map(|placement| view(&topology, &placement)));
    }
    let cost = chains.map(|chains| Cost::estimate(chains, signers, topology.block_ms));
    let view = PlanView { block_time_ms: topology.block_ms, fsync_ms: topology.fsync_ms, placements, cost };
    output::show(args.output, &view, table)
}

fn view(topology: &Topology, placement: &Placement) -> PlacementView {
    let name = |site: usize| topology.sites[site].clone();
    let approvals = topology.signers.iter().zip(&placement.approvals).map(|(signer, (leader, ms))| {
        ApprovalView { signer: name(*signer), leader: name(*leader), approval_ms: *ms }
    });
    let added = placement.added_ms();
    PlacementView {
        nodes: placement.nodes.iter().map(|site| name(*site)).collect(),
        outlives_a_site: placement.survives_site_loss(),
        approvals: approvals.collect(),
        any_leader_ms: placement.any_leader_ms,
        site_lost_ms: placement.survives_site_loss().then_some(placement.site_lost_ms),
        added_per_block_ms: added,
        share_of_block_percent: 100.0 * added / topology.block_ms,
        fits: placement.fit(topology.block_ms),
    }
}

fn table(view: &PlanView) -> String {
    let head = ["NODES", "APPROVAL", "ANY LEADER", "A SITE LOST", "ADDED PER BLOCK", "FITS"];
    let approval = |ApprovalView { signer, leader, approval_ms }: &ApprovalView| {
        format!("{signer} {approval_ms:.1} ms (leader {leader})")
    };
    let rows = view.placements.iter().map(|placement| {
        [
            placement.nodes.join(" "),
            placement.approvals.iter().map(approval).collect::<Vec<_>>().join(", "),
            format!("{:.1} ms", placement.any_leader_ms),
            placement.site_lost_ms.map_or_else(|| "stops".to_owned(), |ms| format!("{ms:.1} ms")),
            format!("{:.1} ms, {:.0} %", placement.added_per_block_ms, placement.share_of_block_percent),
            placement.fits.to_owned(),
        ]
    });
    let legend = format!(
        "\nAn approval takes the round trip to the leader and one round trip to a majority with an fsync of \
            {} ms.\nWith three guard nodes, a signer beside any of them needs only one round trip. Each block of {} ms \
            needs two approvals in sequence.\nFits: at most a tenth of the block time; tight: at most a third. \
            See docs/operating/sizing.md\n",
        view.fsync_ms, view.block_time_ms
    );
    let cost = view.cost.as_ref().map(|cost| format!("\n{}", cost.table()));
    output::table(head, rows) + &legend + &cost.unwrap_or_default()
}
