//! `interlock backup restore` and `node recover`: other names of `restore`, for scripts. They ask no question, and have
//! their own JSON.

use crate::base::error::CliError;
use crate::base::output::{self, OutputFormat};
use crate::commands::restore::NOTES;
use crate::commands::restore::flags::FloorFlags;
use crate::operator::backup_file;
use crate::operator::key_view::KeyView;
use crate::operator::node_config;
use clap::Args;
use interlock_core::KeyRecord;
use interlock_node::RestorePurpose;
use interlock_restore::Origin;
use interlock_restore::Restored;
use serde::Serialize;
use std::path::PathBuf;

#[derive(Debug, Args)]
pub(crate) struct BackupRestoreArgs {
    /// The backup
    pub(crate) file: PathBuf,
    /// node.toml of the new cluster's first node, with a new data_dir
    #[arg(long, value_name = "FILE")]
    pub(crate) config: PathBuf,
    /// Reason, for the quarantine and the audit trail
    #[arg(long)]
    pub(crate) reason: String,
    #[command(flatten)]
    pub(crate) output: OutputFormat,
    #[command(flatten)]
    pub(crate) floors: FloorFlags,
}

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

pub(crate) async fn recover(args: &NodeRecoverArgs) -> Result<(), CliError> {
    let (_, config) = node_config::read(&args.config)?;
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
        let restored = Origin::survivor(survivor, &args.from, NOTES)?
            .restore(&config, &args.floors.read()?, reason)
            .await?;
        view.restored = Some(RestoredView::of(&restored)?);
    }
    output::show(args.output, &view, |view| view.restored.iter().map(RestoredView::render).collect())
}

pub(crate) async fn restore_backup(args: &BackupRestoreArgs) -> Result<(), CliError> {
    let (_, config) = node_config::read(&args.config)?;
    let origin = Origin::backup(backup_file::open(&args.file)?, NOTES);
    if args.floors.is_empty() {
        return Err(CliError::FloorsMissing);
    }
    let restored = origin.restore(&config, &args.floors.read()?, &args.reason).await?;
    output::show(args.output, &RestoredView::of(&restored)?, RestoredView::render)
}

/// The new cluster. Programs rely on the JSON names.
#[derive(Debug, Serialize)]
struct RestoredView {
    cluster_id: String,
    /// ID of the old cluster.
    continues: String,
    /// False: the old cluster still ran, so this restore was only a test.
    can_start: bool,
    keys: Vec<RestoredKeyView>,
}

#[derive(Debug, Serialize)]
struct RestoredKeyView {
    /// The highest height in the restored state, before the restore raised it.
    reach_height_before: u64,
    #[serde(flatten)]
    key: KeyView,
}

impl RestoredView {
    fn of(restored: &Restored) -> Result<Self, CliError> {
        let view = |(key, record)| {
            let reach_height_before = restored.before.key(key).map_or(0, KeyRecord::reach_height);
            let key = KeyView::read(&interlock_proto::key_to_wire(key, record))?;
            Ok(RestoredKeyView { reach_height_before, key })
        };
        Ok(Self {
            cluster_id: restored.cluster.to_string(),
            continues: restored.before.cluster().to_string(),
            can_start: restored.purpose == RestorePurpose::Recovery,
            keys: restored.after.keys().map(view).collect::<Result<_, CliError>>()?,
        })
    }

    /// People get only the ID of the new cluster.
    fn render(&self) -> String {
        format!("{}\n", self.cluster_id)
    }
}
