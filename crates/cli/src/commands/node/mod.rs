//! `interlock node`: formats and runs a guard node.

mod test_webhook;

use crate::base::error::classify::stop_code;
use crate::base::error::start::at_start;
use crate::base::error::{CliError, codes};
use crate::base::output::{self, OutputFormat};
use crate::commands::restore::aliases::{NodeRecoverArgs, recover};
use crate::operator::node_config::read;
use crate::operator::signing_history::parse_cluster_id;
use clap::{Args, Subcommand};
use interlock_client::KeptFile;
use interlock_command::config::location::ConfigKind;
use interlock_command::config::{check_identity, settings};
use interlock_command::error::{CommandError, Failure as _};
use interlock_command::logging::args::ExportArgs;
use interlock_command::logging::{self, LogFormat};
use interlock_command::service::{as_service_user, notify_ready};
use interlock_command::shutdown::{end_within, survive_hangup, wait_for_shutdown};
use interlock_proto::Role;
use interlock_restore::old_cluster::require_no_test_restore;
use serde::Serialize;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::task::JoinSet;

/// How long a node may take to shut down. systemd kills it three seconds later.
const END_TIMEOUT: Duration = Duration::from_secs(12);

#[derive(Debug, Subcommand)]
pub(crate) enum NodeCommand {
    /// Create an empty data directory, once; prints the cluster ID. With --join, for a node that is added later
    Format(NodeFormatArgs),
    /// Run the node until it is stopped
    Start(NodeStartArgs),
    /// Create the first node of a new cluster from a survivor, after the loss of a majority; prints the new cluster ID
    Recover(Box<NodeRecoverArgs>),
    /// Send a test message to the webhook of this node
    TestWebhook(test_webhook::TestWebhookArgs),
}

#[derive(Debug, Args)]
pub(crate) struct NodeFormatArgs {
    /// The node's configuration [default: $INTERLOCK_CONFIG, else /etc/interlock/node.toml]
    #[arg(long, value_name = "FILE")]
    pub(crate) config: Option<PathBuf>,
    /// ID of the cluster, as `node format` printed it on the first node; without it, a new random ID
    #[arg(long, value_name = "HEX")]
    pub(crate) cluster_id: Option<String>,
    /// For a node that joins a running cluster; needs the cluster ID
    #[arg(long)]
    pub(crate) join: bool,
    /// Has no effect: a new cluster always begins with the newest rule version
    #[arg(long = "newest-rules", conflicts_with = "join")]
    _newest_rules: bool,
    #[command(flatten)]
    pub(crate) output: OutputFormat,
}

#[derive(Debug, Args)]
pub(crate) struct NodeStartArgs {
    /// The node's configuration [default: $INTERLOCK_CONFIG, else /etc/interlock/node.toml]
    #[arg(long, value_name = "FILE")]
    pub(crate) config: Option<PathBuf>,
    /// Log format; RUST_LOG selects the lines
    #[arg(long, value_name = "FORMAT", value_enum, default_value_t = LogFormat::Text)]
    pub(crate) log_format: LogFormat,
    #[command(flatten)]
    pub(crate) export: ExportArgs,
    /// Stop when stdin closes, so that this process does not outlive its parent
    #[arg(long, hide = true)]
    pub(crate) end_with_stdin: bool,
}

pub(crate) async fn run(command: &NodeCommand) -> Result<(), CliError> {
    match command {
        NodeCommand::Format(args) => format(args),
        NodeCommand::Start(args) => start(args).await,
        NodeCommand::Recover(args) => recover(args).await,
        NodeCommand::TestWebhook(args) => test_webhook::run(args).await,
    }
}

/// Programs rely on the JSON names.
#[derive(Debug, Serialize)]
struct FormattedView {
    cluster_id: String,
    node_id: u64,
    data_dir: String,
    /// Whether the node will be added to a running cluster.
    joins: bool,
}

