//! `interlock node recover`: creates a new cluster from the data of one surviving node, after a majority is lost
//! permanently.

use crate::backup::RestoredView;
use crate::error::CliError;
use crate::node;
use crate::output::{self, OutputFormat};
use crate::restore::{FloorFlags, Origin};
use clap::Args;
use serde::Serialize;
use std::path::PathBuf;

#[derive(Debug, Args)]
pub(crate) struct NodeRecoverArgs {
    /// node.toml of the new cluster's first node, with a new data_dir
    #[arg(long, value_name = "FILE")]
    pub(crate) config: PathBuf,
    /// Data directory of the surviving node, which must be stopped; it is copied, not changed
    #[arg(long, value_name = "DIR")]
    pub(crate) from: PathBuf,
    /// Only show what the directory contains, to compare survivors
    #[arg(long)]
    pub(crate) look: bool,
    /// Reason, for the quarantine and the audit trail
    #[arg(long, required_unless_present = "look")]
    pub(crate) reason: Option<String>,
    #[command(flatten)]
    pub(crate) output: OutputFormat,
    #[command(flatten)]
    pub(crate) floors: FloorFlags,
}

/// Programs rely on the JSON names.
#[derive(Debug, Serialize)]
struct RecoveredView {
    survivor: SurvivorView,
    /// The new cluster. Null with `--look`, which creates nothing.
    restored: Option<RestoredView>,
}

#[derive(Debug, Serialize)]
struct SurvivorView {
    node_id: u64,
    cluster_id: String,
    keys: usize,
    /// Term and index of the newest entry in its log. Null: the log is empty.
    last_log_term: Option<u64>,
    last_log_index: Option<u64>,
    /// Why the data may be wrong. Null: nothing indicates that.
    doubt: Option<String>,
}

pub(crate) async fn run(args: &NodeRecoverArgs) -> Result<(), CliError> {
    let (_, config) = node::read(&args.config)?;
    if !args.look && args.floors.is_empty() {
        return Err(CliError::FloorsMissing);
    }
    let survivor = interlock_restore::survivor(&config.data_dir, &args.from).await?;
    let last = survivor.last.map_or_else(
        || "empty log".to_owned(),
        |last| format!("log up to entry {} of term {}", last.index, last.leader_id.term),
    );
    let found = SurvivorView {
        node_id: survivor.identity.node_id,
        cluster_id: survivor.identity.cluster_id.to_string(),
        keys: survivor.state.keys().len(),
        last_log_term: survivor.last.map(|last| last.leader_id.term),
        last_log_index: survivor.last.map(|last| last.index),
        doubt: survivor.doubt.clone(),
    };
    let SurvivorView { node_id, cluster_id, keys, .. } = &found;
    let from = args.from.display();
    output::note(&format!(
        "{from} contains the data of node {node_id} of cluster {cluster_id}: {keys} keys, {last}"
    ));
    if let Some(doubt) = &found.doubt {
        output::note(&format!("this data may be wrong; use another node's data if possible: {doubt}"));
    }
    let mut view = RecoveredView { survivor: found, restored: None };
    if !args.look {
        let reason = args.reason.as_deref().unwrap_or_default();
        let restored = Origin::survivor(survivor, &args.from)?.restore(&config, &args.floors, reason).await?;
        view.restored = Some(RestoredView::of(&restored)?);
    }
    output::show(args.output, &view, |view| view.restored.iter().map(RestoredView::render).collect())
}
