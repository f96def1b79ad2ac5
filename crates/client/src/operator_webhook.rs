//! Asks each guard node to test its webhook.

use crate::operator::{OperatorClient, OperatorError, read_failure, within};
use interlock_proto::v1;
use interlock_proto::v1::operator_client::OperatorClient as Rpc;
use std::time::Duration;

/// A receiver can get two requests, and may take a minute for each.
const TEST_TIMEOUT: Duration = Duration::from_secs(125);

impl OperatorClient {
    /// Lets each guard node post a test message, once. Returns the answer of each node, with its ID.
    pub async fn test_webhooks(&self) -> Vec<(u64, Result<v1::TestWebhookResponse, OperatorError>)> {
        let channels = self.leader.channels();
        channels.all_tried().await;
        let answers = channels.node_ids().filter_map(|node_id| {
            let mut rpc = Rpc::new(channels.channel(node_id)?);
            Some(async move {
                let answer = within(TEST_TIMEOUT, rpc.test_webhook(v1::TestWebhookRequest {})).await;
                (node_id, answer.map_err(|status| read_failure(node_id, &status)))
            })
        });
        futures::future::join_all(answers).await
    }
}
