//! `interlock backup`: saves and verifies the state of a guard cluster.

mod download;
mod roster;
mod series;

use crate::base::error::CliError;
use crate::base::output::{self, OutputFormat};
use crate::commands::restore::aliases::{BackupRestoreArgs, restore_backup};
use crate::operator::backup_file::{date, open, warn_of_gaps};
use crate::operator::{OperatorArgs, connect, operator_config, wrong_argument};
use clap::{Args, Subcommand};
use interlock_core::ClusterId;
use interlock_disk::RealDisk;
use interlock_node::{BackupFile, EventCoverage};
use interlock_proto::{Role, v1};
use roster::RosterView;
use serde::Serialize;
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use time::OffsetDateTime;

#[derive(Debug, Subcommand)]
pub(crate) enum BackupCommand {
    /// Save the state of the running guard cluster to a file
    Save(BackupSaveArgs),
    /// Check a backup and show its contents
    Verify {
        /// The backup
        file: PathBuf,
        #[command(flatten)]
        output: OutputFormat,
    },
    /// Create the first node of a new cluster from a backup; prints the new cluster ID
    Restore(BackupRestoreArgs),
}

#[derive(Debug, Args)]
pub(crate) struct BackupSaveArgs {
    #[command(flatten)]
    pub(crate) operator: OperatorArgs,
    /// File to write; must not exist
    #[arg(long, value_name = "FILE", required_unless_present = "dir")]
    pub(crate) out: Option<PathBuf>,
    /// Directory for a file with the date in its name
    #[arg(long, value_name = "DIR", conflicts_with = "out")]
    pub(crate) dir: Option<PathBuf>,
    /// Number of backups to keep in --dir; older ones are removed after the new one is verified
    #[arg(long, value_name = "N", requires = "dir", conflicts_with = "out")]
    pub(crate) keep: Option<NonZeroUsize>,
    #[command(flatten)]
    pub(crate) output: OutputFormat,
}

pub(crate) async fn run(command: &BackupCommand) -> Result<(), CliError> {
    match command {
        BackupCommand::Save(args) => save(args).await,
        BackupCommand::Verify { file, output } => verify(file, *output),
        BackupCommand::Restore(args) => restore_backup(args).await,
    }
}

/// What a backup contains. Programs rely on the JSON names.
#[derive(Debug, Serialize)]
struct BackupView {
    cluster_id: String,
    keys: u64,
    log_index: Option<u64>,
    rules: u32,
    state_digest: String,
    node_id: u64,
    saved_at_unix_seconds: u64,
    saved_by: String,
    program: String,
    #[serde(flatten)]
    roster: RosterView,
    /// The sound full pages of the event trail.
    event_pages: usize,
    missing_event_pages: usize,
    /// False: only the state is proven, and not the members, the revocations and the date.
    label_verified: bool,
    /// Only with `--dir`.
    #[serde(skip_serializing_if = "Option::is_none")]
    file: Option<PathBuf>,
    /// Older backups that were removed. Only with `--keep`.
    #[serde(skip_serializing_if = "Option::is_none")]
    removed: Option<Vec<PathBuf>>,
}

impl BackupView {
    fn of(file: &BackupFile, events: &EventCoverage) -> Self {
        let label = &file.backup.label;
        Self {
            cluster_id: label.cluster.to_string(),
            keys: label.keys,
            log_index: label.applied.map(|at| at.log_index),
            rules: label.rules,
            state_digest: label.state_digest.to_string(),
            node_id: label.node_id,
            saved_at_unix_seconds: label.saved_at_unix_seconds,
            saved_by: label.saved_by.clone(),
            program: label.program.clone(),
            roster: RosterView::of(&label.roster),
            event_pages: events.pages,
            missing_event_pages: events.missing_pages,
            label_verified: file.is_label_proven(),
            file: None,
            removed: None,
        }
    }
}

fn render(view: &BackupView) -> String {
    let log_index = view.log_index.map_or_else(|| "nothing applied".to_owned(), |index| index.to_string());
    let lines = [
        ("cluster", view.cluster_id.clone()),
        ("keys", view.keys.to_string()),
        ("log index", log_index),
        ("rules", format!("version {}", view.rules)),
        ("state digest", view.state_digest.clone()),
        ("saved by", format!("{}, node {}, Interlock {}", view.saved_by, view.node_id, view.program)),
        ("saved at", format!("{}, by that node's clock", date(view.saved_at_unix_seconds))),
        ("events", format!("{} full page(s), {} missing", view.event_pages, view.missing_event_pages)),
    ];
    let lines = lines.into_iter().chain(view.roster.lines());
    lines.map(|(name, value)| format!("{name:<12}  {value}\n")).collect()
}

async fn save(args: &BackupSaveArgs) -> Result<(), CliError> {
    // Do not create this directory. If its disk is not mounted, the backup would be on the disk below the mount point.
    if let Some(missing) = args.dir.as_ref().filter(|directory| !directory.is_dir()) {
        let problem = "it is not a directory; create it, or mount its disk".to_owned();
        return Err(wrong_argument("--dir", &missing.display().to_string(), problem));
    }
    let client = connect(&args.operator).await?;
    let in_series = args.dir.as_ref().map(|dir| dir.join(series::name(OffsetDateTime::now_utc())));
    let Some(path) = in_series.as_ref().or(args.out.as_ref()) else {
        unreachable!("clap requires --out or --dir")
    };

    let saved = download::download(&client, path).await?;
    let events = saved.check_events();
    let role = operator_config(&args.operator)?.1.tls.load().map(|tls| tls.identity().role);
    if args.dir.is_some() && role.is_ok_and(|role| role == Role::Operator) {
        output::note(
            "advice: this certificate can change every key; give a job one from `interlock pki issue --role backup`",
        );
    }
    output::note(&format!("saved and verified {}", path.display()));
    warn_of_gaps(&events);

    let finished = v1::NoteBackupRequest {
        node_id: saved.backup.label.node_id,
        missing_pages: events.missing_pages as u64,
    };
    if let Err(error) = client.note_backup(finished).await {
        output::note(&format!(
            "warning: the file is good, but the cluster may not count it as a backup: {error}"
        ));
    }

    let mut view = BackupView::of(&saved, &events);
    if let (Some(keep), Some(new)) = (args.keep, &in_series) {
        view.removed = Some(prune(new, saved.backup.label.cluster, keep)?);
    }
    view.file = in_series;
    output::show(args.output, &view, render)
}

fn prune(new: &Path, cluster: ClusterId, keep: NonZeroUsize) -> Result<Vec<PathBuf>, CliError> {
    let pruned = series::prune(&RealDisk, new, cluster, keep)
        .map_err(|(path, error)| CliError::backup(&path, error))?;
    for (path, error) in &pruned.unreadable {
        output::note(&format!("not removed: {}: {error}", path.display()));
    }
    for path in &pruned.removed {
        output::note(&format!("removed {}", path.display()));
    }
    Ok(pruned.removed)
}

fn verify(file: &Path, format: OutputFormat) -> Result<(), CliError> {
    let backup = open(file)?;
    let events = backup.check_events();
    warn_of_gaps(&events);
    output::show(format, &BackupView::of(&backup, &events), render)
}
