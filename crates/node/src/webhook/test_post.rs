//! Sends one message to the webhook, so that an operator sees whether it arrives.

use super::message::{Message, Post};
use crate::config::{NodeConfig, Webhook, WebhookError};
use crate::wall_clock::unix_ms;
use interlock_telemetry::post::PostError;

#[derive(Debug, thiserror::Error)]
pub enum TestWebhookError {
    #[error("the section [webhook] is missing")]
    NotConfigured,
    /// A file in the settings cannot be used.
    #[error(transparent)]
    Settings(#[from] WebhookError),
    #[error("{webhook}: {why}")]
    NotDelivered { webhook: String, why: String },
}

/// Sends one message to each receiver of this node. Returns their addresses without the secret parts.
/// There is only one attempt.
pub async fn test_webhook(config: &NodeConfig) -> Result<String, TestWebhookError> {
    let mut addresses = Vec::new();
    for settings in &config.webhook {
        addresses.push(test_one(config, settings).await?);
    }
    if addresses.is_empty() { Err(TestWebhookError::NotConfigured) } else { Ok(addresses.join(", ")) }
}

async fn test_one(config: &NodeConfig, settings: &Webhook) -> Result<String, TestWebhookError> {
    let (poster, mut receiver) = settings.open()?;
    let (node, at_ms) = (config.node_id, unix_ms());
    let message = Message {
        id: format!("{node}-test-{}", at_ms.unwrap_or_default()),
        kind: "test",
        alarm: None,
        key: None,
        text: "sent by `interlock node test-webhook`".to_owned(),
        at_ms,
        ..Message::default()
    };
    let cluster = config.cluster_id.clone().unwrap_or_else(|| "without cluster_id in node.toml".to_owned());
    let post = Post { messages: vec![message], ..Post::new(cluster, node) };
    for mut body in receiver.bodies(&post) {
        let mut sent = poster.post_json(body.clone()).await;
        if let Err(PostError::Refused { body: answer, .. }) = &sent
            && receiver.update_chat(answer)
        {
            receiver.readdress(&mut body);
            sent = poster.post_json(body).await;
        }
        sent.map_err(|error| TestWebhookError::NotDelivered {
            webhook: poster.to_string(),
            why: receiver.why(&error),
        })?;
    }
    Ok(poster.to_string())
}
