//! `interlock config check`: makes the checks of a start, without a start.
//!
//! It creates no directory, opens no port and connects to no other machine.

use crate::base::error::CliError;
use crate::base::output::{self, OutputFormat};
use crate::commands::node;
use crate::operator;
use clap::{ArgGroup, Args, Subcommand};
use interlock_command::signer;
use serde::Serialize;
use std::path::{Path, PathBuf};

#[derive(Debug, Subcommand)]
pub(crate) enum ConfigCommand {
    /// Check the files that a start needs; contacts no key store, and starts and changes nothing
    Check(ConfigCheckArgs),
}

#[derive(Debug, Args)]
#[command(group(ArgGroup::new("files").required(true).multiple(true).args(["node", "signer", "operator"])))]
pub(crate) struct ConfigCheckArgs {
    /// A node.toml; repeat for several
    #[arg(long, value_name = "FILE")]
    pub(crate) node: Vec<PathBuf>,
    /// A signer.toml; repeat for several
    #[arg(long, value_name = "FILE")]
    pub(crate) signer: Vec<PathBuf>,
    /// An operator.toml; repeat for several
    #[arg(long, value_name = "FILE")]
    pub(crate) operator: Vec<PathBuf>,
    #[command(flatten)]
    pub(crate) output: OutputFormat,
}

#[derive(Serialize)]
struct CheckedView {
    kind: &'static str,
    file: String,
    summary: String,
}

pub(crate) fn run(args: &ConfigCheckArgs) -> Result<(), CliError> {
    let mut checked = Vec::new();
    let mut note = |kind, path: &Path, summary| {
        checked.push(CheckedView { kind, file: path.display().to_string(), summary });
    };
    for path in &args.node {
        note("node", path, node::check(path)?);
    }
    for path in &args.signer {
        note("signer", path, signer::check(path)?);
    }
    for path in &args.operator {
        note("operator", path, operator::check(path)?);
    }
    output::show(args.output, &checked, |checked| {
        let rows = checked.iter().map(|view| [view.kind.to_owned(), view.file.clone(), view.summary.clone()]);
        output::table(["KIND", "FILE", "GOOD"], rows)
    })
}
