//! Sends one message to the webhook, so that an operator sees whether it arrives.

use super::link::Link;
use super::message::Post;
use crate::common::wall_clock::unix_ms;
use crate::config::{NodeConfig, Webhook, WebhookError};
use interlock_proto::v1::TestWebhookResponse;
use std::sync::Arc;

#[derive(Debug, thiserror::Error)]
pub enum TestWebhookError {
    #[error("the section [webhook] is missing")]
    NotConfigured,
    /// A file in the settings cannot be used.
    #[error(transparent)]
    Settings(#[from] WebhookError),
    #[error("{0}")]
    NotDelivered(String),
}

/// Sends one message to each receiver of this node. Returns their addresses without the secret parts.
/// There is only one attempt.
pub async fn test_webhook(config: &NodeConfig) -> Result<String, TestWebhookError> {
    if config.webhook.is_empty() {
        return Err(TestWebhookError::NotConfigured);
    }
    Webhook::check_secrets(&config.webhook)?;

    let cluster = config.cluster_id.as_deref().unwrap_or("without cluster_id in node.toml");
    let result = test_receivers(&config.webhook, cluster, config.node_id).await;
    if !result.failures.is_empty() {
        return Err(TestWebhookError::NotDelivered(result.failures.join("; ")));
    }
    Ok(result.sent_to.join(", "))
}

/// Posts to all receivers at the same time.
pub(crate) async fn test_receivers(all: &[Webhook], cluster: &str, node: u64) -> TestWebhookResponse {
    let post = Post::test(cluster.to_owned(), node, "sent by `interlock node test-webhook`", unix_ms());
    let tests: Vec<_> = all.iter().map(|settings| test_one(settings, &post)).collect();

    let mut result = TestWebhookResponse::default();
    for outcome in futures::future::join_all(tests).await {
        match outcome {
            Ok(address) => result.sent_to.push(address),
            Err(why) => result.failures.push(why),
        }
    }
    result
}

async fn test_one(settings: &Webhook, post: &Post) -> Result<String, String> {
    let mut link = Link::new(settings, &Arc::default());
    let mut address = String::new();
    for body in link.receiver.bodies(post) {
        address = link.post(&body).await.map_err(|failure| failure.why)?;
    }
    Ok(address)
}
