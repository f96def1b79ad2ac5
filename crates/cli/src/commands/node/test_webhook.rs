//! `interlock node test-webhook`: tests the webhook of a configuration file, or those of the running guard nodes.

use crate::base::error::{CliError, codes};
use crate::base::output::{self, OutputFormat};
use crate::operator::{OperatorArgs, connect};
use clap::Args;
use interlock_client::OperatorError;
use interlock_command::config::location::ConfigKind;
use interlock_node::TestWebhookError;
use serde::Serialize;
use std::path::{Path, PathBuf};

const FAILED: &str = "the test message did not reach the webhook";

#[derive(Debug, Args)]
pub(crate) struct TestWebhookArgs {
    /// The node's configuration [default: $INTERLOCK_CONFIG, else /etc/interlock/node.toml]
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Let each running guard node send it; --config is then the operator's configuration
    #[arg(long)]
    running: bool,
    #[command(flatten)]
    output: OutputFormat,
}

/// Programs rely on the JSON names.
#[derive(Debug, Serialize)]
struct TestedWebhookView {
    sent_to: String,
}

pub(super) async fn run(args: &TestWebhookArgs) -> Result<(), CliError> {
    let sent_to = if args.running {
        test_running_nodes(&OperatorArgs { config: args.config.clone() }).await?
    } else {
        test_file(args.config.as_deref()).await?
    };
    output::show(args.output, &TestedWebhookView { sent_to }, |view| {
        format!("sent to {}: check that the message arrived\n", view.sent_to)
    })
}

async fn test_file(named: Option<&Path>) -> Result<String, CliError> {
    let (file, config) = crate::operator::node_config::read(&ConfigKind::Node.path(named)?)?;
    interlock_node::test_webhook(&config).await.map_err(|error| match error {
        TestWebhookError::NotDelivered(_) => CliError::caused(&codes::WEBHOOK_TEST, FAILED, error),
        TestWebhookError::NotConfigured | TestWebhookError::Settings(_) => {
            file.wrong(error.to_string()).into()
        }
    })
}

async fn test_running_nodes(args: &OperatorArgs) -> Result<String, CliError> {
    let mut sent = Vec::new();
    let mut failures = Vec::new();
    for (node, answer) in connect(args).await?.test_webhooks().await {
        match answer {
            Err(error @ OperatorError::NotAuthorised { .. }) => return Err(CliError::Operator(error)),
            Err(error) => failures.push(format!("guard node {node} was not tested: {error}")),
            Ok(answer) if !answer.failures.is_empty() => {
                failures.push(format!("guard node {node}: {}", answer.failures.join(", ")));
            }
            Ok(answer) if answer.sent_to.is_empty() => {
                failures
                    .push(format!("guard node {node} runs without [webhook]: add it, and restart the node"));
            }
            Ok(answer) => sent.push(format!("{} from guard node {node}", answer.sent_to.join(", "))),
        }
    }

    if !failures.is_empty() {
        return Err(CliError::new(&codes::WEBHOOK_TEST, format!("{FAILED}: {}", failures.join("; "))));
    }
    Ok(sent.join("; "))
}
