//! Arguments of `interlock audit`.

use crate::operator::OperatorArgs;
use crate::output::OutputFormat;
use clap::{Args, Subcommand};
use std::path::PathBuf;

#[derive(Debug, Subcommand)]
pub(crate) enum AuditCommand {
    /// Show the newest records of one node
    Tail(AuditTailArgs),
    /// Check that each record follows from the previous one
    Verify {
        #[command(flatten)]
        source: AuditSourceArgs,
        #[command(flatten)]
        output: OutputFormat,
    },
    /// Write all records that are kept, oldest first, one line of JSON each
    Export(AuditSourceArgs),
    /// Write what happened in a period, for an audit
    Report(AuditReportArgs),
}

#[derive(Debug, Args)]
pub(crate) struct AuditTailArgs {
    #[command(flatten)]
    pub(crate) operator: OperatorArgs,
    /// Node to ask; without it, the first that answers
    #[arg(long, value_name = "ID")]
    pub(crate) node: Option<u64>,
    /// Only records of this key: its name, or its ID of 64 hex digits
    #[arg(long, value_name = "NAME")]
    pub(crate) key: Option<String>,
    /// Number of records
    #[arg(long, value_name = "COUNT", default_value_t = 20, value_parser = clap::value_parser!(u32).range(1..=1000))]
    pub(crate) limit: u32,
    /// Continue with new records until interrupted
    #[arg(long)]
    pub(crate) follow: bool,
    /// Output format; as JSON, one line for each record
    #[arg(long, value_enum, default_value_t)]
    pub(crate) output: OutputFormat,
}

/// Whose trail: that of a node that is asked, or that of a data directory on this machine.
#[derive(Debug, Args)]
pub(crate) struct AuditSourceArgs {
    #[command(flatten)]
    pub(crate) operator: OperatorArgs,
    /// Node to ask; without it, the first that answers
    #[arg(long, value_name = "ID", conflicts_with = "data_dir")]
    pub(crate) node: Option<u64>,
    /// Data directory of a node on this machine, which may run; no node is asked
    #[arg(long, value_name = "DIR", conflicts_with = "config")]
    pub(crate) data_dir: Option<PathBuf>,
}

#[derive(Debug, Args)]
pub(crate) struct AuditReportArgs {
    #[command(flatten)]
    pub(crate) source: AuditSourceArgs,
    /// Start of the period: a date, or a time such as 2026-12-31T18:00:00Z
    #[arg(long, value_name = "TIME")]
    pub(crate) from: String,
    /// End of the period: a time, or the last date that belongs to it
    #[arg(long, value_name = "TIME")]
    pub(crate) to: String,
    #[command(flatten)]
    pub(crate) output: OutputFormat,
}
