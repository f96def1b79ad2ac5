//! Arguments of `interlock audit`.

use crate::base::output::OutputFormat;
use crate::operator::OperatorArgs;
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
        /// Check this file of `audit export`; no node is asked
        #[arg(long, value_name = "FILE", conflicts_with_all = ["node", "data_dir"])]
        file: Option<PathBuf>,
        #[command(flatten)]
        output: OutputFormat,
    },
    /// Write all records that are kept, oldest first, one line of JSON each
    Export(AuditExportArgs),
    /// Write the uptime and what happened in a period, for a customer or an audit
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
pub(crate) struct AuditExportArgs {
    #[command(flatten)]
    pub(crate) source: AuditSourceArgs,
    /// Export the event trail, which has all that a report needs, and no approvals
    #[arg(long)]
    pub(crate) events: bool,
    /// Write to this file, and continue after its last line
    #[arg(long, value_name = "FILE")]
    pub(crate) append: Option<PathBuf>,
}

#[derive(Debug, Args)]
pub(crate) struct AuditReportArgs {
    #[command(flatten)]
    pub(crate) source: AuditSourceArgs,
    /// Read this file of `audit export`; no node is asked
    #[arg(long, value_name = "FILE", conflicts_with_all = ["node", "data_dir"])]
    pub(crate) file: Option<PathBuf>,
    /// Start of the period: a date, or a time such as 2026-12-31T18:00:00Z
    #[arg(long, value_name = "TIME", required_unless_present = "month")]
    pub(crate) from: Option<String>,
    /// End of the period: a time, or the last date that belongs to it
    #[arg(long, value_name = "TIME", required_unless_present = "month")]
    pub(crate) to: Option<String>,
    /// The period is this month, in UTC
    #[arg(long, value_name = "YYYY-MM", conflicts_with_all = ["from", "to"])]
    pub(crate) month: Option<String>,
    /// Only these keys: names, patterns such as 'juno-*', or IDs; repeat it, or use commas
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    pub(crate) key: Vec<String>,
    /// Write a document for a customer instead
    #[arg(long, value_enum, conflicts_with = "output")]
    pub(crate) format: Option<DocumentFormat>,
    /// The uptime that the document compares with
    #[arg(long, value_name = "PERCENT", default_value_t = 99.98, value_parser = percent, requires = "format")]
    pub(crate) target: f64,
    #[command(flatten)]
    pub(crate) output: OutputFormat,
}

#[derive(Debug, Clone, Copy, clap::ValueEnum)]
pub(crate) enum DocumentFormat {
    Html,
    Csv,
}

fn percent(text: &str) -> Result<f64, &'static str> {
    text.parse().ok().filter(|percent| (0.0..=100.0).contains(percent)).ok_or("give 0 to 100, such as 99.98")
}