fn format(args: &NodeFormatArgs) -> Result<(), CliError> {
    let asked = args.cluster_id.as_deref().map(|id| parse_cluster_id("--cluster-id", id)).transpose()?;
    let (file, config) = read(&ConfigKind::Node.path(args.config.as_deref())?)?;
    let fits = if args.join { config.check_joins() } else { config.check_members() };
    fits.map_err(|error| file.wrong(error.to_string()))?;
    let configured = config.expected_cluster().map_err(|error| file.wrong(error.to_string()))?;
    if let (Some(asked), Some(configured)) = (asked, configured)
        && asked != configured
    {
        return Err(file.wrong(format!("cluster_id is {configured}, --cluster-id is {asked}")).into());
    }
    let known = asked.or(configured);
    let (cluster, next) = if args.join {
        let missing = "cluster ID missing: give --cluster-id; `interlock cluster members` shows it";
        let cluster = known.ok_or_else(|| CliError::new(&codes::BAD_ARGUMENT, missing))?;
        interlock_node::format_to_join(&config, cluster)?;
        (cluster, Some("start it, then add it with `interlock cluster add` or `replace`"))
    } else {
        let next = "format the other members with --cluster-id and the ID below";
        (interlock_node::format(&config, known)?, known.is_none().then_some(next))
    };
    let data_dir = config.data_dir.display().to_string();
    output::note(&format!("formatted node {} in {data_dir}", config.node_id));
    next.into_iter().for_each(output::note);
    let cluster_id = cluster.to_string();
    let view = FormattedView { cluster_id, node_id: config.node_id, data_dir, joins: args.join };
    output::show(args.output, &view, |view| format!("{}\n", view.cluster_id))
}

async fn start(args: &NodeStartArgs) -> Result<(), CliError> {
    survive_hangup().map_err(CommandError::Signals)?;
    let path = ConfigKind::Node.path(args.config.as_deref()).map_err(at_start)?;
    let running = settings::digest([path.as_path()]);
    let (_, config) = read(&path).map_err(at_start)?;
    require_no_test_restore(&config.data_dir)?;
    let node_id = config.node_id;
    logging::start_exporting(args.log_format, &args.export, "interlock-node", &node_id.to_string())?;
    interlock_node::set_help_pages(include!(concat!(env!("OUT_DIR"), "/help_pages.rs")));
    // On the heap, because this future is large.
    let mut node = Box::pin(interlock_node::start(config)).await.map_err(at_start)?;
    node.check_in().change(|report| report.settings = running);
    let _checking =
        JoinSet::from_iter([settings::report_start_errors(node.check_in().clone(), path, check_restart)]);
    let runs = format!("node {node_id} runs: peers on {}, clients on {}", node.peers, node.clients);
    logging::note(args.log_format, &runs);
    notify_ready();
    let reason = tokio::select! {
        Err(stopped) = node.stopped() => Err(CliError::caused(stop_code(&stopped), "the node stopped", stopped)),
        reason = wait_for_shutdown(args.end_with_stdin) => reason.map_err(|error| CommandError::Signals(error).into()),
    };
    end_within(END_TIMEOUT, reason.as_ref().map_or_else(|error| error.exit() as i32, |_| 0));
    let reason = reason?;
    logging::note(args.log_format, &format!("shutting down after {reason}"));
    node.pass_leadership_on().await;
    node.shutdown().await;
    Ok(())
}

fn check_restart(path: &Path) -> Result<(), String> {
    let (_, config) = read(path).map_err(|error| error.to_string())?;
    interlock_node::check_restart(&config).map_err(|error| error.to_string())
}

/// Makes all checks that a start makes before it opens the data directory. Returns a summary for people.
pub(crate) fn check(path: &Path) -> Result<String, CliError> {
    as_service_user(path, &read(path)?.1.data_dir, || check_start(path))
}

fn check_start(path: &Path) -> Result<String, CliError> {
    let (file, config) = read(path)?;
    if !config.member.is_empty() {
        config.check_members().map_err(|error| file.wrong(error.to_string()))?;
    }
    let identity = check_identity(path, &config.tls, KeptFile::of_service(&config.data_dir), &[Role::Node])?;
    if identity.name != config.node_id.to_string() {
        let node_id = config.node_id;
        return Err(file.wrong(format!("node_id is {node_id}, but tls.cert belongs to {identity}")).into());
    }
    interlock_node::check_start(&config).map_err(|error| file.wrong(error.to_string()))?;
    for warning in config.webhook.iter().filter_map(interlock_node::config::Webhook::filter_warning) {
        output::note(&format!("warning: {}: webhook: {warning}", path.display()));
    }
    Ok(format!("{identity}, {} member(s)", config.member.len()))
}
