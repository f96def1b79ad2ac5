//! `interlock restore`: creates a new cluster after the loss of a majority.
//!
//! The command can be repeated. It creates nothing before the operator has confirmed it.

pub(crate) mod aliases;
pub(crate) mod flags;

use crate::base::confirm::ConfirmArgs;
use crate::base::error::CliError;
use crate::base::output::{self, OutputFormat};
use crate::commands::restore::flags::FloorFlags;
use crate::operator::backup_file;
use crate::operator::node_config;
use crate::operator::reason;
use clap::Args;
use interlock_node::RestorePurpose;
use interlock_restore::next_steps::{self, Step, next_steps};
use interlock_restore::{KeyRow, UnknownKey};
use interlock_restore::{Notes, Origin, OriginView, Sources};
use interlock_restore::{confirmation, old_cluster, render, required_changes};
use serde::Serialize;
use std::path::PathBuf;

pub(crate) const NOTES: Notes = Notes { text: output::note, events: backup_file::warn_of_gaps };

#[derive(Debug, Args)]
pub(crate) struct RestoreArgs {
    /// A backup, or the data directory of the surviving guard node, which must be stopped
    #[arg(value_name = "BACKUP|DIR")]
    pub(crate) from: PathBuf,
    /// node.toml of the new cluster's first node, with a new data_dir and without cluster_id
    #[arg(long, value_name = "FILE")]
    pub(crate) config: PathBuf,
    /// Create the cluster, once every key is covered; for the quarantine and the audit trail
    #[arg(long)]
    pub(crate) reason: Option<String>,
    /// Practice: restore into a temporary directory, and delete it. The old cluster can run, and nothing changes there
    #[arg(long)]
    pub(crate) rehearse: bool,
    #[command(flatten)]
    pub(crate) confirm: ConfirmArgs,
    #[command(flatten)]
    pub(crate) output: OutputFormat,
    #[command(flatten)]
    pub(crate) floors: FloorFlags,
}

#[derive(Debug, Serialize)]
struct RestoreView<'a> {
    from: &'a OriginView,
    /// For each key it is known how far it signed.
    covered: bool,
    keys: &'a [KeyRow],
    unknown_keys: &'a [UnknownKey],
    /// What the operator must first change in the configuration.
    configuration: &'a [String],
    /// ID of the new cluster. Null: nothing was created.
    cluster_id: Option<String>,
    /// A cluster was created, and not only as a test.
    can_start: bool,
    next_steps: Vec<Step>,
}

pub(crate) async fn run(args: &RestoreArgs) -> Result<(), CliError> {
    args.reason.as_deref().map_or(Ok(()), reason)?;
    let (_, config) = node_config::read(&args.config)?;
    let origin = if args.from.is_dir() {
        let survivor = interlock_restore::survivor(&config.data_dir, &args.from).await?;
        Origin::survivor(survivor, &args.from, NOTES)?
    } else {
        Origin::backup(backup_file::open(&args.from)?, NOTES)
    };
    let running = origin.running_nodes(&config).await;
    let sources = Sources { signers_run: args.rehearse, ..args.floors.read()? };
    let (evidence, survey) = origin.survey(&config, &sources).await?;
    let before = &origin.view;
    let configuration = required_changes(&config);
    let view = |cluster_id, next_steps| RestoreView {
        from: before,
        covered: survey.uncovered() == 0,
        keys: &survey.keys,
        unknown_keys: &survey.unknown,
        configuration: &configuration,
        cluster_id,
        can_start: false,
        next_steps,
    };
    let is_for_people = args.output == OutputFormat::Table;
    if is_for_people {
        output::data(&render(before, &survey, &configuration))?;
    }
    let is_ready = survey.require_covered().is_ok();
    if args.rehearse && is_ready {
        let restored = origin.rehearse(&config, &evidence).await?;
        output::note(
            "the rehearsal passed; nothing was created. A real restore prints these steps. Do not follow them now",
        );
        let view = view(None, next_steps(restored.cluster, &args.config, &config, &origin.roster, &survey));
        return output::show(args.output, &view, |view| next_steps::render(&view.next_steps));
    }
    let Some(reason) = args.reason.as_deref().filter(|_| is_ready) else {
        output::show(args.output, &view(None, Vec::new()), |_| String::new())?;
        survey.require_covered()?;
        let skipped = if survey.uncovered() > 0 { " or skipped" } else { "" };
        output::note(&format!(
            "every key is covered{skipped}; nothing was created. To create the cluster, add --reason TEXT"
        ));
        return Ok(());
    };

    let purpose = old_cluster::purpose(&running, output::note);
    args.confirm.require_yes(&confirmation(before, &survey))?;
    let restored = origin.create(purpose, &config, &evidence, reason)?;
    let can_start = purpose == RestorePurpose::Recovery;
    let steps = if can_start {
        next_steps(restored.cluster, &args.config, &config, &origin.roster, &survey)
    } else {
        next_steps::after_test(&config.data_dir)
    };
    if is_for_people {
        output::note(&format!("created cluster {} with one node", restored.cluster));
    }
    let view = RestoreView { can_start, ..view(Some(restored.cluster.to_string()), steps) };
    output::show(args.output, &view, |view| next_steps::render(&view.next_steps))
}
