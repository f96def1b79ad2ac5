//! `interlock node`: formats and runs a guard node.

pub(crate) mod args;
mod recover;

use crate::error::CliError;
use crate::error::start::at_start;
use crate::output;
use crate::signing_history::parse_cluster_id;
use args::{NodeCommand, NodeFormatArgs, NodeStartArgs, NodeTestWebhookArgs};
use interlock_command::config::location::ConfigKind;
use interlock_command::config::{ConfigFile, check_identity, require_tls};
use interlock_command::error::CommandError;
use interlock_command::error::Failure as _;
use interlock_command::logging;
use interlock_command::shutdown::{end_within, survive_hangup, wait_for_shutdown};
use interlock_core::ClusterId;
use interlock_node::{NodeConfig, TestWebhookError};
use interlock_proto::Role;
use serde::Serialize;
use std::path::Path;
use std::time::Duration;

/// How long a node may take to shut down. systemd kills it three seconds later.
const END_TIMEOUT: Duration = Duration::from_secs(12);

pub(crate) async fn run(command: &NodeCommand) -> Result<(), CliError> {
    match command {
        NodeCommand::Format(args) => format(args),
        NodeCommand::Start(args) => start(args).await,
        NodeCommand::Recover(args) => recover::run(args).await,
        NodeCommand::TestWebhook(args) => test_webhook(args).await,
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
    let show_formatted = |cluster: ClusterId| {
        let view = FormattedView {
            cluster_id: cluster.to_string(),
            node_id: config.node_id,
            data_dir: config.data_dir.display().to_string(),
            joins: args.join,
        };
        output::show(args.output, &view, |view| format!("{}\n", view.cluster_id))
    };
    if args.join {
        let cluster = asked.or(configured).ok_or(CliError::JoinsNothing)?;
        interlock_node::format_to_join(&config, cluster)?;
        output::note(&format!("formatted node {} in {}", config.node_id, config.data_dir.display()));
        output::note("start it, then add it with `interlock cluster add` or `replace`");
        return show_formatted(cluster);
    }
    let cluster = interlock_node::format(&config, asked.or(configured))?;
    output::note(&format!("formatted node {} in {}", config.node_id, config.data_dir.display()));
    if asked.or(configured).is_none() {
        output::note("format the other members with --cluster-id and the ID below");
    }
    show_formatted(cluster)
}

async fn start(args: &NodeStartArgs) -> Result<(), CliError> {
    survive_hangup().map_err(CommandError::Signals)?;
    let path = ConfigKind::Node.path(args.config.as_deref()).map_err(at_start)?;
    let (_, config) = read(&path).map_err(at_start)?;
    let node_id = config.node_id;
    let process = logging::Process { service: "interlock-node", instance: &node_id.to_string() };
    logging::start_exporting(args.log_format, &args.export, process)?;
    // On the heap, because this future is large.
    let mut node = Box::pin(interlock_node::start(config)).await.map_err(at_start)?;
    logging::note(
        args.log_format,
        &format!("node {node_id} runs: peers on {}, clients on {}", node.peers, node.clients),
    );
    let reason = tokio::select! {
        Err(stopped) = node.stopped() => Err(CliError::NodeStopped(stopped)),
        reason = wait_for_shutdown(args.end_with_stdin) => reason.map_err(|error| CommandError::Signals(error).into()),
    };
    end_within(END_TIMEOUT, reason.as_ref().map_or_else(|error| error.exit() as i32, |_| 0));
    let reason = reason?;
    logging::note(args.log_format, &format!("shutting down after {reason}"));
    node.shutdown().await;
    Ok(())
}

/// Programs rely on the JSON names.
#[derive(Debug, Serialize)]
struct TestedWebhookView {
    sent_to: String,
}

async fn test_webhook(args: &NodeTestWebhookArgs) -> Result<(), CliError> {
    let (file, config) = read(&ConfigKind::Node.path(args.config.as_deref())?)?;
    match interlock_node::test_webhook(&config).await {
        Ok(sent_to) => output::show(args.output, &TestedWebhookView { sent_to }, |view| {
            format!("sent to {}: check that the message arrived\n", view.sent_to)
        }),
        Err(error @ TestWebhookError::NotDelivered { .. }) => Err(CliError::WebhookTest(error)),
        Err(error) => Err(file.wrong(error.to_string()).into()),
    }
}

pub(crate) fn read(path: &Path) -> Result<(ConfigFile, NodeConfig), CliError> {
    let (file, mut config) = ConfigFile::read::<NodeConfig>(path)?;
    config.check().map_err(|error| file.wrong(error.to_string()))?;
    config.tls = config.tls.relative_to(file.directory());
    require_tls(&file, &config.tls)?;
    if let Some(token_file) = &mut config.metrics.token_file {
        file.resolve(token_file);
    }
    if let Some(webhook) = &mut config.webhook {
        let files = [&mut webhook.ca_file, &mut webhook.token_file, &mut webhook.url_file];
        files.into_iter().flatten().for_each(|named| file.resolve(named));
    }
    file.resolve(&mut config.data_dir);
    file.require_parent("data_dir", &config.data_dir)?;
    Ok((file, config))
}

/// Makes all checks that a start makes before it opens the data directory. Returns a summary for people.
pub(crate) fn check(path: &Path) -> Result<String, CliError> {
    let (file, config) = read(path)?;
    if !config.member.is_empty() {
        config.check_members().map_err(|error| file.wrong(error.to_string()))?;
    }
    let identity = check_identity(path, &config.tls, &[Role::Node])?;
    if identity.name != config.node_id.to_string() {
        let node_id = config.node_id;
        return Err(file.wrong(format!("node_id is {node_id}, but tls.cert belongs to {identity}")).into());
    }
    interlock_node::check_start(&config).map_err(|error| file.wrong(error.to_string()))?;
    Ok(format!("{identity}, {} member(s)", config.member.len()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_relative_path_starts_at_the_configuration() {
        let scratch = tempfile::tempdir().unwrap();
        let text = "node_id = 1\ndata_dir = 'data'\ntls = { ca = 'ca', cert = 'cert', key = 'key' }\n\
                    listen = { peers = '127.0.0.1:7400', clients = '127.0.0.1:7401' }\n\
                    member = [{ id = 1, peer_address = '127.0.0.1:7400', client_address = '127.0.0.1:7401' }]\n\
                    metrics = { token_file = 'metrics' }\n\
                    webhook = { url_file = 'url', token_file = 'token', ca_file = 'roots' }\n";
        for name in ["node.toml", "ca", "cert", "key"] {
            std::fs::write(scratch.path().join(name), text).unwrap();
        }
        let (_, config) = read(&scratch.path().join("node.toml")).unwrap();
        let at = |name: &str| scratch.path().join(name);
        let found = [config.data_dir, config.tls.ca, config.tls.cert, config.tls.key];
        assert_eq!(found, ["data", "ca", "cert", "key"].map(at));
        let webhook = config.webhook.unwrap();
        let found = [config.metrics.token_file, webhook.url_file, webhook.token_file, webhook.ca_file];
        assert_eq!(found, ["metrics", "url", "token", "roots"].map(at).map(Some));
    }
}
