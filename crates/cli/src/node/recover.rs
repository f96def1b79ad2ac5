//! `interlock node recover`: creates a new cluster from the data of one surviving node, after a majority is lost
//! permanently.

use crate::backup::RestoredView;
use crate::error::CliError;
use crate::node::args::NodeRecoverArgs;
use crate::restore::Origin;
use crate::{node, output};
use serde::Serialize;

/// Programs rely on the JSON names.
#[derive(Debug, Serialize)]
struct RecoveredView {
    survivor: SurvivorView,
    /// The new cluster. Null with `--look`, which creates nothing.
    restored: Option<RestoredView>,
}

/// What the data directory of the surviving node contains.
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
    let survivor = interlock_node::survivor(&config.data_dir, &args.from).await?;
    let last = survivor.last.map_or_else(
        || "empty log".to_owned(),
        |last| format!("log up to entry {} of term {}", last.index, last.leader_id.term),
    );
    output::note(&format!(
        "{} contains the data of node {} of cluster {}: {} keys, {last}",
        args.from.display(),
        survivor.identity.node_id,
        survivor.identity.cluster_id,
        survivor.state.keys().len()
    ));
    if let Some(doubt) = &survivor.doubt {
        output::note(&format!("this data may be wrong; use another node's data if possible: {doubt}"));
    }
    let found = SurvivorView {
        node_id: survivor.identity.node_id,
        cluster_id: survivor.identity.cluster_id.to_string(),
        keys: survivor.state.keys().len(),
        last_log_term: survivor.last.map(|last| last.leader_id.term),
        last_log_index: survivor.last.map(|last| last.index),
        doubt: survivor.doubt.clone(),
    };
    if args.look {
        return show(args, RecoveredView { survivor: found, restored: None });
    }
    let reason = args.reason.as_deref().unwrap_or_default();
    let restored = Origin::survivor(survivor, &args.from).restore(&config, &args.floors, reason).await?;
    show(args, RecoveredView { survivor: found, restored: Some(RestoredView::of(&restored)?) })
}

/// Shows the result. People get only the ID of the new cluster.
fn show(args: &NodeRecoverArgs, view: RecoveredView) -> Result<(), CliError> {
    output::show(args.output, &view, |view| {
        view.restored.as_ref().map_or_else(String::new, |restored| format!("{}\n", restored.cluster_id))
    })
}
